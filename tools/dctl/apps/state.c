#include "state.h"

#include <inttypes.h>
#include <sys/param.h>

#include <chassis/message.h>

#include "base/assert.h"
#include "release/release.h"

enum {
    INSTANCE_BYTES = 768, /* beyond its deployment, whose numbers may get longer too */
    RESULT_BYTES = 16 << 10,
    BLOCK_BYTES = 4096,
};

deploy_state *app_state_new(struct dctl *d, const char *service)
{
    deploy_state *state = DEPLOY_NEW(d, state);
    state->format = APP_STATE_FORMAT;
    state->service = DEPLOY_TEXT(d, "%s", service);
    return state;
}

const char *app_state_encode(struct dctl *d, const deploy_state *state, size_t bytes_min)
{
    const char *json = deploy_json(d, state);
    size_t len = strlen(json) + RELEASE_DIGEST_DIGITS + 2;
    json = DEPLOY_TEXT(d, "%s%*s", json, len < bytes_min ? (int)(bytes_min - len) : 0, "");
    return DEPLOY_TEXT(d, "%s\n%s\n", json, release_hash(d, chassis_view_str(json)));
}

/* A rollback only copies deployments that the state has, so all places may come to hold the
 * largest. */
size_t app_state_room(struct dctl *d, const deploy_state *state)
{
    size_t largest = 0;
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        size_t len = strlen(deploy_json(d, (*i)->deployment));
        largest = MAX(largest, len);
    }
    return roundup((3 + APP_DEPLOYMENTS_KEPT) * (largest + INSTANCE_BYTES) + RESULT_BYTES,
                   BLOCK_BYTES);
}

deploy_instance **app_state_instances(struct dctl *d, const deploy_state *state)
{
    deploy_instance *const named[] = {state->good, state->trial, state->prepared};
    deploy_instance **all =
        chassis_arena_zalloc(&d->arena, (state->n_kept + 4) * sizeof(deploy_instance *));
    size_t n = 0;
    for (size_t i = 0; i < 3 + state->n_kept; i++) {
        all[n] = i < 3 ? named[i] : state->kept[i - 3];
        n += all[n] != NULL;
    }
    return all;
}

int app_state_validate(struct dctl *d, const deploy_state *state, struct chassis_error *err)
{
    if (state->format != APP_STATE_FORMAT) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "the state has the format %" PRIu32 ": upgrade dctl",
                                 state->format);
    }
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        const deploy_deployment *p = (*i)->deployment;
        if (p == NULL || strcmp(p->service, state->service) != 0) {
            return chassis_error_set(err, CHASSIS_CORRUPT, "the state mixes up services");
        }
        if (deploy_validate(d, p, err) != 0) {
            return err->code = CHASSIS_CORRUPT;
        }
    }
    return 0;
}

int app_state_decode(struct dctl *d, const char *text, deploy_state **ret_state,
                     struct chassis_error *err)
{
    struct chassis_view json = chassis_view(text, strcspn(text, "\n"));
    void *state;
    if (strcmp(text + json.len, DEPLOY_TEXT(d, "\n%s\n", release_hash(d, json))) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "its checksum is wrong");
    }
    if (chassis_from_json(DEPLOY_TYPE(state), json, CHASSIS_JSON_IGNORE_UNKNOWN, &d->arena, &state,
                          err) != 0) {
        return err->code = CHASSIS_CORRUPT;
    }
    int rc = app_state_validate(d, state, err);
    if (rc == 0) {
        *ret_state = state;
    }
    return rc;
}

deploy_instance *app_state_find(const deploy_state *state, uint64_t number)
{
    deploy_instance *repeated = NULL;
    for (size_t i = 0; number != 0 && i <= state->n_kept; i++) {
        deploy_instance *instance = i == 0 ? state->good : state->kept[i - 1];
        if (deploy_number_of(instance) == number) {
            return instance;
        }
        if (repeated == NULL && instance != NULL && instance->deployment->restores == number) {
            repeated = instance;
        }
    }
    return repeated;
}

int app_state_admit(struct dctl *d, const deploy_state *state, const deploy_deployment *p,
                    struct chassis_error *err)
{
    if (p->number == 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the deployment has no number");
    }
    if (p->number < state->last_number) {
        return chassis_error_set(err, CHASSIS_ABORTED,
                                 "deployment %" PRIu64 " of %s is outdated: this machine has seen "
                                 "deployment %" PRIu64,
                                 p->number, p->service, state->last_number);
    }
    for (deploy_instance **i = app_state_instances(d, state); *i != NULL; i++) {
        if (deploy_number_of(*i) == p->number && !deploy_same(d, (*i)->deployment, p)) {
            return chassis_error_set(err, CHASSIS_ABORTED,
                                     "this machine has another deployment %" PRIu64 " of %s",
                                     p->number, p->service);
        }
    }
    return 0;
}

/* Without overlap a service keeps its first port, which the members of a cluster rely on. */
static void choose_port(const deploy_instance *good, deploy_instance *trial)
{
    const deploy_deployment *p = trial->deployment;
    trial->port = p->ports[0];
    if (good == NULL || !trial->overlap || !deploy_ports_collide(good->port, trial->port)) {
        return;
    }
    if (p->n_ports == 2 && !deploy_ports_collide(good->port, p->ports[1])) {
        trial->port = p->ports[1];
    } else {
        trial->overlap = false;
    }
}

void app_state_begin(struct dctl *d, deploy_state *state, const deploy_instance *instance)
{
    CHASSIS_ASSERT(state->trial == NULL);
    deploy_instance *trial = deploy_copy(d, instance);
    const deploy_deployment *p = trial->deployment;
    trial->held = false;
    trial->overlap = trial->overlap && (state->good == NULL || !state->good->replicated);
    if (state->good != NULL && state->good->deployment->isolate != p->isolate) {
        trial->overlap = false; /* the data directory changes its owner */
    }
    choose_port(state->good, trial);
    if (instance->port == 0) { /* else it has run here, and a failed deployment returns to it */
        const deploy_instance *restored = app_state_find(state, p->restores);
        trial->replaced = deploy_number_of(state->good);
        /* A second rollback goes further back, not to what the first has left. */
        trial->previous = p->restores == 0   ? trial->replaced
                          : restored != NULL ? restored->previous
                                             : 0;
        if (p->restores == 0 && state->good != NULL && deploy_same(d, state->good->deployment, p)) {
            trial->previous = state->good->previous; /* a restart is nothing to take back */
        }
    }
    state->trial = trial;
    state->last_number = MAX(state->last_number, p->number);
}

/* If the list is full, the oldest deployment that the next one only repeats; else NULL. It makes room,
 * so that restarts do not displace the deployments to which a rollback returns. */
static const deploy_instance *find_surplus(struct dctl *d, const deploy_state *state)
{
    for (size_t i = state->n_kept; state->n_kept >= APP_DEPLOYMENTS_KEPT && i-- > 0;) {
        const deploy_instance *next = i == 0 ? state->good : state->kept[i - 1];
        if (next != NULL && deploy_same(d, next->deployment, state->kept[i]->deployment)) {
            return state->kept[i];
        }
    }
    return NULL;
}

void app_state_commit(struct dctl *d, deploy_state *state)
{
    deploy_instance **kept =
        chassis_arena_alloc(&d->arena, APP_DEPLOYMENTS_KEPT * sizeof(deploy_instance *));
    const char *releases[APP_RELEASES_KEPT];
    const deploy_instance *surplus = find_surplus(d, state);
    size_t n = 0, n_releases = 0;
    if (state->trial != NULL) {
        state->trial->held = false;
        releases[n_releases++] = state->trial->deployment->release;
    }
    for (size_t i = 0; i <= state->n_kept && n < APP_DEPLOYMENTS_KEPT; i++) {
        deploy_instance *old = i == 0 ? state->good : state->kept[i - 1];
        if (old == NULL || old == surplus ||
            deploy_number_of(old) == deploy_number_of(state->trial)) {
            continue;
        }
        size_t k = 0;
        while (k < n_releases && strcmp(releases[k], old->deployment->release) != 0) {
            k++;
        }
        if (k < APP_RELEASES_KEPT) {
            releases[k] = old->deployment->release;
            n_releases = MAX(n_releases, k + 1);
            kept[n++] = old;
        }
    }
    state->kept = kept;
    state->n_kept = n;
    state->good = state->trial;
    state->trial = state->prepared = NULL;
    state->secrets_changed = false;
}

void app_state_forget(deploy_state *state, uint64_t number)
{
    size_t n = 0;
    for (size_t i = 0; i < state->n_kept; i++) {
        if (deploy_number_of(state->kept[i]) != number) {
            state->kept[n++] = state->kept[i];
        }
    }
    state->n_kept = n;
}

deploy_result *app_state_conclude(struct dctl *d, deploy_state *state, uint64_t number,
                                  deploy_outcome outcome, const char *summary)
{
    deploy_result *result = DEPLOY_NEW(d, result);
    bool again = state->result != NULL && state->result->number == number;
    char **lines = NULL;
    size_t n = 0;
    deploy_add_line(d, &lines, &n, summary);
    result->number = number;
    result->outcome = outcome;
    result->summary = lines[0];
    result->interruptions =
        (again ? state->result->interruptions : 0) + (outcome == DEPLOY_OUTCOME(INTERRUPTED));
    return state->result = result;
}
