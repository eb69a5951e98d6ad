/* What became of an update, as a tree and as events: see follower.h. */
#include <chassis/uuid.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "apps/apps.h"
#include "base/backoff.h"
#include "catalyst/event.h"
#include "follower.h"
#include "member/member.h"
#include "pause.h"

enum { EVENTS_MAX = 16, SEND_MS = 5000, PAUSE_RUNS_MAX = 16 };

static void add_service(struct dctl *d, struct dctl_node *list, const deploy_deployment *wanted,
                        uint64_t number)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *row = dctl_add(list, NULL, dctl_map(a));
    deploy_state *state = NULL;
    app_state_read(d, wanted->service, &state, &(struct chassis_error){0});
    const deploy_result *result = state != NULL ? state->result : NULL;
    dctl_add_text(a, row, "service", wanted->service);
    dctl_add_text(a, row, "release", deploy_release_name(d, wanted));
    dctl_add_text(a, row, "running",
                  state != NULL && state->good != NULL && app_unit_is_up(d, state->good)
                      ? deploy_release_name(d, state->good->deployment)
                      : NULL);
    if (result == NULL || result->number != number) {
        return;
    }
    dctl_add_text(a, row, "trial", deploy_outcome_word(result->outcome));
    dctl_add_text(a, row, "summary", result->summary);
    struct dctl_node *details = dctl_add(row, "details", dctl_list(a));
    for (size_t i = 0; i < result->n_details; i++) {
        dctl_add_text(a, details, NULL, result->details[i]);
    }
}

struct dctl_node *follower_describe(struct dctl *d, const struct follower_source *source,
                                    const struct follower_state *state)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = dctl_map(a);
    dctl_add_text(a, map, "machine", machine_own_name(d));
    dctl_add_text(a, map, "environment", source->environment);
    dctl_add_text(a, map, "url", source->url);
    dctl_add_u64(a, map, "update", state->update.number);
    dctl_add_text(a, map, "state", state->update.number != 0 ? follower_phase_word(state) : "none");
    dctl_add_text(a, map, "failure", state->failure);
    dctl_add_text(a, map, "refusal", state->refusal);
    struct dctl_node *list = dctl_add(map, "services", dctl_list(a));
    for (size_t i = 0; i < state->update.n_deployments; i++) {
        add_service(d, list, state->update.deployments[i], state->deployment);
    }
    return map;
}

static bool has_catalyst(void)
{
    return access(MACHINE_ETC "/catalyst.yaml", F_OK) == 0;
}

/* The event is kept in protobuf's JSON. It gets its id now, so that one that is sent twice can be
 * recognised. */
void follower_add_event(struct dctl *d, const struct follower_source *source,
                        struct follower_state *state, const char *what)
{
    struct chassis_arena *a = &d->arena;
    char id[CHASSIS_UUID_SIZE];
    size_t n = 0;
    if (!has_catalyst()) {
        return;
    }
    for (const struct dctl_node *e = state->events->first; e != NULL; e = e->next) {
        n++;
    }
    if (n >= EVENTS_MAX) {
        state->events->first = state->events->first->next;
    }
    chassis_uuid(id);
    struct dctl_node *event = dctl_add(state->events, NULL, dctl_map(a));
    dctl_add_text(a, event, "spec_version", "1.0");
    dctl_add_text(a, event, "id", id);
    dctl_add_text(a, event, "source", "/dctl/pull");
    dctl_add_text(a, event, "type", MACHINE_TEXT(d, "draft.update.%s", what));
    struct dctl_node *attributes = dctl_add(event, "attributes", dctl_map(a));
    dctl_add_text(a, dctl_add(attributes, "subject", dctl_map(a)), "ce_string",
                  machine_own_name(d));
    dctl_add_text(a, dctl_add(attributes, "datacontenttype", dctl_map(a)), "ce_string",
                  "application/json");
    dctl_add_text(a, event, "text_data", dctl_json_text(a, follower_describe(d, source, state)));
}

/* A machine of a platform calls with its certificate, a board without TLS on loopback. */
int follower_connect_to_catalyst(struct dctl *d, struct chassis_error *err)
{
    d->timeout_ms = SEND_MS;
    if (access(MACHINE_ENV, F_OK) == 0) {
        int rc = machine_call_as_self(d, err);
        return rc != 0 ? rc : dctl_client_switch(d, "catalyst", err);
    }
    machine_call_with(d, NULL, NULL);
    return dctl_connect(d, &events_event_service_publish_method, err) ? 0 : dctl_code_of(err);
}

static int send_event(struct dctl *d, const struct dctl_node *node, struct chassis_error *err)
{
    Draft__Events__V1__PublishRequest req = DRAFT__EVENTS__V1__PUBLISH_REQUEST__INIT;
    Core__MessageBroker__Actors__V1__CloudEventBatch batch =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT_BATCH__INIT;
    Draft__Events__V1__PublishResponse *res;
    void *message;
    if (dctl_message_parse(d, &core__message_broker__actors__v1__cloud_event__descriptor,
                           chassis_view_str(dctl_json_text(&d->arena, node)), &message, err) != 0) {
        return dctl_code_of(err);
    }
    cloud_event *event = message;
    batch.events = &event;
    batch.n_events = 1;
    req.batch = &batch;
    if (DCTL_WRITE(d, events_event_service_publish, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    return res->n_refusals == 0
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s", res->refusals[0]->text);
}

void follower_send_events(struct dctl *d, struct follower_state *state,
                          const struct chassis_error *reported)
{
    struct chassis_error err = {0};
    const struct dctl_node *first = state->events->first;
    if (first == NULL) {
        return;
    }
    int rc = follower_connect_to_catalyst(d, &err);
    while (rc == 0 && state->events->first != NULL) {
        rc = send_event(d, state->events->first, &err);
        state->events->first = rc == 0 ? state->events->first->next : state->events->first;
    }
    if (rc != 0) {
        dctl_printf(d->err, "dctl: the next pull sends the event again: %s\n",
                    chassis_error_text(&err));
    }
    if (state->events->first == NULL) {
        state->events = dctl_list(&d->arena);
    }
    if (state->events->first != first && follower_state_write(d, state, &err) != 0 &&
        strstr(reported->text, err.text) == NULL) {
        dctl_printf(d->err, "dctl: %s\n", chassis_error_text(&err));
    }
}

/* A link that is down is normal for a board, and is tried again at the next run. */
static bool is_refusal(int code)
{
    return code != 0 && code != CHASSIS_UNAVAILABLE && code != CHASSIS_CANCELLED &&
           code != CHASSIS_BUSY;
}

/* Each refusal doubles the pause, but the clock is looked at in every run. */
void follower_note_refusal(struct dctl *d, const struct follower_source *source,
                           struct follower_state *state, bool postponed,
                           const struct chassis_error *err)
{
    struct chassis_buf plain = {0};
    dctl_write_plain(chassis_view_str(is_refusal(err->code) ? chassis_error_text(err) : ""), false,
                     &plain);
    const char *refusal = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(plain));
    chassis_buf_fini(&plain);
    if (err->code == 0 || postponed) {
        unlink(FOLLOWER_PAUSE);
    } else if (is_refusal(err->code)) {
        uint64_t refusals = MIN(pause_read(d).refusals, (uint64_t)PAUSE_RUNS_MAX);
        uint64_t period = backoff_ceiling(1, PAUSE_RUNS_MAX, (unsigned)refusals);
        pause_write(d, (struct pause){refusals + 1, period - 1});
    } else {
        return;
    }
    if (strcmp(refusal, state->refusal) == 0) {
        return;
    }
    state->refusal = refusal;
    if (err->code != 0) {
        follower_add_event(d, source, state, "refused");
    }
    follower_state_write(d, state, &(struct chassis_error){0}); /* the disk may be the cause */
}
