# How ctest entries are named, labelled and scheduled. tests/run.sh puts the entries of all builds into one queue.
#
# Labels: `suite` runs in a plain tests/run.sh, `checks` and `quick` in tests/run.sh of that name. `full` is a long
# run, which tests/run.sh BUILD leaves out. tests/run.sh full runs every entry, also those without a label.
# ctest's -j is a budget in per cent of a core, and an entry's PROCESSORS is its share.

if(AZIMUTH_FUZZ)
  set(build fuzz)
elseif(AZIMUTH_SANITIZE STREQUAL "thread")
  set(build tsan)
elseif(AZIMUTH_SANITIZE)
  set(build dev)
else()
  set(build release)
endif()
string(REPLACE "release." "" prefix "${build}.")  # names are unique across builds
set(python /usr/bin/python3)  # the system's own: it sees python3-redis, whatever else is on the PATH

# azimuth_entry(NAME [LABELS ...] [NEEDS TARGET...] [SECONDS N] [SHARE PER-CENT] [IDLE] [LOCK NAME] COMMAND ...)
# NEEDS: it waits for those build entries. SECONDS: the longest begin first. IDLE: it only computes and has no
# deadline, so it gets the processor time that others leave. LOCK: entries with the same one run one at a time.
function(azimuth_entry name)
  # Defaults come first: the last value of a keyword wins.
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
  # A program that has skipped all its tests has not passed. The line of timed.sh shows that this count is the last one.
  set_tests_properties(${prefix}${name} PROPERTIES SKIP_REGULAR_EXPRESSION "\n0 passed, 0 failed\n+cpu: ")
  if(arg_NEEDS)
    list(TRANSFORM arg_NEEDS PREPEND "${prefix}")
    set_tests_properties(${prefix}${name} PROPERTIES FIXTURES_REQUIRED "${arg_NEEDS}")
  endif()
endfunction()

# Compiling a target is an entry too, so that tests run while other builds compile. One compiles at a time: the
# highest `rank` first. Further arguments go to azimuth_entry.
function(azimuth_build_entry target rank)
  azimuth_entry(build.${target} IDLE LOCK compiler SECONDS ${rank} ${ARGN}
                COMMAND ${CMAKE_COMMAND} --build ${PROJECT_BINARY_DIR} --target ${target})
  set_tests_properties(${prefix}build.${target} PROPERTIES FIXTURES_SETUP ${prefix}${target})
endfunction()

# Builds an earlier release as the target release-NAME, so that no test's deadline includes the compiler's time.
function(azimuth_release_entry name)
  if(NOT TEST ${prefix}build.release-${name})
    azimuth_entry(build.release-${name} IDLE LOCK compiler SECONDS 640
                  COMMAND ${PROJECT_SOURCE_DIR}/tests/earlier_release.sh ${name})
    set_tests_properties(${prefix}build.release-${name} PROPERTIES FIXTURES_SETUP ${prefix}release-${name})
  endif()
endfunction()
