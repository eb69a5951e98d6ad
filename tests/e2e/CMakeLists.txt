# Draft's programs as real processes.
chassis_e2e_tests()

file(GLOB lists RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR}/*/CMakeLists.txt)
foreach(list IN LISTS lists)
    get_filename_component(folder ${list} DIRECTORY)
    add_subdirectory(${folder})
endforeach()

chassis_service(NAME counter_mistakes SOURCES counter_mistakes.c LIBS counter_proto)
chassis_service(NAME scoped_service SOURCES scoped_service.c LIBS draft_proto_echo)
chassis_service(NAME guarded_service SOURCES guarded_service.c LIBS draft_proto_echo counter_proto)
chassis_service(NAME record_service SOURCES record_service.c LIBS draft_proto_echo)
chassis_service(NAME traced_service SOURCES traced_service.c LIBS draft_proto_echo)
foreach(plugin cache-redis sql-sqlite)
    if(TARGET ${plugin})
        add_dependencies(traced_service ${plugin})
    endif()
endforeach()
