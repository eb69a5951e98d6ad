# The service of ../chassis/fibers.py.
if(CMAKE_CXX_COMPILER AND NOT DRAFT_FUZZ)
    enable_language(CXX)
    chassis_service(NAME fiber_service SOURCES service.cc SHORT_NAMES LIBS draft_proto_echo)
    set_target_properties(fiber_service PROPERTIES CXX_STANDARD 17)
    if(TARGET sql-sqlite)
        add_dependencies(fiber_service sql-sqlite)
    endif()
endif()
