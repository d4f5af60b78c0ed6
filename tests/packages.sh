# shellcheck shell=sh disable=SC2034  # the scripts that read this file use the variables
# Every package and tool that azimuth needs, and the functions that install and configure. Scripts and
# examples/docker/Dockerfile read it with `.`, so it is plain POSIX sh and does nothing by itself.
#
# No name belongs to one release: `a|b` is the first of the two that the system offers. Debian 12, 13 and testing
# have them all. Ubuntu 24.04 and later should too, but were not tried.
# NAME=VERSION is no Debian package, but a tool that must be on the PATH in that version or later: see azimuth_install.

AZIMUTH_GCC=gcc=16
AZIMUTH_CMAKE=cmake=4.4
AZIMUTH_NODEJS=nodejs=26

# The libraries that the binary links, and those that are headers only.
AZIMUTH_LINKED_PACKAGES="libuv1-dev liburing-dev libhiredis-dev libzstd-dev libssl-dev libllhttp-dev|libhttp-parser-dev"
AZIMUTH_HEADER_PACKAGES="libtomlplusplus-dev libcli11-dev nlohmann-json3-dev"

# To compile the binary.
AZIMUTH_BUILD_PACKAGES="$AZIMUTH_GCC $AZIMUTH_CMAKE libc6-dev binutils ninja-build pkgconf|pkg-config \
$AZIMUTH_LINKED_PACKAGES $AZIMUTH_HEADER_PACKAGES"

# For cpack to find the libraries that the .deb depends on.
AZIMUTH_CPACK_PACKAGES="dpkg-dev file"

# For examples/packaging/release.sh, which downloads the libraries by itself.
AZIMUTH_RELEASE_PACKAGES="g++-x86-64-linux-gnu g++-aarch64-linux-gnu binutils $AZIMUTH_CMAKE ninja-build pkgconf qemu-user git"

# For examples/packaging/site/build.py: the theme, which brings MkDocs with it.
AZIMUTH_SITE_PACKAGE=mkdocs-material

# `azimuth dev` starts a redis-server of its own; redis-cli types the first command.
AZIMUTH_DEV_PACKAGES="redis-server redis-tools"

# What the suite uses besides: Catch2, Python, its Redis clients and job queues, Sidekiq, the Node.js clients, and
# openssl for certificates.
AZIMUTH_TEST_PACKAGES="libcatch2-dev|catch2 python3 python3-redis python3-hiredis python3-celery python3-rq \
$AZIMUTH_NODEJS php-cli php-redis ruby-redis ruby-sidekiq ca-certificates git procps iproute2 openssl"
# Laravel's queue, in front of a Redis Cluster.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES php-illuminate-queue php-illuminate-redis php-illuminate-events"
# Predis, with azimuth as its Sentinel.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES php-predis"
# In front of a cluster: dig, a resolver and a load balancer.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES bind9-dnsutils dnsmasq-base haproxy"
# A real module, for a Redis that moves in. Debian 13 lacks it, so elsewhere the test unpacks that of Debian 12.
if grep -qsx VERSION_CODENAME=bookworm /etc/os-release; then
  AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES redis-redisearch"
fi
# To drop single connections without a word, in a network namespace.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES nftables"
# To build the last release, for the upgrade tests.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES libfmt-dev"
# For disks that lose their power.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES e2fsprogs"
# The status page is tested in a browser, and its width is measured in the font that it asks for.
AZIMUTH_TEST_PACKAGES="$AZIMUTH_TEST_PACKAGES chromium fonts-inter"

# What the checks use besides: clang for libFuzzer, the linters, spin for tests/model, and ccache.
AZIMUTH_CHECK_PACKAGES="ccache clang-22 libclang-rt-22-dev clang-format-22 clang-tidy-22 python3-flake8 mypy shellcheck spin"
# For tests/packaging: manifests, a bare root file system, the image, the manual page, systemd-analyze.
AZIMUTH_CHECK_PACKAGES="$AZIMUTH_CHECK_PACKAGES $AZIMUTH_CPACK_PACKAGES python3-yaml debootstrap buildah groff-base systemd"
# To push a release to a registry on loopback, and to pull it back.
AZIMUTH_PUBLISH_TEST_PACKAGES="docker-registry skopeo busybox|busybox-static"
AZIMUTH_CHECK_PACKAGES="$AZIMUTH_CHECK_PACKAGES $AZIMUTH_PUBLISH_TEST_PACKAGES $AZIMUTH_SITE_PACKAGE"

azimuth_say() { printf '== %s\n' "$*"; }
azimuth_die() {
  printf 'error: %s\n' "$*" >&2
  exit 1
}
# Ends a test's script that cannot run here. tests/run.sh lists the reason at its end.
azimuth_skip() {
  printf 'skipped: %s\n' "$*" >&2
  exit 77
}
# For something that the checks and the long runs must have: there, its lack is a failure.
azimuth_skip_unless_strict() {
  [ -z "${AZIMUTH_TEST_STRICT-}" ] || azimuth_die "$@"
  azimuth_skip "$@"
}

# The folder in which the tests keep downloads and builds for all clones.
azimuth_cache() { echo "${AZIMUTH_CACHE:-${XDG_CACHE_HOME:-${HOME:-/var/cache}/.cache}/azimuth}"; }

azimuth_has() { command -v "$1" >/dev/null 2>&1; }

# `a|b c` as `a or b, c`.
azimuth_in_words() { echo "$*" | sed 's/ /, /g; s/|/ or /g'; }

# The packages among the arguments that are not there. Redis often comes from elsewhere than Debian,
# so its commands count, not its packages.
azimuth_missing() {
  for package in "$@"; do
    case $package in
      redis-tools) azimuth_has redis-cli && continue ;;
      redis-server) azimuth_has redis-server && continue ;;
    esac
    # shellcheck disable=SC2016,SC2046  # dpkg-query's own variable; a list of words
    case $(dpkg-query -W -f '${Status}' $(echo "$package" | tr '|' ' ') 2>/dev/null) in
      *" ok installed"*) ;;
      *) printf '%s ' "$package" ;;
    esac
  done
}

# One name for each argument: the first alternative that apt offers, or else the last, for apt to complain about.
azimuth_choose() {
  for package in "$@"; do
    while [ "$package" != "${package#*|}" ]; do
      LC_ALL=C apt-cache policy "${package%%|*}" | grep 'Candidate: [0-9]' >/dev/null && break
      package=${package#*|}
    done
    echo "${package%%|*}"
  done
}

# What a compiled binary loads on a machine that did not compile it. These names carry versions, so apt is asked.
azimuth_runtime_packages() {
  # shellcheck disable=SC2046,SC2086  # lists of words
  LC_ALL=C apt-cache depends $(azimuth_choose $AZIMUTH_LINKED_PACKAGES) |
    awk '$1 == "Depends:" && $2 ~ /^lib/ && $2 !~ /-dev$/ { print $2 }'
  echo ca-certificates
}

# azimuth_is_new_enough NAME=VERSION: whether the PATH has that tool. CMakeLists.txt judges a compiler named in CXX.
azimuth_is_new_enough() {
  case $1 in
    gcc=*) [ -z "${CXX-}" ] || return 0; set -- "$1" "$(c++ -dumpversion 2>/dev/null)" ;;
    cmake=*) set -- "$1" "$(cmake --version 2>/dev/null | awk 'NR == 1 { print $3 }')" ;;
    nodejs=*) azimuth_has npm || return 1; set -- "$1" "$(node --version 2>/dev/null | tr -d v)" ;;
  esac
  printf '%s\n' "${1#*=}" "$2" | sort -VC
}

# azimuth_fetch NAME=VERSION FOLDER: gets a tool from conda-forge, and leaves its commands in FOLDER/commands.
# conda-forge's libraries, which come with each tool, must not get into azimuth in place of the system's.
azimuth_fetch() (
  tool_home=$2 tool_cpu=$(uname -m)
  case $1 in
    gcc=*) package=gxx_impl_linux-${tool_cpu#x86_}=${1#*=} commands="c++ g++ cc gcc" ;;
    cmake=*) package=$1 commands="cmake cpack ctest" ;;
    nodejs=*) package=$1 commands="node npm npx" ;;
  esac
  azimuth_say "fetching $package from conda-forge into $tool_home"
  rm -rf "$tool_home" "$tool_home.mamba"
  trap 'rm -rf "$tool_home.mamba"' EXIT
  # micromamba writes its downloads and a list of environments into the home folder, so it gets one of its own.
  [ ! -f "${HOME-}/.condarc" ] || export CONDARC="${CONDARC:-$HOME/.condarc}"
  HOME=$tool_home.mamba XDG_CACHE_HOME=$tool_home.mamba micromamba create --quiet --yes --root-prefix "$tool_home.mamba" \
    --prefix "$tool_home" --override-channels --channel conda-forge "$package" || exit
  cd "$tool_home" && mkdir unfinished || exit
  case $1 in
    gcc=*)
      # The file `specs` would make every program load its libraries from conda-forge's. Programs that do not link
      # GCC's own libraries statically, such as the sanitized ones, get a folder with only those instead.
      rm -rf lib/gcc/*/*/specs "$tool_cpu-conda-linux-gnu/sysroot"
      mkdir runtime && cp -P lib/libstdc++.so* lib/libgcc_s.so* lib/libatomic.so* lib/lib*san.so* runtime || exit
      for name in $commands; do
        cat >"unfinished/$name" <<TEXT
#!/bin/sh
case " \$* " in *" -static-libstdc++ "*) ;; *) export LD_RUN_PATH="$tool_home/runtime" ;; esac
exec "$tool_home/bin/$tool_cpu-conda-linux-gnu-$name" --sysroot=/ "\$@"
TEXT
      done
      chmod +x unfinished/* ;;
    *)
      rm -rf include # CMake searches its own prefix too
      for name in $commands; do ln -s "$tool_home/bin/$name" unfinished; done ;;
  esac
  mv unfinished commands
)

# Provides the packages and tools named. A tool that the PATH lacks, or has too old, comes from conda-forge, once for
# all clones, and the folder toolchain/bin of the cache is then put on the PATH. That takes micromamba: without it, the
# script ends before anything is installed.
azimuth_install() {
  toolchain=$(azimuth_cache)/toolchain
  debian='' lacking='' unfetched=''
  for package in "$@"; do
    case $package in
      *=*) azimuth_is_new_enough "$package" || lacking="$lacking $package" ;;
      *) debian="$debian $package" ;;
    esac
  done
  for tool in $lacking; do
    [ -d "$toolchain/${tool%=*}-${tool#*=}/commands" ] || unfetched="$unfetched, ${tool%=*} ${tool#*=} or later"
  done
  if [ -n "$unfetched" ]; then
    azimuth_has micromamba ||
      azimuth_die "azimuth needs ${unfetched#, }: put that on the PATH, or install micromamba, and this script fetches it from conda-forge"
    debian="$debian ca-certificates"
  fi
  # shellcheck disable=SC2086  # a list of words
  [ -z "$debian" ] || azimuth_install_packages $debian
  [ -n "$lacking" ] || return 0
  mkdir -p "$toolchain/bin" || azimuth_die "cannot write to $toolchain; name another folder in AZIMUTH_CACHE"
  for tool in $lacking; do
    ( # The lock serialises clones that start at the same time.
      flock 9
      tool_home=$toolchain/${tool%=*}-${tool#*=}
      [ -d "$tool_home/commands" ] || azimuth_fetch "$tool" "$tool_home" || exit
      ln -sf "$tool_home"/commands/* "$toolchain/bin"
    ) 9>"$toolchain/lock" || azimuth_die "micromamba could not fetch $tool from conda-forge (is the network there?)"
  done
  export PATH="$toolchain/bin:$PATH"
  azimuth_say "to use the same tools by hand: export PATH=\"$toolchain/bin:\$PATH\""
}

# Installs what is missing of the Debian packages named; without apt, it lists them and leaves the check to the build.
# The packages of Redis, HAProxy and the registry would start a server, now and at every boot: while they install, a
# policy-rc.d lets no service start, and these stay disabled. One that was installed before is left exactly as it is.
azimuth_install_packages() {
  if ! azimuth_has apt-get || ! azimuth_has dpkg-query; then
    azimuth_say "there is no apt-get here, so install these yourself (the names are Debian's): $(azimuth_in_words "$@")"
    return 0
  fi
  # shellcheck disable=SC2046  # a list of words
  set -- $(azimuth_missing "$@")
  [ $# -gt 0 ] || return 0
  sudo=
  if [ "$(id -u)" -ne 0 ]; then
    sudo true 2>/dev/null ||
      azimuth_die "packages are missing, and you are not root and cannot use sudo; have root run:" \
        "apt-get update && apt-get satisfy --no-install-recommends '$(echo "$*" | sed 's/ /, /g')'"
    sudo=sudo
  fi
  # A source that fails to update need not be one that is needed: the install decides.
  $sudo env DEBIAN_FRONTEND=noninteractive apt-get update -qq ||
    azimuth_say "some package lists could not be updated; going on with what there is"
  # shellcheck disable=SC2046  # a list of words
  set -- $(azimuth_choose "$@")
  azimuth_say "installing $# packages: $*"
  ( # a subshell, so that its trap is its own
    policy=/usr/sbin/policy-rc.d
    own_policy=
    log=$(mktemp) || exit 1
    trap 'rm -f "$log"; [ -z "$own_policy" ] || $sudo rm -f "$policy"' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    services=$(printf '%s\n' "$@" | grep -x -e redis-server -e redis-redisearch -e haproxy -e docker-registry || true)
    if [ -n "$services" ] && [ ! -e "$policy" ]; then
      own_policy=yes
      printf '#!/bin/sh\nexit 101\n' | $sudo sh -c "cat >$policy && chmod 755 $policy" || exit 1
    fi
    $sudo env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
      -o Dpkg::Use-Pty=0 "$@" >"$log" 2>&1 || {
      tail -n 20 "$log" >&2
      exit 1
    }
    for service in $services; do
      # Both of Debian's registers of services, with systemd running or not.
      $sudo update-rc.d "$service" disable >/dev/null 2>&1 || true
      ! azimuth_has systemctl || $sudo systemctl disable --quiet "$service.service" 2>/dev/null || true
    done
  ) || azimuth_die "apt-get could not install: $* (is the network there, and are /etc/apt's sources right?)"
}

# azimuth_configure PRESET [OPTION...], in the repository's root. What is missing or too old ends the script in one line.
azimuth_configure() {
  log=build/$1/configure.log
  mkdir -p "build/$1"
  # A build folder keeps the compiler that it first found, so one that has too old a compiler starts anew.
  if ! cmake --preset "$@" >"$log" 2>&1 &&
    ! { grep -q '^  azimuth needs GCC' "$log" && cmake --fresh --preset "$@" >"$log" 2>&1; }; then
    # CMakeLists.txt refuses with one paragraph, which CMake wraps.
    refusal=$(awk '/^  azimuth needs/ { found = 1 } found && !/^  / { exit } found' "$log" | cut -c 3- | paste -sd ' ')
    [ -n "$refusal" ] || cat "$log"
    azimuth_die "${refusal:-cmake failed}"
  fi
}
