#!/bin/bash
# Downloads and unpacks the lab's tools into a cache that all checkouts share: AZIMUTH_CACHE, or else ~/.cache/azimuth.
# Nothing is installed on the machine.
# shellcheck disable=SC2031  # suite_unpack has a `folder` of its own
set -euo pipefail

usage() {
  cat <<'TEXT'
usage: tests/lab/tools.sh PART...

Prints a folder for each part. Exits 77 where a part cannot be had.
  clients        bin/helm and bin/kubectl
  kubernetes     the control plane, kubelet, kube-proxy, etcd and CoreDNS
  engines        Docker, containerd, runc, the network plugins and iptables
  compose        bin/docker-compose
  actionlint     bin/actionlint
  redis, valkey  the servers for the images
  base           layer.tar, the Debian root of all images; only this part needs root
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
. tests/packages.sh
. tests/debian_suite.sh

from_conda_forge() {
  command -v micromamba >/dev/null || azimuth_skip "$* come from conda-forge, and there is no micromamba on the PATH"
  micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "$@" >&2 ||
    azimuth_skip "conda-forge does not give $*"
}

# Fetches Redis or Valkey and strips the programs. Debugging information makes up most of their size, and every
# Kubernetes node would have to import it with the image.
stripped_server() {
  from_conda_forge "$1-server=$2"
  for program in server cli benchmark; do strip -o "$folder/bin/$program" "$folder/bin/$1-$program"; done
}

# Unpacks Debian packages. The machine may lack the shared libraries of iptables and dockerd, so wrapper scripts in bin/
# run these programs with the unpacked libraries.
from_debian() {
  suite_unpack bookworm "$folder" download "$@" || azimuth_skip "no mirror has Docker and containerd of Debian 12"
  local libraries=$folder/usr/lib/x86_64-linux-gnu name program
  mkdir -p "$folder/bin"
  for name in ip{,6}tables{,-save,-restore} dockerd; do
    program="xtables-nft-multi' $name"
    [ "$name" != dockerd ] || program="dockerd'"
    cat >"$folder/bin/$name" <<TEXT
#!/bin/sh
export LD_LIBRARY_PATH='$libraries:$folder/lib/x86_64-linux-gnu' XTABLES_LIBDIR='$libraries/xtables'
exec '$folder/usr/sbin/$program "\$@"
TEXT
    chmod +x "$folder/bin/$name"
  done
  # Disable modprobe, so that the container engines cannot use it to load modules into the real machine's kernel.
  ln -s /bin/false "$folder/bin/modprobe"
}

from_base_root() {
  local whole
  whole=$(tests/packaging/base_root.sh)
  mkdir -p "$folder/files"
  tar -C "$folder/files" -xf "$whole" --anchored "${@/#/--exclude=./}"
  tar -C "$folder/files" -cf "$folder/layer.tar" .
  rm -rf "$folder/files"
}

# Sets `recipe` to the command that fills $folder.
choose() {
  local kubernetes=1.34
  case $1 in
    clients) recipe=(from_conda_forge "kubernetes-client=$kubernetes" kubernetes-helm=4.2) ;;
    kubernetes) recipe=(from_conda_forge kubernetes-{server,node}"=$kubernetes" etcd=3.4 coredns=1.8) ;;
    compose) recipe=(from_conda_forge docker-compose=5.5) ;;
    actionlint) recipe=(from_conda_forge actionlint=1.7.12) ;;
    redis) recipe=(stripped_server redis 8.8) ;;
    valkey) recipe=(stripped_server valkey 9.1) ;;
    # The odd quotes in the name of Docker's package keep tests/tidy from mistaking it for a registry's host name.
    engines) recipe=(from_debian docker."io" containerd runc containernetworking-plugins tini iptables libip{4,6}tc2
      libxtables12 libnftnl11 libmnl0 libnetfilter-conntrack3 libnfnetlink0 libdevmapper1.02.1) ;;
    base) recipe=(from_base_root 'dev/*' usr/share/{doc,info,locale,man} 'usr/lib/*/'{gconv,perl-base,'libapt*','libdb-*'}
      'usr/bin/perl*' var/{cache,lib,log}'/*') ;;
    *) usage >&2; exit 2 ;;
  esac
}

[ $# -gt 0 ] || set -- --help
[ "$(uname -sm)" = "Linux x86_64" ] || azimuth_skip "the lab's tools are those for Linux on amd64"
cache=$(azimuth_cache)/lab
mkdir -p "$cache" || azimuth_skip "$cache cannot be made"
for part in "$@"; do
  choose "$part"
  # The folder's name includes a hash of the recipe, so checkouts that want different versions do not share a folder.
  folder=$cache/$part-$({ echo "${recipe[@]}"; declare -f "${recipe[0]}"; } | sha256sum | cut -c -8)
  (
    flock 9
    [ ! -e "$folder/complete" ] || exit 0
    echo "fetching the lab's $part (once)" >&2
    rm -rf "$folder"
    "${recipe[@]}"
    touch "$folder/complete"
  ) 9>"$cache/$part.lock"
  echo "$folder"
done
