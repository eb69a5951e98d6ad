/* ProcessService.Look. */
#include <stdio.h>

#include <chassis/metrics.h>

#include "auth/identity.h"
#include "base/wire.h"
#include "metrics/handlers.h"
#include "metrics/registry.h"
#include "rpc/actions.h"
#include "rpc/client/client_metrics.h"
#include "rpc/load.h"
#include "runtime/crash/ends.h"
#include "runtime/internal.h"

enum { ENDPOINTS_MAX = 1000 };

/* Under chassis_metrics_lock. NULL if there is none. */
static const struct chassis_metrics_member *first_gauge(const char *name)
{
    const struct chassis_metrics_family *f = chassis_metrics_families;
    while (f != NULL && (f->kind != CHASSIS_METRICS_GAUGE || strcmp(f->name, name) != 0)) {
        f = f->next;
    }
    return f != NULL ? f->members : NULL;
}

/* The highest value of the gauges with this name; -1 if there are none. */
static int64_t highest_gauge(const char *name)
{
    int64_t highest = -1;
    pthread_mutex_lock(&chassis_metrics_lock);
    for (const struct chassis_metrics_member *m = first_gauge(name); m != NULL; m = m->next) {
        int64_t value = chassis_gauge_value(m->is.gauge);
        highest = value > highest ? value : highest;
    }
    pthread_mutex_unlock(&chassis_metrics_lock);
    return highest;
}

static void add_certificate(struct chassis_buf *out, const char *file, int64_t ends_s, bool refused)
{
    enum { FILE_NAME = 1, NOT_AFTER, REFUSED };
    const int64_t latest_s = (int64_t)(UINT64_MAX / CHASSIS_NS_PER_S);
    if (file == NULL || ends_s <= 0) {
        return;
    }
    struct chassis_buf message = {0};
    process_append_text(&message, FILE_NAME, file);
    wire_append_varint(&message, NOT_AFTER,
                       (uint64_t)(ends_s < latest_s ? ends_s : latest_s) * CHASSIS_NS_PER_S);
    wire_append_nonzero(&message, REFUSED, refused);
    process_append_message(out, LOOK_CERTIFICATES, &message);
}

static bool is_own_file(const struct chassis *c, const char *file)
{
    const char *certificate = c->settings.tls_certificate, *ca = c->settings.tls_ca;
    return c->identity != NULL && ((certificate != NULL && strcmp(file, certificate) == 0) ||
                                   (ca != NULL && strcmp(file, ca) == 0));
}

/* Such as those of an entry port. The metric has them all, and waits for no disk. */
static void add_other_certificates(const struct chassis *c, struct chassis_buf *out)
{
    static const char prefix[] = "file=\"";
    struct chassis_buf file = {0};
    pthread_mutex_lock(&chassis_metrics_lock);
    const struct chassis_metrics_member *m = first_gauge("chassis_certificate_not_after_seconds");
    for (; m != NULL; m = m->next) {
        if (strncmp(m->labels, prefix, strlen(prefix)) != 0) {
            continue;
        }
        chassis_buf_clear(&file);
        for (const char *p = m->labels + strlen(prefix); *p != '"' && *p != '\0'; p++) {
            p += *p == '\\';
            chassis_buf_append_byte(&file, (uint8_t)*p);
        }
        if (file.len != 0 && !is_own_file(c, (const char *)file.data)) {
            add_certificate(out, (const char *)file.data, chassis_gauge_value(m->is.gauge), false);
        }
    }
    pthread_mutex_unlock(&chassis_metrics_lock);
    chassis_buf_fini(&file);
}

static void add_own_certificates(struct chassis *c, struct chassis_buf *out)
{
    if (c->identity == NULL) {
        return;
    }
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(c->identity);
    bool refused = highest_gauge("chassis_certificate_refused") > 0;
    add_certificate(out, c->settings.tls_certificate, tls->ends_s, refused);
    add_certificate(out, c->settings.tls_ca, tls->ca_ends_s, refused && tls->ends_s == 0);
    chassis_auth_identity_unref(tls);
}

struct endpoints {
    struct chassis_buf *out;
    uint64_t now_ns;
    unsigned n;
};

static void add_endpoint(const struct rpc_endpoint_info *e, void *data)
{
    enum { TARGET = 1, ADDRESS, LATENCY, IN_FLIGHT, OUT_UNTIL, REASON };
    struct endpoints *all = data;
    if (all->n++ >= ENDPOINTS_MAX) {
        return;
    }
    struct chassis_buf message = {0};
    process_append_text(&message, TARGET, e->target);
    process_append_text(&message, ADDRESS, e->address);
    wire_append_nonzero(&message, LATENCY, e->latency_ns);
    wire_append_nonzero(&message, IN_FLIGHT, e->under_way);
    if (e->why_out != NULL) {
        wire_append_varint(&message, OUT_UNTIL, all->now_ns + e->out_for_ns);
        process_append_text(&message, REASON, e->why_out);
    }
    process_append_message(all->out, LOOK_ENDPOINTS, &message);
}

static void add_handler(const struct handler_status *h, void *out)
{
    enum {
        KIND = 1,
        NAME,
        FAILURES,
        RESULTS,
        FIRST_AGE,
        LAST_AGE,
        FAILURE,
        TRACE,
        HANGING,
        OLDEST,
        CALLEE
    };
    uint64_t now_ns = chassis_os_monotonic_ns();
    struct chassis_buf message = {0};
    wire_append_varint(&message, KIND, h->kind);
    process_append_text(&message, NAME, h->name);
    if (h->failing) {
        wire_append_varint(&message, FAILURES, h->failures);
        wire_append_varint(&message, RESULTS, h->results);
        wire_append_varint(&message, FIRST_AGE, now_ns - h->first_failure_ns);
        wire_append_varint(&message, LAST_AGE, now_ns - h->last_failure_ns);
        process_append_text(&message, FAILURE, h->failure);
        process_append_text(&message, TRACE, h->trace_id);
        process_append_text(&message, CALLEE, h->callee);
    }
    wire_append_nonzero(&message, HANGING, h->backlog.hanging);
    wire_append_nonzero(&message, OLDEST, h->backlog.oldest_ns);
    process_append_message(out, LOOK_HANDLERS, &message);
}

void process_look(struct chassis *c, uint64_t after_ns, struct chassis_buf *out)
{
    uint64_t now_ns = (uint64_t)chassis_wall_ns(chassis_clock_posix());
    char pid[64], version[160];
    const char *release = runtime_release(c); /* tells builds of one version apart */
    snprintf(version, sizeof version, "%s%s%s", runtime_version(), release != NULL ? "+" : "",
             release != NULL ? release : "");
    process_append_text(out, LOOK_NAME, c->settings.name);
    process_append_text(out, LOOK_VERSION, version);
    wire_append_varint(out, LOOK_STARTED, now_ns - (chassis_os_monotonic_ns() - c->booted_ns));
    wire_append_varint(out, LOOK_NOW, now_ns);
    process_append_text(out, LOOK_PID, chassis_runtime_pid(c, pid) ? pid : "");
    wire_append_nonzero(out, LOOK_ADMITTED, rpc_load_admitted(c->server));
    wire_append_nonzero(out, LOOK_BEYOND_LOOPBACK, chassis_server_is_exposed(c->server));
    wire_append_nonzero(out, LOOK_CLIENT_CERTIFICATE_REQUIRED, c->settings.tls_client_required);
    wire_append_nonzero(out, LOOK_ACCESS_RULES,
                        (uint64_t)(highest_gauge("chassis_access_rules") + 1));
    int64_t lost_s = highest_gauge("chassis_data_lost_timestamp_seconds");
    wire_append_nonzero(out, LOOK_DATA_LOST, lost_s > 0 ? (uint64_t)lost_s * CHASSIS_NS_PER_S : 0);
    pthread_mutex_lock(&c->mutex);
    wire_append_nonzero(out, LOOK_READY, c->ready);
    wire_append_nonzero(out, LOOK_STOPPING, c->life.state > LIFE_READY);
    chassis_buf_append_view(out, chassis_buf_view(&c->checks_encoded));
    pthread_mutex_unlock(&c->mutex);
    pthread_mutex_lock(&c->process.lock);
    series_encode(c->process.series, after_ns, out);
    pthread_mutex_unlock(&c->process.lock);
    rpc_targets_each_endpoint(add_endpoint, &(struct endpoints){out, now_ns, 0});
    handler_stats_each_unhealthy(add_handler, out);
    rpc_actions_encode(c->server, LOOK_ACTIONS, out);
    add_own_certificates(c, out);
    add_other_certificates(c, out);
    ends_encode(c, out);
    if (c->schedules_ops != NULL) {
        c->schedules_ops->encode(c, out);
    }
}
