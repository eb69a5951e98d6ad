# Draft inside another project. It gets the targets of the installed package, on the archives of Library.cmake.
get_property(outside GLOBAL PROPERTY CHASSIS_LIBS)
list(FILTER outside EXCLUDE REGEX "^(draft_proto_|draft::raft$)")
list(REMOVE_DUPLICATES outside)
add_library(chassis::chassis STATIC IMPORTED GLOBAL)
set_target_properties(chassis::chassis PROPERTIES
    IMPORTED_LOCATION ${PROJECT_BINARY_DIR}/libchassis.a
    INTERFACE_INCLUDE_DIRECTORIES ${PROJECT_SOURCE_DIR}/chassis/include
    INTERFACE_LINK_LIBRARIES "${PROJECT_BINARY_DIR}/libraft.a;draft_proto_wkt;${outside};m;Threads::Threads")
add_dependencies(chassis::chassis chassis_archives)
_chassis_limit_inlining(chassis::chassis)

add_library(chassis::test STATIC IMPORTED GLOBAL)
set_target_properties(chassis::test PROPERTIES
    IMPORTED_LOCATION ${PROJECT_BINARY_DIR}/libchassis_test.a
    INTERFACE_LINK_OPTIONS "${CHASSIS_TEST_OPTIONS}"
    INTERFACE_LINK_LIBRARIES chassis::chassis)

file(MAKE_DIRECTORY ${PROJECT_BINARY_DIR}/platform)
add_library(chassis::platform STATIC IMPORTED GLOBAL)
set_target_properties(chassis::platform PROPERTIES
    IMPORTED_LOCATION ${PROJECT_BINARY_DIR}/libplatform.a
    INTERFACE_INCLUDE_DIRECTORIES ${PROJECT_BINARY_DIR}/platform
    INTERFACE_LINK_LIBRARIES chassis::chassis)
add_dependencies(chassis::platform chassis_platform_archive)

set(kit ${PROJECT_BINARY_DIR}/replicated)
foreach(header IN LISTS CHASSIS_REPLICA_HEADERS)
    string(REGEX MATCH "^(([^=]*)/[^=]*)=(.*)" header "${header}")
    if(CMAKE_MATCH_2 STREQUAL record) # the build makes it
        file(MAKE_DIRECTORY ${kit}/record)
        file(CREATE_LINK ${CMAKE_MATCH_3} ${kit}/${CMAKE_MATCH_1} SYMBOLIC)
    else() # gcc may follow a link before it looks for the header's neighbours
        configure_file(${CMAKE_MATCH_3} ${kit}/${CMAKE_MATCH_1} COPYONLY)
    endif()
endforeach()
add_library(chassis::replica INTERFACE IMPORTED GLOBAL)
set_target_properties(chassis::replica PROPERTIES
    INTERFACE_INCLUDE_DIRECTORIES ${kit}
    INTERFACE_LINK_LIBRARIES chassis::chassis)

# Lets `--target fuse` build draft_fuse, unless the project has a `fuse`. Only its end can tell.
function(draft_offer_plain_names)
    foreach(name catalyst fuse draco drasi console)
        if(NOT TARGET ${name})
            add_custom_target(${name})
            add_dependencies(${name} draft_${name})
        endif()
    endforeach()
endfunction()
cmake_language(DEFER DIRECTORY ${CMAKE_SOURCE_DIR} CALL draft_offer_plain_names)
