/* Listeners: configured sockets for Envoy, and API listeners for proxyless clients. */
#include "envoy/config/listener/v3/listener.pb-c.h"
#include "base/array.h"
#include "envoy/extensions/access_loggers/file/v3/file.pb-c.h"
#include "envoy/extensions/access_loggers/stream/v3/stream.pb-c.h"
#include "envoy/extensions/filters/http/router/v3/router.pb-c.h"
#include "envoy/extensions/filters/network/http_connection_manager/v3/http_connection_manager.pb-c.h"
#include "envoy/extensions/transport_sockets/tls/v3/tls.pb-c.h"
#include "envoy/extensions/http/early_header_mutation/header_mutation/v3/header_mutation.pb-c.h"
#include "fuse/xds/resources/filters.h"
#include "fuse/xds/resources/part.h"
#include "fuse/xds/resources/tls.h"

#include <netinet/in.h>
#include <netinet/tcp.h>

#include <chassis/message.h>

static const char listener_prefix[] = "listener/";
enum {
    PREFIX_LEN = sizeof listener_prefix - 1,
    HEADERS_TIMEOUT_MS = 30000,   /* for clients that never finish their headers */
    HANDSHAKE_TIMEOUT_MS = 30000, /* of TLS */
    IDLE_TIMEOUT_MS = 60000,      /* of a connection without requests, as in HAProxy */
    STREAMS_MAX = 100,            /* of one HTTP/2 connection */
};

const struct fuse_socket_listener *fuse_listener_find(const struct fuse_resource_source *source,
                                                      const char *name)
{
    if (strncmp(name, listener_prefix, PREFIX_LEN) != 0) {
        return NULL;
    }
    for (unsigned i = 0; i < source->statics->n_listeners; i++) {
        const struct fuse_socket_listener *listener = &source->statics->listeners[i];
        if (strcmp(listener->name, name + PREFIX_LEN) == 0 &&
            fuse_listener_is_served(listener, fuse_snapshot_group(source->snapshot))) {
            return listener;
        }
    }
    return NULL;
}

/* HTTP whose routes come by RDS. */
static HTTP(HttpConnectionManager) * http_of(const char *routes, struct chassis_arena *arena)
{
    Envoy__Extensions__Filters__Http__Router__V3__Router *router =
        ENVOY_NEW(arena, extensions__filters__http__router__v3__router);
    HTTP(HttpFilter) *filter = HTTP_NEW(arena, http_filter);
    filter->name = fuse_message_text("envoy.filters.http.router");
    filter->config_type_case =
        ENVOY__EXTENSIONS__FILTERS__NETWORK__HTTP_CONNECTION_MANAGER__V3__HTTP_FILTER__CONFIG_TYPE_TYPED_CONFIG;
    filter->typed_config = fuse_message_any(arena, &router->base);
    HTTP(Rds) *rds = HTTP_NEW(arena, rds);
    rds->config_source = fuse_message_ads(arena);
    rds->route_config_name = fuse_message_text(routes);
    HTTP(HttpConnectionManager) *http = HTTP_NEW(arena, http_connection_manager);
    http->route_specifier_case =
        ENVOY__EXTENSIONS__FILTERS__NETWORK__HTTP_CONNECTION_MANAGER__V3__HTTP_CONNECTION_MANAGER__ROUTE_SPECIFIER_RDS;
    http->rds = rds;
    http->n_http_filters = 1;
    http->http_filters = fuse_message_list(arena, filter);
    return http;
}

static CORE(Http2ProtocolOptions) * http2_of_socket(struct chassis_arena *arena)
{
    CORE(Http2ProtocolOptions) *http2 = fuse_message_http2(arena);
    http2->allow_connect = true;
    http2->max_concurrent_streams = fuse_message_u32(arena, STREAMS_MAX);
    return http2;
}

/* By default Envoy refuses HTTP/1.0, and every offer of an upgrade that it would not make, such as
 * TLS/1.2. RE2 has no negation, so "websocket" is left out by its shape. */
static CORE(Http1ProtocolOptions) * http1_of_socket(struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *offers = MATCHER_NEW(arena, string_matcher);
    offers->match_pattern_case = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SAFE_REGEX;
    offers->safe_regex = MATCHER_NEW(arena, regex_matcher);
    offers->safe_regex->regex = fuse_message_text("[^wW]\\C*|\\C{0,8}|\\C{10,}");
    CORE(Http1ProtocolOptions) *http1 = CORE_NEW(arena, http1_protocol_options);
    http1->accept_http_10 = true;
    http1->default_host_for_http_10 = fuse_message_text("unnamed.invalid");
    http1->n_ignore_http_11_upgrade = 1;
    http1->ignore_http_11_upgrade = fuse_message_list(arena, offers);
    return http1;
}

/* Timeouts of requests are left to the routes: streams may idle for hours, and keepalive detects dead
 * connections. Paths pass unchanged. WebSocket is allowed. */
static void serve_strangers(HTTP(HttpConnectionManager) * http, const char *name,
                            struct chassis_arena *arena)
{
    HTTP(HttpConnectionManager__UpgradeConfig) *websocket =
        HTTP_NEW(arena, http_connection_manager__upgrade_config);
    websocket->upgrade_type = fuse_message_text("websocket");
    http->n_upgrade_configs = 1;
    http->upgrade_configs = fuse_message_list(arena, websocket);
    http->stat_prefix = fuse_message_text(name);
    http->http_protocol_options = http1_of_socket(arena);
    http->http2_protocol_options = http2_of_socket(arena);
    http->generate_request_id = fuse_message_true(arena); /* it would replace the client's */
    http->generate_request_id->value = false;
    http->common_http_protocol_options = CORE_NEW(arena, http_protocol_options);
    http->common_http_protocol_options->idle_timeout = fuse_message_ms(arena, IDLE_TIMEOUT_MS);
    http->stream_idle_timeout = fuse_message_ms(arena, 0);
    http->request_headers_timeout = fuse_message_ms(arena, HEADERS_TIMEOUT_MS);
    http->strip_trailing_host_dot = true;
    http->use_remote_address = fuse_message_true(arena);
    http->server_header_transformation =
        ENVOY__EXTENSIONS__FILTERS__NETWORK__HTTP_CONNECTION_MANAGER__V3__HTTP_CONNECTION_MANAGER__SERVER_HEADER_TRANSFORMATION__PASS_THROUGH;
}

static MUTATION *addition_of(CORE(HeaderValueOption) * header, struct chassis_arena *arena)
{
    MUTATION *addition = MUTATION_NEW(arena);
    addition->action_case = MUTATION_ACTION(APPEND);
    addition->append = header;
    return addition;
}

static size_t remove_claims(enum fuse_trust trust, MUTATION **list, struct chassis_arena *arena)
{
    size_t n = 0;
    for (unsigned i = 0; i < FUSE_DROPPED_KINDS; i++) {
        if (trust <= fuse_dropped_headers[i].up_to) {
            list[n++] = fuse_filters_remove_matching(fuse_dropped_headers[i].pattern, arena);
        }
    }
    return n;
}

/* See forwarding.h. Envoy sets X-Forwarded-Proto itself; with a trusted hop, only if it is missing.
 * In X-Forwarded-For it would name a client on loopback by the machine's address, so we append the
 * client ourselves. That comes before Envoy counts the hops. */
static void forward(HTTP(HttpConnectionManager) * http, const struct fuse_statics *statics,
                    enum fuse_trust trust, struct chassis_arena *arena)
{
    MUTATION **list = chassis_arena_alloc(arena, (FUSE_DROPPED_KINDS + 3) * sizeof(void *));
    size_t n = remove_claims(trust, list, arena);
    list[n++] = addition_of(
        fuse_message_header(arena, "x-forwarded-host", "%REQ(:authority)%", false), arena);
    CORE(HeaderValueOption) *client = fuse_message_header(
        arena, "x-forwarded-for", "%DOWNSTREAM_DIRECT_REMOTE_ADDRESS_WITHOUT_PORT%", false);
    client->append_action =
        ENVOY__CONFIG__CORE__V3__HEADER_VALUE_OPTION__HEADER_APPEND_ACTION__APPEND_IF_EXISTS_OR_ADD;
    list[n++] = addition_of(client, arena);
    if (statics->upstream.secret != NULL) { /* before an authorization server is asked */
        list[n++] = addition_of(fuse_message_header(arena, FUSE_PROXY_HEADER, "1", true), arena);
    }
    Envoy__Extensions__Http__EarlyHeaderMutation__HeaderMutation__V3__HeaderMutation *all =
        ENVOY_NEW(arena,
                  extensions__http__early_header_mutation__header_mutation__v3__header_mutation);
    all->n_mutations = n;
    all->mutations = list;
    CORE(TypedExtensionConfig) *extension = CORE_NEW(arena, typed_extension_config);
    extension->name = fuse_message_text("envoy.http.early_header_mutation.header_mutation");
    extension->typed_config = fuse_message_any(arena, &all->base);
    http->n_early_header_mutation_extensions = 1;
    http->early_header_mutation_extensions = fuse_message_list(arena, extension);
    http->skip_xff_append = true;
    http->xff_num_trusted_hops = trust != FUSE_TRUST_NOTHING ? 2 : 0;
}

/* The members of HAProxy's access log that Envoy has too. The query string may hold a secret. */
static const struct fuse_header log_fields[] = {
    {"time", "%START_TIME%"},
    {"client", "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"},
    {"method", "%REQ(:METHOD)%"},
    {"host", "%REQ(X-FORWARDED-HOST?:AUTHORITY)%"},
    {"path", "%PATH(NQ:ORIG_OR_PATH)%"},
    {"route", "%ROUTE_NAME%"},
    {"instance", "%UPSTREAM_HOST%"},
    {"status", "%RESPONSE_CODE%"},
    {"bytes", "%BYTES_SENT%"},
    {"duration_ms", "%DURATION%"},
    {"wait_ms", "%RESPONSE_DURATION%"},
    {"flags", "%RESPONSE_FLAGS%"},
    {"traceparent", "%REQ(TRACEPARENT):55%"},
};

/* Under systemd, standard output is a socket, which cannot be opened as /dev/stdout. */
static const ProtobufCMessage *log_to_stdout(CORE(SubstitutionFormatString) * format,
                                             struct chassis_arena *arena)
{
    Envoy__Extensions__AccessLoggers__Stream__V3__StdoutAccessLog *log =
        ENVOY_NEW(arena, extensions__access_loggers__stream__v3__stdout_access_log);
    log->access_log_format_case =
        ENVOY__EXTENSIONS__ACCESS_LOGGERS__STREAM__V3__STDOUT_ACCESS_LOG__ACCESS_LOG_FORMAT_LOG_FORMAT;
    log->log_format = format;
    return &log->base;
}

static const ProtobufCMessage *
log_to_file(const char *path, CORE(SubstitutionFormatString) * format, struct chassis_arena *arena)
{
    Envoy__Extensions__AccessLoggers__File__V3__FileAccessLog *log =
        ENVOY_NEW(arena, extensions__access_loggers__file__v3__file_access_log);
    log->path = fuse_message_text(path);
    log->access_log_format_case =
        ENVOY__EXTENSIONS__ACCESS_LOGGERS__FILE__V3__FILE_ACCESS_LOG__ACCESS_LOG_FORMAT_LOG_FORMAT;
    log->log_format = format;
    return &log->base;
}

static void log_requests(HTTP(HttpConnectionManager) * http, const char *path,
                         struct chassis_arena *arena)
{
    Google__Protobuf__Struct *json =
        chassis_message_new(arena, &google__protobuf__struct__descriptor);
    json->fields = chassis_arena_alloc(arena, ARRAY_LEN(log_fields) * sizeof(void *));
    for (; json->n_fields < ARRAY_LEN(log_fields); json->n_fields++) {
        Google__Protobuf__Struct__FieldsEntry *entry =
            chassis_message_new(arena, &google__protobuf__struct__fields_entry__descriptor);
        entry->key = fuse_message_text(log_fields[json->n_fields].name);
        entry->value = chassis_message_new(arena, &google__protobuf__value__descriptor);
        entry->value->kind_case = GOOGLE__PROTOBUF__VALUE__KIND_STRING_VALUE;
        entry->value->string_value = fuse_message_text(log_fields[json->n_fields].value);
        json->fields[json->n_fields] = entry;
    }
    CORE(SubstitutionFormatString) *format = CORE_NEW(arena, substitution_format_string);
    format->format_case = ENVOY__CONFIG__CORE__V3__SUBSTITUTION_FORMAT_STRING__FORMAT_JSON_FORMAT;
    format->json_format = json;
    bool to_stdout = strcmp(path, "-") == 0;
    Envoy__Config__Accesslog__V3__AccessLog *log =
        ENVOY_NEW(arena, config__accesslog__v3__access_log);
    log->name =
        fuse_message_text(to_stdout ? "envoy.access_loggers.stdout" : "envoy.access_loggers.file");
    log->config_type_case = ENVOY__CONFIG__ACCESSLOG__V3__ACCESS_LOG__CONFIG_TYPE_TYPED_CONFIG;
    log->typed_config = fuse_message_any(arena, to_stdout ? log_to_stdout(format, arena)
                                                          : log_to_file(path, format, arena));
    http->n_access_log = 1;
    http->access_log = fuse_message_list(arena, log);
}

static LISTENER(FilterChainMatch) *
    from_trusted(const struct fuse_socket_listener *listener, struct chassis_arena *arena)
{
    LISTENER(FilterChainMatch) *match = LISTENER_NEW(arena, filter_chain_match);
    match->n_source_prefix_ranges = listener->n_trusted;
    match->source_prefix_ranges = chassis_arena_alloc(arena, listener->n_trusted * sizeof(void *));
    for (unsigned i = 0; i < listener->n_trusted; i++) {
        CORE(CidrRange) *range = CORE_NEW(arena, cidr_range);
        range->address_prefix = fuse_message_text(listener->trusted[i].address);
        range->prefix_len = fuse_message_u32(arena, listener->trusted[i].bits);
        match->source_prefix_ranges[i] = range;
    }
    return match;
}

static LISTENER(FilterChain) * chain_of(const char *routes, const struct fuse_statics *statics,
                                        const struct fuse_socket_listener *listener, bool trusted,
                                        struct chassis_arena *arena)
{
    HTTP(HttpConnectionManager) *http = http_of(routes, arena);
    serve_strangers(http, listener->name, arena);
    forward(http, statics, trusted ? fuse_listener_trust(listener) : FUSE_TRUST_NOTHING, arena);
    fuse_http_filters_add(http, arena);
    if (listener->access_log != NULL) {
        log_requests(http, listener->access_log, arena);
    }
    if (listener->header_bytes_max != 0) {
        http->max_request_headers_kb = fuse_message_u32(arena, listener->header_bytes_max / 1024);
    }
    LISTENER(Filter) *filter = LISTENER_NEW(arena, filter);
    filter->name = fuse_message_text("envoy.filters.network.http_connection_manager");
    filter->config_type_case = ENVOY__CONFIG__LISTENER__V3__FILTER__CONFIG_TYPE_TYPED_CONFIG;
    filter->typed_config = fuse_message_any(arena, &http->base);
    LISTENER(FilterChain) *chain = LISTENER_NEW(arena, filter_chain);
    chain->filter_chain_match = trusted ? from_trusted(listener, arena) : NULL;
    chain->n_filters = 1;
    chain->filters = fuse_message_list(arena, filter);
    if (listener->n_secrets != 0) {
        chain->transport_socket = fuse_tls_of_listener(statics, listener, arena);
        chain->transport_socket_connect_timeout = fuse_message_ms(arena, HANDSHAKE_TIMEOUT_MS);
    }
    return chain;
}

/* Turns TCP keep-alive on; accepted sockets inherit the options. HTTP/1.1 has no pings, and those of
 * HTTP/2 would wait behind the download of a slow client. */
static void add_keepalive(LISTENER(Listener) * message, struct chassis_arena *arena)
{
    static const struct {
        int level, name, value;
    } options[] = {
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {IPPROTO_TCP, TCP_KEEPIDLE, FUSE_KEEPALIVE_IDLE_S},
        {IPPROTO_TCP, TCP_KEEPINTVL, FUSE_KEEPALIVE_INTERVAL_S},
        {IPPROTO_TCP, TCP_KEEPCNT, FUSE_KEEPALIVE_PROBES},
    };
    message->n_socket_options = ARRAY_LEN(options);
    message->socket_options = chassis_arena_alloc(arena, ARRAY_LEN(options) * sizeof(void *));
    for (size_t i = 0; i < ARRAY_LEN(options); i++) {
        CORE(SocketOption) *option = CORE_NEW(arena, socket_option);
        option->level = options[i].level;
        option->name = options[i].name;
        option->value_case = ENVOY__CONFIG__CORE__V3__SOCKET_OPTION__VALUE_INT_VALUE;
        option->int_value = options[i].value;
        message->socket_options[i] = option;
    }
}

/* Trusted proxies have a filter chain of their own. Envoy takes the most specific one. */
static void listen_on_socket(LISTENER(Listener) * message, const struct fuse_statics *statics,
                             const struct fuse_socket_listener *listener,
                             struct chassis_arena *arena)
{
    message->address = fuse_message_address(arena, listener->address, listener->port);
    add_keepalive(message, arena);
    message->per_connection_buffer_limit_bytes = fuse_message_u32(arena, FUSE_BUFFER_BYTES);
    message->n_filter_chains = listener->n_trusted != 0 ? 2 : 1;
    message->filter_chains = chassis_arena_alloc(arena, 2 * sizeof(void *));
    for (size_t i = 0; i < message->n_filter_chains; i++) {
        message->filter_chains[i] = chain_of(message->name, statics, listener, i == 1, arena);
    }
}

bool fuse_listener_build(const struct fuse_resource_source *source, const char *name,
                         struct chassis_arena *arena, struct chassis_buf *out,
                         uint64_t *ret_revision)
{
    LISTENER(Listener) *message = LISTENER_NEW(arena, listener);
    message->name = fuse_message_text(name);
    const struct fuse_socket_listener *listener = fuse_listener_find(source, name);
    if (listener != NULL) {
        listen_on_socket(message, source->statics, listener, arena);
    } else {
        const char *routes =
            chassis_arena_strndup(arena, name, fuse_resource_stem(FUSE_LISTENER, name));
        if (strncmp(name, listener_prefix, PREFIX_LEN) == 0 || !fuse_routes_exist(source, routes)) {
            return false;
        }
        message->api_listener = LISTENER_NEW(arena, api_listener);
        message->api_listener->api_listener =
            fuse_message_any(arena, &http_of(routes, arena)->base);
    }
    chassis_encode(message, out);
    *ret_revision = 0; /* depends only on the configuration and the name */
    return true;
}
