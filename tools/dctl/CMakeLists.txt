# A library of everything but main(), so that tests can run commands without a process.
file(GLOB sources CONFIGURE_DEPENDS */*.c)
add_library(draft_dctl_core STATIC ${sources})
target_compile_definitions(draft_dctl_core PRIVATE DRAFT_VERSION="${PROJECT_VERSION}")
target_include_directories(draft_dctl_core PUBLIC ${CMAKE_CURRENT_SOURCE_DIR})
target_link_libraries(draft_dctl_core PRIVATE draft_options PUBLIC
    chassis_access chassis_config chassis_extension chassis_loop chassis_probe chassis_rpc draft_console_survey
    draft_console_traces draft_proto_access draft_proto_certificates draft_proto_cluster draft_proto_console
    draft_proto_crud draft_proto_device_admin draft_proto_events draft_proto_health draft_proto_history
    draft_proto_key_value draft_proto_machines draft_proto_process draft_proto_queries draft_proto_reflection draft_proto_routing
    draft_proto_service_discovery)
target_link_libraries(draft_dctl_core PUBLIC draft_catalyst_site_file draft_proto_deploy draft_proto_sites)
add_executable(dctl program.c)
target_link_libraries(dctl PRIVATE draft_options draft_dctl_core)
set_property(TARGET dctl PROPERTY STATIC_GRPC ON)

# What dctl new writes: templates/a.b.in becomes the text dctl_template_a_b.
file(GLOB templates CONFIGURE_DEPENDS templates/*.in)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${templates})
set(texts "")
foreach(template IN LISTS templates)
    get_filename_component(name ${template} NAME_WLE)
    string(MAKE_C_IDENTIFIER ${name} name)
    file(READ ${template} bytes HEX)
    string(REGEX REPLACE ".." "\\\\x\\0" bytes "${bytes}")
    string(APPEND texts "static const char dctl_template_${name}[] = \"${bytes}\";\n")
endforeach()
file(CONFIGURE OUTPUT templates.h CONTENT "@texts@" @ONLY)
target_include_directories(draft_dctl_core SYSTEM PRIVATE ${CMAKE_CURRENT_BINARY_DIR})

# The scripts that dctl setup and dctl machine upgrade send to each machine.
foreach(name setup upgrade)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${name}/step.sh)
    file(READ ${name}/step.sh bytes HEX)
    string(REGEX REPLACE ".." "\\\\x\\0" bytes "${bytes}")
    file(CONFIGURE OUTPUT ${name}_step.h CONTENT "static const char dctl_@name@_step[] = \"@bytes@\";\n" @ONLY)
endforeach()
