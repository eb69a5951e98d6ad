# The archives that programs outside Draft link: libchassis.a, libchassis_test.a and libraft.a, in the build folder.
#
# Their inner names have a prefix, so that no name of a program replaces one. They are what is installed, and what
# a project gets that takes Draft in by FetchContent. Draft's own programs and tests link the originals.
set(hide ${PROJECT_SOURCE_DIR}/cmake/hide-symbols.sh)
set(tools ${CMAKE_NM} ${CMAKE_OBJCOPY})
get_property(modules GLOBAL PROPERTY CHASSIS_MODULES)
list(TRANSFORM modules REPLACE ".+" "$<TARGET_FILE:chassis_\\0>")
add_custom_command(OUTPUT libchassis.a libchassis_test.a record.h
    COMMAND ${hide} chassis ${tools} $<TARGET_FILE:chassis> libchassis.a ${modules} $<TARGET_FILE:chassis_test_kit>
    COMMAND ${CMAKE_OBJCOPY} --redefine-syms=libchassis.a.names $<TARGET_FILE:chassis_test_kit>
        libchassis_test.a
    COMMAND ${PROJECT_SOURCE_DIR}/cmake/replica-header.sh libchassis.a.names
        ${PROJECT_SOURCE_DIR}/chassis/record/record.h record.h
    DEPENDS chassis chassis_test_kit ${hide} cmake/replica-header.sh VERBATIM)
add_custom_command(OUTPUT libraft.a DEPENDS ${DRAFT_RAFT_LIBRARY} ${hide} VERBATIM
    COMMAND ${hide} raft ${tools} ${DRAFT_RAFT_LIBRARY} libraft.a ${DRAFT_RAFT_LIBRARY})
add_custom_target(chassis_archives DEPENDS libchassis.a libraft.a)

# The headers of the kit for replicated services, as PATH=FILE. Only feed.h finds list.h there.
set(CHASSIS_REPLICA_HEADERS feed publish replica schema service step store)
list(TRANSFORM CHASSIS_REPLICA_HEADERS REPLACE ".+" "replica/\\0.h=${PROJECT_SOURCE_DIR}/chassis/replica/\\0.h")
list(APPEND CHASSIS_REPLICA_HEADERS replica/base/list.h=${PROJECT_SOURCE_DIR}/chassis/base/list.h
    record/record.h=${PROJECT_BINARY_DIR}/record.h)
get_target_property(CHASSIS_TEST_OPTIONS chassis_test_kit INTERFACE_LINK_OPTIONS)
