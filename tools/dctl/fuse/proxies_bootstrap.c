/* dctl proxies bootstrap: the file that tells a gRPC client or Envoy where Fuse is. */
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/host_port.h"
#include "cli/connect.h"
#include "routes.h"

#define TYPE "'@type':'type.googleapis.com/envoy.extensions."
#define HEAP "'name':'envoy.resource_monitors.fixed_heap'"

enum { HEAP_BYTES = 1 << 30, HEAP_BYTES_MIN = 64 << 20 };

struct bootstrap {
    struct chassis_arena *arena;
    const char *target; /* "host:port,…" */
    /* JSON strings. The files are NULL if they were not given. */
    const char *id, *group, *ca, *certificate, *key, *server_name;
    uint64_t heap_bytes;
    struct chassis_buf json;
};

static const char *quoted(struct chassis_arena *a, const char *text)
{
    return text != NULL ? dctl_json_text(a, dctl_add_text(a, dctl_list(a), NULL, text)) : NULL;
}

/* The program that reads the file has another working directory. */
static const char *quoted_path(struct chassis_arena *a, const char *path)
{
    char here[PATH_MAX];
    bool relative = path != NULL && path[0] != '/' && getcwd(here, sizeof here) != NULL;
    return quoted(a, relative ? chassis_arena_printf(a, "%s/%s", here, path) : path);
}

/* Appends JSON that is written with ' for ". Each $ stands for the next argument, which is JSON. */
static void add(struct bootstrap *b, const char *form, ...)
{
    va_list args;
    va_start(args, form);
    for (const char *p = form; *p != '\0'; p++) {
        if (*p == '$') {
            chassis_buf_append_str(&b->json, va_arg(args, const char *));
        } else {
            chassis_buf_append_byte(&b->json, *p == '\'' ? '"' : (uint8_t)*p);
        }
    }
    va_end(args);
}

/* Cuts the next address off `*rest`; NULL at the end. */
static const char *next_address(struct bootstrap *b, const char **rest)
{
    size_t len = strcspn(*rest, ",");
    const char *address = len != 0 ? chassis_arena_strndup(b->arena, *rest, len) : NULL;
    *rest += len + ((*rest)[len] == ',');
    return address;
}

static void add_grpc_files(struct bootstrap *b)
{
    add(b, "'config':{'ca_certificate_file':$", b->ca);
    if (b->certificate != NULL) {
        add(b, ",'certificate_file':$,'private_key_file':$", b->certificate, b->key);
    }
    add(b, "}");
}

/* grpc-js demands a locality. */
static void add_grpc(struct bootstrap *b)
{
    const char *rest = b->target, *address;
    add(b, "{'node':{'id':$,'cluster':$,'locality':{}$},'xds_servers':[", b->id, b->group,
        b->ca != NULL ? ",\"metadata\":{\"draft.tls\":true}" : "");
    while ((address = next_address(b, &rest)) != NULL) {
        add(b, "{'server_uri':$,'server_features':['xds_v3'],'channel_creds':[{",
            quoted(b->arena, address));
        add(b, b->ca != NULL ? "'type':'tls'," : "'type':'insecure'");
        if (b->ca != NULL) {
            add_grpc_files(b);
        }
        add(b, *rest != '\0' ? "}]}," : "}]}]");
    }
    if (b->ca != NULL) {
        add(b, ",'certificate_providers':{'draft':{'plugin_name':'file_watcher',");
        add_grpc_files(b);
        add(b, "}}");
    }
    add(b, "}");
}

/* Envoy checks no name unless it is told one. Any of Fuse's hosts will do. */
static void add_envoy_tls(struct bootstrap *b)
{
    const char *rest = b->target, *address;
    add(b, ",'transport_socket':{'name':'envoy.transport_sockets.tls','typed_config':{" TYPE
           "transport_sockets.tls.v3.UpstreamTlsContext','common_tls_context':{"
           "'alpn_protocols':['h2'],");
    if (b->certificate != NULL) {
        add(b,
            "'tls_certificates':[{'certificate_chain':{'filename':$},"
            "'private_key':{'filename':$}}],",
            b->certificate, b->key);
    }
    add(b, "'validation_context':{'trusted_ca':{'filename':$},'match_typed_subject_alt_names':[",
        b->ca);
    while ((address = next_address(b, &rest)) != NULL) {
        struct host_port at = {0};
        host_port_parse(address, &at);
        const char *name = b->server_name != NULL ? b->server_name : quoted(b->arena, at.host);
        add(b, "{'san_type':'DNS','matcher':{'exact':$}},", name);
        add(b, "{'san_type':'IP_ADDRESS','matcher':{'exact':$}}$", name, *rest != '\0' ? "," : "");
    }
    add(b, "]}}}}");
}

/* Envoy takes as many clients as Fuse's HAProxy does by default. When its heap fills, it first resets
 * the streams of HTTP/2 that hold most, and then refuses new requests. */
static void add_envoy_limits(struct bootstrap *b)
{
    add(b,
        "'overload_manager':{'refresh_interval':'0.25s','resource_monitors':[{"
        "'name':'envoy.resource_monitors.global_downstream_max_connections','typed_config':{" TYPE
        "resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig',"
        "'max_active_downstream_connections':50000}},{" HEAP ",'typed_config':{" TYPE
        "resource_monitors.fixed_heap.v3.FixedHeapConfig','max_heap_size_bytes':$}}],",
        chassis_arena_printf(b->arena, "%llu", (unsigned long long)b->heap_bytes));
    add(b, "'buffer_factory_config':{'minimum_account_to_track_power_of_two':17},'actions':["
           "{'name':'envoy.overload_actions.reset_high_memory_stream','triggers':[{" HEAP
           ",'scaled':{'scaling_threshold':0.8,'saturation_threshold':0.9}}]},"
           "{'name':'envoy.overload_actions.shrink_heap','triggers':[{" HEAP
           ",'threshold':{'value':0.8}}]},"
           "{'name':'envoy.overload_actions.stop_accepting_requests','triggers':[{" HEAP
           ",'threshold':{'value':0.98}}]}]},");
}

/* With Envoy's own headers, its call would look as if a proxy had passed it on. Fuse would then give
 * it neither secrets nor the rights of a client on loopback. By default it would pause for up to
 * 30 s between attempts to reach Fuse, and a new guard waits only 20 s for it. */
static void add_envoy(struct bootstrap *b)
{
    const char *rest = b->target, *address;
    add(b,
        "{'node':{'id':$,'cluster':$},'dynamic_resources':{'ads_config':{'api_type':'GRPC',"
        "'transport_api_version':'V3','grpc_services':[{'envoy_grpc':{'cluster_name':'fuse-xds',"
        "'skip_envoy_headers':true,'retry_policy':{'retry_back_off':{"
        "'base_interval':'0.5s','max_interval':'3s'}}}}]},"
        "'cds_config':{'ads':{},'resource_api_version':'V3'},"
        "'lds_config':{'ads':{},'resource_api_version':'V3'}},",
        b->id, b->group);
    /* Envoy's own limit of 100 instructions is below an ordinary REST path. This is Fuse's. */
    add(b, "'layered_runtime':{'layers':[{'name':'fuse','static_layer':{"
           "'re2.max_program_size.error_level':20000}},{'name':'admin','admin_layer':{}}]},");
    add_envoy_limits(b);
    add(b, "'static_resources':{'clusters':[{'name':'fuse-xds','type':'STRICT_DNS',"
           "'connect_timeout':'1s','dns_lookup_family':'V4_PREFERRED',"
           "'typed_extension_protocol_options':{"
           "'envoy.extensions.upstreams.http.v3.HttpProtocolOptions':{" TYPE
           "upstreams.http.v3.HttpProtocolOptions','explicit_http_config':{"
           "'http2_protocol_options':{'connection_keepalive':{'interval':'30s','timeout':'5s'}}}}},"
           "'load_assignment':{'cluster_name':'fuse-xds','endpoints':[{'lb_endpoints':[");
    while ((address = next_address(b, &rest)) != NULL) {
        struct host_port at = {0};
        host_port_parse(address, &at);
        add(b, "{'endpoint':{'address':{'socket_address':{'address':$,'port_value':$}}}}$",
            quoted(b->arena, at.host), chassis_arena_printf(b->arena, "%u", at.port),
            *rest != '\0' ? "," : "");
    }
    add(b, "]}]}");
    if (b->ca != NULL) {
        add_envoy_tls(b);
    }
    add(b, "}]}}");
}

static int cmd_bootstrap(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct chassis_arena *a = &d->arena;
    char host[HOST_SIZE] = "";
    bool envoy = strcmp(argv[0], "envoy") == 0;
    if (!envoy && strcmp(argv[0], "grpc") != 0) {
        return dctl_usage(d, "'%s' is neither grpc nor envoy", argv[0]);
    }
    if (dctl_flag(d, "proxy-cert") != dctl_flag(d, "proxy-key")) {
        return dctl_usage(d, "--proxy-cert and --proxy-key go together");
    }
    uint64_t heap_bytes = dctl_size(d, "max-heap", HEAP_BYTES);
    if (heap_bytes < HEAP_BYTES_MIN || (!envoy && dctl_flag(d, "max-heap"))) {
        return dctl_usage(d, "--max-heap is for Envoy, and at least 64MiB");
    }
    if (!dctl_connect(d, &routing_list_proxies_method, err)) {
        return dctl_code_of(err);
    }
    struct chassis_tls_files tls = dctl_tls();
    if (tls.ca == NULL && (tls.certificate != NULL || dctl_flag(d, "proxy-cert"))) {
        return dctl_usage(d, "TLS needs --ca FILE, the certificates that the proxy is to trust");
    }
    gethostname(host, sizeof host - 1);
    struct bootstrap b = {
        .arena = a,
        .target = d->target,
        .id = quoted(a, dctl_field_or(d, "id", host)),
        .group = quoted(a, dctl_field_or(d, "group", envoy ? "envoy" : "")), /* Envoy demands one */
        .ca = quoted_path(a, tls.ca),
        .certificate = quoted_path(a, dctl_string(d, "proxy-cert")),
        .key = quoted_path(a, dctl_string(d, "proxy-key")),
        .server_name = quoted(a, tls.server_name),
        .heap_bytes = heap_bytes,
    };
    (envoy ? add_envoy : add_grpc)(&b);
    struct dctl_node *node;
    int rc = dctl_json_parse(a, chassis_buf_view(&b.json), &node, err);
    chassis_buf_fini(&b.json);
    d->format = d->format == DCTL_TABLE ? DCTL_JSON : d->format;
    return rc != 0 ? rc : dctl_print(d, node, NULL);
}

/* clang-format off */
static const struct dctl_option options[] = {
    {"id", 0, DCTL_STRING, "ID", "The proxy's name in 'proxies list' (this machine's).", NULL, false},
    {"group", 0, DCTL_STRING, "NAME", "Its node group (for Envoy: envoy).", NULL, false},
    {"proxy-cert", 0, DCTL_FILE, "FILE", "PEM certificate that it presents.", NULL, false},
    {"proxy-key", 0, DCTL_FILE, "FILE", "PEM key of that certificate.", NULL, false},
    {"max-heap", 0, DCTL_SIZE, "SIZE", "Memory at which Envoy refuses requests (1GiB).", NULL, false},
    {0},
};

const struct dctl_command dctl_proxies_bootstrap_commands[] = {
    {"proxies bootstrap", "grpc|envoy", "Print the file that tells an xDS client where Fuse is.",
     "It names the addresses and the authority that dctl uses for Fuse, but not dctl's certificate.",
     1, 1, options, cmd_bootstrap},
    {0},
};
/* clang-format on */
