#!/bin/bash
# Installs what is missing, builds each preset and runs its whole suite with ctest.
set -uo pipefail

usage() {
  cat <<'TEXT'
usage: tests/run.sh [quick | PRESET...]

No argument: the release, dev (ASan and UBSan) and tsan suites; tests/README.md says what runs in which.
quick: the release suite alone. PRESET: release, dev, tsan, fuzz. AZIMUTH_TEST_JOBS: tests at once (one more than there are cores: most of them wait).
TEXT
}

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cd "$root" || exit 1
. tests/packages.sh

presets=()
for word in "$@"; do
  case $word in
    quick) presets+=(release) ;;
    release | dev | tsan | fuzz) presets+=("$word") ;;
    -h | --help) usage; exit 0 ;;
    *) usage >&2; exit 2 ;;
  esac
done
[ ${#presets[@]} -gt 0 ] || presets=(release dev tsan)

# Whether this preset leaves out its entries labelled same_in_dev, and does not compile them.
defers_to_dev() { [ "$1" = release ] && [[ " ${presets[*]} " == *" dev "* ]]; }

# shellcheck disable=SC2086  # lists of words
azimuth_install $AZIMUTH_BUILD_PACKAGES $AZIMUTH_DEV_PACKAGES $AZIMUTH_TEST_PACKAGES

# The tests hold thousands of connections; the soft limit is often 1,024.
ulimit -n "$(ulimit -Hn)" 2>/dev/null || true

# A sanitizer's first finding must fail the test that met it, whichever process it was in.
export ASAN_OPTIONS=${ASAN_OPTIONS:-detect_leaks=1:strict_string_checks=1:detect_stack_use_after_return=1}
export UBSAN_OPTIONS=${UBSAN_OPTIONS:-print_stacktrace=1:halt_on_error=1}
export TSAN_OPTIONS=${TSAN_OPTIONS:-halt_on_error=1:second_deadlock_stack=1:suppressions=\"$root/tests/tsan.supp\"}

# GCC 12's TSan cannot map its shadow where the kernel randomises addresses by more than 28 bits.
fixed_addresses=()
! setarch "$(uname -m)" -R true 2>/dev/null || fixed_addresses=(setarch "$(uname -m)" -R)

# Most tests start real processes, have deadlines and mostly wait: they run in the foreground, preset by preset.
# Compilers and the tests labelled "background" only compute: they get the processor time that is left.

# step PRESET NAME COMMAND...: leaves the output in NAME.log and, when it is over, the exit code in NAME.exit.
step() {
  local file=build/$1/$2
  "${@:3}" </dev/null >"$file.log" 2>&1
  echo $? >"$file.exit"
}

# Waits for a step, and shows its output if it failed.
await() {
  local file=build/$1/$2 since=$SECONDS
  until [ -s "$file.exit" ]; do
    kill -0 "$background" 2>/dev/null || break
    sleep 1
    [ $(((SECONDS - since) % 15)) -ne 0 ] || azimuth_say "$1: $(tail -n 1 "$file.log" 2>/dev/null || echo queued)"
  done
  [ "$(cat "$file.exit")" = 0 ] && return
  cat "$file.log"
  return 1
}

build() { cmake --preset "$1" -DAZIMUTH_TESTS=ON && cmake --build --preset "$1" --target "$2" -- -k 0; }

foreground_build() { if defers_to_dev "$1"; then build "$1" azimuth; else build "$1" foreground; fi; }

background_tests() {
  local preset=$1 select=()
  if [ "$preset" = fuzz ]; then
    # Under clang only the fuzz targets are built; their tests replay the kept corpora.
    build fuzz fuzzers || return
    select=(-R '^fuzz\.')
  elif defers_to_dev "$preset"; then
    cmake --build --preset "$preset" --target beyond_dev -- -k 0 || return
    select=(-LE same_in_dev)
  else
    cmake --build --preset "$preset" -- -k 0 || return
  fi
  # In the subdirectory, so that this ctest and the one in the foreground each keep their own log.
  ctest --test-dir "build/$preset/tests" --output-on-failure --no-tests=error --timeout 3000 -j "$(nproc)" \
    -L background "${select[@]}"
}

run_background() {
  local preset
  chrt --idle -p 0 $BASHPID 2>/dev/null || renice -n 19 $BASHPID >/dev/null
  for preset in "${foreground_presets[@]}"; do step "$preset" build foreground_build "$preset"; done
  for preset in "${background_presets[@]}"; do step "$preset" background background_tests "$preset" & done
  wait
}

summary() { grep -E 'tests passed, .* out of' "$1" || echo "failed, see $1"; }

foreground_tests() {
  local preset=$1 log=build/$1/run.log started=$SECONDS waited verdict again prefix=() left_out=background
  azimuth_say "$preset: building"
  if ! await "$preset" build; then
    report+=("$preset: the build failed")
    return 1
  fi
  azimuth_say "$preset: testing"
  waited=$((SECONDS - started))
  started=$SECONDS
  [ "$preset" != tsan ] || prefix=("${fixed_addresses[@]}")
  ! defers_to_dev "$preset" || left_out+="|same_in_dev"
  # stdin is closed to the tests: nothing may wait for a person.
  "${prefix[@]}" ctest --test-dir "build/$preset" --output-on-failure --no-tests=error --timeout 900 \
    -j "${AZIMUTH_TEST_JOBS:-$(($(nproc) + 1))}" -LE "$left_out" </dev/null 2>&1 | tee "$log"
  verdict=${PIPESTATUS[0]}
  # Passed at the second try: ctest shows nothing of tests that pass.
  again=$(awk '/^ok .* at the second try$/ { printf " %s", $2 }' "build/$preset/Testing/Temporary/LastTest.log")
  report+=("$preset: $(summary "$log") ($((SECONDS - started)) s, after $waited s for the build)${again:+; passed at the second try:$again}")
  return "$verdict"
}

report=()
failed=0
foreground_presets=()
background_presets=()
for preset in "${presets[@]}"; do
  mkdir -p "build/$preset"
  rm -f "build/$preset"/{build,background}.{exit,log}
  [ "$preset" = fuzz ] || foreground_presets+=("$preset")
  [ "$preset" = tsan ] || background_presets+=("$preset") # background tests have one thread
done
set -m # a process group of its own, which ends with this script
run_background &
background=$!
set +m
trap 'kill -- -$background 2>/dev/null' EXIT

for preset in "${foreground_presets[@]}"; do
  foreground_tests "$preset" || failed=1
done
for preset in "${background_presets[@]}"; do
  started=$SECONDS
  log=build/$preset/background.log
  azimuth_say "$preset: background tests"
  if await "$preset" background; then sed -n '/^Test project/,$p' "$log"; else failed=1; fi
  report+=("$preset, background: $(summary "$log") (waited $((SECONDS - started)) s)")
done

azimuth_say "total: $SECONDS s"
printf '%s\n' "${report[@]}"
exit $failed
