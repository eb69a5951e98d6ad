/* The steps of a rollout on the machines, each one command by ssh. */
#include <inttypes.h>
#include <poll.h>
#include <strings.h>

#include <chassis/message.h>

#include "apps/state.h"
#include "member/member.h"
#include "os/os.h"
#include "deployment/progress.h"
#include "rollout.h"

enum {
    INSPECT_MS = 120000,
    STEP_MS = 5 * 3600 * 1000, /* each step has a shorter limit on its machine */
    BUSY_MS = 90 * 60 * 1000,
    RETURN_MS = 30000, /* for a machine that was lost during its turn */
    BUSY_POLL_MS = 2000,
};

bool deploy_is_skipped(const struct dctl *d, const char *machine)
{
    const char *name;
    unsigned i = 0;
    while ((name = dctl_repeated(d, "skip", i)) != NULL && strcmp(name, machine) != 0) {
        i++;
    }
    return name != NULL;
}

int deploy_targets_read(struct deploy_rollout *r, struct chassis_error *err)
{
    const struct deploy_run *run = r->run;
    struct dctl *d = run->d;
    const char *service = r->service->settings->service;
    if (dctl_client_at(d, run->blueprints, err) != 0 ||
        deploy_history_read(d, service, &r->history, err) != 0) {
        return dctl_code_of(err);
    }
    r->targets.items =
        chassis_arena_alloc(&d->arena, (run->n_machines + 1) * sizeof *r->targets.items);
    for (size_t i = 0; i < run->n_machines; i++) {
        bool wanted = deploy_service_wants(r->service, run->machines[i].name);
        if (wanted || deploy_history_names(&r->history, run->machines[i].name)) {
            r->targets.items[r->targets.n++] =
                (struct deploy_target){.machine = run->machines[i], .wanted = wanted};
        }
    }
    return 0;
}

int deploy_targets_find(struct deploy_rollout *r, struct chassis_error *err)
{
    const struct deploy_run *run = r->run;
    const char *service = r->service->settings->service;
    CHASSIS_TRY(deploy_targets_read(r, err));
    for (const char *const *name = r->service->machines; name != NULL && *name != NULL; name++) {
        size_t i = 0;
        while (i < run->n_machines && strcmp(run->machines[i].name, *name) != 0) {
            i++;
        }
        if (i == run->n_machines) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "the machines of %s name '%s', which the platform does not "
                                     "have: see dctl machine list",
                                     service, *name);
        }
    }
    return 0;
}

/* NULL if there is no report. */
static deploy_report *report_in(struct deploy_rollout *r, const char *printed)
{
    struct dctl *d = r->run->d;
    struct chassis_error err = {0};
    void *message;
    if (chassis_from_json(DEPLOY_TYPE(report), chassis_view_str(printed),
                          CHASSIS_JSON_IGNORE_UNKNOWN, &d->arena, &message, &err) != 0) {
        return NULL;
    }
    deploy_report *report = message;
    return report->state != NULL && app_state_validate(d, report->state, &err) == 0 &&
                   strcmp(report->state->service, r->service->settings->service) == 0
               ? report
               : NULL;
}

static int ask(struct deploy_rollout *r, const struct deploy_target *t, const char *step,
               deploy_report **ret_report, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const deploy_deployment *p = r->deployment != NULL ? r->deployment : r->service->settings;
    struct host_ssh ssh = {.command = DEPLOY_TEXT(d, "dctl machine apply --step %s -o json", step),
                           .input = chassis_view_str(deploy_json(d, p)),
                           .limit_ms = strcmp(step, "inspect") == 0 ? INSPECT_MS : STEP_MS};
    int rc = deploy_ssh(d, &t->machine, &ssh, err);
    deploy_report *report = report_in(r, ssh.printed);
    if (report != NULL) {
        chassis_error_clear(err);
        *ret_report = report;
        return 0;
    }
    if (rc != 0 && strstr(err->text, "try: dctl help") != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s: its dctl is too old for deployments: upgrade the package",
                                 t->machine.name);
    }
    if (rc != 0 && r->blobs != NULL && r->service->config_file != NULL) { /* it has been read */
        return chassis_error_set(
            err, rc, "%s",
            deploy_replace(d, err->text, DEPLOY_CONFIG_NAME, r->service->config_file));
    }
    return rc != 0 ? rc
                   : chassis_error_set(err, CHASSIS_MALFORMED,
                                       "%s: `%s` printed no report that this dctl can read",
                                       t->machine.name, ssh.command);
}

int deploy_inspect(struct deploy_rollout *r, struct deploy_target *t, bool wait,
                   struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    uint64_t began_ns = chassis_os_monotonic_ns();
    deploy_report *report = NULL;
    int rc;
    while ((rc = ask(r, t, "inspect", &report, err)) == 0 && wait && report->busy) {
        if (deploy_interrupted() || !machine_pause(began_ns, BUSY_MS)) {
            return chassis_error_set(err, CHASSIS_BUSY,
                                     "%s: a backup or an earlier step is still at work there",
                                     t->machine.name);
        }
        deploy_progress_relay(
            d, DEPLOY_TEXT(d, "%s: waiting for a backup or an earlier step", t->machine.name));
        poll(NULL, 0, BUSY_POLL_MS);
    }
    if (rc != 0) {
        return rc;
    }
    if (report->machine[0] != '\0' && strcmp(report->machine, t->machine.name) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s: ssh to %s leads to the machine %.64s", t->machine.name,
                                 t->machine.destination, report->machine);
    }
    t->report = report;
    return 0;
}

int deploy_inspect_all(struct deploy_rollout *r, struct chassis_error *err)
{
    for (struct deploy_target *t = r->targets.items; t != r->targets.items + r->targets.n; t++) {
        if (deploy_is_skipped(r->run->d, t->machine.name) ||
            deploy_inspect(r, t, r->run->lock != NULL, err) == 0) {
            continue;
        }
        struct chassis_error why = *err;
        return chassis_error_set(
            err, dctl_code_of(&why), "%s\n%s was changed%s", why.text, deploy_nothing(r),
            why.code == CHASSIS_UNAVAILABLE
                ? DEPLOY_TEXT(r->run->d, "; --skip %s leaves the machine out", t->machine.name)
                : "");
    }
    return 0;
}

int deploy_send(struct deploy_rollout *r, struct deploy_target *t, uint64_t *ret_bytes,
                struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const deploy_image *image = deploy_image_of(r->deployment, t->report->architecture, err);
    *ret_bytes = 0;
    if (image == NULL) {
        return chassis_error_wrap(err, "%s", t->machine.name);
    }
    if (t->report->lack_of_room[0] != '\0') {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s: %s", t->machine.name,
                                 t->report->lack_of_room);
    }
    for (size_t i = 0; i < image->n_blobs; i++) {
        const deploy_blob *blob = image->blobs[i];
        bool missing = false;
        for (size_t k = 0; k < t->report->n_missing; k++) {
            missing = missing || strcmp(t->report->missing[k], blob->digest) == 0;
        }
        if (!missing) {
            continue;
        }
        if (r->blobs == NULL) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                     "%s does not have the release %s: deploy it again, or give "
                                     "--skip %s",
                                     t->machine.name, deploy_release_name(d, r->deployment),
                                     t->machine.name);
        }
        struct host_ssh ssh = {.command = "dctl machine receive",
                               .input_file = release_blob_path(d, r->blobs, blob->digest),
                               .limit_ms = STEP_MS};
        if (release_blob_verify(d, r->blobs, (struct release_blob){blob->digest, blob->size},
                                err) != 0 ||
            deploy_ssh(d, &t->machine, &ssh, err) != 0) {
            return dctl_code_of(err);
        }
        *ret_bytes += blob->size;
    }
    return 0;
}

int deploy_step(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                struct chassis_error *err)
{
    deploy_report *report = NULL;
    int rc = ask(r, t, step, &report, err);
    if (rc == 0) {
        t->report->state = report->state;
        t->report->firewall_refusal = report->firewall_refusal;
        t->report->servers_without_dump = report->servers_without_dump;
        t->report->n_servers_without_dump = report->n_servers_without_dump;
    }
    return rc;
}

/* The step goes on without ssh, so the machine is asked what has come of it. */
static int recover(struct deploy_rollout *r, struct deploy_target *t, struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns();
    int rc;
    do {
        deploy_progress_relay(r->run->d,
                              DEPLOY_TEXT(r->run->d, "%s: connecting again", t->machine.name));
        poll(NULL, 0, BUSY_POLL_MS);
        rc = deploy_inspect(r, t, true, err);
    } while (rc == CHASSIS_UNAVAILABLE && !deploy_interrupted() &&
             machine_pause(began_ns, RETURN_MS));
    return rc;
}

static bool is_result_of(const struct deploy_rollout *r, const deploy_state *state,
                         const char *step)
{
    const deploy_result *result = state->result;
    if (result == NULL || result->number != r->deployment->number) {
        return false;
    }
    if (strcmp(step, "undo") == 0 || strcmp(step, "remove") == 0) {
        return result->outcome == DEPLOY_OUTCOME(UNDONE) ||
               result->outcome == DEPLOY_OUTCOME(REMOVED);
    }
    return result->outcome != DEPLOY_OUTCOME(CANARY) || strcmp(step, "switch") != 0;
}

int deploy_turn(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                deploy_result **ret_result, struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    deploy_result *entry = deploy_record_machine(d, r->record, t->machine.name, t->machine.host);
    deploy_result result = DRAFT__DEPLOY__V1__RESULT__INIT;
    struct chassis_error why = {0};
    int rc = deploy_step(r, t, step, &why);
    if (rc != 0 && recover(r, t, err) != 0) {
        entry->outcome = DEPLOY_OUTCOME(UNKNOWN);
        t->report = NULL;
        return err->code = CHASSIS_UNAVAILABLE;
    }
    if (rc == 0 ? t->report->state->result != NULL : is_result_of(r, t->report->state, step)) {
        result = *t->report->state->result;
    } else if (rc == CHASSIS_UNAVAILABLE) { /* the release is not to blame */
        *err = why;
        return rc;
    } else {
        char **lines = NULL;
        size_t n = 0, named = strlen(t->machine.name) + strlen(": ");
        deploy_add_line(d, &lines, &n, strlen(why.text) > named ? why.text + named : why.text);
        result.outcome = DEPLOY_OUTCOME(FAILED);
        result.summary = lines[0];
    }
    result.machine = entry->machine;
    result.host = entry->host;
    *entry = result;
    *ret_result = entry;
    return 0;
}

/* Why the cluster cannot do without the machine; NULL = it can. */
static const char *obstacle_of(struct dctl *d, const machine_cluster *c, const char *host)
{
    for (size_t i = 0; i < c->n_nodes; i++) {
        const machine_member *m = c->nodes[i];
        const char *weakness = !m->connected     ? "does not answer"
                               : m->missing != 0 ? "is catching up"
                                                 : machine_weakness(d, c, m);
        if (!m->learner && weakness != NULL &&
            strcasecmp(machine_host_of(d, m->peer_address), host) != 0) {
            return DEPLOY_TEXT(d, "the voter %s %s", m->name, weakness);
        }
    }
    return NULL;
}

int deploy_await_voters(struct deploy_rollout *r, const struct deploy_target *t,
                        struct chassis_error *err)
{
    struct dctl *d = r->run->d;
    const deploy_instance *good = t->report->state->good;
    if (good == NULL || !good->replicated || r->plan.n_wanted == 0) {
        return 0;
    }
    const char *address =
        machine_address(d, t->machine.host, DEPLOY_TEXT(d, "%" PRIu32, good->port));
    uint64_t began_ns = chassis_os_monotonic_ns();
    const char *obstacle;
    do {
        struct chassis_error why = {0};
        machine_cluster *cluster;
        if (machine_status(d, address, &cluster, &why) == 0) {
            obstacle = obstacle_of(d, cluster, t->machine.host);
        } else { /* a node that is down is not missed */
            obstacle = t->report->running ? DEPLOY_TEXT(d, "%s", chassis_error_text(&why)) : NULL;
        }
        if (obstacle != NULL) {
            deploy_progress(d, "%s: waiting, because %s", t->machine.name, obstacle);
        }
    } while (obstacle != NULL && !deploy_interrupted() &&
             machine_pause(began_ns, r->deployment->ready_within_ms));
    deploy_progress_end(d);
    return obstacle == NULL
               ? 0
               : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                   "the cluster of %s cannot tolerate a restart on %s: %s",
                                   r->deployment->service, t->machine.name, obstacle);
}
