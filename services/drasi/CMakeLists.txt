# Every node must compute the same floats, to the last bit.
add_compile_options(-ffp-contract=off)
if(CMAKE_SIZEOF_VOID_P EQUAL 4 AND CMAKE_SYSTEM_PROCESSOR MATCHES "86")
    add_compile_options(-msse2 -mfpmath=sse)
endif()

# Lets the compiler inline small functions within their file.
add_compile_options(-fno-semantic-interposition)

# One library for each folder.
file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

add_library(drasi_naive STATIC operators/naive.c operators/naive_graph.c operators/naive_group.c
    operators/naive_history.c operators/naive_match.c)
target_link_libraries(drasi_naive PRIVATE draft_options PUBLIC drasi_language)

chassis_service(NAME drasi SOURCES main.c LIBS drasi_rpc drs_web)
set_target_properties(drasi PROPERTIES ENABLE_EXPORTS TRUE) # for plugins
