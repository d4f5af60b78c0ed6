# These functions name, label and schedule ctest entries. An entry is one ctest test, which runs a test program or
# compiles a target. tests/run.sh puts the entries of all builds into one queue.
#
# Labels decide when an entry runs. `tests/run.sh` without arguments runs the label `suite`. `tests/run.sh checks` and
# `tests/run.sh quick` run the labels of those names. The label `full` is for long runs, which `tests/run.sh BUILD`
# leaves out. `tests/run.sh full` runs every entry, including those without a label.
#
# Both ctest's -j and an entry's PROCESSORS property are given in per cent of a core here, not in cores. For example,
# four entries with PROCESSORS 25 run at the same time under -j 100.

if(AZIMUTH_FUZZ)
  set(build fuzz)
elseif(AZIMUTH_SANITIZE STREQUAL "thread")
  set(build tsan)
elseif(AZIMUTH_SANITIZE)
  set(build dev)
else()
  set(build release)
endif()
# Entry names start with the build's name, as in "dev.", to be unique across builds. The release build has no prefix.
string(REPLACE "release." "" prefix "${build}.")
# Use the system's Python, because another Python on the PATH may not see Debian's package python3-redis.
set(python /usr/bin/python3)

# azimuth_entry(NAME [LABELS ...] [NEEDS TARGET...] [SECONDS N] [SHARE PER-CENT] [IDLE] [LOCK NAME] COMMAND ...)
# Adds a ctest entry.
# - NEEDS lists the targets that must be compiled before the entry starts.
# - SECONDS is the expected duration. ctest starts the longest entries first.
# - SHARE is the expected processor load, in per cent of a core.
# - IDLE runs the command at the lowest priority. Use it for pure computation, where timing does not matter.
# - LOCK names a lock. Entries with the same lock run one at a time.
function(azimuth_entry name)
  # `SECONDS 10` is a default. The caller's value comes later in the list, and so overrides it.
  cmake_parse_arguments(arg "IDLE" "SECONDS;SHARE;LOCK" "NEEDS;LABELS;COMMAND" SECONDS 10 ${ARGN})
  set(share 25)
  if(arg_IDLE)
    list(PREPEND arg_COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/idle.sh)
    set(share 1)
  endif()
  if(arg_SHARE)
    set(share ${arg_SHARE})
  endif()
  set(timeout 900)
  if(arg_IDLE OR "full" IN_LIST arg_LABELS)
    set(timeout 5400)
  endif()
  add_test(NAME ${prefix}${name} COMMAND ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/timed.sh ${arg_COMMAND})
  set_tests_properties(${prefix}${name} PROPERTIES LABELS "${arg_LABELS}" COST ${arg_SECONDS} TIMEOUT ${timeout}
                       PROCESSORS ${share} RESOURCE_LOCK "${arg_LOCK}" SKIP_RETURN_CODE 77)
  # Report a program that skipped all its tests as skipped, not as passed. The pattern includes the "cpu:" line that
  # timed.sh prints at the very end, so that it matches only the program's final count.
  set_tests_properties(${prefix}${name} PROPERTIES SKIP_REGULAR_EXPRESSION "\n0 passed, 0 failed\n+cpu: ")
  if(arg_NEEDS)
    list(TRANSFORM arg_NEEDS PREPEND "${prefix}")
    set_tests_properties(${prefix}${name} PROPERTIES FIXTURES_REQUIRED "${arg_NEEDS}")
  endif()
endfunction()

# Adds an entry that compiles `target`. Compiling inside ctest lets one build's tests run while other builds compile.
# These entries run one at a time, the highest `rank` first. Further arguments are passed to azimuth_entry.
function(azimuth_build_entry target rank)
  azimuth_entry(build.${target} IDLE LOCK compiler SECONDS ${rank} ${ARGN}
                COMMAND ${CMAKE_COMMAND} --build ${PROJECT_BINARY_DIR} --target ${target})
  set_tests_properties(${prefix}build.${target} PROPERTIES FIXTURES_SETUP ${prefix}${target})
endfunction()

# Adds an entry that builds an earlier release. Tests wait for it with `NEEDS release-NAME`, so the compile time does
# not count against their own timeouts.
function(azimuth_release_entry name)
  if(NOT TEST ${prefix}build.release-${name})
    azimuth_entry(build.release-${name} IDLE LOCK compiler SECONDS 640
                  COMMAND ${PROJECT_SOURCE_DIR}/tests/earlier_release.sh ${name})
    set_tests_properties(${prefix}build.release-${name} PROPERTIES FIXTURES_SETUP ${prefix}release-${name})
  endif()
endfunction()
