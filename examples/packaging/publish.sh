#!/bin/bash
# Pushes a release's two images and its Helm chart to a registry. README.md describes the names.
set -euo pipefail
shopt -s inherit_errexit
umask 022

usage() {
  cat <<'TEXT'
usage: examples/packaging/publish.sh [--server IMAGE] [--amd64-only] DIR PREFIX

Pushes PREFIX/azimuth, PREFIX/azimuth-redis and the chart PREFIX/charts/azimuth, each tagged with this checkout's version.
Nothing is pushed until all three are built. A tag that the registry already has is left as it is.
Needs skopeo, buildah and helm.

  DIR             the folder that release.sh has filled
  PREFIX          a registry and a path, such as registry.example/team; it is changed to lower case
  --server IMAGE  the stock image that azimuth-redis is built on; by default the Dockerfile's
  --amd64-only    builds no azimuth-redis for arm64, which needs an emulator (the package qemu-user-static)

Logs in as REGISTRY_USER with REGISTRY_PASSWORD, if these variables are set. Otherwise the tools' own logins apply.
TEXT
}

checkout=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
# shellcheck source=tests/packages.sh
. "$checkout/tests/packages.sh"
dockerfile=$checkout/examples/docker/Dockerfile
version=$(sed -n 's/^project(azimuth VERSION \([^ ]*\).*/\1/p' "$checkout/CMakeLists.txt")
server=$(sed -n 's/^ARG SERVER=//p' "$dockerfile")
architectures=(amd64 arm64)
redis_images=localhost/azimuth-redis # buildah's name for the list with one image for each architecture

while true; do
  case $#:${1:-} in
    *:-h | *:--help) usage; exit 0 ;;
    [4-9]:--server) server=$2; shift 2 ;;
    *:--amd64-only) architectures=(amd64); shift ;;
    2:[!-]*) break ;;
    *) usage >&2; exit 2 ;;
  esac
done
archive=$1/azimuth-$version-image.tar
prefix=${2,,}
prefix=${prefix%/}
host=${prefix%%/*}

# The host must contain a dot or a port. Otherwise the tools would read it as an account on Docker Hub, and push there.
[[ $host == *[.:]* && $prefix =~ ^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9]+(([._]|__|-+)[a-z0-9]+)*)*$ ]] ||
  azimuth_die "PREFIX must be a registry's host and a path, such as registry.example/team"
[ -f "$archive" ] || azimuth_die "$archive is missing; run release.sh of this checkout first"
for tool in skopeo buildah helm; do
  azimuth_has $tool || azimuth_die "$tool is not on the PATH"
done

# The registry credentials and buildah's images go into a temporary folder, so that neither stays on the machine.
scratch=$(mktemp -d)
builder() { buildah --root "$scratch/storage" --runroot "$scratch/run" --storage-driver vfs "$@"; }
clean_up() {
  # Without root, the images' files belong to other user IDs, and only buildah can delete them.
  [ ! -d "$scratch/storage" ] || builder rmi --all --force >/dev/null || true
  rm -rf "$scratch"
}
trap clean_up EXIT

log_in() {
  [[ -n ${REGISTRY_USER:-} && -n ${REGISTRY_PASSWORD:-} ]] || azimuth_die "set both REGISTRY_USER and REGISTRY_PASSWORD"
  export -n REGISTRY_PASSWORD
  export REGISTRY_AUTH_FILE=$scratch/auth.json HELM_REGISTRY_CONFIG=$scratch/auth.json
  printf %s "$REGISTRY_PASSWORD" | skopeo login --username "$REGISTRY_USER" --password-stdin "$host" ||
    azimuth_die "cannot log in to $host as $REGISTRY_USER"
}

# load IMAGE ARCHITECTURE: copies one architecture of an image to buildah, and prints the image's ID.
# IMAGE begins with one of skopeo's transports, such as docker://.
load() {
  local folder=$scratch/download
  skopeo --override-arch "$2" copy --quiet --retry-times 3 "$1" "dir:$folder"
  # If the image exists for only one architecture, skopeo copies it even when another was requested, so check.
  [ "$(skopeo inspect --format '{{.Architecture}}' "dir:$folder")" = "$2" ] || azimuth_die "$1 has no image for $2"
  (cd "$scratch" && builder pull --quiet dir:download)
}

# build_azimuth_redis IMAGE: builds the list $redis_images, with the binary from IMAGE.
build_azimuth_redis() {
  local arch azimuth_id server_id
  for arch in "${architectures[@]}"; do
    azimuth_id=$(load "$1" "$arch")
    server_id=$(load "docker://$server" "$arch")
    # Docker's format keeps the health check, which buildah drops from an OCI image.
    builder bud --quiet --isolation chroot --format docker --pull-never --platform "linux/$arch" --manifest $redis_images \
      --file "$dockerfile" --ignorefile "$dockerfile.dockerignore" --target azimuth-redis \
      --build-arg "AZIMUTH=$azimuth_id" --build-arg "SERVER=$server_id" "$checkout" ||
      azimuth_die "cannot build azimuth-redis for $arch; after an \"exec format error\", install qemu-user-static"
  done
}

# Packs the chart, with the registry in an annotation and the version as appVersion. From these two, the chart's
# template azimuth.ownImage builds the name of the default image.
build_chart() {
  cp -r "$checkout/examples/kubernetes/chart" "$scratch/chart"
  echo "annotations: {azimuth/registry: \"$prefix\"}" >>"$scratch/chart/Chart.yaml"
  helm package "$scratch/chart" --version "$version" --app-version "$version" --destination "$scratch" >/dev/null
}

# is_published NAME: whether the registry has this version of NAME. A published version must never change, and a second
# build would differ, for example because the stock image has been updated.
is_published() {
  local target=$prefix/$1:$version error
  if error=$(skopeo inspect --raw "docker://$target" 2>&1 >/dev/null); then
    return 0
  fi
  # "Denied" counts as "the tag is missing", because some registries answer so for a name that does not exist yet. This
  # is safe: if access is really denied, the push fails too.
  [[ ${error,,} =~ (manifest|name)\ unknown|not\ found|denied|forbidden ]] ||
    azimuth_die "cannot tell whether $target exists: $error"
  return 1
}

push_azimuth() { skopeo copy --quiet --retry-times 3 --all "oci-archive:$archive" "docker://$1"; }
push_azimuth_redis() { builder manifest push --quiet --all --format v2s2 $redis_images "docker://$1"; }
push_chart() { helm push "$scratch/azimuth-$version.tgz" "oci://${1%/*}"; }

# publish NAME FUNCTION: calls FUNCTION with the full name and tag, unless the registry has that tag.
publish() {
  local target=$prefix/$1:$version
  if is_published "$1"; then
    azimuth_say "$target exists, and is left as it is"
  else
    azimuth_say "pushing $target"
    "$2" "$target"
  fi
}

[ -z "${REGISTRY_USER:-}${REGISTRY_PASSWORD:-}" ] || log_in

# Both images must have the same binary, even if the release was rebuilt between two runs of this script.
azimuth_image=oci-archive:$archive
if is_published azimuth; then azimuth_image=docker://$prefix/azimuth:$version; fi
build_chart
is_published azimuth-redis || build_azimuth_redis "$azimuth_image"

publish azimuth push_azimuth
publish azimuth-redis push_azimuth_redis
publish charts/azimuth push_chart
