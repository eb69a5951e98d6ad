/* The boot stage of tracing: the rings, the ids in log records, the export. */
#include <unistd.h>

#include "log/observer.h"
#include "otlp/exporter.h"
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

static int start_export(struct chassis *c, struct chassis_error *err)
{
    const struct chassis_settings *s = &c->settings;
    char instance[CHASSIS_UUID_SIZE], host[HOST_SIZE] = "";
    chassis_uuid(instance);
    gethostname(host, sizeof host - 1);
    const struct chassis_metadata resource[] = {
        {"service.name", s->name},         {"service.version", runtime_version()},
        {"service.namespace", s->domain},  {"deployment.environment.name", s->env},
        {"service.instance.id", instance}, {"host.name", host},
    };
    struct otlp_options options = {
        .url = s->tracing_url,
        .headers = s->tracing_headers.items,
        .n_headers = s->tracing_headers.n,
        .resource = resource,
        .n_resource = sizeof resource / sizeof resource[0],
        .version = DRAFT_VERSION,
        .interval_ms = s->tracing_interval_ms,
        .tls = c->tls_files,
        .executor = chassis_loop_executor(c->loop),
    };
    if (otlp_exporter_open(&options, &c->exporter, err) != 0) {
        return chassis_error_wrap(err, "service.tracing.url");
    }
    chassis_with_check(c, "tracing", check_export, c);
    return 0;
}

void settings_check_tracing(const struct chassis_settings *s, struct chassis_buf *problems)
{
    const char *url = s->tracing_url != NULL ? s->tracing_url : "";
    if (url[0] != '\0' && strncasecmp(url, "http://", 7) != 0 &&
        strncasecmp(url, "https://", 8) != 0) {
        chassis_buf_append_str(problems,
                               "service.tracing.url: must begin with http:// or https://\n");
    }
    if (url[0] != '\0' && s->tracing_bytes == 0) {
        chassis_buf_append_str(problems,
                               "service.tracing.memory: must not be 0 with service.tracing.url\n");
    }
    for (size_t i = 0; i < s->tracing_headers.n; i++) {
        if (!otlp_header_is_valid(s->tracing_headers.items[i])) {
            chassis_buf_printf(
                problems, "service.tracing.headers: item %zu must be name=value, on one line\n",
                i + 1);
        }
    }
}

int stage_tracing(struct chassis *c, struct chassis_error *err)
{
    static const struct chassis_log_observer observer = {current_ids, trace_logs_add};
    const struct chassis_settings *s = &c->settings;
    trace_store_configure(
        &(struct trace_store_options){.rate = (uint32_t)s->tracing_rate,
                                      .bytes_max = s->tracing_bytes,
                                      .slow_ns = s->tracing_slow_ms * CHASSIS_NS_PER_MS});
    trace_logs_configure(s->tracing_bytes / 2);
    chassis_log_observe(&observer);
    int rc = s->tracing_url != NULL && s->tracing_url[0] != '\0' ? start_export(c, err) : 0;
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
