"""What an operator sees of writes that were set aside: the output of commands, the warning and the metrics."""
import shlex
import subprocess

from cluster import Cluster, ClusterNode
from harness import wait_until


def begin(node: ClusterNode, command: str) -> subprocess.Popen[str]:
    return subprocess.Popen([node.binary, *shlex.split(command), "--config", node.file], text=True,
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


def output_of(node: ClusterNode, command: str, code: int = 0) -> str:
    with begin(node, command) as process:
        output = process.communicate(timeout=120)[0]
    assert process.returncode == code, output
    return output


def wait_open(cluster: Cluster, holder: ClusterNode, writes: int, files: int = 0) -> None:
    """Waits until each running member reports that `holder` has set these numbers of writes and files aside."""
    samples = {f'azimuth_set_aside_{name}{{member="{holder.id}"}} {number}'
               for name, number in (("writes", writes), ("files", files))}

    def agrees(node: ClusterNode) -> bool:
        findings = node.status().get("findings", [])
        warned = [each["subject"] for each in findings if each["name"] == "writes_set_aside"]
        metrics = str(node.get("/metrics")[1])
        return warned == [holder.id] * bool(writes + files) and all(each in metrics for each in samples)
    wait_until(lambda: all(agrees(node) for node in cluster.members() if node.runs()), 60, str(samples))
