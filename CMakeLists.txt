cmake_minimum_required(VERSION 4.4)
project(azimuth VERSION 0.7.0 LANGUAGES CXX)

set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_STANDARD_REQUIRED ON)
set(CMAKE_CXX_EXTENSIONS OFF)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)  # there are none, and the scan would preprocess every unit twice
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
  set(CMAKE_BUILD_TYPE Release CACHE STRING "" FORCE)
endif()
if(NOT DEFINED CMAKE_UNITY_BUILD)
  set(CMAKE_UNITY_BUILD ON)
endif()

option(AZIMUTH_DEV "warnings are errors, and the request path and the standard library check their invariants" OFF)
option(AZIMUTH_FUZZ "build the libFuzzer targets (needs clang)" OFF)
option(AZIMUTH_TESTS "build the tests" OFF)
set(AZIMUTH_SANITIZE "" CACHE STRING "address,undefined | thread | empty")

# Stops with one line that names what is missing. examples/quickstart.sh shows that line alone.
function(azimuth_needs condition what)
  if(NOT ${condition})
    message(FATAL_ERROR "azimuth needs ${what}")
  endif()
endfunction()

set(oldest_GNU 16)
set(oldest_Clang 22)
if(CMAKE_CXX_COMPILER_VERSION VERSION_LESS "${oldest_${CMAKE_CXX_COMPILER_ID}}")
  azimuth_needs(FALSE "GCC 16 or clang 22 or later, not ${CMAKE_CXX_COMPILER_VERSION}: install one, and name it in CXX")
endif()

# No more compilers run at once than there is free memory for. Nothing else depends on it: the flags stay the same.
cmake_host_system_information(RESULT total_mib QUERY TOTAL_PHYSICAL_MEMORY)
cmake_host_system_information(RESULT free_mib QUERY AVAILABLE_PHYSICAL_MEMORY)
foreach(limit /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes)  # of a container
  if(EXISTS ${limit})
    file(STRINGS ${limit} bytes)
    if(bytes MATCHES "^[0-9]+$" AND bytes LESS "${free_mib}000000")
      math(EXPR total_mib "${bytes} / 1048576")
      set(free_mib ${total_mib})
    endif()
  endif()
endforeach()
set(compiler_mib 1024)
if(AZIMUTH_TESTS OR AZIMUTH_SANITIZE)  # larger units
  set(compiler_mib 3072)
endif()
if(total_mib LESS compiler_mib)
  azimuth_needs(FALSE "${compiler_mib} MiB of memory to compile this, not ${total_mib}: build on another machine")
endif()
math(EXPR compilers "${free_mib} / ${compiler_mib}")
if(compilers EQUAL 0)
  set(compilers 1)
endif()
set_property(GLOBAL APPEND PROPERTY JOB_POOLS azimuth_compilers=${compilers})
set(CMAKE_JOB_POOL_COMPILE azimuth_compilers)

find_package(PkgConfig QUIET)
azimuth_needs(PKG_CONFIG_FOUND "pkg-config to find its libraries: install it")
find_package(Threads REQUIRED)
find_package(OpenSSL 3 QUIET)
find_package(CLI11 2 QUIET)
find_package(nlohmann_json 3.9 QUIET)
find_package(tomlplusplus 3.3 QUIET)
pkg_check_modules(UV QUIET IMPORTED_TARGET libuv>=1.44)
pkg_check_modules(URING QUIET IMPORTED_TARGET liburing>=2.3)
pkg_check_modules(HIREDIS QUIET IMPORTED_TARGET hiredis>=0.14)
pkg_check_modules(ZSTD QUIET IMPORTED_TARGET libzstd>=1.5)
find_path(TOMLPP_INCLUDE_DIR toml++/toml.h)  # its target would link the shared library
find_path(LLHTTP_INCLUDE_DIR llhttp.h)
if(LLHTTP_INCLUDE_DIR)
  set(HTTP_PARSER_INCLUDE_DIR ${LLHTTP_INCLUDE_DIR})
  find_library(HTTP_PARSER_LIBRARY llhttp)
else()
  find_path(HTTP_PARSER_INCLUDE_DIR http_parser.h)
  find_library(HTTP_PARSER_LIBRARY http_parser)
endif()
set(way_out "with its headers: install or upgrade it, or name its prefix in CMAKE_PREFIX_PATH")
azimuth_needs(OPENSSL_FOUND "OpenSSL 3 or later ${way_out}")
azimuth_needs(CLI11_FOUND "CLI11 2 ${way_out}")
azimuth_needs(nlohmann_json_FOUND "nlohmann-json 3.9 or later ${way_out}")
azimuth_needs(tomlplusplus_FOUND "toml++ 3.3 or later ${way_out}")
azimuth_needs(UV_FOUND "libuv 1.44 or later ${way_out}")
azimuth_needs(URING_FOUND "liburing 2.3 or later ${way_out}")
azimuth_needs(HIREDIS_FOUND "hiredis 0.14 or later ${way_out}")
azimuth_needs(ZSTD_FOUND "zstd 1.5 or later ${way_out}")
azimuth_needs(HTTP_PARSER_LIBRARY "llhttp or http-parser ${way_out}")

add_library(azimuth_flags INTERFACE)
target_include_directories(azimuth_flags INTERFACE ${PROJECT_SOURCE_DIR})
target_compile_definitions(azimuth_flags INTERFACE AZIMUTH_VERSION="${PROJECT_VERSION}")
# No object names the clone's path, so ccache can reuse it in another clone.
target_compile_options(azimuth_flags INTERFACE -ffile-prefix-map=${PROJECT_SOURCE_DIR}/=)
if(NOT AZIMUTH_SANITIZE STREQUAL "thread")  # the other builds have the same warnings, which take a tenth of the time
  target_compile_options(azimuth_flags INTERFACE -Wall -Wextra -Wshadow -Wnon-virtual-dtor)
endif()
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
  # False alarms of GCC 12 inside the standard library, when it inlines or instruments; and of what is
  # private to a file that is compiled as a part of its folder.
  target_compile_options(azimuth_flags INTERFACE -Wno-restrict -Wno-maybe-uninitialized -Wno-subobject-linkage)
  # Memory buys compile time: no garbage collection below 1 GiB. Not for the release's own code, which thus has the
  # same flags with and without the tests.
  set(compile_faster --param=ggc-min-heapsize=1048576)
  if(AZIMUTH_SANITIZE STREQUAL "address,undefined")  # the tests start thousands of processes, which start and run faster so
    target_link_options(azimuth_flags INTERFACE -static-libasan -static-libubsan -no-pie)
  endif()
endif()
if(AZIMUTH_DEV)
  target_compile_options(azimuth_flags INTERFACE -Werror)
  target_compile_definitions(azimuth_flags INTERFACE _GLIBCXX_ASSERTIONS)  # ASan cannot see the use of an empty optional
  target_compile_definitions(azimuth_flags INTERFACE AZIMUTH_INVARIANTS)
endif()
if(AZIMUTH_SANITIZE)
  target_compile_options(azimuth_flags INTERFACE -fsanitize=${AZIMUTH_SANITIZE}
                         -fno-sanitize-recover=all -fno-omit-frame-pointer ${compile_faster})
  target_compile_definitions(azimuth_flags INTERFACE AZIMUTH_SANITIZED)
  target_link_options(azimuth_flags INTERFACE -fsanitize=${AZIMUTH_SANITIZE})
endif()
if(AZIMUTH_SANITIZE STREQUAL "thread")
  add_library(azimuth_tsan_close OBJECT tests/cmake/tsan_close.cpp)
  target_link_libraries(azimuth_flags INTERFACE $<TARGET_OBJECTS:azimuth_tsan_close>)
endif()
if(AZIMUTH_FUZZ)
  target_compile_options(azimuth_flags INTERFACE -fsanitize=fuzzer-no-link,address,undefined
                         -fno-sanitize-recover=all)
  target_link_options(azimuth_flags INTERFACE -fsanitize=address,undefined)
endif()

# Hardening as by Debian's dpkg-buildflags, since the binary parses strangers' bytes. A sanitizer checks more, and
# would not see into the fortified functions.
if(NOT AZIMUTH_SANITIZE AND NOT AZIMUTH_FUZZ)
  set(branch_protection_x86_64 -fcf-protection=return)  # Linux checks only returns in programs, not jumps
  set(branch_protection_aarch64 -mbranch-protection=standard)
  target_compile_options(azimuth_flags INTERFACE -fPIE -fno-plt -fstack-protector-strong -fstack-clash-protection
                         ${branch_protection_${CMAKE_SYSTEM_PROCESSOR}} -Werror=format-security
                         "$<$<CONFIG:Release,RelWithDebInfo,MinSizeRel>:-U_FORTIFY_SOURCE;-D_FORTIFY_SOURCE=3>")
  target_link_options(azimuth_flags INTERFACE LINKER:-z,relro,-z,now)
  if(NOT AZIMUTH_STATIC)  # examples/packaging/static.cmake links with -static-pie
    target_link_options(azimuth_flags INTERFACE -pie)
  endif()
endif()

# The compiler's options for a folder. Folders that carry no requests and no replication are optimised less,
# which shortens the build. UBSan checks each use of a pointer only where clients' bytes are parsed:
# ASan finds most such faults too, in half the compile time.
function(azimuth_folder_options folder result)
  set(options "")
  if(folder MATCHES "^(conf|health.*|proxy|proxy/(cli|control|live|merge)|tests/.*)$")
    list(APPEND options $<$<CONFIG:Release>:-O1>)
  endif()
  if(AZIMUTH_SANITIZE MATCHES "undefined" AND NOT folder MATCHES "^(session|proxy/rest)$")
    list(APPEND options -fno-sanitize=alignment,null,object-size,pointer-overflow,vptr)
  endif()
  if(AZIMUTH_SANITIZE MATCHES "address" AND CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    list(APPEND options --param=asan-instrumentation-with-call-threshold=0)  # the same checks, as calls
  endif()
  if(AZIMUTH_SANITIZE MATCHES "address" AND folder MATCHES "^tests/")
    list(APPEND options -fno-sanitize-address-use-after-scope)  # each assertion has a dozen temporaries
  endif()
  set(${result} ${options} PARENT_SCOPE)
endfunction()

# Most of the time that a small file takes to compile goes into the headers it includes. So each folder
# is compiled as one unit, which takes a fifth of the time, and is optimised as a whole (optimising the
# program across folders, too, saves 1 to 3 % of its instructions and doubles the time): names in
# anonymous namespaces are unique in their unit. -DCMAKE_UNITY_BUILD=OFF compiles file by file, and
# shows that each includes what it uses.
function(azimuth_by_folder target)
  foreach(source ${ARGN})
    file(RELATIVE_PATH folder ${PROJECT_SOURCE_DIR} ${source})
    get_filename_component(folder ${folder} DIRECTORY)
    # These folders share a unit, since each further one lengthens the build. tests/tidy reads these lines.
    string(REGEX REPLACE "^health/(base|gossip|redis|replication|leadership.*|operations|following|shards)$" health folder ${folder})
    string(REGEX REPLACE "^proxy/(control/.+|tools)$" proxy/control folder ${folder})
    string(REGEX REPLACE "^proxy/data/.+$" proxy/data folder ${folder})
    string(REGEX REPLACE "^proxy/group/.+$" proxy/group folder ${folder})
    if(AZIMUTH_SANITIZE)  # larger units, so that each template is instantiated less often
      string(REGEX REPLACE "^health/.+$" health folder ${folder})
      string(REGEX REPLACE "^proxy/(base|net|redis|command|front|shards)$" proxy/data folder ${folder})
      string(REGEX REPLACE "^proxy(/backup|/cli|/group|/live|/merge|/peer|/setup)?$" proxy/control folder ${folder})
    endif()
    set_source_files_properties(${source} PROPERTIES UNITY_GROUP ${folder})
    # On the generated unit: a source with options of its own would be compiled apart from its folder.
    azimuth_folder_options(${folder} options)
    set_property(SOURCE ${CMAKE_CURRENT_BINARY_DIR}/CMakeFiles/${target}.dir/Unity/unity_${folder}_cxx.cxx
                 PROPERTY COMPILE_OPTIONS ${options})
  endforeach()
  set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
endfunction()

# One library a room. A room links only the rooms to its left; tests/tidy checks the includes.
function(azimuth_room name)
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/${name}/*.cpp)
  list(FILTER sources EXCLUDE REGEX "/main\\.cpp$")
  add_library(azimuth_${name} STATIC ${sources})
  set_target_properties(azimuth_${name} PROPERTIES LINKER_LANGUAGE CXX)
  target_link_libraries(azimuth_${name} PUBLIC azimuth_flags ${ARGN})
  azimuth_by_folder(azimuth_${name} ${sources})
endfunction()

azimuth_room(conf)
target_include_directories(azimuth_conf SYSTEM PRIVATE ${TOMLPP_INCLUDE_DIR})
azimuth_room(session azimuth_conf)
azimuth_room(router azimuth_session)
azimuth_room(health azimuth_router)
azimuth_room(proxy azimuth_health PkgConfig::UV PkgConfig::URING PkgConfig::HIREDIS PkgConfig::ZSTD
             CLI11::CLI11 nlohmann_json::nlohmann_json OpenSSL::SSL ${HTTP_PARSER_LIBRARY} resolv
             Threads::Threads)
target_include_directories(azimuth_proxy SYSTEM PRIVATE ${HTTP_PARSER_INCLUDE_DIR})
if(LLHTTP_INCLUDE_DIR)
  target_compile_definitions(azimuth_proxy PRIVATE AZIMUTH_LLHTTP)
endif()
# The assembler embeds the status page's files, so the compiler does not list them as dependencies.
file(GLOB web_files CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/proxy/live/web/*)
set_source_files_properties(proxy/live/assets.cpp PROPERTIES OBJECT_DEPENDS "${web_files}"
                            SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -fno-lto)

add_executable(azimuth proxy/main.cpp)
target_link_libraries(azimuth PRIVATE azimuth_proxy)
set_target_properties(azimuth PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR})
# A system's own libstdc++ is often older than the compiler's, so the binary and its package must not depend on it.
if(NOT AZIMUTH_SANITIZE AND NOT AZIMUTH_FUZZ)
  target_link_options(azimuth PRIVATE -static-libstdc++ -static-libgcc)
endif()
add_executable(azimuth::azimuth ALIAS azimuth)

include(GNUInstallDirs)
install(TARGETS azimuth RUNTIME COMPONENT azimuth)
if(PROJECT_IS_TOP_LEVEL)
  add_subdirectory(examples/packaging)
endif()

if(AZIMUTH_TESTS)
  enable_testing()
  add_subdirectory(tests)
endif()
