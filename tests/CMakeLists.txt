# Unit tests: one executable a room, by Catch2. End-to-end tests are Python programs that start real
# redis-servers; each is one ctest entry.
find_package(Catch2 REQUIRED)

# Test code compiles for far longer than it runs. Link this after azimuth_flags: the later option wins, and a target's
# own options would come first.
add_library(test_flags INTERFACE)
azimuth_sanitizer_options(tests/ options)
target_compile_options(test_flags INTERFACE ${options})
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # false alarms of its optimiser, as where tests join constant strings
  target_compile_options(test_flags INTERFACE -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread
                         -Wno-format-truncation)
endif()

add_library(catch_main INTERFACE)
target_link_libraries(catch_main INTERFACE Catch2::Catch2WithMain azimuth_flags test_flags)

# The program unit_NAME and its entry unit.NAME, if there are sources.
function(azimuth_unit name room)
  if(NOT ARGN)
    return()
  endif()
  file(GLOB helpers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*.cpp)
  list(FILTER helpers EXCLUDE REGEX "_test[.]cpp$")
  add_executable(unit_${name} ${ARGN} ${helpers})
  target_link_libraries(unit_${name} PRIVATE catch_main azimuth_${room})
  set_target_properties(unit_${name} PROPERTIES UNITY_BUILD OFF)  # tests may share names
  target_precompile_headers(unit_${name} PRIVATE <algorithm> catch.h <functional> <map> <memory> <optional>
                            <set> <span> <string> <vector>)
  target_compile_definitions(unit_${name} PRIVATE CATCH_CONFIG_FAST_COMPILE AZIMUTH_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
  add_test(NAME unit.${name} COMMAND unit_${name})
  if(NOT name STREQUAL "proxy")
    set_property(TEST unit.${name} PROPERTY LABELS background)
  endif()
endfunction()

# The files among the arguments that have a line which matches.
function(azimuth_files_with pattern result)
  set(found "")
  foreach(source ${ARGN})
    file(STRINGS ${source} lines REGEX ${pattern})
    if(lines)
      list(APPEND found ${source})
    endif()
  endforeach()
  set(${result} ${found} PARENT_SCOPE)
endfunction()

# The label `same_in_dev` marks entries that tests/run.sh leaves to the dev preset. This target builds what the others execute.
add_custom_target(beyond_dev DEPENDS azimuth)
foreach(room conf session router health proxy)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*_test.cpp)
  if(AZIMUTH_SANITIZE STREQUAL "thread")
    # Only files that start a thread, by themselves or through a name look-up. The other rooms have one thread.
    if(room STREQUAL "proxy")
      azimuth_files_with("std::(j?thread|async)|NameLookup|Seeds" threaded ${sources})
      azimuth_unit(${room} ${room} ${threaded})
    endif()
  elseif(AZIMUTH_SANITIZE)
    azimuth_unit(${room} ${room} ${sources})
  else()
    # Files that do less under a sanitizer (see health/effort.h) are a program of their own.
    azimuth_files_with("AZIMUTH_SANITIZED|[ (]cases[(]" full ${sources})
    if(full)
      list(REMOVE_ITEM sources ${full})
      azimuth_unit(${room}_full ${room} ${full})
      add_dependencies(beyond_dev unit_${room}_full)
    endif()
    azimuth_unit(${room} ${room} ${sources})
    set_property(TEST unit.${room} APPEND PROPERTY LABELS same_in_dev)
  endif()
endforeach()

# Fuzz targets. Their entries replay the kept corpora: "settings_fuzz" has tests/fuzz/corpus/settings.
if(AZIMUTH_FUZZ OR AZIMUTH_SANITIZE MATCHES "address")
  add_library(fuzz_replay STATIC EXCLUDE_FROM_ALL cmake/fuzz_replay.cpp)
  target_link_libraries(fuzz_replay PUBLIC azimuth_flags test_flags)
  add_custom_target(fuzzers)
  file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/*_fuzz.cpp)
  foreach(source ${fuzzers})
    get_filename_component(name ${source} NAME_WE)
    string(REGEX REPLACE "_fuzz$" "" subject ${name})
    set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${subject})
    add_executable(${name} ${source})
    add_dependencies(fuzzers ${name})
    azimuth_files_with("include \"proxy/" in_proxy ${source})
    target_link_libraries(${name} PRIVATE $<IF:$<BOOL:${in_proxy}>,azimuth_proxy,azimuth_health>)
    if(AZIMUTH_FUZZ)
      target_link_options(${name} PRIVATE -fsanitize=fuzzer)
      add_test(NAME fuzz.${subject} COMMAND ${name} -runs=0 ${corpus})
    else()
      target_link_libraries(${name} PRIVATE fuzz_replay)
      add_test(NAME fuzz.${subject} COMMAND ${name} ${corpus})
    endif()
    set_tests_properties(fuzz.${subject} PROPERTIES LABELS background)
  endforeach()
endif()

# Programs that start real redis-servers: tests/e2e, and real faults against a real cluster,
# tests/faults. Each takes the binary's path by --azimuth.
set(python /usr/bin/python3)  # Debian's own: it sees python3-redis, whatever else is on the PATH
# What walks no code under a sanitizer that others there do not: partitions and pauses (the same
# elections, at other moments), what is said on the command line, twenty sidecars (others have one).
set(not_sanitized e2e.command_line e2e.command_table e2e.sidecars e2e.tools faults.consistency_checker faults.history
    faults.loss faults.merge_partition faults.partition faults.pause faults.sentinel faults.split e2e.sentinel_clients)
# ThreadSanitizer is there for what several threads do: nodes that come, go and lead, many clients.
set(not_threads e2e.addresses e2e.certificates e2e.client_command e2e.dev e2e.differential e2e.node_clients e2e.own e2e.protocol
    e2e.regressions e2e.tunnel_tree e2e.users faults.backpressure faults.catch_up faults.compression faults.consistency
    faults.empty faults.tunnel_tree faults.vanished)
# In front of a Redis Cluster, faults.shards has the threads, and applications walk no further code.
list(APPEND not_threads e2e.shards e2e.shards_bad_input e2e.shards_moves e2e.shards_reads e2e.shards_sessions)
list(APPEND not_sanitized e2e.shards_apps)
# Long programs whose threads do what they do in faults.kill and e2e.loss.
list(APPEND not_threads e2e.answers e2e.job_queues faults.power_cut)
# faults.merge and faults.split walk the same code; a shifted clock needs LD_PRELOAD.
list(APPEND not_sanitized faults.merge_restart faults.merge_time)
# faults.switchover and faults.kill walk the same code.
list(APPEND not_sanitized faults.releases)
# A browser and the SDK: e2e.live and e2e.rest walk the same code in the binary.
list(APPEND not_sanitized e2e.page e2e.upstash)
# Long programs that judge outcomes. Under ASan, e2e.clients, e2e.loss, e2e.reads, e2e.scopes, e2e.cluster and
# faults.kill walk their code.
list(APPEND not_sanitized e2e.job_queues e2e.node_clients faults.consistency faults.power_cut)
# Programs about what one worker does for a client, or what the main thread decides.
list(APPEND not_threads e2e.clients e2e.inconsiderate e2e.large e2e.links e2e.members e2e.refused e2e.replies e2e.rights)
# Programs that run in full under ASan. The release binary plays the first four in front of other servers.
set(same_in_dev e2e.clients e2e.quorum e2e.users faults.kill e2e.certificates e2e.links e2e.members e2e.refused e2e.rights
    e2e.tunnel_tree faults.catch_up faults.empty faults.tunnel_tree faults.vanished)
function(azimuth_program name program)
  add_test(NAME ${name} COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/${program}_test.py
           --azimuth $<TARGET_FILE:azimuth> ${ARGN})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 900)
  if(NOT AZIMUTH_SANITIZE AND name IN_LIST same_in_dev AND NOT name IN_LIST not_sanitized)
    set_tests_properties(${name} PROPERTIES LABELS same_in_dev)
  endif()
  # Whether a group stays quiet, or how long it takes, is not to depend on many others that are being
  # tormented: there are two of these at a time, and the longest begin first.
  if(name MATCHES "cluster|members|reads|scopes|certificates|dev|page|upstash|backpressure|catch_up|compression")
    set_tests_properties(${name} PROPERTIES RESOURCE_LOCK groups COST 200)
  elseif(name MATCHES "(^|[.])faults[.]")
    set_tests_properties(${name} PROPERTIES RESOURCE_LOCK faults COST 200)
  elseif(name MATCHES "quorum|sidecars|tunnel_tree")  # minutes each
    set_tests_properties(${name} PROPERTIES COST 150)
  endif()
endfunction()
file(GLOB programs CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/e2e/*_test.py
     ${CMAKE_CURRENT_SOURCE_DIR}/faults/*_test.py)
foreach(source ${programs})
  get_filename_component(folder ${source} DIRECTORY)
  get_filename_component(folder ${folder} NAME)
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "_test$" "" name ${folder}.${name})
  if((AZIMUTH_SANITIZE AND name IN_LIST not_sanitized)
     OR (AZIMUTH_SANITIZE STREQUAL "thread" AND name IN_LIST not_threads))
    continue()
  endif()
  string(REPLACE "." "/" program ${name})
  azimuth_program(${name} ${program})
endforeach()
# Replies byte by byte and the client libraries, with TLS on both sides.
if(NOT AZIMUTH_SANITIZE)
  azimuth_program(tls.e2e.differential e2e/differential --tls --commands 20000)
  azimuth_program(tls.e2e.clients e2e/clients --tls --only hiredis)
  azimuth_program(tls.e2e.node_clients e2e/node_clients --tls --modules ${PROJECT_BINARY_DIR}/tls-clients)
endif()
# The oldest and the newest servers (tests/servers.sh): what shows each invariant there, client libraries, and
# replies byte by byte. What does not depend on the server is shown once, above.
if(NOT AZIMUTH_SANITIZE)
  azimuth_program(redis-6.0.e2e.command_table e2e/command_table --server redis-6.0)
  azimuth_program(redis-6.0.e2e.cluster e2e/cluster --server redis-6.0 --only may_not_switch_over)  # no FAILOVER
  azimuth_program(redis-6.0.faults.empty faults/empty --server redis-6.0 --only who_may_not)  # a login, and no RESET
  azimuth_program(redis-8.0.e2e.rights e2e/rights --server redis-8.0 --only changed_password)  # unanswered logins
  azimuth_program(valkey-9.e2e.shards e2e/shards --server valkey-9 --only no_command)
  azimuth_program(valkey-9.faults.shards faults/shards --server valkey-9 --only at_once)
  azimuth_program(valkey-9.e2e.follow e2e/follow --server valkey-9 --only zone)
  azimuth_program(redis-6.0.faults.merge faults/merge --server redis-6.0 --only random_histories)
  foreach(server redis-8.0 valkey-9)
    azimuth_program(${server}.faults.merge faults/merge --server ${server} --only by_the_rules)  # I10
    azimuth_program(${server}.e2e.differential e2e/differential --server ${server} --commands 60000)  # I7
    azimuth_program(${server}.e2e.clients e2e/clients --server ${server})
    azimuth_program(${server}.e2e.command_table e2e/command_table --server ${server})
    azimuth_program(${server}.e2e.faults e2e/faults --server ${server})  # I6, I9
    azimuth_program(${server}.e2e.users e2e/users --server ${server})  # I9
    azimuth_program(${server}.e2e.quorum e2e/quorum --server ${server})  # I3
    azimuth_program(${server}.e2e.reads e2e/reads --server ${server} --only i4_)  # I4
    azimuth_program(${server}.e2e.cluster e2e/cluster --server ${server} --only empty)  # I1, I5
    azimuth_program(${server}.faults.kill faults/kill --server ${server})  # I2, I3, I6
  endforeach()
endif()

# The text is the same in each build; and that every program is an entry holds for the whole suite.
if(NOT AZIMUTH_SANITIZE)
  add_test(NAME tidy COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/tidy/tidy_test.py
           --azimuth $<TARGET_FILE:azimuth> --build ${PROJECT_BINARY_DIR})
  add_test(NAME tidy.rules COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/tidy/rules_test.py)
  add_test(NAME tidy.lint COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/tidy/lint_test.py)
endif()
add_test(NAME packaging.samples COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/packaging/samples_test.py
         --azimuth $<TARGET_FILE:azimuth>)
# What is handed out holds the release binary.
if(CMAKE_BUILD_TYPE STREQUAL "Release")
  foreach(name image kubernetes monitoring)
    azimuth_program(packaging.${name} packaging/${name})
  endforeach()
  foreach(name deb install)
    azimuth_program(packaging.${name} packaging/${name} --build ${PROJECT_BINARY_DIR})
  endforeach()
  # Installing writes into the build directory; the package and the image would wait for one root file system.
  set_tests_properties(packaging.deb packaging.image packaging.install PROPERTIES RESOURCE_LOCK packages COST 100)
endif()

# The simulator: the pure rooms once more, with the defects' switch in them; and what is pure in
# proxy/group and proxy/redis.
file(GLOB sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.cpp)
file(GLOB sim_machines CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/session/*.cpp
     ${PROJECT_SOURCE_DIR}/router/*.cpp ${PROJECT_SOURCE_DIR}/health/*.cpp)
foreach(part command custody split)
  list(APPEND sim_machines ${PROJECT_SOURCE_DIR}/health/merge/${part}.cpp)
endforeach()
foreach(part group/topology_of group/copies redis/request_queue redis/position_tags redis/salvage
        redis/hand_over_hold base/directory base/scopes base/log)
  list(APPEND sim_machines ${PROJECT_SOURCE_DIR}/proxy/${part}.cpp)
endforeach()
if(NOT AZIMUTH_SANITIZE STREQUAL "thread")  # it has one
  add_executable(sim ${sim_sources})
  azimuth_by_folder(sim ${sim_sources} ${sim_machines})
  add_dependencies(beyond_dev sim)
  if(AZIMUTH_SANITIZE)
    # It is twenty times as slow here, and a few seeds pass everywhere in the code. That each defect is
    # caught need not be shown again, so the product's own libraries will do.
    target_link_libraries(sim PRIVATE azimuth_proxy)
    set(sim_seeds 10)
    set(sim_scenarios 1)
  else()
    target_sources(sim PRIVATE ${sim_machines})
    target_compile_definitions(sim PRIVATE AZIMUTH_DEFECTS)
    target_link_libraries(sim PRIVATE azimuth_conf $<TARGET_NAME_IF_EXISTS:spdlog::spdlog>)
    set(sim_seeds 250)
    set(sim_scenarios 10)
    add_test(NAME sim.defects COMMAND sim --defects)
  endif()
  add_test(NAME sim.seeds
           COMMAND sim --list ${CMAKE_CURRENT_SOURCE_DIR}/sim/seeds.txt --seeds 1 ${sim_seeds}
                   --scenario all 1 ${sim_scenarios})
endif()

# Tests that only compute and have no deadline: tests/run.sh runs them on processor time that the others
# leave. The others start as soon as the target `foreground` is built, which must cover all they execute.
add_custom_target(foreground DEPENDS azimuth unit_proxy)
foreach(entry sim.seeds sim.defects tidy.lint)
  if(TEST ${entry})
    set_tests_properties(${entry} PROPERTIES LABELS background)
  endif()
endforeach()

if(AZIMUTH_SANITIZE STREQUAL "thread")
  add_executable(tsan_close_check cmake/tsan_close_check.cpp)
  target_link_libraries(tsan_close_check PRIVATE azimuth_flags PkgConfig::UV)
  add_dependencies(foreground tsan_close_check)
  add_test(NAME tsan.close COMMAND tsan_close_check)
endif()

# The longest first, so that no core is idle at the end.
foreach(entry sim.seeds tidy.lint unit.proxy unit.health e2e.node_clients e2e.regressions
        e2e.differential)
  if(TEST ${entry})
    set_tests_properties(${entry} PROPERTIES COST 100)
  endif()
endforeach()
