#!/usr/bin/python3
"""The files under examples/ are right: settings pass `azimuth check`, YAML and unit files say what they must."""
# checks: release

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
    nodes = {name: service for name, service in services.items() if "ports" in service}
    expected = int(re.search(r"bootstrap_expect = (\d+)", settings)[1])
    check(len(nodes) == expected, "as many containers as bootstrap_expect says")
    for name, node in nodes.items():
        check(f'"{name}:7380"' in settings, f"{name} is a seed")
        overrides = node["environment"]["AZIMUTH_SET"].split()
        check(f"peer.advertise={name}:7380" in overrides, f"{name} advertises its own name")
        check_overrides(azimuth, "docker/cluster.toml", overrides)
    server = re.search(r"^ARG SERVER=(\S+)", (EXAMPLES / "docker/Dockerfile").read_text(), re.M)[1]
    check(f"image: {server}\n" in (EXAMPLES / "docker/compose.yaml").read_text(), "azimuth-redis holds the samples' Redis")
    check([each["build"]["args"] for each in services.values() if "build" in each] == [{"SERVER": server}],
          "one service builds the image, with that Redis")


def check_overrides(azimuth, file, overrides):
    words = [word for each in overrides for word in ("--set", each)]
    result = subprocess.run([azimuth, "check", "--config", str(EXAMPLES / file), *words], capture_output=True,
                            text=True, timeout=60)
    check(result.returncode == 0, f"azimuth check accepts {file} with {' '.join(overrides)}",
          result.stdout + result.stderr)


def check_unit():
    unit = EXAMPLES / "systemd/azimuth.service"
    lines = unit.read_text().splitlines()
    for line, why in (("Type=notify", "systemctl start fails where azimuth does"),
                      ("Restart=on-failure", "a fault that passes is waited out"),
                      ("StartLimitIntervalSec=0", "... however long that takes"),
                      ("KillMode=process", "azimuth ends its own Redis, after the hand-over"),
                      ("OOMPolicy=continue", "... and starts it again"),
                      ("SystemCallErrorNumber=ENOSYS", "threads start where systemd does not know clone3"),
                      ("After=redis.service valkey.service redis6.service", "Redis stops last beyond Debian too"),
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


def check_time_for_large_data():
    for file, key in (("systemd/azimuth.service", "TimeoutStopSec="), ("systemd/azimuth.service", "TimeoutStartSec="),
                      ("docker/compose.yaml", "stop_grace_period: "), ("docker/compose-cluster.yaml", "stop_grace_period: "),
                      ("docker/Dockerfile", "AS azimuth-redis.*--start-period=")):
        found = re.search(key + r"(\d+)([mh]?)", (EXAMPLES / file).read_text(), re.S)
        seconds = int(found[1]) * {"": 1, "m": 60, "h": 3600}[found[2]] if found else 0
        check(seconds > 25e9 / 25e6, f"{file} lets Redis save or load 25 GB at 25 MB/s: {key}{seconds} s")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--azimuth", required=True, help="path of the binary")
    azimuth = parser.parse_args().azimuth
    for path in sorted(EXAMPLES.rglob("*.toml")):
        check_settings(azimuth, path.read_text(), str(path.relative_to(EXAMPLES)))
    check_compose()
    check_cluster_compose(azimuth)
    check_unit()
    check_time_for_large_data()
    print(f"{passed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
