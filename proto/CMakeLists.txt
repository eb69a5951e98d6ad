# Every contract, compiled once; README.md lists target, prefix and header of each.

# google.protobuf's own types, straight from libprotobuf-dev through protobuf-c's generator: our
# plugin itself is built on them.
set(out ${CMAKE_CURRENT_BINARY_DIR}/wkt.gen)
file(MAKE_DIRECTORY ${out})
set(made "")
foreach(name any descriptor duration empty field_mask struct timestamp wrappers compiler/plugin)
    add_custom_command(
        OUTPUT ${out}/google/protobuf/${name}.pb-c.c ${out}/google/protobuf/${name}.pb-c.h
        COMMAND ${PROTOC_EXECUTABLE} --plugin=protoc-gen-c=${PROTOC_GEN_C_EXECUTABLE}
            -I${PROTOBUF_SYSTEM_ROOT} --c_out=${out} google/protobuf/${name}.proto
        DEPENDS ${PROTOBUF_SYSTEM_ROOT}/google/protobuf/${name}.proto
        COMMENT "protoc google/protobuf/${name}.proto" VERBATIM)
    list(APPEND made ${out}/google/protobuf/${name}.pb-c.c ${out}/google/protobuf/${name}.pb-c.h)
endforeach()
add_library(draft_proto_wkt STATIC ${made})
target_include_directories(draft_proto_wkt SYSTEM PUBLIC $<BUILD_INTERFACE:${out}>)
target_link_libraries(draft_proto_wkt PUBLIC draft::protobuf_c)
if(DRAFT_GENERATOR_ONLY)
    return()
endif()

chassis_proto(TARGET draft_proto_key_value SERVICES PREFIX key_value
    PROTOS core/registry/key_value/v1/key_value.proto)
chassis_proto(TARGET draft_proto_service_discovery SERVICES PREFIX service_discovery
    PROTOS core/registry/service_discovery/v1/service_discovery.proto)
chassis_proto(TARGET draft_proto_history SERVICES PREFIX history LIBS draft_proto_key_value
    PROTOS draft/registry/v1/history.proto)
chassis_proto(TARGET draft_proto_raft SERVICES PREFIX raft_service
    PROTOS core/consensus/raft/v1/raft.proto)
chassis_proto(TARGET draft_proto_actors SERVICES PREFIX actors
    PROTOS core/message_broker/actors/v1/actors.proto)
chassis_proto(TARGET draft_proto_routing_policy PROTOS draft/routing/v1/policy.proto)
chassis_proto(TARGET draft_proto_networking SERVICES PREFIX networking LIBS draft_proto_routing_policy
    PROTOS core/control_plane/networking/v1/networking.proto)
chassis_proto(TARGET draft_proto_authentication PROTOS core/authentication/basic/v1/basic.proto)
chassis_proto(TARGET draft_proto_cluster SERVICES PREFIX cluster
    PROTOS draft/cluster/v1/cluster.proto)
chassis_proto(TARGET draft_proto_access SERVICES PREFIX access_service PROTOS draft/access/v1/access.proto)
chassis_proto(TARGET draft_proto_certificates SERVICES PREFIX certificates
    PROTOS draft/certificates/v1/certificates.proto)
chassis_proto(TARGET draft_proto_deploy PROTOS draft/deploy/v1/deploy.proto)
chassis_proto(TARGET draft_proto_machines SERVICES PROTOS draft/machines/v1/machines.proto)
chassis_proto(TARGET draft_proto_events SERVICES PREFIX events LIBS draft_proto_actors
    PROTOS draft/events/v1/events.proto)
chassis_proto(TARGET draft_proto_extensions SERVICES PREFIX extensions
    PROTOS draft/extensions/v1/extensions.proto)
chassis_proto(TARGET draft_proto_routing SERVICES PREFIX routing LIBS draft_proto_networking
    PROTOS draft/routing/v1/routing.proto)
chassis_proto(TARGET draft_proto_device SERVICES PREFIX device PROTOS draft/device/v1/device.proto)
chassis_proto(TARGET draft_proto_device_admin SERVICES PREFIX device_admin
    PROTOS draft/device/v1/admin.proto)
chassis_proto(TARGET draft_proto_site_link SERVICES PREFIX site_link PROTOS draft/site/v1/link.proto)
chassis_proto(TARGET draft_proto_sites SERVICES PREFIX sites PROTOS draft/site/v1/sites.proto)
chassis_proto(TARGET draft_proto_site_messages SERVICES LIBS draft_proto_sites PROTOS draft/site/v1/messages.proto)
chassis_proto(TARGET draft_proto_echo SERVICES PREFIX echo PROTOS examples/echo/v1/echo.proto)
chassis_proto(TARGET draft_proto_crud SERVICES PREFIX crud PROTOS examples/crud/v1/crud.proto)
chassis_proto(TARGET draft_proto_queries SERVICES PREFIX queries PROTOS draft/queries/v1/queries.proto)
chassis_proto(TARGET draft_proto_drasi SERVICES PREFIX drasi PROTOS drasi/v1/drasi.proto)
chassis_proto(TARGET draft_proto_health SERVICES PREFIX health PROTOS grpc/health/v1/health.proto)
chassis_proto(TARGET draft_proto_reflection SERVICES PREFIX reflection
    PROTOS grpc/reflection/v1/reflection.proto)
chassis_proto(TARGET draft_proto_reflection_v1alpha SERVICES PREFIX reflection_v1alpha
    PROTOS grpc/reflection/v1alpha/reflection.proto)
chassis_proto(TARGET draft_proto_process SERVICES PREFIX process_service PROTOS draft/process/v1/process.proto
    opentelemetry/proto/common/v1/common.proto opentelemetry/proto/trace/v1/trace.proto)
chassis_proto(TARGET draft_proto_console SERVICES PREFIX console LIBS draft_proto_process draft_proto_history
    PROTOS draft/console/v1/console.proto)
chassis_proto(TARGET draft_proto_rpc_status PROTOS google/rpc/status.proto)
chassis_proto(TARGET draft_proto_interop SERVICES PREFIX interop
    PROTOS grpc/testing/empty.proto grpc/testing/messages.proto grpc/testing/test.proto)

# chassis::platform: the clients of the platform's services, for programs outside the tree.
set(contracts key_value service_discovery cluster actors events networking routing routing_policy
    extensions queries certificates history)
list(TRANSFORM contracts PREPEND draft_proto_)
add_library(draft_contracts INTERFACE)
target_link_libraries(draft_contracts INTERFACE ${contracts})
if(PROJECT_IS_TOP_LEVEL) # for the examples; another project gets that of Guest.cmake
    add_library(chassis::platform ALIAS draft_contracts)
endif()

# Our subset of xDS v3: the messages, then each service under its own prefix (all of them have one
# method per form of the protocol, and one prefix can be used once).
chassis_proto(TARGET draft_proto_envoy_messages SERVICES LIBS draft_proto_rpc_status PROTOS
    envoy/admin/v3/config_dump_shared.proto
    envoy/config/accesslog/v3/accesslog.proto
    envoy/config/cluster/v3/circuit_breaker.proto
    envoy/config/cluster/v3/cluster.proto
    envoy/config/cluster/v3/outlier_detection.proto
    envoy/config/common/mutation_rules/v3/mutation_rules.proto
    envoy/config/core/v3/address.proto
    envoy/config/core/v3/backoff.proto
    envoy/config/core/v3/base.proto
    envoy/config/core/v3/config_source.proto
    envoy/config/core/v3/extension.proto
    envoy/config/core/v3/grpc_service.proto
    envoy/config/core/v3/health_check.proto
    envoy/config/core/v3/http_uri.proto
    envoy/config/core/v3/protocol.proto
    envoy/config/core/v3/socket_option.proto
    envoy/config/core/v3/substitution_format_string.proto
    envoy/config/endpoint/v3/endpoint.proto
    envoy/config/endpoint/v3/endpoint_components.proto
    envoy/config/listener/v3/api_listener.proto
    envoy/config/listener/v3/listener.proto
    envoy/config/listener/v3/listener_components.proto
    envoy/config/rbac/v3/rbac.proto
    envoy/config/route/v3/route.proto
    envoy/config/route/v3/route_components.proto
    envoy/extensions/access_loggers/file/v3/file.proto
    envoy/extensions/access_loggers/stream/v3/stream.proto
    envoy/extensions/common/ratelimit/v3/ratelimit.proto
    envoy/extensions/compression/gzip/compressor/v3/gzip.proto
    envoy/extensions/filters/http/buffer/v3/buffer.proto
    envoy/extensions/filters/http/compressor/v3/compressor.proto
    envoy/extensions/filters/http/cors/v3/cors.proto
    envoy/extensions/filters/http/ext_authz/v3/ext_authz.proto
    envoy/extensions/filters/http/header_mutation/v3/header_mutation.proto
    envoy/extensions/filters/http/local_ratelimit/v3/local_rate_limit.proto
    envoy/extensions/filters/http/rbac/v3/rbac.proto
    envoy/extensions/filters/http/router/v3/router.proto
    envoy/extensions/filters/http/stateful_session/v3/stateful_session.proto
    envoy/extensions/filters/network/http_connection_manager/v3/http_connection_manager.proto
    envoy/extensions/http/early_header_mutation/header_mutation/v3/header_mutation.proto
    envoy/extensions/http/stateful_session/cookie/v3/cookie.proto
    envoy/extensions/retry/host/previous_hosts/v3/previous_hosts.proto
    envoy/extensions/transport_sockets/tls/v3/common.proto
    envoy/extensions/transport_sockets/tls/v3/secret.proto
    envoy/extensions/transport_sockets/tls/v3/tls.proto
    envoy/extensions/upstreams/http/v3/http_protocol_options.proto
    envoy/service/discovery/v3/discovery.proto
    envoy/type/http/v3/cookie.proto
    envoy/type/matcher/v3/node.proto
    envoy/type/matcher/v3/regex.proto
    envoy/type/matcher/v3/string.proto
    envoy/type/v3/http_status.proto
    envoy/type/v3/percent.proto
    envoy/type/v3/range.proto
    envoy/type/v3/semantic_version.proto
    envoy/type/v3/token_bucket.proto)
add_library(draft_proto_envoy INTERFACE)
target_link_libraries(draft_proto_envoy INTERFACE draft_proto_envoy_messages)
foreach(service discovery/v3/ads listener/v3/lds route/v3/rds cluster/v3/cds endpoint/v3/eds
        secret/v3/sds status/v3/csds)
    get_filename_component(prefix ${service} NAME)
    chassis_proto(TARGET draft_proto_envoy_${prefix} SERVICES PREFIX ${prefix}
        LIBS draft_proto_envoy_messages PROTOS envoy/service/${service}.proto)
    target_link_libraries(draft_proto_envoy INTERFACE draft_proto_envoy_${prefix})
endforeach()
