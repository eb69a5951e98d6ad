chassis_test(NAME dctl KIND unit SOURCES table_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_apps KIND unit SOURCES apps_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_deploy KIND unit SOURCES deploy_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_gate KIND unit SOURCES gate_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_new KIND unit SOURCES new_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_output KIND unit SOURCES output_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_project KIND unit SOURCES project_test.c LIBS draft_dctl_core)
if(NOT CMAKE_CROSSCOMPILING AND CMAKE_SYSTEM_PROCESSOR MATCHES "x86_64|aarch64") # it packs this machine's files
    chassis_test(NAME dctl_release KIND unit SOURCES release_test.c LIBS draft_dctl_core)
endif()
chassis_test(NAME dctl_contract KIND unit SOURCES contract_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_routes KIND unit SOURCES routes_test.c LIBS draft_dctl_core)
chassis_test(NAME dctl_untrusted KIND unit SOURCES untrusted_test.c LIBS draft_dctl_core)
if(DRAFT_SYSROOT) # It opens "/", for which QEMU would open the folder of its option -L.
    set(folders ${DRAFT_SYSROOT}/lib/${DRAFT_TRIPLET} ${DRAFT_SYSROOT}/usr/lib/${DRAFT_TRIPLET})
    list(JOIN folders : library_path)
    file(GLOB loaders ${DRAFT_SYSROOT}/lib/ld*.so.? ${DRAFT_SYSROOT}/usr/lib/ld*.so.?)
    list(POP_FRONT loaders loader)
    set_property(TARGET test_unit_dctl_untrusted PROPERTY CROSSCOMPILING_EMULATOR
        qemu-${CMAKE_SYSTEM_PROCESSOR} ${loader} --library-path ${library_path})
endif()
chassis_script_test(NAME dctl_completion KIND unit TIMEOUT 60
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/completion_test.sh $<TARGET_FILE:dctl>)
chassis_test(NAME dctl-trace KIND unit SOURCES trace_test.c LIBS draft_dctl_core)
