# The archives that programs outside Draft link, in the build folder: libchassis.a, libchassis_test.a, libraft.a
# and libplatform.a.
#
# Their inner names have a prefix, so that no name of a program replaces one. They are what is installed, and what
# a project gets that takes Draft in by FetchContent. Draft's own programs and tests link the originals.
set(hide ${PROJECT_SOURCE_DIR}/cmake/hide-symbols.sh)
set(tools ${CMAKE_NM} ${CMAKE_OBJCOPY})
get_property(modules GLOBAL PROPERTY CHASSIS_MODULES)
list(TRANSFORM modules REPLACE ".+" "$<TARGET_FILE:chassis_\\0>")
# The chassis uses only its renamed messages. The linker takes these originals if a program lacks them.
set(public "[.]gen/(core/|draft/|google/protobuf/(descriptor|compiler)).*[.]pb-c[.]c[.]o$")
get_property(contracts GLOBAL PROPERTY CHASSIS_CONTRACTS)
list(TRANSFORM contracts REPLACE ".+" "$<FILTER:$<TARGET_OBJECTS:\\0>,INCLUDE,${public}>" OUTPUT_VARIABLE messages)
add_custom_command(OUTPUT libchassis.a libchassis_test.a record.h
    COMMAND ${hide} chassis ${tools} $<TARGET_FILE:chassis> libchassis.a ${modules} $<TARGET_FILE:chassis_test_kit>
    COMMAND ${CMAKE_AR} q libchassis.a ${messages}
    COMMAND ${CMAKE_RANLIB} libchassis.a
    COMMAND ${CMAKE_OBJCOPY} --redefine-syms=libchassis.a.names $<TARGET_FILE:chassis_test_kit>
        libchassis_test.a
    COMMAND ${PROJECT_SOURCE_DIR}/cmake/replica-header.sh libchassis.a.names
        ${PROJECT_SOURCE_DIR}/chassis/record/record.h record.h
    DEPENDS chassis chassis_test_kit ${hide} cmake/replica-header.sh COMMAND_EXPAND_LISTS VERBATIM)
add_custom_command(OUTPUT libraft.a DEPENDS ${DRAFT_RAFT_LIBRARY} ${hide} VERBATIM
    COMMAND ${hide} raft ${tools} ${DRAFT_RAFT_LIBRARY} libraft.a ${DRAFT_RAFT_LIBRARY})
add_custom_target(chassis_archives DEPENDS libchassis.a libraft.a)

# The clients of the platform's services, with their headers in platform/. A program's own contract may have the
# prefix of one, such as `history`.
get_target_property(contracts draft_contracts INTERFACE_LINK_LIBRARIES)
list(TRANSFORM contracts REPLACE ".+" "$<FILTER:$<TARGET_OBJECTS:\\0>,EXCLUDE,[.]pb-c[.]>" OUTPUT_VARIABLE clients)
list(TRANSFORM contracts REPLACE ".+" "$<FILTER:$<TARGET_OBJECTS:\\0>,INCLUDE,[.]pb-c[.]>" OUTPUT_VARIABLE messages)
list(TRANSFORM contracts REPLACE ".+" "proto/\\0.gen" OUTPUT_VARIABLE folders)
set(headers "")
foreach(contract IN LISTS contracts)
    get_target_property(sources ${contract} SOURCES)
    list(FILTER sources INCLUDE REGEX "[.]h$")
    list(TRANSFORM sources REPLACE ".*/${contract}[.]gen/" platform/)
    list(APPEND headers ${sources})
endforeach()
add_custom_command(OUTPUT libplatform.a ${headers}
    COMMAND ${CMAKE_COMMAND} -E rm -f clients.a
    COMMAND ${CMAKE_AR} qc clients.a ${clients}
    COMMAND ${hide} chassis_platform ${tools} clients.a libplatform.a clients.a
    COMMAND ${CMAKE_AR} q libplatform.a ${messages}
    COMMAND ${CMAKE_RANLIB} libplatform.a
    COMMAND ${PROJECT_SOURCE_DIR}/cmake/client-headers.sh libplatform.a.names platform ${folders}
    DEPENDS ${contracts} ${hide} cmake/client-headers.sh COMMAND_EXPAND_LISTS VERBATIM)
add_custom_target(chassis_platform_archive DEPENDS libplatform.a)

# The headers of the kit for replicated services, as PATH=FILE. Only feed.h finds list.h there.
set(CHASSIS_REPLICA_HEADERS feed publish replica schema service step store)
list(TRANSFORM CHASSIS_REPLICA_HEADERS REPLACE ".+" "replica/\\0.h=${PROJECT_SOURCE_DIR}/chassis/replica/\\0.h")
list(APPEND CHASSIS_REPLICA_HEADERS replica/base/list.h=${PROJECT_SOURCE_DIR}/chassis/base/list.h
    record/record.h=${PROJECT_BINARY_DIR}/record.h)
get_target_property(CHASSIS_TEST_OPTIONS chassis_test_kit INTERFACE_LINK_OPTIONS)
