chassis_module(NAME sql LAYER 7
    SOURCES advertise.c arrays.c backlog.c batch.c closed.c constraints.c database.c events.c fields.c group_commit.c health.c holds.c keeper.c
        message.c migrate.c migration_files.c nested.c outcome.c page.c pool.c reader.c refusals.c relay.c result.c scan.c sent.c
        service.c settled.c stalls.c statement.c times.c transaction.c wait.c
    DEPS base log metrics os proto auth trace rpc broker runtime)

# A service exports nothing, so an engine has its own copy of what it uses of the chassis.
function(draft_sql_engine name package)
    pkg_check_modules(DRAFT_SQL_${name} QUIET IMPORTED_TARGET ${package})
    if(NOT DRAFT_SQL_${name}_FOUND)
        draft_leave_out("the plugin sql-${name}" ${package})
        return()
    endif()
    draft_plugin(sql-${name} times.c ${ARGN})
    set_target_properties(${DRAFT_GUEST}sql-${name} PROPERTIES C_VISIBILITY_PRESET hidden)
    target_link_options(${DRAFT_GUEST}sql-${name} PRIVATE -Wl,--exclude-libs,ALL)
    target_link_libraries(${DRAFT_GUEST}sql-${name} PRIVATE chassis_base chassis_os m PkgConfig::DRAFT_SQL_${name})
endfunction()
draft_sql_engine(sqlite sqlite3>=3.38 engines/sqlite.c engines/sqlite_constraints.c scan.c)
draft_sql_engine(postgres libpq>=14 engines/postgres.c engines/postgres_job.c engines/postgres_types.c
    engines/postgres_values.c scan.c)
