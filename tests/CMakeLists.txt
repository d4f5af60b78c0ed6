# The test programs that are compiled, and all ctest entries. README.md says what runs in which build.
find_package(Catch2 QUIET)
azimuth_needs(Catch2_FOUND "Catch2 2.13 or 3 for its tests: install it, or configure with -DAZIMUTH_TESTS=OFF")
include(cmake/entries.cmake)
include(cmake/programs.cmake)

# Each binary is compiled before any test program, since most entries wait for one.
set(rank_release 1000)
set(rank_dev 900)
set(rank_tsan 700)
set(rank_fuzz 600)
azimuth_build_entry(azimuth ${rank_${build}})

add_library(test_flags INTERFACE)
target_compile_options(test_flags INTERFACE ${compile_faster})
target_compile_options(test_flags INTERFACE -Wno-shadow)  # one file's fixtures stand above the next file's headers
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")  # false alarms of its optimiser, as where tests join constant strings
  target_compile_options(test_flags INTERFACE -Wno-array-bounds -Wno-stringop-overflow -Wno-stringop-overread
                         -Wno-format-truncation)
endif()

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

# --- Unit tests: one program a room ---

# The suite leaves no processor time over. Without a share, its unit tests would compile and run alone at the end.
# The compiler needs one core. Its share is larger because the other programs take more than their marks say.
set(compiler_share "")
set(unit_share "")
if(build STREQUAL "release")
  set(compiler_share SHARE 150)
  set(unit_share SHARE 75)
endif()

# Small programs that are built together, so that no core waits.
add_custom_target(small_programs)
set(rank_small 620)
if(build STREQUAL "dev")
  set(rank_small 800)  # unit_health takes a quarter of an hour here, and would else run alone at the end
endif()
azimuth_build_entry(small_programs ${rank_small} ${compiler_share})

add_library(source_tree STATIC source_tree.cpp)
target_link_libraries(source_tree PRIVATE azimuth_flags)
target_compile_definitions(source_tree PRIVATE AZIMUTH_SOURCE_DIR="${PROJECT_SOURCE_DIR}")

# The program unit_ROOM of these test files, and its entry unit.ROOM.
function(azimuth_unit room labels)
  file(GLOB helpers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*.cpp)
  list(FILTER helpers EXCLUDE REGEX "_test[.]cpp$")
  add_executable(unit_${room} ${ARGN} ${helpers})
  target_link_libraries(unit_${room} PRIVATE Catch2::Catch2WithMain azimuth_${room} source_tree test_flags)
  target_compile_definitions(unit_${room} PRIVATE CATCH_CONFIG_FAST_COMPILE)
  azimuth_folder_options(tests/${room} options)
  if(NOT room STREQUAL "health")  # all but its simulations take longer to optimise than to run
    list(APPEND options $<$<CONFIG:Release>:-O0>)
  endif()
  target_compile_options(unit_${room} PRIVATE ${options})
  # All files are one unit, so each has a namespace of its own.
  set_target_properties(unit_${room} PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
  if(room STREQUAL "proxy")  # real sockets and timers
    # It compiles before the small programs, because its tests mostly wait and should not run alone at the end.
    azimuth_build_entry(unit_${room} 630 ${compiler_share})
    set(scheduling NEEDS unit_${room} SECONDS 100 SHARE 50)
  else()
    add_dependencies(small_programs unit_${room})
    set(scheduling NEEDS small_programs IDLE SECONDS 100 ${unit_share})
  endif()
  azimuth_entry(unit.${room} LABELS ${labels} ${scheduling} COMMAND $<TARGET_FILE:unit_${room}>)
endfunction()

foreach(room conf session router health proxy)
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${room}/*_test.cpp)
  if(build STREQUAL "release")
    azimuth_unit(${room} "suite;quick" ${sources})
  elseif(build STREQUAL "dev")
    azimuth_unit(${room} checks ${sources})
  elseif(build STREQUAL "tsan" AND room STREQUAL "proxy")
    # Only files that start a thread, by themselves or through a name look-up. The other rooms have one thread.
    azimuth_files_with("std::(j?thread|async)|NameLookup|Seeds" threaded ${sources})
    azimuth_unit(${room} checks ${threaded})
  endif()
endforeach()

if(build STREQUAL "release")
  azimuth_entry(unit.health.full LABELS full NEEDS small_programs IDLE
                COMMAND env AZIMUTH_ALL_CASES=1 $<TARGET_FILE:unit_health>)
elseif(build STREQUAL "tsan")
  add_executable(tsan_close_check cmake/tsan_close_check.cpp)
  target_link_libraries(tsan_close_check PRIVATE azimuth_flags PkgConfig::UV)
  add_dependencies(small_programs tsan_close_check)
  azimuth_entry(close LABELS checks NEEDS small_programs COMMAND $<TARGET_FILE:tsan_close_check>)
endif()

# --- Fuzz targets. Their entries replay the kept corpora: "settings_fuzz" has fuzz/corpus/settings ---

# The build `fuzz` has a program for each. `dev` only replays, so one program does: it finds a target by its name.
file(GLOB fuzzers CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/*_fuzz.cpp)
set(all_fuzzers "")
foreach(source ${fuzzers})
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "_fuzz$" "" subject ${name})
  if(build STREQUAL "fuzz")
    add_executable(${name} ${source})
    add_dependencies(small_programs ${name})
    azimuth_files_with("include \"proxy/" in_proxy ${source})
    target_link_libraries(${name} PRIVATE $<IF:$<BOOL:${in_proxy}>,azimuth_proxy,azimuth_health> test_flags)
    target_link_options(${name} PRIVATE -fsanitize=fuzzer)
    set(replay $<TARGET_FILE:${name}> -runs=0)
  elseif(build STREQUAL "dev")
    string(APPEND all_fuzzers "#define LLVMFuzzerTestOneInput ${name}\n#include \"${source}\"\n#undef LLVMFuzzerTestOneInput\n")
    set(replay $<TARGET_FILE:fuzz_replay> ${name})
  else()
    break()
  endif()
  azimuth_entry(corpus.${subject} LABELS checks NEEDS small_programs IDLE
                COMMAND ${replay} ${CMAKE_CURRENT_SOURCE_DIR}/fuzz/corpus/${subject})
endforeach()
if(build STREQUAL "dev")
  file(GENERATE OUTPUT all_fuzzers.cpp CONTENT "${all_fuzzers}")
  add_executable(fuzz_replay cmake/fuzz_replay.cpp ${CMAKE_CURRENT_BINARY_DIR}/all_fuzzers.cpp)
  add_dependencies(small_programs fuzz_replay)
  azimuth_folder_options(tests/fuzz options)
  target_compile_options(fuzz_replay PRIVATE ${options})
  target_link_libraries(fuzz_replay PRIVATE azimuth_proxy test_flags)
  target_link_options(fuzz_replay PRIVATE LINKER:--export-dynamic-symbol=*_fuzz)
endif()

# --- The simulator ---

file(GLOB_RECURSE sim_sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/sim/*.cpp)
set(simulate NEEDS sim IDLE COMMAND $<TARGET_FILE:sim>)
if(build MATCHES "release|dev")
  add_executable(sim ${sim_sources})
  azimuth_by_folder(sim ${sim_sources})
  set_source_files_properties(${sim_sources} PROPERTIES UNITY_GROUP tests/sim)
  target_link_libraries(sim PRIVATE azimuth_proxy)
  target_compile_definitions(sim PRIVATE _GLIBCXX_THREAD_IMPL)  # sim/os/thread.cpp wraps std::thread's private state
  # The product's calls of F go to the simulator's __wrap_F, or to its own F (sim/stand_ins.cpp).
  target_link_options(sim PRIVATE LINKER:--allow-multiple-definition)
  set(wrappers sim/os/system_calls.cpp sim/os/file_calls.cpp sim/os/thread.cpp sim/simulation.cpp sim/stand_ins.cpp
               sim/traffic/memory_watch.cpp)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${wrappers})
  foreach(source ${wrappers})
    file(READ ${source} text)
    string(REGEX MATCHALL "__wrap_[A-Za-z0-9_]+" names "${text}")
    list(TRANSFORM names REPLACE "__wrap_" "LINKER:--wrap=")
    target_link_options(sim PRIVATE ${names})
  endforeach()
  azimuth_build_entry(sim 650)
endif()
if(build STREQUAL "release")
  # The folders that have deliberate defects once more, with the switch in them, and hardly optimised. The linker
  # takes the other folders from the product's libraries.
  set(switched "")
  foreach(folder session health proxy/redis proxy/command proxy/data proxy/shards proxy/group proxy/peer)
    file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${folder}/*.cpp)
    list(APPEND switched ${sources})
  endforeach()
  list(FILTER switched EXCLUDE REGEX "/health/merge/[^/]+$")
  target_sources(sim PRIVATE ${switched})
  azimuth_by_folder(sim ${switched})
  foreach(folder session proxy/redis proxy/command proxy/data proxy/shards proxy/group proxy/peer)
    set_property(SOURCE ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/sim.dir/Unity/unity_${folder}_cxx.cxx
                 APPEND PROPERTY COMPILE_OPTIONS $<$<CONFIG:Release>:-Og>)
  endforeach()
  target_compile_definitions(sim PRIVATE AZIMUTH_DEFECTS AZIMUTH_INVARIANTS)
  azimuth_entry(sim.defects LABELS checks ${simulate} --defects)
  foreach(mode single following shards)
    azimuth_entry(sim.seeds.${mode} LABELS checks ${simulate} --mode ${mode} --seeds 1 20)
  endforeach()
  # Most forgiven outcomes occur in these runs, and their ceilings need a large batch.
  azimuth_entry(sim.seeds.cluster LABELS checks ${simulate} --mode cluster --sessions plain --seeds 1 90)
  azimuth_entry(sim.seeds.cluster_stateful LABELS checks ${simulate} --mode cluster --sessions stateful --seeds 1 20)
  azimuth_entry(sim.ceilings LABELS checks NEEDS sim IDLE
                COMMAND ${python} -B ${CMAKE_CURRENT_SOURCE_DIR}/sim/ceilings_test.py --sim $<TARGET_FILE:sim>)
  azimuth_entry(sim.compare LABELS checks NEEDS sim IDLE
                COMMAND ${python} -B ${CMAKE_CURRENT_SOURCE_DIR}/sim/compare_test.py --sim $<TARGET_FILE:sim>)
  azimuth_entry(sim.scenarios LABELS checks ${simulate} --scenario all 1 1)
  azimuth_entry(sim.conversations LABELS checks NEEDS sim
                COMMAND ${python} -B ${CMAKE_CURRENT_SOURCE_DIR}/sim/conversations_test.py --sim $<TARGET_FILE:sim>)
  azimuth_entry(sim.full LABELS full ${simulate} --seeds 1 250 --scenario all 1 10)
elseif(build STREQUAL "dev")
  # It is twenty times as slow here, and a few seeds pass everywhere in the code. That each defect is caught need
  # not be shown again, so the product's own libraries will do. Only a call across units can be wrapped.
  target_sources(sim PRIVATE ${PROJECT_SOURCE_DIR}/proxy/control/group_wiring.cpp)
  azimuth_entry(sim.full LABELS full ${simulate} --seeds 1 10 --scenario all 1 1)
endif()

# --- The enumeration of restarts ---

if(build MATCHES "release|dev")
  file(GLOB sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/restarts/*.cpp)
  add_executable(restarts ${sources} health/leadership_world.cpp)
  target_link_libraries(restarts PRIVATE Catch2::Catch2WithMain test_flags)
  target_compile_definitions(restarts PRIVATE CATCH_CONFIG_FAST_COMPILE _GLIBCXX_ASSERTIONS)
  azimuth_build_entry(restarts 640)
  set(enumerate NEEDS restarts IDLE SECONDS 100 COMMAND $<TARGET_FILE:restarts>)
endif()
if(build STREQUAL "release")
  # The sanitizers would make all runs take too long. So the code under test is compiled once more here: optimised, and
  # with the standard library's assertions.
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/health/leadership/*.cpp)
  add_library(checked_leadership OBJECT ${sources} ../health/base/received_text.cpp ../health/base/why.cpp
              ../health/redis/server_release.cpp ../health/replication/tunnel_tree.cpp)
  set_target_properties(checked_leadership PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
  target_compile_definitions(checked_leadership PRIVATE _GLIBCXX_ASSERTIONS)
  target_compile_options(checked_leadership PUBLIC $<$<CONFIG:Release>:-O2>)
  target_link_libraries(checked_leadership PUBLIC azimuth_conf)
  target_link_libraries(restarts PRIVATE checked_leadership)
  azimuth_entry(restarts LABELS checks ${enumerate} [checks])
  azimuth_entry(restarts.full LABELS full ${enumerate} [full])
elseif(build STREQUAL "dev")
  target_link_libraries(restarts PRIVATE azimuth_health)
  azimuth_entry(restarts.part LABELS checks ${enumerate} [mixed] --section switchover)
endif()

# --- The enumeration of transactions ---

if(build STREQUAL "release")
  add_executable(transactions transactions/main.cpp)
  target_link_libraries(transactions PRIVATE azimuth_proxy test_flags)
  azimuth_build_entry(transactions 640)
  azimuth_entry(transactions LABELS checks NEEDS transactions IDLE SECONDS 40 COMMAND $<TARGET_FILE:transactions>)
endif()

# --- The enumeration of disks ---

if(build STREQUAL "release")
  add_executable(disks disks/main.cpp)
  target_link_libraries(disks PRIVATE azimuth_health test_flags)
  target_compile_options(disks PRIVATE -O1)
  azimuth_build_entry(disks 640)
  azimuth_entry(disks LABELS checks NEEDS disks IDLE SECONDS 35 COMMAND $<TARGET_FILE:disks>)
endif()

# --- The model of the protocol, which needs no build ---

if(build STREQUAL "release")
  azimuth_entry(model LABELS checks IDLE COMMAND ${python} ${CMAKE_CURRENT_SOURCE_DIR}/model/model_test.py)
endif()

# --- Programs that start real processes ---

file(GLOB programs CONFIGURE_DEPENDS e2e/*_test.py faults/*_test.py lab/*_test.py packaging/*_test.py)
foreach(path ${programs})
  azimuth_program(${path})
endforeach()

# The README's commands on bare systems, and the product under the next Debian's compilers.
function(azimuth_on_bare suite name command)
  azimuth_entry(${suite}.${name} LABELS full
                COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/packaging/fresh_machine.sh --suite ${suite} ${command})
  set_tests_properties(${suite}.${name} PROPERTIES RUN_SERIAL ON)  # they take all cores
endfunction()
if(build STREQUAL "release")
  foreach(suite bookworm trixie)
    # conda-forge's compiler must leave no path to its own libraries in the binary.
    azimuth_on_bare(${suite} quickstart "examples/quickstart.sh --check && ! readelf -d build/release/azimuth | grep PATH")
    azimuth_on_bare(${suite} suite tests/run.sh)
  endforeach()
  azimuth_on_bare(forky gcc ". tests/packages.sh && azimuth_install g++ && examples/quickstart.sh --check")
  azimuth_on_bare(forky clang ". tests/packages.sh && azimuth_install clang-22 && CXX=clang++-22 examples/quickstart.sh --check")
endif()

# --- The sources' text, which is the same in each build ---

if(build STREQUAL "release")
  set(tidy ${CMAKE_CURRENT_SOURCE_DIR}/tidy)
  azimuth_entry(tidy LABELS checks quick NEEDS azimuth IDLE
                COMMAND ${python} ${tidy}/tidy_test.py --azimuth $<TARGET_FILE:azimuth> --build ${PROJECT_BINARY_DIR})
  azimuth_entry(tidy.rules LABELS checks quick IDLE COMMAND ${python} ${tidy}/rules_test.py)
  # The linters need no program. They wait for the simulator so as not to delay the binaries.
  azimuth_entry(tidy.linters LABELS checks NEEDS sim IDLE COMMAND ${python} ${tidy}/linters_test.py)
  azimuth_entry(tidy.lint LABELS checks NEEDS sim IDLE COMMAND ${python} ${tidy}/lint_test.py --except clang-tidy)
  azimuth_entry(tidy.clang-tidy LABELS checks IDLE COMMAND ${python} ${tidy}/lint_test.py --only clang-tidy)
  # It takes minutes on one core. Begun any later, it would run alone at the end.
  set_tests_properties(tidy.clang-tidy PROPERTIES DEPENDS tsan.build.azimuth)
endif()
