/* The boot stages, in order. Closing undoes the started ones in reverse order. */
#include "base/fault.h"
#include "runtime/internal.h"
#include "runtime/access.h"
#include "runtime/crash/ends.h"
#include "runtime/hung.h"

/* Jobs may use everything else, so agents start last. The drain stops them first. */
static int stage_agents(struct chassis *c, struct chassis_error *err)
{
    return c->start_agents != NULL ? c->start_agents(c, err) : 0;
}

static int stage_schedules(struct chassis *c, struct chassis_error *err)
{
    if (c->schedules != NULL) {
        c->schedules_ops->start(c);
    }
    return 0;
}

static void unstage_schedules(struct chassis *c)
{
    if (c->schedules != NULL) {
        c->schedules_ops->stop(c);
    }
}

static int stage_databases(struct chassis *c, struct chassis_error *err)
{
    return c->databases != NULL ? c->databases->open(c, err) : 0;
}

static void unstage_databases(struct chassis *c)
{
    if (c->databases != NULL) {
        c->databases->close(c);
    }
}

static int stage_outboxes(struct chassis *c, struct chassis_error *err)
{
    return c->databases != NULL ? c->databases->start(c, err) : 0;
}

static void unstage_outboxes(struct chassis *c)
{
    if (c->databases != NULL) {
        c->databases->stop(c);
    }
}

static int stage_caches(struct chassis *c, struct chassis_error *err)
{
    return c->caches != NULL ? c->open_caches(c, err) : 0;
}

static void unstage_caches(struct chassis *c)
{
    if (c->caches != NULL) {
        c->flush_caches(c);
    }
}

static int stage_consensus(struct chassis *c, struct chassis_error *err)
{
    if (c->cluster_ops == NULL) {
        cluster_secret_open_copy(c);
        return 0;
    }
    return c->machine != NULL && c->settings.raft_join == SETTINGS_JOIN_AUTO
               ? c->cluster_ops->auto_join(c, err)
               : c->cluster_ops->open(c, err);
}

static void unstage_consensus(struct chassis *c)
{
    if (c->cluster_ops != NULL) {
        c->cluster_ops->close(c);
    } else {
        cluster_secret_close(c);
    }
}

static int stage_join(struct chassis *c, struct chassis_error *err)
{
    return c->cluster_ops != NULL ? c->cluster_ops->start(c, err) : 0;
}

/* Runners start before the listeners, so no call arrives before the service is set up.
 * Repositories and databases outlive the workers, whose tasks may go on after their answer. */
static const struct runtime_stage stages[] = {
    {"log", stage_log, NULL},
    {"settings", stage_settings, NULL},
    {"loop", stage_loop, unstage_loop},
    {"crashes", stage_crashes, unstage_crashes},
    {"secrets", stage_secrets, unstage_secrets},
    {"tls", stage_tls, unstage_tls},
    {"tracing", stage_tracing, unstage_tracing},
    {"users", stage_users, unstage_users},
    {"repositories", stage_repositories, unstage_repositories},
    {"databases", stage_databases, unstage_databases},
    {"workers", stage_workers, unstage_workers},
    {"caches", stage_caches, unstage_caches},
    {"consensus", stage_consensus, unstage_consensus},
    {"rpc", stage_server, unstage_server},
    {"access", stage_access, unstage_access},
    {"registry", stage_registry, unstage_registry},
    {"rules", stage_rules, unstage_rules},
    {"targets", stage_targets, NULL},
    {"brokers", stage_brokers, unstage_brokers},
    {"outboxes", stage_outboxes, unstage_outboxes},
    {"runners", stage_runners, unstage_runners},
    {"running", stage_running, NULL},
    {"listen", stage_listen, unstage_listen},
    {"ports", stage_ports, NULL},
    {"join", stage_join, NULL},
    {"subscriptions", stage_subscriptions, unstage_subscriptions},
    {"ready", stage_ready, unstage_ready},
    {"register", stage_register, NULL},
    {"routes", stage_routes, unstage_routes},
    {"schedules", stage_schedules, unstage_schedules},
    {"agents", stage_agents, NULL},
};
enum { N_STAGES = sizeof stages / sizeof stages[0] };

static const struct runtime_stage *stage_at(const struct chassis *c, unsigned i)
{
    for (const struct runtime_stage *s = c->other_stages; s != NULL && s->name != NULL; s++) {
        if (strcmp(s->name, stages[i].name) == 0) {
            return s;
        }
    }
    return &stages[i];
}

static void close_from(struct chassis *c, unsigned n)
{
    while (n-- > 0) {
        if (stage_at(c, n)->stop != NULL) {
            chassis_log_debug(c->log, "closing", chassis_f_str("stage", stages[n].name));
            hung_note_stage(stages[n].name);
            stage_at(c, n)->stop(c);
        }
    }
}

static bool stop_asked(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    bool asked = c->stop_asked;
    pthread_mutex_unlock(&c->mutex);
    return asked;
}

/* A process that may have said it is ready has callers. It completes the boot, and then drains. */
int runtime_boot(struct chassis *c, struct chassis_error *err)
{
    bool must_drain = false;
    for (unsigned i = 0; i < N_STAGES; i++) {
        bool cancelled = !must_drain && stop_asked(c);
        int rc = cancelled ? chassis_error_set(err, CHASSIS_CANCELLED, "told to stop") : 0;
        must_drain = must_drain || stages[i].start == stage_ready;
        if (rc == 0 && CHASSIS_FAULT("runtime.stage")) {
            rc = chassis_error_set(err, CHASSIS_INTERNAL, "fault injected");
        }
        rc = rc == 0 ? stage_at(c, i)->start(c, err) : rc;
        if (rc != 0) {
            chassis_error_wrap(err, "%s", stages[i].name);
            chassis_config_redact_error(err);
            close_from(c, i);
            return rc;
        }
        notify_progress();
        chassis_log_debug(
            c->log, "stage done", chassis_f_str("stage", stages[i].name),
            chassis_f_u64("since_start_us", (chassis_os_monotonic_ns() - c->booted_ns) / 1000));
        if (stages[i].start == stage_databases && runtime_only_migrates(c)) {
            close_from(c, i + 1);
            break;
        }
    }
    return 0;
}

void runtime_unboot(struct chassis *c)
{
    close_from(c, N_STAGES);
}
