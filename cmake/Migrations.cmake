# chassis_migrations(TARGET t [DIRECTORY dir])
#
# Builds the files *.sql of DIRECTORY and its folders into the executable, and tells it where the plugins
# of SQL, the cache and Kafka are. chassis_service() calls it.
    include_guard(GLOBAL)
    function(chassis_migrations)
        cmake_parse_arguments(ARG "" "TARGET;DIRECTORY" "" ${ARGN})
        set(prefix ${CMAKE_CURRENT_BINARY_DIR}/${ARG_TARGET})
        set(engines "${CHASSIS_PLUGIN_DIRECTORY}")
        foreach(engine sql-sqlite sql-postgres cache-redis broker-kafka)
            set(engine ${DRAFT_GUEST}${engine})
            if(TARGET draft_options AND TARGET ${engine} AND (ARG_DIRECTORY OR NOT DRAFT_TREE))
                add_dependencies(${ARG_TARGET} ${engine})
                get_target_property(engines ${engine} LIBRARY_OUTPUT_DIRECTORY)
            endif()
        endforeach()
        if(engines AND NOT CHASSIS_RELEASE) # a release has them beside its program
            file(CONFIGURE OUTPUT ${prefix}_engines.c CONTENT
                "extern const char chassis_plugin_directory[];
const char chassis_plugin_directory[] = \"\${engines}\";
" ESCAPE_QUOTES)
            target_sources(${ARG_TARGET} PRIVATE ${prefix}_engines.c)
        endif()
        if(NOT ARG_DIRECTORY)
            return()
        endif()
        get_filename_component(directory "${ARG_DIRECTORY}" ABSOLUTE)
        if(NOT IS_DIRECTORY "${directory}")
            message(FATAL_ERROR "MIGRATIONS of ${ARG_TARGET}: '${directory}' is no directory")
        endif()
        string(REGEX REPLACE "([[*?])" "[\\1]" pattern "${directory}")
        file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE "${directory}" "${pattern}/*.[sS][qQ][lL]")
        list(FILTER files EXCLUDE REGEX "(^|/)[.#]") # of editors, and macOS's ._ files
        file(CONFIGURE OUTPUT ${prefix}_migrations.txt CONTENT "\${files}") # notices a file that is removed
        list(TRANSFORM files PREPEND "${directory}/")
        set(embed ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/embed-migrations.sh)
    add_custom_command(OUTPUT ${prefix}_migrations.c VERBATIM
            DEPENDS ${files} ${prefix}_migrations.txt ${embed}
        COMMAND sh ${embed} "${directory}" ${prefix}_migrations.c)
        target_sources(${ARG_TARGET} PRIVATE ${prefix}_migrations.c)
    endfunction()
