add_library(draco_rig STATIC audit.c rig.c)
target_include_directories(draco_rig PUBLIC .)
target_link_libraries(draco_rig PRIVATE draft_options PUBLIC draft_draco_core)
foreach(name executions files leases naive order setbacks attempts limits owed schedules stores times
        deadlines)
    chassis_test(NAME draco-${name} KIND unit SOURCES ${name}_test.c LIBS draco_rig m)
endforeach()
chassis_test(NAME draco-leader KIND unit SOURCES leader_test.c ../replica/array_store.c
    ../replica/fake_consensus.c DEPS base os LIBS draft_draco_core)
