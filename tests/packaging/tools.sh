#!/bin/bash
# Prints a folder with kubectl, the Kubernetes API's Python models, Prometheus and promtool, and downloads them on first
# use. Exits with 77 (skipped) if no mirror has them. The packages come from Debian 13, because those of Debian 12 are
# too old for native sidecar containers and for the current kustomize syntax.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/packages.sh
. tests/debian_suite.sh

folder=$PWD/build/tools
mkdir -p build
exec 9>"$folder.lock"
flock 9
if [ ! -e "$folder/complete" ]; then
  suite_unpack trixie "$folder" download kubectl python3-kubernetes prometheus promtool ||
    azimuth_skip "no mirror has kubectl and Prometheus of Debian 13"
  touch "$folder/complete"
fi
echo "$folder"
