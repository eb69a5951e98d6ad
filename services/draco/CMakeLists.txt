# draco_part(NAME sources… [LIBS …]) makes the library draco_NAME.
function(draco_part name)
    cmake_parse_arguments(ARG "" "" "LIBS" ${ARGN})
    add_library(draco_${name} STATIC ${ARG_UNPARSED_ARGUMENTS})
    target_include_directories(draco_${name} PUBLIC ${PROJECT_SOURCE_DIR}/services)
    target_link_libraries(draco_${name} PRIVATE draft_options
        PUBLIC ${ARG_LIBS} chassis_replica draft_proto_extensions)
endfunction()

file(GLOB lists CONFIGURE_DEPENDS */CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

# The state machine and its leader. The simulation runs these very objects.
draco_part(core schema.c LIBS draco_executions draco_identity draco_leader)
chassis_service(NAME draco SOURCES main.c LIBS draco_agents draco_rest draco_web)
