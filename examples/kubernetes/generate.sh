#!/bin/sh
# Prints the chart as plain manifests. Arguments, such as --set auth.existingSecret=orders-auth, are passed on to `helm
# template`. To update the checked-in manifests, run:
#   examples/kubernetes/generate.sh > examples/kubernetes/overlays/members/statefulset.yaml
set -eu
manifests=$(helm template orders "$(dirname "$0")/chart" --kube-version 1.31.0 --namespace default "$@")
echo "# Generated from the chart by examples/kubernetes/generate.sh: do not edit."
printf '%s\n' "$manifests" | grep -v -e '^# Source: ' -e '^$'
