"""provisioner.py FOLDER: a minimal Kubernetes volume provisioner, which runs beside the lab's control plane.

It creates a volume in FOLDER for each claim whose storage class names this provisioner, and deletes released volumes.
Like a cloud disk, a volume is tied to the zone of the node that first used it. If that node has no zone, the volume is
tied to the node. Any requested size is granted, but not enforced.
"""
import json
import os
import shutil
import ssl
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from http.client import HTTPException
from pathlib import Path
from typing import Any

NAME = "azimuth.test/local"
ZONE = "topology.kubernetes.io/zone"
WATCH_SECONDS = 20  # Each new watch lists all objects again, so failed operations are retried this often.


def api(method: str, path: str, body: object = None) -> Any:
    config = json.loads(Path(os.environ["KUBECONFIG"]).read_text())
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    request = urllib.request.Request(
        f"{cluster['server']}/api/v1/{path}", json.dumps(body).encode() if body else None, method=method,
        headers={"Authorization": f"Bearer {user['token']}", "Content-Type": "application/json"})
    return urllib.request.urlopen(request, timeout=3 * WATCH_SECONDS,
                                  context=ssl.create_default_context(cafile=cluster["certificate-authority"]))


def provide(disks: Path, claim: Any) -> None:
    about, wanted = claim["metadata"], claim["spec"]
    notes = about.get("annotations", {})
    node = notes.get("volume.kubernetes.io/selected-node")
    if not node or wanted.get("volumeName") or notes.get("volume.kubernetes.io/storage-provisioner") != NAME:
        return
    labels = json.load(api("GET", f"nodes/{node}"))["metadata"]["labels"]
    place = ZONE if ZONE in labels else "kubernetes.io/hostname"
    disk = disks / f"pvc-{about['uid']}"
    disk.mkdir(parents=True, exist_ok=True)
    api("POST", "persistentvolumes", {
        "metadata": {"name": disk.name, "annotations": {"pv.kubernetes.io/provisioned-by": NAME}},
        "spec": {"storageClassName": wanted["storageClassName"], "accessModes": wanted["accessModes"],
                 "capacity": wanted["resources"]["requests"], "persistentVolumeReclaimPolicy": "Delete",
                 "claimRef": {key: about[key] for key in ("namespace", "name", "uid")}, "local": {"path": str(disk)},
                 "nodeAffinity": {"required": {"nodeSelectorTerms": [
                     {"matchExpressions": [{"key": place, "operator": "In", "values": [labels[place]]}]}]}}}})


def reclaim(disks: Path, volume: Any) -> None:
    disk = disks / volume["metadata"]["name"]
    released = volume["status"].get("phase") == "Released"
    if released and volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete" and disk.exists():
        api("DELETE", f"persistentvolumes/{disk.name}")
        shutil.rmtree(disk)


def watch(kind: str, handle: Callable[[Path, Any], None], disks: Path) -> None:
    while True:
        try:
            for line in api("GET", f"{kind}?watch=true&timeoutSeconds={WATCH_SECONDS}"):
                if (event := json.loads(line))["type"] in ("ADDED", "MODIFIED"):
                    try:
                        handle(disks, event["object"])
                    # Log the failure and go on with the other objects. The next watch retries this one.
                    except OSError as error:
                        print(event["object"]["metadata"]["name"], error, flush=True)
        except (OSError, HTTPException, ValueError) as error:
            print(kind, error, flush=True)
            time.sleep(1)


if __name__ == "__main__":
    threading.Thread(target=watch, args=("persistentvolumes", reclaim, Path(sys.argv[1]))).start()
    watch("persistentvolumeclaims", provide, Path(sys.argv[1]))
