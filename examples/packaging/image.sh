#!/bin/bash
# image.sh VERSION WORK: a step of release.sh. Writes an OCI image archive for amd64 and arm64 to standard output, using
# the files that release.sh has built in WORK. The image behaves like that of ../docker/Dockerfile, but has BusyBox in
# place of Debian. An image consists only of tar files and JSON, so the script needs no container engine and no root.
set -euo pipefail
shopt -s inherit_errexit
version=$1 work=$2
docker=$(dirname "${BASH_SOURCE[0]}")/../docker
media=application/vnd.oci.image

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
layout=$scratch/layout
mkdir -p "$layout/blobs/sha256"

pack() { tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" "$@"; }
digest() { sha256sum "$1" | cut -d ' ' -f 1; }

# blob TYPE: stores standard input as a blob of the OCI image, and prints the JSON fields by which other parts of the
# image refer to that blob.
blob() {
  local file hash
  file=$(mktemp -p "$scratch")
  cat >"$file"
  hash=$(digest "$file")
  install -m 0644 "$file" "$layout/blobs/sha256/$hash"
  echo "\"mediaType\": \"$media.$1\", \"digest\": \"sha256:$hash\", \"size\": $(stat -c %s "$file")"
}

# file_system ARCHITECTURE CPU: packs the image's root file system into $scratch/ARCHITECTURE.tar.
file_system() {
  local root=$scratch/$1 sysroot=$work/$1/sysroot installed=$work/$1/installed/usr/local
  mkdir -p "$root"/{bin,etc/azimuth,etc/ssl/certs,run,usr/local/bin,usr/local/share,var/lib}
  install -d -m 1777 "$root/tmp"
  install -d -m 0750 "$root/var/lib/azimuth"

  find "$sysroot" -path '*/bin/busybox' -type f -exec cp {} "$root/bin" \;
  "qemu-$2" "$root/bin/busybox" --list | grep -vx busybox | xargs -I {} ln -s busybox "$root/bin/{}"
  # The Kubernetes samples copy the cluster key with `install`. Debian 12's BusyBox lacks that command, so add a minimal
  # replacement where it is missing.
  [ -L "$root/bin/install" ] || install -m 0755 /dev/stdin "$root/bin/install" <<'SCRIPT'
#!/bin/sh
[ "$#$1" = 4-m ] || { echo "usage: install -m MODE FROM TO" >&2; exit 2; }
umask 077
rm -f "$4" && cat "$3" >"$4" && chmod "$2" "$4"
SCRIPT
  awk 1 "$sysroot"/usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
  printf '%s\n' root:x:0:0::/:/bin/sh azimuth:x:65532:65532::/var/lib/azimuth:/bin/false >"$root/etc/passwd"
  printf '%s\n' root:x:0: azimuth:x:65532: >"$root/etc/group"

  cp "$installed/bin/azimuth" "$root/usr/local/bin"
  cp -r "$installed/share/doc" "$root/usr/local/share"
  install -m 0755 "$docker/drain.sh" "$root/usr/local/bin/azimuth-drain"
  install -m 0644 "$docker/azimuth.toml" "$root/etc/azimuth"

  pack -C "$root" --exclude=./var/lib/azimuth -cf "$root.tar" .
  pack -C "$root" --owner=65532 --group=65532 -rf "$root.tar" ./var/lib/azimuth
}

# manifest ARCHITECTURE CPU: stores one architecture's image, and prints its descriptor.
manifest() {
  local platform="\"os\": \"linux\", \"architecture\": \"$1\"" layer config manifest
  file_system "$1" "$2"
  layer=$(gzip -9n <"$scratch/$1.tar" | blob layer.v1.tar+gzip)
  config=$(blob config.v1+json <<JSON
{
  $platform,
  "created": "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)",
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest "$scratch/$1.tar")"]},
  "history": [{"created": "$(date -u -d "@$SOURCE_DATE_EPOCH" +%FT%TZ)", "created_by": "release.sh"}],
  "config": {
    "User": "65532:65532",
    "Env": ["PATH=/usr/local/bin:/bin"],
    "ExposedPorts": {"6380/tcp": {}, "9380/tcp": {}},
    "Healthcheck": {
      "Test": ["CMD", "azimuth", "status", "--addr", "127.0.0.1:9380"],
      "Interval": 5000000000, "Timeout": 3000000000, "StartPeriod": 10000000000, "Retries": 3
    },
    "Entrypoint": ["azimuth"],
    "Cmd": ["run", "--config", "/etc/azimuth/azimuth.toml"],
    "Labels": {"org.opencontainers.image.title": "azimuth", "org.opencontainers.image.version": "$version"}
  }
}
JSON
  )
  manifest=$(blob manifest.v1+json <<JSON
{"schemaVersion": 2, "mediaType": "$media.manifest.v1+json", "config": {$config}, "layers": [{$layer}]}
JSON
  )
  echo "{$manifest, \"platform\": {$platform}}"
}

index() { echo "{\"schemaVersion\": 2, \"mediaType\": \"$media.index.v1+json\", \"manifests\": [$1]}"; }

amd64=$(manifest amd64 x86_64)
arm64=$(manifest arm64 aarch64)
both=$(index "$amd64, $arm64" | blob index.v1+json)
index "{$both, \"annotations\": {\"org.opencontainers.image.ref.name\": \"azimuth:$version\"}}" >"$layout/index.json"
echo '{"imageLayoutVersion": "1.0.0"}' >"$layout/oci-layout"
pack -C "$layout" -cf - oci-layout index.json blobs
