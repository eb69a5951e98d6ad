# The service of chassis/files.py and chassis/forms.py.
set_source_files_properties(kiosk.c PROPERTIES COMPILE_OPTIONS -Wno-missing-prototypes)
chassis_service(NAME kiosk SOURCES kiosk.c TESTS kiosk_test.c)
set_source_files_properties(kiosk_test.c functions_test.c
    PROPERTIES COMPILE_DEFINITIONS SOURCE="${PROJECT_SOURCE_DIR}")

chassis_test(NAME web KIND unit SOURCES web_test.c LIBS chassis::test ARGS --seeds 3)
chassis_test(NAME route_functions KIND unit SOURCES functions_test.c LIBS chassis::test ARGS --seeds 3)

add_library(remote_disk MODULE remote_disk.c)
target_link_libraries(remote_disk PRIVATE draft_options)
set_target_properties(remote_disk PROPERTIES LIBRARY_OUTPUT_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
