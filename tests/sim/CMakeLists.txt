add_library(sim_runner STATIC runner.c)
target_link_libraries(sim_runner PRIVATE draft_options PUBLIC test_flags chassis_testing chassis_log)

# Sanitizers make a seed five times slower. The release build runs all of them. The last --seeds counts.
set(fewer_seeds "")
set(fewer_long_seeds "")
if(DRAFT_SANITIZE)
    set(fewer_seeds --seeds 4)
    set(fewer_long_seeds --seeds 2)
endif()

file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()
