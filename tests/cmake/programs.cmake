# Creates the ctest entries for the Python test programs. A program declares when it runs in special comment lines, such
# as `# checks: release`. These lines are called marks; see "Marks" in tests/README.md.

# Stores an entry's name in the variable that `result` names. For example, e2e/reads_test.py with the options `--server
# valkey-9 --only ...` gets the name "valkey-9.e2e.reads.part".
function(azimuth_entry_name program options tier result)
  set(name ${program})
  if(options MATCHES "--server ([^ ]+)")
    set(name ${CMAKE_MATCH_1}.${name})
  elseif(options MATCHES "--tls")
    set(name tls.${name})
  elseif(options MATCHES "--previous ([^ ]+)")
    set(name ${name}.from-${CMAKE_MATCH_1})
  endif()
  if(tier STREQUAL "full")
    set(name ${name}.full)
  elseif(options MATCHES "--only")
    set(name ${name}.part)
  endif()
  set(${result} ${name} PARENT_SCOPE)
endfunction()

# Converts a program's processor load, as measured on the release binary, to the share that it reserves in this build.
# Both are in per cent of a core. Sanitized nodes need several times the processor time. If they get as many neighbours
# as release nodes, they wait for a core until the primary loses its lease.
function(azimuth_share_in_this_build share result)
  if(build STREQUAL "dev")
    math(EXPR share "2 * ${share}")
  elseif(build STREQUAL "tsan")
    math(EXPR share "3 * ${share}")
  endif()
  # A larger share would keep the program waiting until the compilers and simulations have ended.
  if(NOT build STREQUAL "release" AND share GREATER 90)
    set(share 90)
  endif()
  set(${result} ${share} PARENT_SCOPE)
endfunction()

# Adds this build's ctest entries for the test program at `path`, which ends in FOLDER/NAME_test.py.
function(azimuth_program path)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${path})
  string(REGEX REPLACE "^.*/([^/]+)/([^/]+)_test[.]py$" "\\1.\\2" program ${path})
  set(scheduling NEEDS azimuth)
  set(command ${python} ${path} --azimuth $<TARGET_FILE:azimuth>)
  if(program MATCHES "^packaging")
    # Packaging tests run one at a time, because they install from the build directory and share a root file system.
    list(APPEND scheduling LOCK packages)
  endif()
  set(share 25)
  file(STRINGS ${path} load REGEX "^# load:")
  if(load MATCHES "^# load: ([0-9]+) s, ([0-9]+) % of a core$")
    list(APPEND scheduling SECONDS ${CMAKE_MATCH_1})
    set(share ${CMAKE_MATCH_2})
  elseif(load)
    message(FATAL_ERROR "${path}: not a mark: ${load}")
  endif()
  azimuth_share_in_this_build(${share} share)
  list(APPEND scheduling SHARE ${share})
  # Lab tests get a fixed processor share, because the load that they measure does not include the lab's daemons.
  if(program MATCHES "^lab")
    list(APPEND scheduling LOCK lab SHARE 75)
  endif()

  file(STRINGS ${path} marks REGEX "^# (run|suite|checks|full):")
  if(NOT marks AND program MATCHES "^lab")
    set(marks "# full: release")
  endif()
  set(usual_options "")
  foreach(mark ${marks})
    # A `# run:` line gives the options for the default suite. --only is refused there, because that entry must run
    # every test of the program. A `# suite:` line adds some tests of a program that is left to the checks.
    if(NOT mark MATCHES "--only" AND mark MATCHES "^# run: (-.*)$")
      separate_arguments(usual_options UNIX_COMMAND "${CMAKE_MATCH_1}")
    elseif(NOT mark MATCHES "^# (suite|checks|full): (release|dev|tsan)( .*)?$")
      message(FATAL_ERROR "${path}: not a mark: ${mark}")
    elseif(CMAKE_MATCH_2 STREQUAL build)
      set(tier ${CMAKE_MATCH_1})
      set(options "${CMAKE_MATCH_3}")
      azimuth_entry_name(${program} "${options}" ${tier} name)
      # Runs under TSan or against another server repeat tests that already run with the default I/O transport. They use
      # epoll instead, which covers both transports at no extra cost.
      if(build STREQUAL "tsan" OR options MATCHES "--server")
        string(APPEND options " --epoll")
      endif()
      set(earlier_release "")
      if(options MATCHES "--previous ([^ ]+)")
        set(earlier_release NEEDS release-${CMAKE_MATCH_1})
        azimuth_release_entry(${CMAKE_MATCH_1})
      endif()
      separate_arguments(options UNIX_COMMAND "${options}")
      list(TRANSFORM options REPLACE "^BUILD" ${PROJECT_BINARY_DIR})
      azimuth_entry(${name} ${scheduling} ${earlier_release} LABELS ${tier} COMMAND ${command} ${options})
    endif()
  endforeach()

  # The entries below are added without the program asking for them. Except for lab and packaging tests, every program
  # runs in full on the release binary and under ASan (the dev build). A program that asks for some of its tests to run
  # under TSan also gets a complete TSan run, with the label `full`.
  if(program MATCHES "^(lab|packaging)")
    return()
  elseif(build STREQUAL "release")
    set(labels suite)
    if(program MATCHES "^e2e")
      list(APPEND labels quick)
    endif()
    # If a `# checks:` line has already added an entry for the complete program, the suite does not repeat it.
    if(NOT TEST ${program})
      azimuth_entry(${program} ${scheduling} LABELS ${labels} COMMAND ${command} ${usual_options})
    endif()
    azimuth_entry(epoll.${program} ${scheduling} LABELS full COMMAND ${command} --epoll)
  elseif(build STREQUAL "dev" AND NOT TEST dev.${program})
    azimuth_entry(${program} ${scheduling} COMMAND ${command} ${usual_options})
  elseif(build STREQUAL "tsan" AND TEST tsan.${program}.part)
    azimuth_entry(${program}.full ${scheduling} LABELS full COMMAND ${command})
  endif()
endfunction()
