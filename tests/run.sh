#!/bin/bash
# Installs what is missing, and lets one ctest compile and test all builds: see tests/README.md.
set -uo pipefail

usage() {
  cat <<'TEXT'
usage: tests/run.sh [checks | quick | full | BUILD] [OPTIONS OF ctest]

(nothing)  the suite, on the build that ships: unit tests, and most of tests/e2e and tests/faults
checks     the longest programs, sanitizers, the simulator, other servers, packaging and linters
quick      the suite without tests/faults, and the house rules
full       all of these, every program under ASan, and the long runs: many rounds, the upgrade, other systems, arm64
BUILD      what can run in release, dev, tsan or fuzz, without the long runs

Example: tests/run.sh release -R '^faults.kill$'
AZIMUTH_TEST_JOBS: ordinary programs at once (in the suite, four times the cores and one: they mostly wait).
TEXT
}

cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 1
# shellcheck source=tests/packages.sh
. tests/packages.sh

builds=(release dev tsan)
tools=$AZIMUTH_CHECK_PACKAGES
jobs=$((2 * $(nproc) + 1)) # sanitized programs are slow, and the compilers need the rest
# ASan's checks stay, but it records shorter stacks and reuses freed memory sooner: that saves much of its time.
thrifty=:malloc_context_size=10:quarantine_size_mb=64:max_uar_stack_size_log=17
case ${1:--} in
  -h | --help) usage; exit 0 ;;
  -*) selection=(-L suite) builds=(release) tools='' jobs=$((4 * $(nproc) + 1)) ;;
  checks) selection=(-L checks) strict=1; shift ;;
  quick) selection=(-L quick) builds=(release) tools='' jobs=$((4 * $(nproc) + 1)); shift ;;
  full) selection=() thrifty='' strict=1; rm -rf build/release/dist; shift ;; # the release's files are made anew
  release | dev | tsan | fuzz) selection=(-LE full -E '(^|[.])build[.]') builds=("$1"); shift ;;
  *) usage >&2; exit 2 ;;
esac
export AZIMUTH_TEST_STRICT=${strict-} # a server or an earlier release that cannot be had is a failure

# shellcheck disable=SC2086  # lists of words
azimuth_install $AZIMUTH_BUILD_PACKAGES $AZIMUTH_DEV_PACKAGES $AZIMUTH_TEST_PACKAGES $tools

queue=build/suite
mkdir -p $queue
: >$queue/CTestTestfile.cmake
for build in "${builds[@]}"; do
  azimuth_configure "$build" -DAZIMUTH_TESTS=ON
  echo "subdirs(../$build)" >>$queue/CTestTestfile.cmake
done

# The tests hold thousands of connections; the soft limit is often 1,024.
ulimit -n "$(ulimit -Hn)" 2>/dev/null || true

# A sanitizer's first finding must fail the test that met it, whichever process it was in.
export ASAN_OPTIONS=${ASAN_OPTIONS:-detect_leaks=1:strict_string_checks=1:detect_stack_use_after_return=1$thrifty}
export UBSAN_OPTIONS=${UBSAN_OPTIONS:-print_stacktrace=1:halt_on_error=1}
export TSAN_OPTIONS=${TSAN_OPTIONS:-halt_on_error=1:second_deadlock_stack=1:suppressions=\"$PWD/tests/tsan.supp\"}

# Sanitizers may fail to map their shadow memory where the kernel randomises addresses by more than 28 bits.
fixed_addresses=(setarch "$(uname -m)" -R)
"${fixed_addresses[@]}" true 2>/dev/null || fixed_addresses=()

# In per cent of a core: 25 for each ordinary program, and 1 for each of those that run at idle priority.
budget=$((${AZIMUTH_TEST_JOBS:-$jobs} * 25 + 10))
"${fixed_addresses[@]}" ctest --test-dir $queue --output-on-failure --no-tests=error -j $budget "${selection[@]}" "$@" \
  </dev/null 2>&1 | tee $queue/run.log
verdict=${PIPESTATUS[0]}

awk -v cpu_file=$queue/cpu.txt -f tests/cmake/summary.awk $queue/Testing/Temporary/LastTest.log
azimuth_say "$(grep -E 'tests passed.* out of' $queue/run.log || echo failed), in $SECONDS s"
exit "$verdict"
