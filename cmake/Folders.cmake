# The FOLDERS of chassis_service(). chassis/http/files/shipped.c reads the table that is made here.
include_guard(GLOBAL)

# Tells the program the name and the place of each folder, and returns the places.
function(_chassis_declare_folders target names ret_places)
    set(places "")
    set(table "")
    foreach(name IN LISTS names)
        get_filename_component(place "${name}" ABSOLUTE)
        list(APPEND places "${place}")
        if(CHASSIS_RELEASE) # it has them beside its program, and must not depend on the sources' path
            set(place "")
        endif()
        _chassis_json_text(name "${name}")
        _chassis_json_text(place "${place}")
        string(APPEND table "${name}, ${place}, ")
    endforeach()
    if(places)
        set(file ${CMAKE_CURRENT_BINARY_DIR}/${target}_folders.c)
        file(CONFIGURE OUTPUT ${file} CONTENT "extern const char *const chassis_service_folders[];
const char *const chassis_service_folders[] = {\${table}0};
")
        target_sources(${target} PRIVATE ${file})
    endif()
    set(${ret_places} "${places}" PARENT_SCOPE)
endfunction()
