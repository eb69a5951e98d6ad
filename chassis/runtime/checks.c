/* The checks of /readyz that come with the chassis: the log, the certificate, and a service's own
 * journal. Those of a replicated node are in checks.c. */
#include <poll.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <chassis/metrics.h>

#include "auth/identity.h"
#include "auth/revocations.h"
#include "journal/space.h"
#include "log/file.h"
#include "log/output.h"
#include "os/backlog.h"
#include "rpc/access/guard.h"
#include "rpc/client/denials.h"
#include "rpc/slow_clients.h"
#include "runtime/internal.h"

enum { LOG_STALL_MS = 2000 };

/* The answer is kept, because parsing costs more than all other checks. On the loop. */
static bool is_revoked(const struct chassis_auth_tls *tls)
{
    static _Thread_local struct {
        uint64_t files, list; /* their generations */
        bool revoked;
    } last;
    struct certificate_id id;
    uint64_t list = revocations_generation();
    if (list != 0 && (list != last.list || tls->generation != last.files)) {
        last.list = list;
        last.files = tls->generation;
        last.revoked = certificate_id_of_pem(chassis_buf_view(&tls->certificate), &id) &&
                       revocations_refuse(&id);
    }
    return list != 0 && last.revoked;
}

/* A certificate that runs out while it is in use fails the check. One that was out of date from the
 * start only degrades it: the clock may be wrong, and the process must come up for its other work. */
static enum chassis_check_state check_certificate(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    const struct chassis_auth_tls *tls =
        chassis_auth_identity_ref(c->identity != NULL ? c->identity : c->authorities);
    enum chassis_check_state state = CHASSIS_CHECK_OK;
    int64_t now_s = time(NULL);
    if (is_revoked(tls)) {
        state = CHASSIS_CHECK_FAILING;
        chassis_buf_append_str(ret_why,
                               "the certificate is revoked, so others refuse this process");
    } else if (tls->ends_s != 0 && tls->ends_s <= now_s) {
        state = tls->read_s < tls->ends_s ? CHASSIS_CHECK_FAILING : CHASSIS_CHECK_DEGRADED;
        chassis_buf_append_str(ret_why, "the certificate has expired, so new connections fail: "
                                        "replace the file of service.network.tls.certificate");
        if (c->cluster != NULL) {
            c->cluster_ops->stop_leading(c, tls->generation);
        }
    } else if (tls->ca_ends_s != 0 && tls->ca_ends_s <= now_s) {
        state = CHASSIS_CHECK_DEGRADED;
        chassis_buf_append_str(ret_why, "every authority has expired, so no peer can be verified: "
                                        "replace the file of service.network.tls.ca");
    } else if (tls->begins_s > now_s || tls->ca_begins_s > now_s) {
        state = CHASSIS_CHECK_DEGRADED;
        chassis_buf_printf(ret_why, "%s, so new connections may fail: check the clock",
                           tls->begins_s > now_s ? "the certificate is not valid yet"
                                                 : "no authority is valid yet");
    }
    chassis_auth_identity_unref(tls);
    return state;
}

static enum chassis_check_state check_log(void *data, struct chassis_buf *ret_why)
{
    struct chassis_counter *counter = data;
    uint64_t dropped = chassis_log_dropped();
    chassis_counter_add(counter, dropped - chassis_counter_value(counter));
    struct chassis_log_file_health file = chassis_log_file_health();
    if (file.error != 0 || file.stalled_ms >= LOG_STALL_MS) {
        chassis_buf_printf(ret_why, "the log file cannot be written: %s",
                           file.error != 0 ? strerrordesc_np(file.error)
                                           : "its disk does not answer");
        return CHASSIS_CHECK_DEGRADED;
    }
    if (dropped == 0 || poll(&(struct pollfd){.fd = STDERR_FILENO, .events = POLLOUT}, 1, 0) != 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "standard error is not being read: log records are dropped");
    return CHASSIS_CHECK_DEGRADED;
}

/* The service stays ready: without it the other instances would get more. */
static enum chassis_check_state check_overload(void *server, struct chassis_buf *ret_why)
{
    enum { LATELY_MS = 5000 };
    if (rpc_has_refused_connection(server, LATELY_MS)) {
        chassis_buf_append_str(ret_why, "connections have reached service.limits.connections, so "
                                        "new ones are refused");
        return CHASSIS_CHECK_DEGRADED;
    }
    if (!chassis_server_was_overloaded(server, LATELY_MS)) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "more calls come than can be served, so some are refused");
    return CHASSIS_CHECK_DEGRADED;
}

/* The service stays ready: what its handlers wait for often holds up the other instances, too. */
static enum chassis_check_state check_workers(void *pool, struct chassis_buf *ret_why)
{
    enum { STALL_S = 5 };
    if (chassis_os_pool_stalled_ns(pool) < STALL_S * CHASSIS_NS_PER_S) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "work waits, and none of %u workers has finished anything for %d s",
                       chassis_os_pool_threads(pool), STALL_S);
    return CHASSIS_CHECK_DEGRADED;
}

/* The service stays ready: its calls may work, and the other instances have the same rights. */
static enum chassis_check_state check_denials(void *data, struct chassis_buf *ret_why)
{
    rpc_denials_describe(ret_why);
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

/* The service stays ready: callers that know its address are served, and an outage of Blueprint
 * would else stop all instances. A start, an election or a move to another node takes less time. */
static enum chassis_check_state check_registry(void *registry, struct chassis_buf *ret_why)
{
    enum { GRACE_S = 3 };
    struct chassis_registry_status s;
    chassis_registry_status(registry, &s);
    if (s.out_since_ns == 0 ||
        chassis_os_monotonic_ns() - s.out_since_ns < GRACE_S * CHASSIS_NS_PER_S) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "%s: %s",
                       s.was_member ? "Blueprint does not confirm its reports, so callers may no "
                                      "longer find this process by name"
                                    : "this process has not registered, so callers do not find it "
                                      "by name",
                       s.failure[0] != '\0' ? s.failure : "no answer yet");
    return CHASSIS_CHECK_DEGRADED;
}

/* A proxy that adds no forwarding header, as nginx by default, looks like any local program. */
static enum chassis_check_state check_local_operators(void *server, struct chassis_buf *ret_why)
{
    if (access_guard_mode(server) != ACCESS_ON) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why,
                           "every program on this machine bypasses the access rules, a proxy "
                           "too: set service.network.operator_loopback to owner");
    return CHASSIS_CHECK_DEGRADED;
}

void checks_add(struct chassis *c)
{
    /* The default suits a developer's machine, but not a service that systemd runs. */
    bool by_default = c->settings.operator_loopback == SETTINGS_AUTO &&
                      strcmp(c->settings.env, "local") == 0 &&
                      chassis_log_is_journal(STDERR_FILENO);
    if (c->settings.operator_loopback == SETTINGS_ALWAYS || by_default) {
        chassis_with_check(c, "local_operators", check_local_operators, c->server);
    }
    if (c->registry != NULL && c->wants_registration) {
        chassis_with_check(c, "registry", check_registry, c->registry);
    }
    chassis_with_check(c, "access_denied", check_denials, NULL);
    chassis_with_check(c, "overload", check_overload, c->server);
    chassis_with_check(c, "workers", check_workers, c->workers);
    chassis_with_check(c, "log", check_log,
                       chassis_counter("chassis_log_dropped_records_total",
                                       "Log records that could not be written.", NULL, 0));
    if (c->identity != NULL || c->authorities != NULL) {
        chassis_with_check(c, "certificate", check_certificate, c);
    }
}

static struct chassis_gauge *free_gauge(void)
{
    return chassis_gauge("chassis_disk_free_bytes", "Free on the file system of the journal.", NULL,
                         0);
}

static struct chassis_gauge *reserve_gauge(void)
{
    return chassis_gauge("chassis_disk_reserve_bytes",
                         "Writes are refused when less than this is free.", NULL, 0);
}

void checks_show_space(uint64_t free_bytes, uint64_t reserve_bytes)
{
    chassis_gauge_set(free_gauge(), free_bytes < INT64_MAX ? (int64_t)free_bytes : INT64_MAX);
    chassis_gauge_set(reserve_gauge(),
                      reserve_bytes < INT64_MAX ? (int64_t)reserve_bytes : INT64_MAX);
}

void checks_shown_space(uint64_t *ret_free_bytes, uint64_t *ret_reserve_bytes)
{
    *ret_reserve_bytes = (uint64_t)chassis_gauge_value(reserve_gauge());
    *ret_free_bytes = (uint64_t)chassis_gauge_value(free_gauge());
}

static enum chassis_check_state check_journal(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    uint64_t stalled_ms = chassis_journal_health(c->journal).stalled_ns / CHASSIS_NS_PER_MS;
    if (stalled_ms < c->settings.stall_ms) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, CHECKS_DISK_HANGS);
    return CHASSIS_CHECK_STUCK;
}

/* The service stays ready: it serves reads, and deletions are the way to free space. */
static enum chassis_check_state check_space(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    chassis_journal_measure_space(c->journal);
    struct chassis_journal_health health = chassis_journal_health(c->journal);
    checks_show_space(health.free_bytes, health.reserve_bytes);
    if (!health.no_space) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why,
                       "the disk is nearly full: %llu bytes are free, and "
                       "the journal needs its reserve of %llu and room for its next file",
                       (unsigned long long)health.free_bytes,
                       (unsigned long long)health.reserve_bytes);
    chassis_journal_describe_usage(ret_why, chassis_journal_usage(c->journal),
                                   chassis_journal_reclaims_room(c->journal));
    chassis_buf_append_str(ret_why, "; see " CHASSIS_FULL_DISK_PAGE);
    return CHASSIS_CHECK_DEGRADED;
}

void chassis_runtime_with_journal_checks(struct chassis *c, struct chassis_journal *journal)
{
    CHASSIS_ASSERT(c->journal == NULL && c->machine == NULL);
    c->journal = journal;
    chassis_with_check(c, "journal", check_journal, c);
    chassis_with_check(c, "disk_space", check_space, c);
}
