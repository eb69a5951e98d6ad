# chassis_service(NAME n SOURCES files… [PROTOS files…] [PREFIX p] [LIBS …])
#
# An executable on the whole chassis: SOURCES are compiled with the code made from PROTOS (see
# Proto.cmake, also for PREFIX, IMPORTS and ALLOW_UNCHECKED_RULES). The version is that of the CMake project. LIBS are libraries. Works inside the tree and, as part of the package "chassis", outside.
# n.openapi.json in the build folder describes the services of PROTOS.
# SHORT_NAMES defines CHASSIS_SHORT_NAMES for SOURCES and TESTS: see <chassis/short_names.h>.
# STRICT makes errors of wrong types and dangling pointers, and warns of an ignored status: see <chassis/strict.h>.
# TESTS files… are tests with <chassis/test.h>. They become the program n_test. With STRICT, a Debug build compiles
# SOURCES again for it, so that the test kit sees each function return.
# MIGRATIONS dir holds the migrations of its SQL databases.
# FOLDERS dirs… are served by chassis_with_folder under these names, and `dctl release` packs them.
# PLUGINS … are what it loads with dlopen, so that `dctl release` packs them (see Release.cmake).
# A Debug build links with mold, lld or gold, unless the linker's flags have a -fuse-ld.
# -DCHASSIS_SANITIZE=address,undefined builds the services and their tests with these sanitizers.
include_guard(GLOBAL)
include(${CMAKE_CURRENT_LIST_DIR}/Folders.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/Migrations.cmake)
include(${CMAKE_CURRENT_LIST_DIR}/Release.cmake)

# For the project's own libraries. A service gets them in any folder.
if(CHASSIS_SANITIZE)
    set(CHASSIS_SANITIZE_OPTIONS -fsanitize=${CHASSIS_SANITIZE} -fno-sanitize-recover=all
        -fno-omit-frame-pointer -g CACHE INTERNAL "")
    add_compile_options(${CHASSIS_SANITIZE_OPTIONS})
    add_link_options(${CHASSIS_SANITIZE_OPTIONS})
endif()

# The option for the fastest linker that works here; nothing if the project has chosen one, or uses LTO.
# GNU ld takes most of the time between an edit and the restart.
function(_chassis_find_fast_linker ret_option)
    set(${ret_option} "" PARENT_SCOPE)
    get_directory_property(chosen LINK_OPTIONS)
    set(flags "${chosen} ${CMAKE_EXE_LINKER_FLAGS} ${CMAKE_EXE_LINKER_FLAGS_DEBUG} ${CMAKE_C_FLAGS}")
    if(NOT CMAKE_BUILD_TYPE STREQUAL "Debug" OR CMAKE_CROSSCOMPILING OR CMAKE_LINKER_TYPE
            OR CMAKE_INTERPROCEDURAL_OPTIMIZATION OR flags MATCHES "-fuse-ld=|--ld-path=|-flto")
        return()
    endif()
    include(CheckLinkerFlag)
    set(CMAKE_REQUIRED_QUIET TRUE)
    foreach(linker mold lld gold)
        check_linker_flag(C -fuse-ld=${linker} CHASSIS_LINKS_WITH_${linker})
        if(CHASSIS_LINKS_WITH_${linker})
            set(${ret_option} -fuse-ld=${linker} PARENT_SCOPE)
            return()
        endif()
    endforeach()
endfunction()

# Gives gcc the options in gcc-NAME.specs. In compile_commands.json they would be errors for clang-tidy and clangd.
# Those ignore the file, and the -Wno keeps them from saying so. The file hides that from gcc.
function(_chassis_add_gcc_specs target scope language name)
    set(options -specs=${CMAKE_CURRENT_FUNCTION_LIST_DIR}/gcc-${name}.specs -Wno-unused-command-line-argument)
    target_compile_options(${target} ${scope} "$<$<COMPILE_LANG_AND_ID:${language},GNU>:${options}>")
endfunction()

# The chassis would take the variables of an inlined function for living ones. So no C function that has variables on
# the stack is inlined into a program's code. In C++ that would hit much of the standard library.
function(_chassis_limit_inlining library)
    _chassis_add_gcc_specs(${library} INTERFACE C inlining)
    target_compile_options(${library} INTERFACE
        $<$<AND:$<COMPILE_LANG_AND_ID:C,Clang>,$<VERSION_GREATER_EQUAL:$<C_COMPILER_VERSION>,16>>:-finline-max-stacksize=0>)
endfunction()

# Adds those of the options that this compiler has. `contracts` are the libraries that the target links.
function(_chassis_make_strict target contracts)
    include(CheckCompilerFlag)
    set(CMAKE_REQUIRED_QUIET TRUE)
    target_compile_definitions(${target} PRIVATE CHASSIS_STRICT)
    foreach(warning incompatible-pointer-types int-conversion implicit-function-declaration return-type
            dangling-pointer)
        string(MAKE_C_IDENTIFIER CHASSIS_HAS_${warning} has)
        check_compiler_flag(C -Werror=${warning} ${has})
        if(${has})
            target_compile_options(${target} PRIVATE $<$<COMPILE_LANGUAGE:C>:-Werror=${warning}>)
        endif()
    endforeach()
    target_compile_options(${target} PRIVATE $<$<COMPILE_LANGUAGE:CXX>:-Werror=return-type>)
    # The variables of an inlined function would seem alive. chassis::chassis has cheaper options against that,
    # but not for every version of clang.
    target_compile_options(${target} PRIVATE
        $<$<OR:$<COMPILE_LANG_AND_ID:C,Clang>,$<COMPILE_LANG_AND_ID:CXX,Clang>>:-finline-hint-functions>)
    # clang names a wrong enum in a literal only if neither macro comes from a system header.
    set(headers chassis/)
    foreach(contract IN LISTS contracts)
        if(TARGET ${contract})
            get_property(protos TARGET ${contract} PROPERTY CHASSIS_PROTOS)
            list(TRANSFORM protos REPLACE "[.]proto$" .chassis.h)
            list(APPEND headers ${protos})
        endif()
    endforeach()
    list(TRANSFORM headers PREPEND --no-system-header-prefix=)
    target_compile_options(${target} PRIVATE "$<$<COMPILE_LANG_AND_ID:C,Clang>:${headers}>")
endfunction()

function(chassis_service)
    cmake_parse_arguments(ARG "ALLOW_UNCHECKED_RULES;SHORT_NAMES;STRICT" "NAME;PREFIX;MIGRATIONS"
        "SOURCES;PROTOS;IMPORTS;LIBS;TESTS;PLUGINS;FOLDERS" ${ARGN})
    if(NOT ARG_NAME OR NOT ARG_SOURCES OR ARG_UNPARSED_ARGUMENTS)
        message(FATAL_ERROR
            "chassis_service(NAME n SOURCES files… [PROTOS files…] [PREFIX p] [LIBS …]): got '${ARGN}'")
    endif()
    if(NOT CMAKE_CXX_COMPILER_LOADED AND "${ARG_SOURCES};${ARG_TESTS};" MATCHES "([^;]+\\.(cc|cpp|cxx));")
        message(WARNING "${CMAKE_MATCH_1} is not compiled: add CXX to the LANGUAGES of project()")
    endif()
    add_executable(${ARG_NAME} ${ARG_SOURCES})
    set(chassis chassis::chassis)
    if(DRAFT_TREE) # Draft's own services use inner names, and keep their files' names in another project
        set(chassis chassis)
        string(REGEX REPLACE "^draft_" "" file ${ARG_NAME})
        set_target_properties(${ARG_NAME} PROPERTIES OUTPUT_NAME ${file})
    endif()
    if(ARG_SHORT_NAMES)
        target_compile_definitions(${ARG_NAME} PRIVATE CHASSIS_SHORT_NAMES)
    endif()
    if(PROJECT_VERSION)
        set(version_file ${CMAKE_CURRENT_BINARY_DIR}/${ARG_NAME}_version.c)
        file(CONFIGURE OUTPUT ${version_file} CONTENT
            "extern const char chassis_service_version[];
const char chassis_service_version[] = \"${PROJECT_VERSION}\";
")
        target_sources(${ARG_NAME} PRIVATE ${version_file})
    endif()
    chassis_migrations(TARGET ${ARG_NAME} DIRECTORY "${ARG_MIGRATIONS}")
    if(ARG_PROTOS)
        set(allow "")
        if(ARG_ALLOW_UNCHECKED_RULES)
            set(allow ALLOW_UNCHECKED_RULES)
        endif()
        chassis_proto(TARGET ${ARG_NAME}_proto PROTOS ${ARG_PROTOS} SERVICES PREFIX "${ARG_PREFIX}"
            OPENAPI ${ARG_NAME} ${allow} IMPORTS ${ARG_IMPORTS} LIBS ${ARG_LIBS})
        target_link_libraries(${ARG_NAME} PRIVATE ${ARG_NAME}_proto)
    endif()
    if(ARG_STRICT)
        _chassis_make_strict(${ARG_NAME} "${ARG_NAME}_proto;${ARG_LIBS}")
    endif()
    if(DRAFT_TREE)
        target_link_libraries(${ARG_NAME} PRIVATE draft_options)
    else()
        # For the stack of a crash. With DWARF 5, addr2line 2.40 can name the wrong file.
        target_compile_options(${ARG_NAME} PRIVATE -funwind-tables
            $<$<CONFIG:Debug,RelWithDebInfo>:-gdwarf-4>)
        # No check can see that a block has ended. So its variables stay.
        _chassis_add_gcc_specs(${ARG_NAME} PRIVATE C blocks)
        _chassis_add_gcc_specs(${ARG_NAME} PRIVATE CXX blocks)
        if(NOT CHASSIS_SANITIZE) # the sanitizer needs the markers
            target_compile_options(${ARG_NAME} PRIVATE
                "$<$<OR:$<COMPILE_LANG_AND_ID:C,Clang>,$<COMPILE_LANG_AND_ID:CXX,Clang>>:SHELL:-Xclang -disable-lifetime-markers>")
        endif()
        _chassis_find_fast_linker(linker)
        target_link_options(${ARG_NAME} PRIVATE -Wl,--build-id ${linker})
    endif()
    if(CHASSIS_SANITIZE)
        target_compile_options(${ARG_NAME} PRIVATE ${CHASSIS_SANITIZE_OPTIONS})
        target_link_options(${ARG_NAME} PRIVATE ${CHASSIS_SANITIZE_OPTIONS})
    endif()
    target_link_libraries(${ARG_NAME} PRIVATE ${ARG_LIBS} ${chassis})
    _chassis_declare_folders(${ARG_NAME} "${ARG_FOLDERS}" folders)
    chassis_release_describe(${ARG_NAME} MIGRATIONS "${ARG_MIGRATIONS}" PLUGINS ${ARG_PLUGINS}
        FOLDERS ${folders})
    if(ARG_TESTS)
        set_target_properties(${ARG_NAME} PROPERTIES CHASSIS_STRICT ${ARG_STRICT})
        chassis_service_tests(${ARG_NAME} ${ARG_TESTS})
    endif()
endfunction()

# These properties take no generator expression, and a project sets them after chassis_service.
function(_chassis_copy_standards target name)
    foreach(property C_STANDARD C_EXTENSIONS CXX_STANDARD CXX_EXTENSIONS)
        get_property(value TARGET ${name} PROPERTY ${property})
        set_property(TARGET ${target} PROPERTY ${property} ${value})
    endforeach()
endfunction()

# Gives `target` the compiler's options of the service `name`.
function(_chassis_compile_like target name)
    foreach(property INCLUDE_DIRECTORIES COMPILE_DEFINITIONS COMPILE_OPTIONS LINK_OPTIONS)
        set_property(TARGET ${target} APPEND PROPERTY ${property} $<TARGET_PROPERTY:${name},${property}>)
    endforeach()
    target_link_libraries(${target} PRIVATE $<TARGET_PROPERTY:${name},LINK_LIBRARIES>)
    add_dependencies(${target} ${name})
endfunction()

# Names the target whose objects the tests of a service take. Those of a strict service tell the test kit of each
# return. They are a second set, because gcc finds no dangling pointer in such code.
function(_chassis_choose_tested_objects name ret_target)
    set(${ret_target} ${name} PARENT_SCOPE)
    get_target_property(strict ${name} CHASSIS_STRICT)
    if(NOT strict OR NOT CMAKE_BUILD_TYPE STREQUAL "Debug" OR CHASSIS_SANITIZE OR CMAKE_C_FLAGS MATCHES "--coverage")
        return()
    endif()
    set(tested ${name}_test_objects)
    add_library(${tested} OBJECT $<TARGET_PROPERTY:${name},SOURCES>)
    _chassis_compile_like(${tested} ${name})
    set_target_properties(${tested} PROPERTIES EXPORT_COMPILE_COMMANDS OFF
        COMPILE_FEATURES $<TARGET_PROPERTY:${name},COMPILE_FEATURES>)
    cmake_language(EVAL CODE
        "cmake_language(DEFER DIRECTORY [[${CMAKE_SOURCE_DIR}]] CALL _chassis_copy_standards ${tested} ${name})")
    if(CMAKE_C_COMPILER_ID STREQUAL "GNU")
        target_compile_options(${tested} PRIVATE -w -finstrument-functions
            -finstrument-functions-exclude-file-list=/include/c++/)
    else()
        target_compile_options(${tested} PRIVATE -w -finstrument-functions-after-inlining)
    endif()
    set(${ret_target} ${tested} PARENT_SCOPE)
endfunction()

# The program n_test: the objects of the service n with its tests, as a test of CTest.
function(chassis_service_tests name)
    set(test ${name}_test)
    _chassis_choose_tested_objects(${name} tested)
    add_executable(${test} ${ARGN} $<TARGET_OBJECTS:${tested}>)
    target_link_libraries(${test} PRIVATE chassis::test)
    _chassis_compile_like(${test} ${name})
    if(NOT DRAFT_TREE)
        add_test(NAME ${test} COMMAND ${test})
    elseif(DRAFT_TESTS)
        target_link_options(${test} PRIVATE ${DRAFT_TEST_LINK_OPTIONS})
        set(seeds "")
        if(DRAFT_SANITIZE OR CMAKE_CROSSCOMPILING)
            set(seeds --seeds 3) # the release build runs all
        endif()
        add_test(NAME unit/${test} COMMAND ${test} ${seeds})
        chassis_test_properties(unit ${test} "" ${test})
        add_dependencies(unit_tests ${test})
    endif()
endfunction()
