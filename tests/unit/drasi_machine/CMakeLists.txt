add_library(drasi_rig STATIC rig.c)
target_include_directories(drasi_rig PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(drasi_rig PRIVATE draft_options PUBLIC draft_drasi_machine)

add_library(drasi_script STATIC script.c)
target_link_libraries(drasi_script PRIVATE draft_options PUBLIC drasi_rig test_support)
foreach(name scenarios operators machine holds clauses selection cache watermarks clock)
    chassis_test(NAME drasi_${name} KIND unit SOURCES ${name}_test.c LIBS drasi_script)
endforeach()
# The processor's floats are the judge of exact sums.
get_target_property(exact_floats draft_drasi_operators COMPILE_OPTIONS)
target_compile_options(test_unit_drasi_operators PRIVATE ${exact_floats})

chassis_test(NAME drasi_dead KIND unit SOURCES dead_test.c LIBS drasi_script)
chassis_test(NAME drasi_zones KIND unit SOURCES zones_test.c LIBS drasi_script)
chassis_test(NAME drasi_engines KIND unit SOURCES engines_test.c LIBS drasi_script)
chassis_test(NAME drasi_metrics KIND unit SOURCES metrics_test.c LIBS draft_drasi_node)
chassis_test(NAME drasi_kinds KIND unit SOURCES kinds_test.c LIBS draft_drasi_node)
