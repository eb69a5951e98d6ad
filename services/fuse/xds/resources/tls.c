#include "fuse/xds/resources/tls.h"

#include <stdlib.h>

#include "base/host_port.h"
#include "envoy/extensions/transport_sockets/tls/v3/tls.pb-c.h"
#include "fuse/control_plane/checks/validate.h"

static const char *const protocols[] = {"h2", "http/1.1"};
static const char provider[] = "draft"; /* in the bootstrap file of a gRPC client */

/* While a cluster waits for a secret, Envoy takes no other change, by default for 15 s. The secret may
 * be missing for good, and one that comes later is used all the same. */
static TLS(SdsSecretConfig) *
    secret_by_name(const char *name, bool of_cluster, struct chassis_arena *arena)
{
    enum { CLUSTER_WAIT_MS = 500 };
    TLS(SdsSecretConfig) *config = TLS_NEW(arena, sds_secret_config);
    config->name = fuse_message_text(name);
    config->sds_config = fuse_message_ads(arena);
    config->sds_config->initial_fetch_timeout =
        of_cluster ? fuse_message_ms(arena, CLUSTER_WAIT_MS) : NULL;
    return config;
}

static CORE(TransportSocket) * socket_of(const ProtobufCMessage *tls, struct chassis_arena *arena)
{
    CORE(TransportSocket) *socket = CORE_NEW(arena, transport_socket);
    socket->name = fuse_message_text("envoy.transport_sockets.tls");
    socket->config_type_case = ENVOY__CONFIG__CORE__V3__TRANSPORT_SOCKET__CONFIG_TYPE_TYPED_CONFIG;
    socket->typed_config = fuse_message_any(arena, tls);
    return socket;
}

static TLS(CommonTlsContext) *
    context_of(const char *const *secrets, unsigned n, bool of_cluster, struct chassis_arena *arena)
{
    TLS(CommonTlsContext) *common = TLS_NEW(arena, common_tls_context);
    common->tls_params = TLS_NEW(arena, tls_parameters);
    common->tls_params->tls_minimum_protocol_version =
        ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__TLS_PARAMETERS__TLS_PROTOCOL__TLSv1_2;
    common->n_tls_certificate_sds_secret_configs = n;
    common->tls_certificate_sds_secret_configs =
        chassis_arena_alloc(arena, (n + 1) * sizeof(void *));
    for (unsigned i = 0; i < n; i++) {
        common->tls_certificate_sds_secret_configs[i] =
            secret_by_name(secrets[i], of_cluster, arena);
    }
    return common;
}

/* ---- listeners ---- */

CORE(TransportSocket) * fuse_tls_of_listener(const struct fuse_statics *statics,
                                             const struct fuse_socket_listener *listener,
                                             struct chassis_arena *arena)
{
    /* Envoy would serve none of the certificates until it has all. */
    const char **usable = chassis_arena_alloc(arena, listener->n_secrets * sizeof *usable);
    unsigned n = 0;
    for (unsigned i = 0; i < listener->n_secrets; i++) {
        const struct fuse_secret_files *secret = fuse_secret_find(statics, listener->secrets[i]);
        if (secret != NULL && secret->certificate.len != 0 && !secret->has_own_key) {
            usable[n++] = secret->name;
        }
    }
    TLS(CommonTlsContext) *common =
        n != 0 ? context_of(usable, n, false, arena)
               : context_of(listener->secrets, listener->n_secrets, false, arena);
    common->n_alpn_protocols = 2;
    common->alpn_protocols = (char **)(uintptr_t)protocols;
    TLS(DownstreamTlsContext) *tls = TLS_NEW(arena, downstream_tls_context);
    tls->common_tls_context = common;
    const struct fuse_secret_files *files = fuse_listener_ca(statics, listener);
    if (files != NULL) {
        common->validation_context_type_case =
            ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__COMMON_TLS_CONTEXT__VALIDATION_CONTEXT_TYPE_VALIDATION_CONTEXT_SDS_SECRET_CONFIG;
        common->validation_context_sds_secret_config =
            secret_by_name(chassis_arena_printf(arena, "%s/ca", files->name), false, arena);
        tls->require_client_certificate = fuse_message_true(arena);
    }
    return socket_of(&tls->base, arena);
}

/* ---- the names that a target's certificates may have ---- */

struct names {
    const char **items; /* sorted, each once */
    size_t n;
};

static int by_text(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* The address counts too: the TLS name may be a common name, which only HAProxy looks at. */
static void add_names(struct names *names, const char *tls_name, const char *host,
                      struct chassis_arena *arena)
{
    if (fuse_is_host_name(tls_name) || fuse_is_ip(tls_name)) {
        names->items[names->n++] = tls_name;
    }
    if (tls_name[0] != '\0' && fuse_is_ip(host)) {
        names->items[names->n++] = chassis_arena_strdup(arena, host);
    }
}

static struct names names_of(const struct fuse_model *model, const struct fuse_target *target,
                             bool http2, struct chassis_arena *arena)
{
    const struct fuse_service *service = fuse_model_service(model, target->service);
    unsigned n = service != NULL ? service->n_instances : 0;
    struct names names = {chassis_arena_alloc(arena, 2 * ((size_t)n + 1) * sizeof(char *)), 0};
    add_names(&names, target->tls_name, target->host, arena);
    for (unsigned i = 0; i < n; i++) {
        const struct fuse_instance *instance = service->instances[i];
        struct host_port at;
        if (instance->tls_name[0] != '\0' &&
            host_port_parse(fuse_instance_address(instance, http2), &at)) {
            add_names(&names, instance->tls_name, at.host, arena);
        }
    }
    qsort(names.items, names.n, sizeof *names.items, by_text);
    size_t kept = 0;
    for (size_t i = 0; i < names.n; i++) {
        if (kept == 0 || strcmp(names.items[kept - 1], names.items[i]) != 0) {
            names.items[kept++] = names.items[i];
        }
    }
    names.n = kept;
    return names;
}

static MATCHER(StringMatcher) * exactly(const char *text, struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *matcher = MATCHER_NEW(arena, string_matcher);
    matcher->match_pattern_case = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_EXACT;
    matcher->exact = fuse_message_text(text);
    return matcher;
}

/* ---- clusters ---- */

static CORE(TransportSocket) * for_envoy(const struct fuse_upstream *upstream,
                                         const struct names *names, const char *sni, bool http2,
                                         struct chassis_arena *arena)
{
    TLS(CertificateValidationContext) *check = TLS_NEW(arena, certificate_validation_context);
    check->n_match_typed_subject_alt_names = names->n;
    check->match_typed_subject_alt_names = chassis_arena_alloc(arena, names->n * sizeof(void *));
    for (size_t i = 0; i < names->n; i++) {
        TLS(SubjectAltNameMatcher) *name = TLS_NEW(arena, subject_alt_name_matcher);
        name->san_type =
            fuse_is_ip(names->items[i])
                ? ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__SUBJECT_ALT_NAME_MATCHER__SAN_TYPE__IP_ADDRESS
                : ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__SUBJECT_ALT_NAME_MATCHER__SAN_TYPE__DNS;
        name->matcher = exactly(names->items[i], arena);
        check->match_typed_subject_alt_names[i] = name;
    }
    TLS(CommonTlsContext) *common =
        context_of(&upstream->secret, upstream->secret != NULL, true, arena);
    common->tls_params->tls_maximum_protocol_version = /* as a client, Envoy stops at 1.2 */
        ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__TLS_PARAMETERS__TLS_PROTOCOL__TLSv1_3;
    common->n_alpn_protocols = 1;
    common->alpn_protocols = (char **)(uintptr_t)&protocols[!http2];
    common->validation_context_type_case =
        ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__COMMON_TLS_CONTEXT__VALIDATION_CONTEXT_TYPE_COMBINED_VALIDATION_CONTEXT;
    common->combined_validation_context =
        TLS_NEW(arena, common_tls_context__combined_certificate_validation_context);
    common->combined_validation_context->default_validation_context = check;
    common->combined_validation_context->validation_context_sds_secret_config =
        secret_by_name(FUSE_UPSTREAM_CA, true, arena);
    TLS(UpstreamTlsContext) *tls = TLS_NEW(arena, upstream_tls_context);
    tls->common_tls_context = common;
    tls->sni = fuse_message_text(fuse_is_ip(sni) ? "" : sni);
    return socket_of(&tls->base, arena);
}

static CORE(TransportSocket) * for_proxyless(const struct names *names, struct chassis_arena *arena)
{
    TLS(CertificateProviderPluginInstance) *files =
        TLS_NEW(arena, certificate_provider_plugin_instance);
    files->instance_name = fuse_message_text(provider);
    TLS(CertificateValidationContext) *check = TLS_NEW(arena, certificate_validation_context);
    check->ca_certificate_provider_instance = files;
    check->n_match_subject_alt_names = names->n;
    check->match_subject_alt_names = chassis_arena_alloc(arena, names->n * sizeof(void *));
    for (size_t i = 0; i < names->n; i++) {
        check->match_subject_alt_names[i] = exactly(names->items[i], arena);
    }
    TLS(CommonTlsContext) *common = TLS_NEW(arena, common_tls_context);
    common->tls_certificate_provider_instance = files;
    common->validation_context_type_case =
        ENVOY__EXTENSIONS__TRANSPORT_SOCKETS__TLS__V3__COMMON_TLS_CONTEXT__VALIDATION_CONTEXT_TYPE_VALIDATION_CONTEXT;
    common->validation_context = check;
    TLS(UpstreamTlsContext) *tls = TLS_NEW(arena, upstream_tls_context);
    tls->common_tls_context = common;
    return socket_of(&tls->base, arena);
}

/* {"tls": true} */
static Google__Protobuf__Struct *mark(struct chassis_arena *arena)
{
    Google__Protobuf__Struct__FieldsEntry *field =
        chassis_message_new(arena, &google__protobuf__struct__fields_entry__descriptor);
    field->key = fuse_message_text("tls");
    field->value = chassis_message_new(arena, &google__protobuf__value__descriptor);
    field->value->kind_case = GOOGLE__PROTOBUF__VALUE__KIND_BOOL_VALUE;
    field->value->bool_value = true;
    Google__Protobuf__Struct *fields =
        chassis_message_new(arena, &google__protobuf__struct__descriptor);
    fields->n_fields = 1;
    fields->fields = fuse_message_list(arena, field);
    return fields;
}

void fuse_tls_of_cluster(const struct fuse_resource_source *source,
                         const struct fuse_target *target, const struct fuse_cluster_name *name,
                         CLUSTER(Cluster) * cluster, struct chassis_arena *arena)
{
    struct names names =
        names_of(fuse_snapshot_model(source->snapshot), target, name->http2, arena);
    bool http2 = name->http2 && !name->websocket;
    if (names.n == 0) {
        return;
    }
    CLUSTER(Cluster__TransportSocketMatch) *match =
        CLUSTER_NEW(arena, cluster__transport_socket_match);
    match->name = fuse_message_text("tls");
    match->match = target->service[0] != '\0' ? mark(arena) : NULL; /* none matches all */
    match->transport_socket =
        for_envoy(&source->statics->upstream, &names, target->tls_name, http2, arena);
    cluster->n_transport_socket_matches = 1;
    cluster->transport_socket_matches = fuse_message_list(arena, match);
    cluster->transport_socket = http2 ? for_proxyless(&names, arena) : NULL;
}

CORE(Metadata) * fuse_tls_of_endpoint(struct chassis_arena *arena)
{
    CORE(Metadata__FilterMetadataEntry) *entry = CORE_NEW(arena, metadata__filter_metadata_entry);
    entry->key = fuse_message_text("envoy.transport_socket_match");
    entry->value = mark(arena);
    CORE(Metadata) *metadata = CORE_NEW(arena, metadata);
    metadata->n_filter_metadata = 1;
    metadata->filter_metadata = fuse_message_list(arena, entry);
    return metadata;
}
