# The part of chassis_proto() that reads .proto files and follows their imports. It reads the text
# itself, because the plugin may not be built yet, and a syntax error is for the build to report.
include_guard(GLOBAL)
cmake_policy(VERSION 3.25) # for these functions, whatever the project asks for

# Lists the phrases of a file that match `wanted`. Comments and strings are matched too, so that
# nothing inside them counts.
function(_chassis_proto_scan file wanted ret_phrases)
    get_property(phrases GLOBAL PROPERTY "CHASSIS_PROTO_PHRASES_${file}")
    if(NOT phrases)
        set(gap "[ \t\r\n]")
        set(quoted "\"[^\"\n]*\"|'[^'\n]*'")
        string(JOIN "|" pattern "${quoted}" "//[^\n]*" "/\\*[^*]*\\*+([^/*][^*]*\\*+)*/"
            "import${gap}*(public|weak)?${gap}*(${quoted})" "edition${gap}*=${gap}*[\"'][0-9]+[\"']"
            "package${gap}+[A-Za-z_]" "service${gap}+[A-Za-z0-9_]+${gap}*{"
            "debug_redact${gap}*=${gap}*[tf]" "(api|validate)\\.[A-Z][A-Za-z]*" "[A-Za-z0-9_]+")
        file(READ "${file}" text)
        string(REGEX REPLACE "[][;]|\\\\[^\n]?" " " text "${text}") # these have a meaning in lists
        string(REGEX MATCHALL "${pattern}" phrases "${text}")
        list(FILTER phrases EXCLUDE REGEX "^[\"'/]|^[A-Za-z0-9_]+$")
        set_property(GLOBAL PROPERTY "CHASSIS_PROTO_PHRASES_${file}" "${phrases}")
    endif()
    list(FILTER phrases INCLUDE REGEX "${wanted}")
    set(${ret_phrases} "${phrases}" PARENT_SCOPE)
endfunction()

function(_chassis_proto_locate proto roots ret_source)
    foreach(root IN LISTS roots)
        if(EXISTS "${root}/${proto}")
            get_filename_component(source "${root}/${proto}" ABSOLUTE)
            set(${ret_source} "${source}" PARENT_SCOPE)
            return()
        endif()
    endforeach()
    set(${ret_source} "" PARENT_SCOPE)
endfunction()

# Lists the imports of a file that need code. The chassis has that of the well-known types. The files
# of options, as in codegen/options.c, need it only if the importer may use one of their types.
function(_chassis_proto_list_imports source ret_imports)
    _chassis_proto_scan("${source}" "^import" imports)
    list(TRANSFORM imports REPLACE "^[^\"']*.(.*).$" "\\1")
    set(built_in "any|descriptor|duration|empty|field_mask|struct|timestamp|wrappers|compiler/plugin")
    list(FILTER imports EXCLUDE REGEX "^(google/protobuf/(${built_in})|protobuf-c/protobuf-c)\\.proto$")
    _chassis_proto_scan("${source}" "^(api|validate)\\." types)
    list(REMOVE_ITEM types api.HttpBody)
    if(NOT types AND NOT source MATCHES "/(google/api|buf/validate)/")
        set(google "google/api/(annotations|http|client|field_behavior|resource)")
        list(FILTER imports EXCLUDE REGEX "^(${google}|buf/validate/validate|draft/api/options)\\.proto$")
    endif()
    set(${ret_imports} "${imports}" PARENT_SCOPE)
endfunction()

# Names the folder for what is made of the imports that are found in these roots.
function(_chassis_proto_name_folder roots ret_folder)
    string(MD5 hash "${roots}")
    string(SUBSTRING ${hash} 0 8 hash)
    set(${ret_folder} "${CMAKE_BINARY_DIR}/chassis-imports/${hash}" PARENT_SCOPE)
endfunction()

# Writes a copy without the option debug_redact if the file has it, and protoc is too old for it.
# The option is about protobuf's debug output, which protobuf-c does not have.
function(_chassis_proto_strip_debug_redact source copy)
    _chassis_proto_scan("${source}" "^debug_redact" used)
    if(used)
        file(STRINGS "${PROTOBUF_SYSTEM_ROOT}/google/protobuf/descriptor.proto" known REGEX debug_redact)
    endif()
    if(NOT used OR known)
        file(REMOVE "${copy}")
        return()
    endif()
    set(option "[ \t\r\n]*debug_redact[ \t\r\n]*=[ \t\r\n]*(true|false)[ \t\r\n]*")
    file(READ "${source}" text)
    string(REGEX REPLACE "\\[${option}]|,${option}|${option}," "" text "${text}")
    file(WRITE "${copy}.new" "${text}")
    file(COPY_FILE "${copy}.new" "${copy}" ONLY_IF_DIFFERENT)
endfunction()

# Checks that the files and all their imports exist and can be compiled, and has CMake run again when
# one changes. Returns the roots for protoc.
function(_chassis_proto_prepare target protos roots ret_roots)
    _chassis_proto_name_folder("${roots}" folder)
    set(${ret_roots} "${roots}" PARENT_SCOPE)
    while(protos)
        list(POP_FRONT protos proto)
        _chassis_proto_locate("${proto}" "${roots}" source)
        if(NOT source)
            message(FATAL_ERROR "chassis_proto(${target}): no '${proto}'${reason_${proto}} in ${roots}: "
                "name the folder at which this path begins in IMPORTS")
        endif()
        set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${source}")
        _chassis_proto_scan("${source}" "^edition" edition)
        if(edition)
            message(FATAL_ERROR "chassis_proto(${target}): '${source}' has ${edition}, and protobuf-c "
                "does not support editions: use a version of the file in proto2 or proto3")
        endif()
        _chassis_proto_strip_debug_redact("${source}" "${folder}.proto/${proto}")
        if(EXISTS "${folder}.proto/${proto}")
            set(${ret_roots} "${folder}.proto;${roots}" PARENT_SCOPE)
        endif()
        _chassis_proto_list_imports("${source}" imports)
        foreach(import IN LISTS imports)
            if(NOT DEFINED "reason_${import}")
                set("reason_${import}" ", which '${proto}' imports,")
                list(APPEND protos "${import}")
            endif()
        endforeach()
    endwhile()
endfunction()

# Returns the target with the message code of an imported file, and makes it if there is none.
function(_chassis_proto_provide proto roots ret_target)
    _chassis_proto_locate("${proto}" "${roots}" source)
    set(property "CHASSIS_PROTO_MESSAGES${DRAFT_TREE}_${proto}_${source}")
    get_property(target GLOBAL PROPERTY "${property}")
    string(REGEX REPLACE "\\.proto$" "" base "${proto}")
    if(NOT target AND source STREQUAL "${CHASSIS_PROTO_ROOT}/${proto}"
            AND EXISTS "${CHASSIS_INCLUDE_DIR}/chassis/platform/${base}.pb-c.h")
        set(target chassis::platform)
    elseif(NOT target)
        string(MD5 hash "${property}")
        string(SUBSTRING ${hash} 0 8 hash)
        get_filename_component(name "${base}" NAME)
        string(MAKE_C_IDENTIFIER "chassis_import_${name}_${hash}" target)
        set_property(GLOBAL PROPERTY "${property}" ${target})
        _chassis_proto_name_folder("${roots}" out)
        _chassis_proto_provide_imports("${proto}" "${roots}" libs)
        _chassis_proto_generate("${proto}" "${roots}" "" "${out}" made)
        _chassis_proto_add_library(${target} "${made}" "${out}" "${libs}")
    endif()
    set(${ret_target} ${target} PARENT_SCOPE)
endfunction()

# Lists the targets with the code of what these files import, other than each other.
function(_chassis_proto_provide_imports protos roots ret_targets)
    set(targets "")
    foreach(proto IN LISTS protos)
        _chassis_proto_locate("${proto}" "${roots}" source)
        _chassis_proto_list_imports("${source}" imports)
        list(REMOVE_ITEM imports ${protos})
        foreach(import IN LISTS imports)
            _chassis_proto_provide("${import}" "${roots}" target)
            list(APPEND targets ${target})
        endforeach()
    endforeach()
    list(REMOVE_DUPLICATES targets)
    set(${ret_targets} "${targets}" PARENT_SCOPE)
endfunction()
