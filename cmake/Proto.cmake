# chassis_proto(TARGET t PROTOS a/b.proto … [SERVICES] [PREFIX p] [IMPORTS dirs…] [LIBS targets…]
#               [OPENAPI name] [ALLOW_UNCHECKED_RULES])
#
# Makes the static library t from .proto files: message code by protobuf-c (a/b.pb-c.h) and, with
# SERVICES, handlers, clients and descriptors by protoc-gen-chassis (a/b.chassis.h). Linking t gives
# its include directory. A path is looked up in the IMPORTS, the calling directory, the platform's
# own contracts and the system's well-known types, in this order. Imported files get their message
# code without being listed (ProtoImports.cmake).
#
# PREFIX names the generated functions (echo → echo_speak_reply) of one file with one service; in a file
# with several it is followed by the service's name. Without it: package and service in snake case. A
# prefix can be used once. A list of protos that another target has compiled already is not compiled
# again if the files and their imports are equal: t then stands for that target.
#
# OPENAPI writes name.openapi.json, which describes the services of PROTOS, into the build folder.
#
# ALLOW_UNCHECKED_RULES lets a service start although its requests have rules of buf.validate that the
# chassis does not check.
#
# Works inside the tree and after installation. What it needs, each settable before the include:
#   CHASSIS_PROTOC_GEN    the plugin: a target or a path
#   CHASSIS_PROTO_ROOT    the folder of the platform's own .proto files
#   CHASSIS_INCLUDE_DIR   the folder of chassis/service.h
#   CHASSIS_PROTO_WKT     the target with google.protobuf's own types
include_guard(GLOBAL)
cmake_policy(SET CMP0057 NEW) # IN_LIST
include(${CMAKE_CURRENT_LIST_DIR}/ProtoImports.cmake)

find_program(PROTOC_EXECUTABLE protoc)
find_program(PROTOC_GEN_C_EXECUTABLE protoc-gen-c)
foreach(tool PROTOC_EXECUTABLE PROTOC_GEN_C_EXECUTABLE)
    if(NOT ${tool})
        message(FATAL_ERROR "protoc or protoc-gen-c not found: "
            "install protobuf-compiler and protobuf-c-compiler")
    endif()
endforeach()
find_path(PROTOBUF_SYSTEM_ROOT google/protobuf/descriptor.proto)
if(NOT PROTOBUF_SYSTEM_ROOT)
    message(FATAL_ERROR "google/protobuf/descriptor.proto not found: install libprotobuf-dev")
endif()

cmake_policy(SET CMP0126 NEW) # a variable that is set already counts before the cache
# In the cache, so that a project that takes Draft by FetchContent sees them, too.
get_filename_component(_chassis_tree "${CMAKE_CURRENT_LIST_DIR}" DIRECTORY)
set(CHASSIS_PROTOC_GEN protoc-gen-chassis CACHE STRING "The plugin of protoc: a target or a path")
set(CHASSIS_PROTO_ROOT "${_chassis_tree}/proto" CACHE INTERNAL "")
set(CHASSIS_INCLUDE_DIR "${_chassis_tree}/chassis/include" CACHE INTERNAL "")
set(CHASSIS_PROTO_WKT draft_proto_wkt CACHE INTERNAL "")

# Each prefix names one service of one target: two would define the same functions. Draft's own
# prefixes and files are counted apart (DRAFT_TREE), as they are when it is installed.
function(_chassis_proto_claim_prefix prefix target protos)
    if(NOT prefix MATCHES "^[a-z][a-z0-9_]*$")
        message(FATAL_ERROR "chassis_proto(${target}): PREFIX '${prefix}' must be lower case letters, "
            "digits and underscores")
    endif()
    if(prefix MATCHES "^(chassis|raft|grpc|uv|mdb|json|bp|cat|fuse|dctl)$")
        message(FATAL_ERROR "chassis_proto(${target}): PREFIX '${prefix}' belongs to a library")
    endif()
    get_property(owners GLOBAL PROPERTY CHASSIS_PROTO_PREFIX${DRAFT_TREE}_${prefix})
    foreach(owner IN LISTS owners)
        get_property(its_protos TARGET ${owner} PROPERTY CHASSIS_PROTOS)
        if(NOT its_protos STREQUAL protos) # else it is another program's version of the contract
            message(FATAL_ERROR "chassis_proto(${target}): PREFIX '${prefix}' is taken by '${owner}'")
        endif()
    endforeach()
    set_property(GLOBAL APPEND PROPERTY CHASSIS_PROTO_PREFIX${DRAFT_TREE}_${prefix} ${target})
endfunction()

# The latest target that compiled this file, and not another of its name; or nothing.
function(_chassis_proto_find_owner proto roots services ret_target)
    set(${ret_target} "" PARENT_SCOPE)
    get_property(owners GLOBAL PROPERTY "CHASSIS_PROTO_OWNER${DRAFT_TREE}_${services}_${proto}")
    foreach(owner IN LISTS owners)
        get_property(its_roots TARGET ${owner} PROPERTY CHASSIS_PROTO_IMPORTS)
        _chassis_proto_compare("${proto}" "${roots}" "${its_roots}" same)
        if(same)
            set(${ret_target} ${owner} PARENT_SCOPE)
        endif()
    endforeach()
endfunction()

# The existing target that compiled exactly these files, or nothing.
function(_chassis_proto_find_compiled protos roots services ret_target)
    set(found "")
    foreach(proto IN LISTS protos)
        _chassis_proto_find_owner("${proto}" "${roots}" TRUE owner)
        if(NOT services AND NOT owner)
            _chassis_proto_find_owner("${proto}" "${roots}" FALSE owner)
        endif()
        if(NOT owner OR (found AND NOT owner STREQUAL found))
            set(${ret_target} "" PARENT_SCOPE)
            return()
        endif()
        set(found ${owner})
    endforeach()
    set(${ret_target} "${found}" PARENT_SCOPE)
endfunction()

# Mistakes that would otherwise show as a page of C errors.
function(_chassis_proto_check target prefix sources)
    set(alone "")
    foreach(source IN LISTS sources)
        _chassis_proto_scan("${source}" "^package" package)
        if(NOT package)
            message(WARNING "chassis_proto(${target}): '${source}' has no package: its messages are "
                "called GreetRequest instead of Shop__Greet__V1__GreetRequest, and may meet others of "
                "that name. If it has no callers yet, write 'package shop.greet.v1;' into "
                "shop/greet/v1/greet.proto")
        endif()
        _chassis_proto_scan("${source}" "^service" services)
        list(LENGTH services n)
        if(n EQUAL 1)
            list(APPEND alone "${source}")
        endif()
    endforeach()
    list(LENGTH alone n)
    if(prefix AND n GREATER 1)
        list(JOIN alone "\n  " alone)
        message(FATAL_ERROR "chassis_proto(${target}): PREFIX '${prefix}' would name the functions of "
            "the service in each of these files:\n  ${alone}\n"
            "Leave PREFIX out, or give each file a chassis_proto() of its own and name that in LIBS")
    endif()
endfunction()

# protoc writes no file of dependencies for several inputs. The code is remade whenever a contract
# or one of its imports changes, so the document follows the code.
function(_chassis_proto_document_after document code)
    if(document)
        add_custom_command(OUTPUT "${document}" APPEND DEPENDS ${code})
    endif()
endfunction()

function(_chassis_proto_make_command roots ret_command)
    list(TRANSFORM roots PREPEND "-I")
    set(plugin "${CHASSIS_PROTOC_GEN}")
    if(TARGET ${CHASSIS_PROTOC_GEN})
        set(plugin "$<TARGET_FILE:${CHASSIS_PROTOC_GEN}>")
    endif()
    set(${ret_command} ${PROTOC_EXECUTABLE} --plugin=protoc-gen-chassis=${plugin} ${roots} PARENT_SCOPE)
endfunction()

# Adds the rule that generates the code of one file in the folder `out`.
function(_chassis_proto_generate proto roots options out ret_made)
    _chassis_proto_locate("${proto}" "${roots}" source)
    _chassis_proto_make_command("${roots}" protoc)
    string(REGEX REPLACE "\\.proto$" "" base "${proto}")
    set(made "${out}/${base}.pb-c.c" "${out}/${base}.pb-c.h")
    if(options MATCHES "^services")
        list(APPEND made "${out}/${base}.chassis.c" "${out}/${base}.chassis.h")
    endif()
    list(APPEND options "protoc-gen-c=${PROTOC_GEN_C_EXECUTABLE}")
    # The platform's own contracts are in every program, which their descriptions would enlarge.
    if(NOT source STREQUAL "${CHASSIS_PROTO_ROOT}/${proto}" OR proto MATCHES "^examples/")
        list(APPEND options openapi)
    endif()
    list(JOIN options "," options)
    list(SORT made) # as in protoc's file of dependencies; else Ninja generates them at each build
    string(REPLACE "/" "_" stamp "${base}")
    file(MAKE_DIRECTORY "${out}")
    add_custom_command(OUTPUT ${made}
        COMMAND ${protoc} "--chassis_out=${options}:${out}" "--dependency_out=${out}/${stamp}.d" ${proto}
        DEPENDS ${source} ${CHASSIS_PROTOC_GEN}
        DEPFILE "${out}/${stamp}.d"
        COMMENT "protoc ${proto}" VERBATIM)
    set(${ret_made} "${made}" PARENT_SCOPE)
endfunction()

function(_chassis_proto_add_library target sources out libs)
    add_library(${target} STATIC ${sources})
    set_property(TARGET ${target} PROPERTY LINKER_LANGUAGE C) # it may have only headers
    target_include_directories(${target} SYSTEM PUBLIC "$<BUILD_INTERFACE:${out}>")
    target_include_directories(${target} PUBLIC "$<BUILD_INTERFACE:${CHASSIS_INCLUDE_DIR}>")
    target_link_libraries(${target} PUBLIC ${CHASSIS_PROTO_WKT} ${libs})
endfunction()

# Makes the library of chassis_proto(), whose ARG_ variables it reads.
function(_chassis_proto_compile roots options document)
    set(out "${CMAKE_CURRENT_BINARY_DIR}/${ARG_TARGET}.gen")
    set(sources "")
    set(checked "")
    _chassis_proto_provide_imports("${ARG_PROTOS}" "${roots}" imported)
    foreach(proto IN LISTS ARG_PROTOS)
        _chassis_proto_locate("${proto}" "${roots}" source)
        _chassis_proto_generate("${proto}" "${roots}" "${options}" "${out}" made)
        set(property "CHASSIS_PROTO_MESSAGES${DRAFT_TREE}_${proto}_${source}")
        get_property(owner GLOBAL PROPERTY "${property}")
        if(NOT owner)
            set_property(GLOBAL PROPERTY "${property}" ${ARG_TARGET})
        elseif(owner MATCHES "^chassis_import_") # it was imported before it was listed
            list(FILTER made EXCLUDE REGEX "\\.pb-c\\.c$")
            list(APPEND imported ${owner})
        endif()
        list(APPEND sources ${made})
        list(APPEND checked "${source}")
        set_property(GLOBAL APPEND PROPERTY "CHASSIS_PROTO_OWNER${DRAFT_TREE}_${ARG_SERVICES}_${proto}"
            ${ARG_TARGET})
    endforeach()
    if(ARG_SERVICES)
        _chassis_proto_check(${ARG_TARGET} "${ARG_PREFIX}" "${checked}")
    endif()
    list(REMOVE_ITEM imported "" ${ARG_LIBS})
    _chassis_proto_add_library(${ARG_TARGET} "${sources};${document}" "${out}" "${ARG_LIBS};${imported}")
    _chassis_proto_document_after("${document}" "${sources}")
    set_property(TARGET ${ARG_TARGET} PROPERTY CHASSIS_ALLOW_UNCHECKED_RULES ${ARG_ALLOW_UNCHECKED_RULES})
    set_property(TARGET ${ARG_TARGET} PROPERTY CHASSIS_PROTOS ${ARG_PROTOS}) # for Release.cmake
    set_property(TARGET ${ARG_TARGET} PROPERTY CHASSIS_PROTO_IMPORTS ${roots})
endfunction()

function(chassis_proto)
    cmake_parse_arguments(ARG "SERVICES;ALLOW_UNCHECKED_RULES" "TARGET;PREFIX;OPENAPI"
        "PROTOS;IMPORTS;LIBS" ${ARGN})
    if(NOT ARG_TARGET OR NOT ARG_PROTOS OR ARG_UNPARSED_ARGUMENTS)
        message(FATAL_ERROR "chassis_proto(TARGET t PROTOS files… [SERVICES] [PREFIX p] "
            "[IMPORTS dirs…] [LIBS targets…] [OPENAPI name] [ALLOW_UNCHECKED_RULES]): got '${ARGN}'")
    endif()
    set(roots "")
    foreach(root ${ARG_IMPORTS} ${CMAKE_CURRENT_SOURCE_DIR} ${CHASSIS_PROTO_ROOT} ${PROTOBUF_SYSTEM_ROOT})
        if(NOT root MATCHES "^[/$]" AND IS_DIRECTORY "${CMAKE_CURRENT_SOURCE_DIR}/${root}")
            get_filename_component(root "${root}" ABSOLUTE)
        endif()
        list(APPEND roots "${root}")
    endforeach()
    list(REMOVE_DUPLICATES roots)
    _chassis_proto_find_compiled("${ARG_PROTOS}" "${roots}" "${ARG_SERVICES}" compiled)
    if(NOT compiled OR ARG_OPENAPI)
        _chassis_proto_prepare(${ARG_TARGET} "${ARG_PROTOS}" "${roots}" roots)
    endif()
    set(document "")
    if(ARG_OPENAPI)
        set(document "${CMAKE_CURRENT_BINARY_DIR}/${ARG_OPENAPI}.openapi.json")
        set(options "document=${ARG_OPENAPI}")
        if(PROJECT_VERSION)
            string(APPEND options ",version=${PROJECT_VERSION}")
        endif()
        _chassis_proto_make_command("${roots}" protoc)
        add_custom_command(OUTPUT "${document}"
            COMMAND ${protoc} "--chassis_out=${options}:${CMAKE_CURRENT_BINARY_DIR}" ${ARG_PROTOS}
            DEPENDS ${CHASSIS_PROTOC_GEN} COMMENT "OpenAPI ${ARG_OPENAPI}" VERBATIM)
    endif()
    if(compiled)
        if(ARG_PREFIX)
            get_property(owners GLOBAL PROPERTY CHASSIS_PROTO_PREFIX${DRAFT_TREE}_${ARG_PREFIX})
            if(NOT compiled IN_LIST owners)
                message(FATAL_ERROR "chassis_proto(${ARG_TARGET}): '${compiled}' has compiled "
                    "${ARG_PROTOS} already, with another PREFIX than '${ARG_PREFIX}'")
            endif()
        endif()
        get_property(allowed TARGET ${compiled} PROPERTY CHASSIS_ALLOW_UNCHECKED_RULES)
        if(ARG_ALLOW_UNCHECKED_RULES AND NOT allowed)
            message(FATAL_ERROR "chassis_proto(${ARG_TARGET}): '${compiled}' has compiled "
                "${ARG_PROTOS} already: give ALLOW_UNCHECKED_RULES to that target")
        endif()
        add_library(${ARG_TARGET} INTERFACE ${document})
        _chassis_proto_document_after("${document}" ${compiled})
        target_link_libraries(${ARG_TARGET} INTERFACE ${compiled})
        return()
    endif()
    set(options "")
    if(ARG_SERVICES)
        list(APPEND options services)
    endif()
    if(ARG_PREFIX)
        _chassis_proto_claim_prefix(${ARG_PREFIX} ${ARG_TARGET} "${ARG_PROTOS}")
        list(APPEND options prefix=${ARG_PREFIX})
    endif()
    if(ARG_ALLOW_UNCHECKED_RULES)
        list(APPEND options allow_unchecked_rules)
    endif()
    _chassis_proto_compile("${roots}" "${options}" "${document}")
endfunction()
