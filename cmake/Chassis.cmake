# The helpers of the build, one per idea.
#
#   chassis_module(NAME n LAYER l SOURCES … [DEPS modules…] [LIBS outside libraries…])
#       A module of the chassis: a static library chassis_<n>. Fails the configure step when it
#       depends on a module of its own or a higher layer.
#   chassis_proto(TARGET t PROTOS a/b.proto … [SERVICES] [PREFIX p])      see cmake/Proto.cmake
#       Message code (protobuf-c) and, with our plugin, handlers, clients and descriptors.
#   chassis_service(NAME n SOURCES … [PROTOS …] [PREFIX p] [LIBS …])
#       An executable on the whole chassis.
#   draft_plugin(name sources…)
#       A library that a service loads when it needs it.
#   chassis_test(NAME n KIND unit|integration|sim|… SOURCES … [DEPS modules…] [LIBS …])
#       A cmocka test program, run by ctest under the label KIND.
#   chassis_script_test(NAME n KIND lint|e2e|interop|… COMMAND program args… [TIMEOUT s])
#       A test that is a script; same environment, labels and rules.
#   chassis_e2e_tests([PREFIX p] [ENVIRONMENT name=value…])
#       A test for each case of each Python file of this folder (tests/lib/register.py).
#   chassis_missing_test(NAME n KIND k NEEDS text)
#       A test that fails in the place of one that cannot be built.
#   chassis_fuzz(NAME n SOURCES … DEPS … CORPUS dir [MUTATIONS n])
#       A libFuzzer target in the fuzz preset; elsewhere a test that replays the corpus, and n seeded changes of it.

set_property(GLOBAL PROPERTY CHASSIS_MODULES "")

# What every test finds in its environment: where the programs, the sources and room for temporary
# directories are. (TSan cannot see hand-overs inside libraries built without it.)
set(DRAFT_TEST_ENVIRONMENT
    "TSAN_OPTIONS=ignore_noninstrumented_modules=1 halt_on_error=1"
    # Tests preload libraries of their own. Memory that goes back to the kernel is slow to return.
    "ASAN_OPTIONS=verify_asan_link_order=0 quarantine_size_mb=64 allocator_release_to_os_interval_ms=-1"
    "UBSAN_OPTIONS=print_stacktrace=1"
    "PYTHONDONTWRITEBYTECODE=" # hundreds of tests import the same modules
    "DRAFT_BIN=${PROJECT_BINARY_DIR}/bin"
    "DRAFT_SOURCE=${PROJECT_SOURCE_DIR}"
    "DRAFT_BUILD=${PROJECT_BINARY_DIR}"
    "DRAFT_LIBRAFT=${DRAFT_RAFT_ROOT}"
    "DRAFT_TMP=${PROJECT_BINARY_DIR}/tmp")
file(MAKE_DIRECTORY "${PROJECT_BINARY_DIR}/tmp")

function(chassis_module)
    cmake_parse_arguments(ARG "" "NAME;LAYER" "SOURCES;DEPS;LIBS" ${ARGN})
    set(target chassis_${ARG_NAME})
    add_library(${target} STATIC ${ARG_SOURCES})
    set_property(TARGET ${target} PROPERTY CHASSIS_LAYER ${ARG_LAYER})
    set_property(GLOBAL APPEND PROPERTY CHASSIS_MODULES ${ARG_NAME})
    target_include_directories(${target} PUBLIC
        ${PROJECT_SOURCE_DIR}/chassis/include ${PROJECT_SOURCE_DIR}/chassis)
    target_link_libraries(${target} PRIVATE draft_options PUBLIC Threads::Threads)
    foreach(dep IN LISTS ARG_DEPS)
        if(NOT TARGET chassis_${dep})
            message(FATAL_ERROR
                "chassis module '${ARG_NAME}' depends on '${dep}', which is not defined before it")
        endif()
        get_property(layer TARGET chassis_${dep} PROPERTY CHASSIS_LAYER)
        if(NOT layer LESS ARG_LAYER)
            message(FATAL_ERROR "chassis module '${ARG_NAME}' (layer ${ARG_LAYER}) may not depend on "
                "'${dep}' (layer ${layer}): a module uses lower layers only")
        endif()
        target_link_libraries(${target} PUBLIC chassis_${dep})
    endforeach()
    target_link_libraries(${target} PUBLIC ${ARG_LIBS})
    set_property(GLOBAL APPEND PROPERTY CHASSIS_LIBS ${ARG_LIBS})
endfunction()

# The library chassis: every module in one library, with the contracts they speak.
function(chassis_umbrella)
    get_property(modules GLOBAL PROPERTY CHASSIS_MODULES)
    get_property(libs GLOBAL PROPERTY CHASSIS_LIBS)
    list(REMOVE_DUPLICATES libs)
    set(contracts ${libs})
    list(FILTER contracts INCLUDE REGEX "^draft_proto_")
    list(APPEND contracts draft_proto_wkt)
    list(REMOVE_DUPLICATES contracts)
    set_property(GLOBAL PROPERTY CHASSIS_CONTRACTS ${contracts})
    get_property(objects GLOBAL PROPERTY CHASSIS_OBJECTS) # those of custom commands
    set_source_files_properties(${objects} PROPERTIES GENERATED ON)
    foreach(target IN LISTS contracts)
        list(APPEND objects $<TARGET_OBJECTS:${target}>)
    endforeach()
    foreach(module IN LISTS modules)
        list(APPEND objects $<TARGET_OBJECTS:chassis_${module}>)
    endforeach()
    add_library(chassis STATIC ${objects})
    if(PROJECT_IS_TOP_LEVEL) # for the examples; another project gets those of Guest.cmake
        add_library(chassis::chassis ALIAS chassis)
        add_library(chassis::replica ALIAS chassis)
    endif()
    set_target_properties(chassis PROPERTIES LINKER_LANGUAGE C)
    target_include_directories(chassis PUBLIC
        $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/chassis/include>
        $<BUILD_INTERFACE:${PROJECT_SOURCE_DIR}/chassis>)
    target_link_libraries(chassis PUBLIC Threads::Threads ${libs} draft::protobuf_c)
endfunction()

include(Service) # chassis_service()

# The plugin lib/draft/NAME.so. Its target is ${DRAFT_GUEST}NAME.
function(draft_plugin name)
    add_library(${DRAFT_GUEST}${name} MODULE ${ARGN})
    set_target_properties(${DRAFT_GUEST}${name} PROPERTIES PREFIX "" OUTPUT_NAME ${name}
        LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/lib/draft)
    target_link_libraries(${DRAFT_GUEST}${name} PRIVATE draft_options)
endfunction()

if(NOT PROJECT_IS_TOP_LEVEL) # the rest is for tests
    return()
endif()

# mold links the hundreds of test programs in a fraction of the time. What users install is linked as usual.
set(DRAFT_TEST_LINK_OPTIONS "")
if(DRAFT_TESTS AND NOT CMAKE_CROSSCOMPILING AND NOT DRAFT_FUZZ)
    set(options -fuse-ld=mold -Wl,-z,nopack-relative-relocs)
    check_linker_flag(C "${options}" DRAFT_HAS_MOLD)
    if(DRAFT_HAS_MOLD)
        set(DRAFT_TEST_LINK_OPTIONS ${options})
    endif()
endif()
if(DRAFT_SANITIZE) # all of these programs are for tests
    add_link_options(${DRAFT_TEST_LINK_OPTIONS})
endif()

include(Quick)
add_custom_target(unit_tests) # the programs of all tests with the label "unit"

function(chassis_test)
    cmake_parse_arguments(ARG "" "NAME;KIND;TIMEOUT" "SOURCES;DEPS;LIBS;ARGS" ${ARGN})
    set(target test_${ARG_KIND}_${ARG_NAME})
    string(REPLACE "-" "_" target ${target})
    add_executable(${target} ${ARG_SOURCES})
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR})
    target_link_libraries(${target} PRIVATE draft_options ${ARG_LIBS})
    foreach(dep IN LISTS ARG_DEPS)
        target_link_libraries(${target} PRIVATE chassis_${dep})
    endforeach()
    target_link_libraries(${target} PRIVATE test_support)
    if(NOT ARG_KIND STREQUAL "sim") # optimising the others' own code takes longer than running it
        target_compile_options(${target} PRIVATE -O0)
    endif()
    add_test(NAME ${ARG_KIND}/${ARG_NAME} COMMAND ${target} ${ARG_ARGS})
    chassis_test_properties(${ARG_KIND} ${ARG_NAME} "${ARG_TIMEOUT}" ${target})
    if(ARG_KIND STREQUAL "unit")
        add_dependencies(unit_tests ${target})
    elseif(ARG_KIND STREQUAL "sim" AND NOT DRAFT_SANITIZE)
        add_test(NAME sim/${ARG_NAME}-quick COMMAND ${target} --seeds 2)
        chassis_test_properties(sim ${ARG_NAME}-quick "${ARG_TIMEOUT}" ${target})
    endif()
endfunction()

# Like simulations and linters, they compute for long and have no deadline in real time.
set(DRAFT_BACKGROUND_UNIT_TESTS blueprint-kv-random catalyst-broker-model catalyst-groups-model
    catalyst-sizes catalyst-streams dctl_gate draco-naive draco-order fuse-model-random fuse-route-random
    fuse-xds-server-random journal-crash sim-failover)

# Label, time limit (a hang is a failure; not a performance check) and environment.
# A fourth argument names the target of the test's program.
function(chassis_test_properties kind name timeout)
    if(NOT timeout)
        set(timeout 300)
    endif()
    if(CMAKE_CROSSCOMPILING)
        math(EXPR timeout "${timeout} * 6") # under emulation
    elseif(DRAFT_SANITIZE)
        math(EXPR timeout "${timeout} * 2")
    endif()
    set_tests_properties(${kind}/${name} PROPERTIES LABELS ${kind} TIMEOUT ${timeout}
        ENVIRONMENT "${DRAFT_TEST_ENVIRONMENT}")
    set_tests_properties(${kind}/${name} PROPERTIES SKIP_RETURN_CODE 77
        FAIL_REGULAR_EXPRESSION "==ERROR: [A-Za-z]+Sanitizer;[0-9]: runtime error: ") # of a child process
    if(kind MATCHES "^(sim|lint)$" OR (kind STREQUAL "unit" AND name IN_LIST DRAFT_BACKGROUND_UNIT_TESTS))
        set_property(TEST ${kind}/${name} APPEND PROPERTY LABELS background)
    endif()
    draft_label_if_quick(${kind} ${name} "${ARGN}")
    # The highest cost starts first (see register.py).
    if(kind STREQUAL "sim" OR "${kind}/${name}" MATCHES "^(lint/format|compat/draco_drasi|e2e/.*_(page|screens|source|clients))$")
        set_tests_properties(${kind}/${name} PROPERTIES COST 200)
    elseif(kind MATCHES "^(e2e|integration|interop|compat)$")
        set_tests_properties(${kind}/${name} PROPERTIES COST 50)
    endif()
endfunction()

function(chassis_missing_test)
    cmake_parse_arguments(ARG "" "NAME;KIND;NEEDS" "" ${ARGN})
    chassis_script_test(NAME ${ARG_NAME} KIND ${ARG_KIND}
        COMMAND sh -c "echo 'not built: it needs ${ARG_NEEDS}, see ./dev deps' && exit 1")
endfunction()

function(chassis_e2e_tests)
    cmake_parse_arguments(ARG "" "PREFIX" "ENVIRONMENT" ${ARGN})
    set(script ${CMAKE_CURRENT_BINARY_DIR}/register.cmake)
    set(environment ${DRAFT_TEST_ENVIRONMENT} ${ARG_ENVIRONMENT})
    file(CONFIGURE OUTPUT ${script} @ONLY CONTENT [[
execute_process(COMMAND /usr/bin/python3 "@PROJECT_SOURCE_DIR@/tests/lib/register.py" "e2e/@ARG_PREFIX@"
    "@CMAKE_CURRENT_SOURCE_DIR@" "@environment@" OUTPUT_VARIABLE cases COMMAND_ERROR_IS_FATAL ANY)
cmake_language(EVAL CODE "${cases}")
]])
    set_property(DIRECTORY APPEND PROPERTY TEST_INCLUDE_FILES ${script})
endfunction()

function(chassis_script_test)
    cmake_parse_arguments(ARG "" "NAME;KIND;TIMEOUT" "COMMAND" ${ARGN})
    add_test(NAME ${ARG_KIND}/${ARG_NAME} COMMAND ${ARG_COMMAND})
    chassis_test_properties(${ARG_KIND} ${ARG_NAME} "${ARG_TIMEOUT}")
endfunction()

function(chassis_fuzz)
    cmake_parse_arguments(ARG "" "NAME;CORPUS;MUTATIONS" "SOURCES;DEPS;LIBS" ${ARGN})
    set(target fuzz_${ARG_NAME})
    if(DRAFT_FUZZ)
        add_executable(${target} ${ARG_SOURCES})
        target_compile_options(${target} PRIVATE -fsanitize=fuzzer)
        target_link_options(${target} PRIVATE -fsanitize=fuzzer)
    else()
        add_executable(${target} ${ARG_SOURCES} ${PROJECT_SOURCE_DIR}/tests/fuzz/replay.c)
        target_compile_options(${target} PRIVATE -O0)
    endif()
    target_include_directories(${target} PRIVATE ${PROJECT_SOURCE_DIR}/tests ${PROJECT_SOURCE_DIR})
    target_link_libraries(${target} PRIVATE draft_options ${ARG_LIBS})
    foreach(dep IN LISTS ARG_DEPS)
        target_link_libraries(${target} PRIVATE chassis_${dep})
    endforeach()
    if(NOT DRAFT_FUZZ)
        add_test(NAME fuzz/${ARG_NAME} COMMAND ${target} ${ARG_CORPUS} ${ARG_MUTATIONS})
        chassis_test_properties(fuzz ${ARG_NAME} 300 ${target})
    endif()
endfunction()
