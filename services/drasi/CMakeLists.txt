# Every node must compute the same floats, to the last bit.
add_compile_options(-ffp-contract=off)
if(CMAKE_SIZEOF_VOID_P EQUAL 4 AND CMAKE_SYSTEM_PROCESSOR MATCHES "86")
    add_compile_options(-msse2 -mfpmath=sse)
endif()

# Lets the compiler inline small functions within their file.
add_compile_options(-fno-semantic-interposition)

# A plugin is built if pkg-config finds its client library.
function(draft_drasi_plugin name pkg)
    pkg_check_modules(DRAFT_DRASI_${name} QUIET IMPORTED_TARGET ${pkg})
    if(NOT DRAFT_DRASI_${name}_FOUND)
        draft_leave_out("the plugin drasi-${name}" ${pkg})
        return()
    endif()
    draft_plugin(drasi-${name} ${ARGN})
    target_include_directories(${DRAFT_GUEST}drasi-${name} PRIVATE ${PROJECT_SOURCE_DIR}/services
        ${PROJECT_SOURCE_DIR}/chassis ${PROJECT_SOURCE_DIR}/chassis/include)
    target_link_libraries(${DRAFT_GUEST}drasi-${name} PRIVATE PkgConfig::DRAFT_DRASI_${name})
endfunction()

# One library for each folder.
file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

add_library(draft_drasi_naive STATIC operators/naive.c operators/naive_graph.c operators/naive_group.c
    operators/naive_history.c operators/naive_match.c)
target_link_libraries(draft_drasi_naive PRIVATE draft_options PUBLIC draft_drasi_language)

chassis_service(NAME ${DRAFT_GUEST}drasi SOURCES main.c LIBS draft_drasi_rpc draft_drs_web)
set_target_properties(${DRAFT_GUEST}drasi PROPERTIES ENABLE_EXPORTS TRUE) # for plugins
target_link_options(${DRAFT_GUEST}drasi PRIVATE LINKER:--undefined=chassis_siphash) # only a plugin calls it
