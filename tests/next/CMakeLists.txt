# blueprint_next: Blueprint with one more field, for tests of upgrades. See add_field.py.
# Its messages of key_value replace those in libchassis, so it must not act as a client of KeyValue.
set(out ${CMAKE_CURRENT_BINARY_DIR})
set(contract core/registry/key_value/v1/key_value)
file(GLOB_RECURSE files CONFIGURE_DEPENDS RELATIVE ${PROJECT_SOURCE_DIR}
    ${PROJECT_SOURCE_DIR}/services/blueprint/*.[ch])
list(TRANSFORM files PREPEND ${PROJECT_SOURCE_DIR}/ OUTPUT_VARIABLE originals)
list(APPEND files ${contract}.pb-c.c ${contract}.pb-c.h ${contract}.chassis.c ${contract}.chassis.h)
list(TRANSFORM files PREPEND ${out}/)
add_custom_command(OUTPUT ${files}
    COMMAND /usr/bin/python3 ${CMAKE_CURRENT_SOURCE_DIR}/add_field.py ${PROJECT_SOURCE_DIR} ${out}
    COMMAND ${PROTOC_EXECUTABLE} --plugin=protoc-gen-chassis=$<TARGET_FILE:protoc-gen-chassis>
        -I${out}/proto -I${PROTOBUF_SYSTEM_ROOT} ${contract}.proto
        --chassis_out=services,prefix=key_value,protoc-gen-c=${PROTOC_GEN_C_EXECUTABLE}:${out}
    DEPENDS add_field.py ${originals} ${PROJECT_SOURCE_DIR}/proto/${contract}.proto protoc-gen-chassis
    COMMENT "Blueprint with one more field" VERBATIM)
set_source_files_properties(${out}/${contract}.pb-c.c ${out}/${contract}.chassis.c
    PROPERTIES COMPILE_OPTIONS -w)
chassis_service(NAME blueprint_next SOURCES ${files}
    LIBS draft_proto_service_discovery draft_proto_raft draft_proto_routing draft_proto_certificates
        draft_proto_access draft_proto_history)
target_include_directories(blueprint_next SYSTEM BEFORE PRIVATE ${out})
target_compile_options(blueprint_next PRIVATE -O0)
