#!/bin/bash
# Unpacks kubectl, the Kubernetes API's models, Prometheus and promtool (once) and prints their folder; exits 77 without
# a mirror. They come from Debian 13: Debian 12's kubectl and models know neither native sidecars nor today's kustomize.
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
