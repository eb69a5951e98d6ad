# chassis::test, the library of <chassis/test.h>.
set(wrappers libc.c main.c uv.c)
add_library(chassis_test_kit STATIC EXCLUDE_FROM_ALL ${wrappers}
    blueprint.c calls.c catalyst.c client_transport.c events.c exchange.c fakes.c forms.c http.c match.c
    mistakes.c postgres.c query.c requests.c returns.c service.c sqlite.c threads.c websockets.c
    $<TARGET_OBJECTS:chassis_test_models>)
if(PROJECT_IS_TOP_LEVEL)
    add_library(chassis::test ALIAS chassis_test_kit)
endif()
target_link_libraries(chassis_test_kit PRIVATE draft_options PUBLIC chassis)
if(TARGET ${DRAFT_GUEST}sql-sqlite)
    set_source_files_properties(sqlite.c PROPERTIES COMPILE_DEFINITIONS KIT_HAS_SQLITE
        INCLUDE_DIRECTORIES "${DRAFT_SQL_sqlite_INCLUDE_DIRS}")
endif()

# The linker's option for each WRAP(type, name, …) and WRAP_TIME(type, name, symbol64, …).
set(options -Wl)
foreach(file IN LISTS wrappers)
    file(READ ${file} text)
    string(REGEX MATCHALL "\nWRAP\\([^,]+, [a-z0-9_]+|\nWRAP_TIME\\([^,]+, [a-z0-9_]+, [a-z0-9_]+"
        found "${text}")
    list(TRANSFORM found REPLACE "\nWRAP[^,]+" "")
    list(TRANSFORM found REPLACE ", " ",--wrap=")
    string(APPEND options ${found})
endforeach()
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${wrappers})
target_link_options(chassis_test_kit INTERFACE ${options})
