# Language level, warnings and sanitizers: the same for every target.
option(DRAFT_TESTS "Build the tests; the presets do" OFF)
option(DRAFT_GENERATOR_ONLY "Build only protoc-gen-chassis, which a cross build runs on this machine" OFF)
option(DRAFT_FUZZ "Build the fuzz targets for libFuzzer (clang)" OFF)
option(DRAFT_WERROR "Warnings are errors; in the presets but asan they are" OFF)
option(DRAFT_STATIC_DCTL "Link gRPC into dctl, which then starts faster; the preset release does" OFF)
set(DRAFT_SANITIZE "" CACHE STRING "Value for -fsanitize, empty for none")
set(DRAFT_DEBUG_LEVEL 2 CACHE STRING "Debug information of RelWithDebInfo: 1 has lines, 2 also variables")

if(PROJECT_IS_TOP_LEVEL AND NOT CMAKE_BUILD_TYPE)
    set(CMAKE_BUILD_TYPE RelWithDebInfo)
endif()
set(CMAKE_C_STANDARD 23)
set(CMAKE_C_STANDARD_REQUIRED ON)
set(CMAKE_C_EXTENSIONS OFF)
set(CMAKE_C_FLAGS_RELWITHDEBINFO "-O2 -g${DRAFT_DEBUG_LEVEL}") # no NDEBUG: asserts stay on
set(CMAKE_CXX_FLAGS_RELWITHDEBINFO "-O2 -g${DRAFT_DEBUG_LEVEL} -DNDEBUG") # peers in tests
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
set(CMAKE_C_VISIBILITY_PRESET default)
set(CMAKE_UNITY_BUILD OFF) # static functions of two files may have one name
if(PROJECT_IS_TOP_LEVEL)
    set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
    set(DRAFT_GUEST "" CACHE INTERNAL "")
else()
    # Stands before the targets of plugins and services, whose names the other project may want.
    set(DRAFT_GUEST draft_ CACHE INTERNAL "")
    set(DRAFT_TESTS OFF)
    set(CMAKE_DEBUG_POSTFIX "") # plugins are loaded by their names
    add_compile_options(-w) # the project's warnings are for its own code
endif()
# objcopy cannot rename the symbols of objects for LTO (Library.cmake).
string(TOUPPER "${CMAKE_BUILD_TYPE}" build_type)
foreach(ending "" _${build_type} _RELEASE _RELWITHDEBINFO _MINSIZEREL _DEBUG)
    set(CMAKE_INTERPROCEDURAL_OPTIMIZATION${ending} OFF)
endforeach()
if(DRAFT_GUEST OR "${CMAKE_C_FLAGS} ${CMAKE_C_FLAGS_${build_type}}" MATCHES "-flto")
    add_compile_options(-fno-lto)
endif()
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
if(CMAKE_C_COMPILER_ID STREQUAL "GNU") # ar has written the index already
    set(CMAKE_C_ARCHIVE_FINISH "")
endif()
set(CMAKE_RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/bin")
find_package(Threads REQUIRED)

add_library(draft_options INTERFACE)
target_compile_definitions(draft_options INTERFACE _GNU_SOURCE)
target_compile_options(draft_options INTERFACE
    -Wall -Wextra "$<$<COMPILE_LANGUAGE:C>:-Wshadow;-Wstrict-prototypes;-Wmissing-prototypes>"
    -Wpointer-arith -Wcast-qual
    -Wswitch-enum -Wvla -Wno-unused-parameter -fno-common -fno-omit-frame-pointer
    -fstack-protector-strong)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
    # Large files, and dates after 2038. The libraries of Debian 12 keep a time_t of 32 bits: never
    # pass them one, nor a struct that holds one.
    add_compile_definitions(_FILE_OFFSET_BITS=64 _TIME_BITS=64)
endif()
# Stacks and C++ exceptions need unwind tables. 32-bit ARM has none by default, nor has clang 14 on s390x.
if(CMAKE_SIZEOF_VOID_P EQUAL 4 OR NOT CMAKE_SYSTEM_PROCESSOR STREQUAL "x86_64")
    add_compile_options(-funwind-tables)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_GREATER_EQUAL 15)
    add_compile_options("$<$<COMPILE_LANGUAGE:C>:-specs=${CMAKE_CURRENT_LIST_DIR}/gcc-unions.specs;-Wno-unused-command-line-argument>")
endif()
# Debian's gcc does this by default, and others do not. A crash record names the program by its build id.
add_link_options(-Wl,--build-id,--as-needed,--hash-style=gnu)
# Packed relocations take about 130 kB off each program. Not every architecture's linker has them.
include(CheckLinkerFlag)
check_linker_flag(C "-Wl,--fatal-warnings,-z,pack-relative-relocs" DRAFT_HAS_RELR)
if(DRAFT_HAS_RELR)
    add_link_options(-Wl,-z,pack-relative-relocs)
endif()
# Functions that nothing calls, generated ones above all, stay out of the programs.
if(NOT DRAFT_SANITIZE AND NOT CMAKE_BUILD_TYPE STREQUAL "Debug")
    add_compile_options($<$<COMPILE_LANGUAGE:C>:-ffunction-sections> $<$<COMPILE_LANGUAGE:C>:-fdata-sections>)
    add_link_options(-Wl,--gc-sections)
endif()
if(DRAFT_WERROR)
    target_compile_options(draft_options INTERFACE -Werror)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL "GNU" AND NOT DRAFT_SANITIZE
   AND (CMAKE_C_FLAGS MATCHES "-O[1g]" OR CMAKE_BUILD_TYPE STREQUAL "Debug"))
    # Below -O2, gcc does not see that a blocking call which succeeds has set its response,
    # or that chassis_view reads none of its bytes.
    target_compile_options(draft_options INTERFACE -Wno-maybe-uninitialized)
endif()
if(CMAKE_C_COMPILER_ID STREQUAL "Clang")
    # clang minds protobuf-c's casts and last enumerators, gcc (all other presets) those of ours only
    target_compile_options(draft_options INTERFACE -Wthread-safety -Wno-cast-qual -Wno-switch-enum)
    # Unlike gcc, it also minds a short initializer within a designated one.
    target_compile_options(draft_options INTERFACE -Wno-missing-field-initializers)
endif()
if(DRAFT_SANITIZE)
    add_compile_options(-fsanitize=${DRAFT_SANITIZE} -fno-sanitize-recover=all)
    add_link_options(-fsanitize=${DRAFT_SANITIZE})
endif()
if(DRAFT_FUZZ)
    add_compile_options(-fsanitize=fuzzer-no-link) # coverage of every library, not of the target alone
endif()
