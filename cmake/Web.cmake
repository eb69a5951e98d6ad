# draft_web_files(NAME URL_PATH=FILE…): a library that holds the files, as `NAME_files` and `NAME_n_files`.
# Its `void NAME_add(struct chassis *)` serves them. As a script, this file writes that library's source.
# draft_web_page(NAME FILE…): the same for files of this folder, and those of services/web.
if(NOT CMAKE_SCRIPT_MODE_FILE)
    function(draft_web_files name)
        list(TRANSFORM ARGN REPLACE "^/[^=]*=" "" OUTPUT_VARIABLE files)
        add_custom_command(OUTPUT ${name}.c DEPENDS ${files} ${CMAKE_CURRENT_FUNCTION_LIST_FILE} VERBATIM
            COMMAND ${CMAKE_COMMAND} -DNAME=${name} "-DFILES=${ARGN}" -P ${CMAKE_CURRENT_FUNCTION_LIST_FILE})
        add_library(${name} STATIC ${CMAKE_CURRENT_BINARY_DIR}/${name}.c)
        target_link_libraries(${name} PRIVATE draft_options chassis)
    endfunction()

    function(draft_web_page name)
        list(TRANSFORM ARGN REPLACE ".+" "/\\0=${CMAKE_CURRENT_SOURCE_DIR}/\\0" OUTPUT_VARIABLE files)
        draft_web_files(${name} ${files} /page.js=${PROJECT_SOURCE_DIR}/services/web/page.js
            /page.css=${PROJECT_SOURCE_DIR}/services/web/page.css)
    endfunction()
    return()
endif()

set(type.html "text/html; charset=utf-8")
set(type.js "text/javascript; charset=utf-8")
set(type.css "text/css; charset=utf-8")
set(type.svg image/svg+xml)
set(type.png image/png)
foreach(pair IN LISTS FILES)
    string(REGEX MATCH "^([^=]*)=(.*)" pair "${pair}")
    set(url_path ${CMAKE_MATCH_1})
    file(READ ${CMAKE_MATCH_2} bytes HEX)
    get_filename_component(ending ${url_path} LAST_EXT)
    string(MAKE_C_IDENTIFIER file${url_path} array)
    string(REGEX REPLACE ".." "0x\\0," bytes "${bytes}")
    string(APPEND arrays "static const unsigned char ${array}[] = {${bytes}0};\n")
    string(APPEND rows "    {\"${url_path}\", \"${type${ending}}\", ${array}, sizeof ${array} - 1},\n")
endforeach()
file(WRITE ${NAME}.c "#include <chassis/chassis.h>
${arrays}const struct chassis_web_file ${NAME}_files[] = {
${rows}};
const size_t ${NAME}_n_files = sizeof ${NAME}_files / sizeof ${NAME}_files[0];
void ${NAME}_add(struct chassis *c);
void ${NAME}_add(struct chassis *c)
{
    chassis_with_client_application(c, ${NAME}_files, ${NAME}_n_files);
}
")
