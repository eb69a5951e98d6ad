# draft_draco_part(NAME sources… [LIBS …]) makes the library draft_draco_NAME.
function(draft_draco_part name)
    cmake_parse_arguments(ARG "" "" "LIBS" ${ARGN})
    add_library(draft_draco_${name} STATIC ${ARG_UNPARSED_ARGUMENTS})
    target_include_directories(draft_draco_${name} PUBLIC ${PROJECT_SOURCE_DIR}/services)
    target_link_libraries(draft_draco_${name} PRIVATE draft_options
        PUBLIC ${ARG_LIBS} chassis_replica draft_proto_extensions)
endfunction()

file(GLOB lists CONFIGURE_DEPENDS */CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

# The state machine and its leader. The simulation runs these very objects.
draft_draco_part(core schema.c LIBS draft_draco_executions draft_draco_identity draft_draco_leader)
chassis_service(NAME ${DRAFT_GUEST}draco SOURCES main.c LIBS draft_draco_agents draft_draco_rest draft_draco_web)
