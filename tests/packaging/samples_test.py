#!/usr/bin/python3
"""The files under examples/ are right: settings pass `azimuth check`, YAML and unit files say what they must."""
# run: release

import argparse
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

import yaml

EXAMPLES = pathlib.Path(__file__).resolve().parent.parent.parent / "examples"

passed = failed = 0


def check(condition, what, detail=""):
    global passed, failed
    if condition:
        passed += 1
        print(f"ok: {what}", flush=True)
    else:
        failed += 1
        print(f"FAILED: {what} {detail}", flush=True)


# What pods are given by the labels that Kubernetes copies from their nodes.
PLACE = {"ZONE": "use1-az1", "REGION": "us-east-1"}


def check_settings(azimuth, text, name):
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.write(text)
        file.flush()
        result = subprocess.run([azimuth, "check", "--config", file.name], capture_output=True, text=True,
                                timeout=60, env=PLACE)
    check(result.returncode == 0, f"azimuth check accepts {name}", result.stdout + result.stderr)


def check_probes(container, whose, ready="/readyz"):
    """A probe that restarts azimuth asks for azimuth alone; whether Redis or a primary is there is the pod's readiness."""
    for probe, path in (("startupProbe", "/healthz"), ("livenessProbe", "/healthz"), ("readinessProbe", ready)):
        if probe == "startupProbe" and probe not in container:
            continue
        asked = container[probe]["httpGet"]
        check(asked["path"] == path, f"{whose} {probe} asks {path}")
        check(any(p["name"] == asked["port"] for p in container["ports"]), f"{whose} {probe} asks a port that is there")


def check_place(settings, container, whose):
    variables = {each["name"]: each["valueFrom"]["fieldRef"]["fieldPath"] for each in container["env"]}
    for key, variable in (("zone", "ZONE"), ("region", "REGION")):
        check(f'{key} = "env:{variable}"' in settings, f"{whose} {key} comes from the environment")
        check(variables[variable] == f"metadata.labels['topology.kubernetes.io/{key}']",
              f"{whose} {variable} is the pod's label")
    check(not any("node.zone" in word or "node.region" in word for word in container["args"]),
          f"nothing else says {whose} zone")


def check_compose():
    services = yaml.safe_load((EXAMPLES / "docker/compose.yaml").read_text())["services"]
    images = {image for path in EXAMPLES.rglob("*.yaml") for image in re.findall(r"image: (redis:\S+)", path.read_text())}
    check(images == {services["redis"]["image"]}, "all samples use one official Redis image", str(images))
    check("ports" not in services["redis"], "compose publishes azimuth's port and not Redis's")
    build = services["azimuth"]["build"]
    context = (EXAMPLES / "docker" / build["context"]).resolve()
    check((context / build["dockerfile"]).is_file(), "compose builds a Dockerfile that exists")
    for copied in re.findall(r"^COPY (?:--chmod=\d+ )?(\S+) ", (context / build["dockerfile"]).read_text(), re.M):
        if not copied.startswith(("--from", "build/")):
            check((context / copied).exists(), f"the Dockerfile copies what exists: {copied}")


def check_cluster_compose(azimuth):
    services = yaml.safe_load((EXAMPLES / "docker/compose-cluster.yaml").read_text())["services"]
    settings = (EXAMPLES / "docker/cluster.toml").read_text()
    zones = sorted(name for name in services if name.startswith("zone-"))
    expected = int(re.search(r"bootstrap_expect = (\d+)", settings)[1])
    check(len(zones) == expected, "as many zones as bootstrap_expect says")
    for zone in zones:
        letter = zone.removeprefix("zone-")
        redis, node = services[f"redis-{letter}"], services[f"azimuth-{letter}"]
        check(f'"{zone}:7380"' in settings, f"{zone} is a seed")
        check(redis["network_mode"] == node["network_mode"] == f"service:{zone}",
              f"Redis and azimuth of {zone} share its network")
        check(redis["command"][-4:-2] == ["--min-replicas-to-write", "999999"], f"the Redis of {zone} boots fenced")
        address = services[zone]["networks"]["nodes"]["ipv4_address"]
        check(f"peer.advertise={address}:7380" in node["command"], f"{zone} advertises its own address")
        overrides = [word for word in node["command"] if "=" in word]
        check_overrides(azimuth, "docker/cluster.toml", overrides)


def check_overrides(azimuth, file, overrides):
    words = [word for each in overrides for word in ("--set", each)]
    result = subprocess.run([azimuth, "check", "--config", str(EXAMPLES / file), *words], capture_output=True,
                            text=True, timeout=60)
    check(result.returncode == 0, f"azimuth check accepts {file} with {' '.join(overrides)}",
          result.stdout + result.stderr)


def check_statefulset(azimuth):
    documents = list(yaml.safe_load_all((EXAMPLES / "kubernetes/statefulset.yaml").read_text()))
    settings = next(d for d in documents if d["kind"] == "ConfigMap")["data"]["azimuth.toml"]
    check_settings(azimuth, settings, "the settings in kubernetes/statefulset.yaml")
    spec = next(d for d in documents if d["kind"] == "StatefulSet")["spec"]
    pod = spec["template"]["spec"]
    services = {d["metadata"]["name"]: d["spec"] for d in documents if d["kind"] == "Service"}
    nodes = services[spec["serviceName"]]
    check(spec["podManagementPolicy"] == "Parallel", "no pod waits for another to be ready: none is before all are")
    check(nodes["publishNotReadyAddresses"], "nodes find each other before they are ready")
    check({p["protocol"] for p in nodes["ports"]} == {"TCP", "UDP"}, "nodes speak TCP and UDP")
    seeds = re.findall(r'"([\w-]+)\.([\w-]+):7380"', settings)
    check(seeds == [(f"orders-{i}", spec["serviceName"]) for i in range(spec["replicas"])], "each pod is a seed")
    check(int(re.search(r"bootstrap_expect = (\d+)", settings)[1]) == spec["replicas"], "bootstrap_expect is replicas")
    node = pod["containers"][0]
    check_place(settings, node, "the members'")
    redis = next(c for c in pod["initContainers"] if c["name"] == "redis")
    check(redis.get("restartPolicy") == "Always", "Redis is a native sidecar, so it stops after azimuth")
    check("--min-replicas-to-write" in redis["args"], "Redis boots fenced")
    check_probes(node, "the member's", "/readyz/synced")
    drain_s = int(re.search(r"drain_timeout_ms = (\d+)", settings)[1]) / 1000
    hook_s = int(node["lifecycle"]["preStop"]["exec"]["command"][1])
    check(hook_s + 5 + drain_s < pod["terminationGracePeriodSeconds"],
          "hook, hand-over and drain fit in the grace period")
    mounted = {m["name"] for c in pod["initContainers"] + pod["containers"] for m in c["volumeMounts"]}
    volumes = {v["name"] for v in pod["volumes"]} | {v["metadata"]["name"] for v in spec["volumeClaimTemplates"]}
    check(mounted == volumes, "every volume is there and mounted", str(mounted ^ volumes))


def check_unit():
    unit = EXAMPLES / "systemd/azimuth.service"
    lines = unit.read_text().splitlines()
    for line, why in (("Type=notify", "systemctl start fails where azimuth does"),
                      ("Restart=on-failure", "a fault that passes is waited out"),
                      ("StartLimitIntervalSec=0", "... however long that takes"),
                      ("KillMode=process", "azimuth ends its own Redis, after the hand-over"),
                      ("OOMPolicy=continue", "... and starts it again"),
                      ("RestartPreventExitStatus=2", "... but wrong settings are not started again")):
        check(line in lines, f"{why}: {line}")
    check(not any(line.startswith("ProtectProc") for line in lines), "azimuth can see that a Redis is frozen")
    if not shutil.which("systemd-analyze"):
        print("not checked: systemd-analyze is not installed")
        return
    result = subprocess.run(["systemd-analyze", "security", "--offline=yes", str(unit)], capture_output=True,
                            text=True, timeout=60)
    level = re.search(r"Overall exposure level for \S+: ([\d.]+)", result.stdout)
    check(level and float(level[1]) <= 2.0, "the unit is hardened (exposure at most 2.0 of 10)",
          level[1] if level else result.stderr)
    result = subprocess.run(["systemd-analyze", "verify", "--man=no", str(unit)], capture_output=True, text=True,
                            timeout=60)
    # That azimuth and its user are not installed on this machine is no fault of the unit.
    faults = [line for line in result.stderr.splitlines()
              if "azimuth.service" in line and "not executable" not in line and "No such file" not in line]
    check(not faults, "systemd understands every line of the unit", "\n".join(faults))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--azimuth", required=True, help="path of the binary")
    azimuth = parser.parse_args().azimuth
    for path in sorted(EXAMPLES.rglob("*.toml")):
        check_settings(azimuth, path.read_text(), str(path.relative_to(EXAMPLES)))
    check_compose()
    check_cluster_compose(azimuth)
    check_statefulset(azimuth)
    check_unit()
    print(f"{passed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
