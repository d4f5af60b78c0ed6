#!/bin/bash
# All figures of results.md in one run of at most 70 minutes, the most important first. Run it as root on an idle machine.
#
#   tests/bench/all.sh DIR [--predixy PATH]
#
# DIR gets machine.txt, each step's output as STEP.txt, and steps.txt with each step's seconds and exit code.
# A step that fails does not stop the others, but makes the exit code 1. AZIMUTH names another binary than
# build/release/azimuth, and STEPS="tls zones" runs only those steps.
set -u
readonly budget_s=4200 grace_s=15

if ! [[ $# -eq 1 || ($# -eq 3 && $2 == --predixy && -x $3) ]] || [[ $1 == -* ]]; then
  echo "usage: $0 DIR [--predixy PATH]" >&2
  exit 2
fi
out=$1
shift
here=$(dirname "$(realpath "$0")")
azimuth=$(realpath -m "${AZIMUTH:-$here/../../build/release/azimuth}")
if [[ ! -x $azimuth ]]; then
  echo "no $azimuth: run cmake --preset release && cmake --build --preset release" >&2
  exit 2
fi
mkdir -p "$out" && : >"$out/steps.txt" || exit 2

{
  date -u
  git -C "$here" describe --always --dirty
  "$azimuth" --version
  lscpu | grep -E '^(Model name|CPU\(s\)|Thread|Hypervisor)'
  grep MemTotal /proc/meminfo
  uname -sr
  uptime
  redis-server --version
  nutcracker -V 2>&1 | head -1
  haproxy -v | head -1
  openssl version
  [[ $# -eq 0 ]] || "$2" --version
} >"$out/machine.txt" 2>&1

# The `timeout` command runs in a process group of its own, where the terminal's Ctrl-C does not reach it. This script
# therefore passes the interrupt on.
running=
trap '[[ -z $running ]] || kill "$running"; wait; exit 130' INT TERM
failed=0

# step NAME USUAL_SECONDS SCRIPT ARGUMENT...
# Runs one benchmark, and stops it after twice USUAL_SECONDS or when the budget of the whole run is used up. The step is
# skipped if less than USUAL_SECONDS of that budget remains.
step() {
  local name=$1 usual_s=$2 script=$3 began=$SECONDS left_s=$((budget_s - grace_s - SECONDS)) code=skipped
  shift 3
  [[ " ${STEPS:-$name} " == *" $name "* ]] || return 0
  if ((left_s >= usual_s)); then
    echo "\$ $script $*" >"$out/$name.txt"
    timeout --kill-after "$grace_s" $((2 * usual_s < left_s ? 2 * usual_s : left_s)) \
      /usr/bin/python3 -B -u "$here/$script" --azimuth "$azimuth" "$@" >>"$out/$name.txt" 2>&1 </dev/null &
    running=$!
    wait "$running"
    code=$?
    running=
  fi
  [[ $code == 0 ]] || failed=1
  echo "$name: $((SECONDS - began)) s, exit $code" | tee -a "$out/steps.txt"
}

step transports 105 transports.py
step proxies 155 run.py --parts cpu,idle,pace
step counts 80 run.py --parts instructions,syscalls --targets nutcracker,azimuth
step tls 115 tls.py
step shards 100 shards.py --rounds 5 --seconds 0.4 "$@"
step zones 65 zones.py
step workloads 115 workloads.py
step write_cost 150 write_cost.py
step flood 130 flood.py
step fairness 180 fairness.py
step failover 160 failover.py --only elsewhere sentinel --rounds 15 --sentinel-rounds 3
step short_lease 40 failover.py --only machine --lease-ms 300 --rounds 15
step lost_machine 135 outages.py --only machine
step partitions 90 outages.py --only cut --rounds 1 --jobs 6
step power_cuts 90 outages.py --only power
step own_write 45 outages.py --only reads --jobs 1 --rounds 1
step sick_zones 320 sick_zones.py
step reads 30 reads.py --seconds 3
step fresh_reads 60 fresh_reads.py
step pools 110 pools.py
step compression 50 compression.py --rates 1,8 --seconds 6
step kubernetes 430 kubernetes.py --rounds 2
step following 85 ../faults/sentinel_test.py --only no_stale_read --compare --rounds 3
step merge 50 merge.py
step regions 280 oceans.py
step backpressure 60 backpressure.py --seconds 30
step rest 30 rest_cost.py --rounds 3
step join 150 join.py
step restart 120 restart.py
step sidecars 160 sidecars.py
step many_sidecars 180 sidecars.py --sidecars 8 --workers 63 --clients 252
step page 60 page.py --seconds 10 --rounds 6
exit "$failed"
