/* One run of the timer: the checks, the state that the machines share, and the message. */
#include <inttypes.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/view.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "member/member.h"
#include "notify.h"
#include "os/files.h"
#include "status/status.h"

#define KV(name) Core__Registry__KeyValue__V1__##name
#define KEY      "platform"
#define KIND     "type.googleapis.com/draft.machines.v1.Notifications"
/* The revision that it is based on, then JSON. In memory, because a full disk must be reported once. */
#define OWN_COPY "/run/draft-notify.state"

enum { CALL_MS = 5000, SENDING_S = 90 }; /* after which the sender is taken for dead */

struct store {
    notify_state state;
    bool shared;        /* Blueprint answers */
    uint64_t revision;  /* of its record */
    const char *stored; /* the JSON of that */
};

/* A machine of a platform calls with its certificate, a board without TLS on loopback. */
static int connect_to_blueprint(struct dctl *d, struct chassis_error *err)
{
    d->timeout_ms = CALL_MS;
    if (access(MACHINE_ENV, F_OK) == 0) {
        return machine_call_as(d, NULL, err);
    }
    machine_call_with(d, NULL, NULL);
    return dctl_connect(d, NULL, err) ? 0 : dctl_code_of(err);
}

/* --- the state --- */

static const char *json_of(struct dctl *d, const notify_state *state)
{
    struct chassis_buf json = {0};
    (void)chassis_to_json(state, &json, NULL);
    return chassis_arena_text(&d->arena, chassis_arena_take(&d->arena, &json));
}

static void read_shared(struct dctl *d, struct store *s)
{
    KV(GetRequest) req = CORE__REGISTRY__KEY_VALUE__V1__GET_REQUEST__INIT;
    KV(GetResponse) * res;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    struct chassis_error ignored = {0}; /* a finding says why */
    notify_state *state;
    kind.type_url = MACHINE_TEXT(d, KIND);
    req.key = MACHINE_TEXT(d, KEY);
    req.value = &kind;
    if (connect_to_blueprint(d, &ignored) != 0) {
        return;
    }
    int rc = DCTL_READ(d, key_value_get, &req, &res, &ignored);
    s->shared = rc == 0 || rc == CHASSIS_NOT_FOUND;
    if (rc != 0 || res->value == NULL || res->meta == NULL) {
        return;
    }
    s->revision = res->meta->revision;
    struct chassis_view bytes = chassis_view(res->value->value.data, res->value->value.len);
    if (draft__machines__v1__notifications__decode(bytes, &d->arena, &state, &ignored) == 0) {
        s->state = *state;
    }
}

static struct store load(struct dctl *d)
{
    struct store s = {.state = DRAFT__MACHINES__V1__NOTIFICATIONS__INIT};
    const char *text = host_read(d, OWN_COPY, NULL);
    notify_state *own;
    read_shared(d, &s);
    s.stored = json_of(d, &s.state);
    char *json;
    uint64_t based_on = strtoull(text != NULL ? text : "", &json, 10);
    if (text == NULL || draft__machines__v1__notifications__from_json(chassis_view_str(json),
                                                                      &d->arena, &own, NULL) != 0) {
        return s;
    }
    /* A Blueprint that is full answers with its old record, and takes no newer one. */
    if (!s.shared || (own->unshared && based_on == s.revision)) {
        s.state = *own;
        s.revision = based_on;
    } else if (own->unshared) {
        notify_merge(&s.state, own, &d->arena);
    }
    return s;
}

static int write_shared(struct dctl *d, struct store *s, const notify_state *state)
{
    KV(SetRequest) req = CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST__INIT;
    KV(SetResponse) * res;
    Google__Protobuf__Any value = GOOGLE__PROTOBUF__ANY__INIT;
    struct chassis_buf bytes = {0};
    struct chassis_error ignored = {0};
    chassis_encode(state, &bytes);
    value.type_url = MACHINE_TEXT(d, KIND);
    value.value = (ProtobufCBinaryData){bytes.len, bytes.data};
    req.key = MACHINE_TEXT(d, KEY);
    req.value = &value;
    req._expected_revision_case =
        CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
    req.expected_revision = s->revision;
    int rc = DCTL_CALL(d, key_value_set, dctl_request_id(d), &req, &res, &ignored);
    chassis_buf_fini(&bytes);
    if (rc == 0 && res->meta != NULL) {
        s->revision = res->meta->revision;
        s->stored = json_of(d, state);
    }
    return rc;
}

/* False if another machine has changed the record first. */
static bool save(struct dctl *d, struct store *s, notify_state state)
{
    struct chassis_error err = {0};
    state.unshared = false;
    if (s->shared && strcmp(json_of(d, &state), s->stored) != 0) {
        int rc = write_shared(d, s, &state);
        if (rc == CHASSIS_ABORTED) {
            return false;
        }
        s->shared = rc == 0;
    }
    state.unshared = !s->shared;
    const char *text = MACHINE_TEXT(d, "%" PRIu64 "\n%s", s->revision, json_of(d, &state));
    if (host_write(OWN_COPY, chassis_view_str(text), 0600, false, &err) != 0) {
        dctl_printf(d->err, "dctl: %s\n", chassis_error_text(&err));
    }
    return true;
}

void notify_forget_failure(struct dctl *d)
{
    struct store s = load(d);
    if (s.state.failure[0] != '\0' && strcmp(s.state.sender, machine_own_name(d)) == 0) {
        s.state.sender = s.state.failure = chassis_arena_strdup(&d->arena, "");
        (void)save(d, &s, s.state);
    }
}

/* --- the run --- */

static int report_changes(struct dctl *d, const notify_settings *settings,
                          const struct survey_report *report, struct chassis_error *err)
{
    struct store s = load(d);
    const char *machine = machine_own_name(d);
    uint64_t now_s = (uint64_t)time(NULL), sending_s = s.state.sending_s;
    if (s.shared && now_s < sending_s + SENDING_S && sending_s < now_s + SENDING_S) {
        return 0;
    }
    struct notify_plan plan = notify_plan(settings, &s.state, report, &d->arena);
    if (plan.n_begun + plan.n_ended != 0) {
        plan.unsent.sender = MACHINE_TEXT(d, "%s", machine);
        plan.unsent.sending_s = now_s;
        if (!save(d, &s, plan.unsent)) {
            return 0;
        }
        if (notify_send(d, settings, machine, &plan, err) != 0) {
            plan.unsent.sending_s = 0;
            plan.unsent.failure = MACHINE_TEXT(d, "%s", chassis_error_text(err));
            (void)save(d, &s, plan.unsent);
            return dctl_code_of(err);
        }
        dctl_printf(d->out, "sent: %zu begun, %zu ended\n", plan.n_begun, plan.n_ended);
        plan.sent.sender = plan.sent.failure = chassis_arena_strdup(&d->arena, "");
    }
    plan.sent.sending_s = 0;
    (void)save(d, &s, plan.sent);
    return 0;
}

static const char **list_of(struct dctl *d, char *const *items, size_t n, const char *last)
{
    const char **list = chassis_arena_zalloc(&d->arena, (n + 2) * sizeof *list);
    for (size_t i = 0; i < n; i++) {
        list[i] = items[i];
    }
    list[n] = last;
    return list;
}

static int open_survey(struct dctl *d, const notify_settings *settings, struct survey **ret_survey,
                       struct chassis_error *err)
{
    struct survey_options options;
    if (connect_to_blueprint(d, err) != 0 || dctl_survey_options(d, &options, err) != 0) {
        return dctl_code_of(err);
    }
    options.expected = list_of(d, settings->expect, settings->n_expect, NULL);
    options.timeout_ms = CALL_MS;
    chassis_os_files_raise();
    return survey_new(&options, ret_survey, err);
}

int notify_run(struct dctl *d, const notify_settings *settings, struct chassis_error *err)
{
    struct chassis_error why = {0};
    struct survey *survey = NULL;
    const struct survey_finding unchecked = {.id = "unchecked/notify",
                                             .error = true,
                                             .text = "This machine cannot check the platform",
                                             .reason = why.text,
                                             .address = "",
                                             .command = "",
                                             .advice = "",
                                             .cause = ""};
    const struct survey_report blind = {.time_ns = (uint64_t)time(NULL) * SURVEY_SECOND_NS,
                                        .findings = &unchecked,
                                        .n_findings = 1,
                                        .unchecked = (const char *const[]){"blueprint"},
                                        .n_unchecked = 1};
    const struct survey_report *whole =
        open_survey(d, settings, &survey, &why) == 0 ? survey_get(survey) : NULL;
    /* A message that deliveries fail could arrive only when it is no longer true. */
    const char **ignored = list_of(d, settings->ignore, settings->n_ignore, "notify-failed");
    struct survey_report report = dctl_survey_without(d, whole != NULL ? whole : &blind, ignored);
    int rc = report_changes(d, settings, &report, err);
    survey_release(whole);
    survey_free(survey);
    int heartbeat_rc = notify_heartbeat(settings, rc == 0 ? err : &why);
    return rc != 0 ? rc : heartbeat_rc;
}
