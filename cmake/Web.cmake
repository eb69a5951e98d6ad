# draft_web_files(NAME URL_PATH=FILE…): the library draft_NAME, which holds the files, as `NAME_files` and `NAME_n_files`.
# Its `void NAME_add(struct chassis *)` serves them. As a script, this file writes that library's source.
# draft_web_page(NAME SCREEN_FILE…): the same for a service's own page: this folder, the console's frame, and
# some files of its screens. Paths are those below services/, so imports are the same on disk and in a browser.
if(NOT CMAKE_SCRIPT_MODE_FILE)
    function(draft_web_files name)
        list(TRANSFORM ARGN REPLACE "^/[^=]*=" "" OUTPUT_VARIABLE files)
        add_custom_command(OUTPUT ${name}.c DEPENDS ${files} ${CMAKE_CURRENT_FUNCTION_LIST_FILE} VERBATIM
            COMMAND ${CMAKE_COMMAND} -DNAME=${name} "-DFILES=${ARGN}" -P ${CMAKE_CURRENT_FUNCTION_LIST_FILE})
        add_library(draft_${name} STATIC ${CMAKE_CURRENT_BINARY_DIR}/${name}.c)
        target_link_libraries(draft_${name} PRIVATE draft_options chassis)
    endfunction()

    function(draft_web_page name)
        set(console ${PROJECT_SOURCE_DIR}/services/console/web)
        file(GLOB files CONFIGURE_DEPENDS ${console}/*.js ${console}/console.css ${console}/icon.svg
            ${console}/screens/screens.css ${CMAKE_CURRENT_SOURCE_DIR}/*.js)
        list(FILTER files EXCLUDE REGEX "/(console|platform|login)\\.js$")
        list(TRANSFORM ARGN PREPEND ${console}/screens/)
        set(pairs /index.html=${CMAKE_CURRENT_SOURCE_DIR}/index.html)
        foreach(file IN LISTS files ARGN)
            file(RELATIVE_PATH url_path ${PROJECT_SOURCE_DIR}/services ${file})
            list(APPEND pairs /${url_path}=${file})
        endforeach()
        draft_web_files(${name} ${pairs})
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
