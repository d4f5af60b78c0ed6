# Unit tests: one executable a room, by Catch2. End-to-end tests are Python programs that start real
# redis-servers; each is one ctest entry.
find_package(Catch2 2 REQUIRED)
include(Catch)

add_library(catch_main STATIC ${CMAKE_CURRENT_SOURCE_DIR}/cmake/catch_main.cpp)
target_compile_options(catch_main PRIVATE -O1 -fno-sanitize=all)
target_link_libraries(catch_main PUBLIC Catch2::Catch2 azimuth_flags)

# What ships is tested as it ships; the tests themselves need not be fast, but be built in half the
# time. Rooms of one thread have nothing to show to ThreadSanitizer.
set(rooms conf session router health proxy)
if(AZIMUTH_SANITIZE STREQUAL "thread")
  set(rooms proxy)
endif()
foreach(room ${rooms})
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*.cpp)
  if(AZIMUTH_SANITIZE STREQUAL "thread")
    # Only files that start a thread, by themselves or through a name look-up.
    foreach(source ${sources})
      file(STRINGS ${source} threads REGEX "std::(j?thread|async)|NameLookup|Seeds")
      if(NOT threads)
        list(REMOVE_ITEM sources ${source})
      endif()
    endforeach()
  endif()
  if(sources)
    add_executable(unit_${room} ${sources})
    target_link_libraries(unit_${room} PRIVATE catch_main azimuth_${room})
    # (What is undefined is looked for in what is tested: in assertions it takes a third of the time.)
    target_compile_options(unit_${room} PRIVATE -O1 -fno-sanitize=undefined)
    if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # false alarms at -O1, where tests join constant strings
      target_compile_options(unit_${room} PRIVATE -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread)
    endif()
    if(NOT AZIMUTH_SANITIZE AND NOT room STREQUAL "health")  # they compile for far longer than they run
      target_compile_options(unit_${room} PRIVATE -O0)
    endif()
    set_target_properties(unit_${room} PROPERTIES UNITY_BUILD OFF)  # tests may share names
    target_precompile_headers(unit_${room} PRIVATE <algorithm> <catch2/catch.hpp> <functional> <map> <memory> <optional>
                              <string> <vector>)
    target_compile_definitions(unit_${room} PRIVATE CATCH_CONFIG_FAST_COMPILE
      AZIMUTH_SOURCE_DIR="${PROJECT_SOURCE_DIR}")
    add_test(NAME unit.${room} COMMAND unit_${room})
  endif()
endforeach()

if(AZIMUTH_FUZZ)
  file(GLOB rest_sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/proxy/rest/*.cpp)
  add_library(fuzzed_rest STATIC ${rest_sources})
  azimuth_by_folder(fuzzed_rest ${rest_sources})
  target_link_libraries(fuzzed_rest PUBLIC azimuth_router nlohmann_json::nlohmann_json OpenSSL::Crypto
                        ${HTTP_PARSER_LIBRARY})
  file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/*_fuzz.cpp)
  foreach(source ${fuzzers})
    get_filename_component(name ${source} NAME_WE)
    add_executable(${name} ${source})
    target_link_libraries(${name} PRIVATE azimuth_health)
    if(name STREQUAL "peer_frame_fuzz")  # pure, though it lives among what is not
      target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/proxy/peer/frame.cpp)
    elseif(name STREQUAL "dns_fuzz")
      target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/proxy/base/directory.cpp
                     ${PROJECT_SOURCE_DIR}/proxy/control/dns_message.cpp
                     ${PROJECT_SOURCE_DIR}/proxy/control/dns_zone.cpp)
      target_link_libraries(${name} PRIVATE resolv)
    elseif(name STREQUAL "pack_fuzz")
      target_sources(${name} PRIVATE ${PROJECT_SOURCE_DIR}/proxy/peer/frame.cpp
                     ${PROJECT_SOURCE_DIR}/proxy/peer/pack.cpp)
      target_link_libraries(${name} PRIVATE PkgConfig::ZSTD)
    elseif(name MATCHES "^rest_")
      target_link_libraries(${name} PRIVATE fuzzed_rest)
    endif()
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    list(APPEND fuzz_targets ${name})
    # Replays the kept corpus: "settings_fuzz" has tests/fuzz/corpus/settings.
    string(REGEX REPLACE "_fuzz$" "" subject ${name})
    add_test(NAME fuzz.${subject}
             COMMAND ${name} -runs=0 ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${subject})
    set_tests_properties(fuzz.${subject} PROPERTIES LABELS background)
  endforeach()
  add_custom_target(fuzzers DEPENDS ${fuzz_targets})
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
# A browser and the SDK: e2e.live and e2e.rest walk the same code in the binary.
list(APPEND not_sanitized e2e.page e2e.upstash)
function(azimuth_program name program)
  add_test(NAME ${name} COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/${program}_test.py
           --azimuth $<TARGET_FILE:azimuth> ${ARGN})
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 900)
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
if(TEST faults.consistency AND AZIMUTH_SANITIZE)
  set_property(TEST faults.consistency PROPERTY ENVIRONMENT AZIMUTH_TEST_SECONDS=2)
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
  add_executable(sim ${sim_sources} ${sim_machines})
  target_compile_definitions(sim PRIVATE AZIMUTH_DEFECTS)
  azimuth_by_folder(sim ${sim_sources} ${sim_machines})
  target_link_libraries(sim PRIVATE azimuth_conf spdlog::spdlog)
  # Under a sanitizer it is twenty times as slow, and a few seeds pass everywhere in the code; that
  # each defect is caught need not be shown again there.
  set(sim_seeds 10)
  set(sim_scenarios 1)
  if(NOT AZIMUTH_SANITIZE)
    set(sim_seeds 500)
    set(sim_scenarios 20)
    add_test(NAME sim.defects COMMAND sim --defects)
  endif()
  add_test(NAME sim.seeds
           COMMAND sim --list ${CMAKE_CURRENT_SOURCE_DIR}/sim/seeds.txt --seeds 1 ${sim_seeds}
                   --scenario all 1 ${sim_scenarios})
endif()

# Tests that only compute and have no deadline: tests/run.sh runs them on processor time that the others
# leave. The others start as soon as the target `foreground` is built, which must cover all they execute.
add_custom_target(foreground DEPENDS azimuth unit_proxy)
foreach(entry unit.conf unit.session unit.router unit.health sim.seeds sim.defects tidy.lint)
  if(TEST ${entry})
    set_tests_properties(${entry} PROPERTIES LABELS background)
  endif()
endforeach()

# The longest first, so that no core is idle at the end.
foreach(entry sim.seeds unit.proxy unit.health e2e.node_clients e2e.regressions
        e2e.differential)
  if(TEST ${entry})
    set_tests_properties(${entry} PROPERTIES COST 100)
  endif()
endforeach()
