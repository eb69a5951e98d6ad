/* The boot stage of tracing: the rings, the ids in log records, the export. */
#include <unistd.h>

#include "base/array.h"
#include "fetch/fetch.h"
#include "log/observer.h"
#include "otlp/variables.h"
#include "rpc/span.h"
#include "runtime/internal.h"
#include "trace/logs.h"
#include "trace/store.h"

enum { FLUSH_MS = 2000 };

static bool current_ids(char ret_trace_id[33], char ret_span_id[17])
{
    const struct chassis_trace *trace = rpc_span_trace(chassis_current());
    if (trace != NULL) {
        chassis_trace_id_text(trace, ret_trace_id);
        chassis_trace_span_text(trace, ret_span_id);
    }
    return trace != NULL;
}

static enum chassis_check_state check_export(void *data, struct chassis_buf *ret_why)
{
    const struct chassis *c = data;
    if (otlp_exporter_problem(c->exporter)[0] == '\0') {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "spans are not exported: %s", otlp_exporter_problem(c->exporter));
    return CHASSIS_CHECK_DEGRADED;
}

struct key_search {
    const char *name;
    bool is_set;
};

static void match_key(const char *name, const char *value, const char *origin, const char *help,
                      void *data)
{
    struct key_search *search = data;
    search->is_set |= strcmp(name, search->name) == 0 && strcmp(origin, "default") != 0 &&
                      strcmp(origin, "profile small") != 0;
}

/* A key that somebody has set wins against OpenTelemetry's variables. Its default does not. */
static bool is_set(const struct chassis *c, const char *key)
{
    struct key_search search = {key, false};
    chassis_config_each(c->config, match_key, &search);
    return search.is_set;
}

static void describe_process(const struct chassis *c, struct chassis_arena *arena,
                             struct otlp_options *options)
{
    const struct chassis_settings *s = &c->settings;
    char instance[CHASSIS_UUID_SIZE], host[HOST_SIZE] = "";
    const char *name = is_set(c, "service.name") ? s->name : otlp_variable("OTEL_SERVICE_NAME");
    chassis_uuid(instance);
    gethostname(host, sizeof host - 1);
    const struct {
        const char *key, *value;
        bool wins;
    } own[] = {
        {"service.name", name != NULL ? name : s->name, name != NULL},
        {"service.version", runtime_version(), false},
        {"service.namespace", s->domain, is_set(c, "service.domain")},
        {"deployment.environment.name", s->env, is_set(c, "service.env")},
        {"service.instance.id", instance, false},
        {"host.name", host, false},
    };
    struct chassis_metadata *pairs;
    size_t n = otlp_read_resource(ARRAY_LEN(own), arena, &pairs);
    for (size_t i = 0; i < ARRAY_LEN(own); i++) {
        size_t at = 0;
        while (at < n && strcmp(pairs[at].key, own[i].key) != 0) {
            at++;
        }
        if (at == n || own[i].wins) {
            pairs[at] =
                (struct chassis_metadata){own[i].key, chassis_arena_strdup(arena, own[i].value)};
            n += at == n;
        }
    }
    options->resource = pairs;
    options->n_resource = n;
}

static int start_export(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    struct otlp_options options = {
        .url = s->tracing_url,
        .headers = s->tracing_headers.items,
        .n_headers = s->tracing_headers.n,
        .version = DRAFT_VERSION,
        .interval_ms = s->tracing_interval_ms,
        .tls = c->tls_files,
        .executor = chassis_loop_executor(c->loop),
    };
    if (!is_set(c, "service.tracing.url") && s->tracing_bytes != 0) {
        otlp_read_endpoint(&options);
    }
    if (options.url == NULL || options.url[0] == '\0') {
        return 0;
    }
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (!is_set(c, "service.tracing.headers")) {
        otlp_read_headers(&options, &arena);
    }
    describe_process(c, &arena, &options);
    int rc = otlp_exporter_open(&options, &c->exporter, err);
    chassis_arena_fini(&arena);
    if (rc != 0 && options.url != s->tracing_url) { /* it may be meant for other programs */
        chassis_log_warn(chassis_log_module("trace"), "OpenTelemetry's endpoint is ignored",
                         chassis_f_err(err));
        chassis_error_clear(err);
        return 0;
    }
    if (rc != 0) {
        return chassis_error_wrap(err, "service.tracing.url");
    }
    chassis_with_check(c, "tracing", check_export, c);
    return 0;
}

int runtime_validate_tracing(struct chassis *c, void *data, struct chassis_error *err)
{
    const char *url = c->settings.tracing_url;
    char host[CHASSIS_FETCH_HOST_MAX];
    if (url != NULL && url[0] != '\0' && chassis_fetch_host(url, host, NULL, err) != 0) {
        return chassis_error_wrap(err, "service.tracing.url");
    }
    return 0;
}

int stage_tracing(struct chassis *c, struct chassis_error *err)
{
    static const struct chassis_log_observer observer = {current_ids, trace_logs_add};
    const struct chassis_settings *s = &c->settings;
    struct trace_store_options store = {.rate = (uint32_t)s->tracing_rate,
                                        .bytes_max = s->tracing_bytes,
                                        .slow_ns = s->tracing_slow_ms * CHASSIS_NS_PER_MS};
    if (!is_set(c, "service.tracing.rate")) {
        otlp_read_sampler(&store);
    }
    trace_store_configure(&store);
    trace_logs_configure(s->tracing_bytes / 2);
    chassis_log_observe(&observer);
    int rc = start_export(c, err);
    if (rc != 0) {
        unstage_tracing(c);
    }
    return rc;
}

void unstage_tracing(struct chassis *c)
{
    otlp_exporter_close(c->exporter, FLUSH_MS);
    c->exporter = NULL;
    chassis_log_observe(NULL);
    trace_logs_configure(0);
    trace_store_configure(&(struct trace_store_options){0});
}
