#include "draco/executions/model.h"

#include "base/hash.h"
#include "draco/catalog/catalog.h"
#include "draco/executions/limits.h"
#include "draco/executions/owed.h"
#include "draco/executions/same_json.h"
#include "draco/executions/schedules.h"
#include "draco/executions/stopping.h"
#include "draco/executions/stores.h"

enum { PART_BYTES = 2048 }; /* about what a job needs for itself, an object or a service */

static const struct chassis_view no_message = {NULL, 0};

static int refuse(struct replica_change *change, const struct chassis_error *err)
{
    return replica_change_refuse(change, err->code, "%s", err->text);
}

int draco_command_begin(struct draco_edit *x, struct replica_change *change,
                        struct chassis_view text)
{
    struct chassis_error err;
    struct draco_id id;
    draco_edit_begin(x, change);
    if (draco_id_parse(text, &id) && draco_edit_open(x, draco_id_key(&id)) &&
        chassis_view_eq(x->e.now.id, text)) {
        return 0;
    }
    draco_no_execution(text, &err);
    return refuse(change, &err);
}

int draco_command_finish(struct draco_edit *x)
{
    draco_edit_save(x, true);
    draco_edit_end(x);
    return replica_change_reply(x->change, &x->e);
}

int draco_command_cannot_follow(struct draco_edit *x, uint32_t status)
{
    return replica_change_refuse(x->change, CHASSIS_FAILED_PRECONDITION,
                                 "[E112]: the %sexecution is %s and cannot become %s",
                                 x->e.policy.direct ? "direct " : "",
                                 draco_status_name(x->e.now.status), draco_status_name(status));
}

static int check_room(struct draco_edit *x)
{
    const struct draco_totals *t = &x->totals;
    if (t->pending + t->low + t->normal + t->high + t->delayed < DRACO_WAITING_MAX) {
        return 0;
    }
    return replica_change_refuse(
        x->change, CHASSIS_RESOURCE_EXHAUSTED,
        "the limit of %d waiting executions is reached: start more agents, or try again later",
        DRACO_WAITING_MAX);
}

enum admission { CREATES = 1, WAITS = 2, STARTS = 4 };

/* Whether the limits of the extension and the tenant allow all that the bits of `what` name. */
static int admit(struct draco_edit *x, const struct draco_id *id, unsigned what)
{
    struct chassis_error err;
    if (!draco_any_limits(x->change->txn)) {
        return 0;
    }
    const struct draco_scope scopes[] = {
        draco_change_scope(x->change, DRACO_OF_EXTENSION, id->extension),
        draco_change_scope(x->change, DRACO_OF_TENANT, id->tenant),
    };
    for (const struct draco_scope *s = scopes; s < scopes + 2; s++) {
        if (((what & CREATES) != 0 && draco_scope_may_create(s, x->totals.time_ms, &err) != 0) ||
            ((what & WAITS) != 0 && draco_scope_may_wait(s, &err) != 0) ||
            ((what & STARTS) != 0 && draco_scope_may_start(s, x->totals.time_ms, &err) != 0)) {
            return refuse(x->change, &err);
        }
    }
    return 0;
}

static void start(struct draco_edit *x)
{
    x->e.delayed = x->e.start_ms > (x->change->time_in_doubt ? 0 : x->totals.time_ms);
    x->e.resume_ms = x->e.delayed ? x->e.start_ms : 0;
    x->e.start_ms = 0;
    draco_edit_move(x, x->e.policy.direct ? DRACO_DIRECT : DRACO_QUEUED, no_message);
}

/* --- create --- */

static uint64_t hash_of(const struct record_layout *layout, uint32_t version, const void *record,
                        uint64_t *bytes)
{
    struct chassis_buf encoded = {0};
    record_encode(layout, version, record, &encoded);
    uint64_t hash = chassis_fnv1a(encoded.data, encoded.len);
    *bytes += encoded.len;
    chassis_buf_fini(&encoded);
    return hash;
}

/* It must not change with the cluster's version. */
static uint64_t request_hash(struct draco_create c)
{
    uint64_t bytes = 0;
    c.key.len = c.user.len = c.request.node.len = 0;
    return hash_of(&draco_create_layout, 1, &c, &bytes);
}

static void set_retry_policy(struct draco_policy *p, const struct draco_profile *profile,
                             const struct draco_retry_policy *own)
{
    p->attempts = own->attempts != 0 ? own->attempts : profile->attempts;
    p->pause_s = own->pause_s != 0 ? own->pause_s : profile->pause_s;
    p->backoff = own->backoff != 0 ? own->backoff : profile->backoff;
    p->pause_max_s = own->pause_max_s != 0 ? own->pause_max_s : profile->pause_max_s;
    p->retry_jitter = own->retry_jitter != 0 ? own->retry_jitter : profile->retry_jitter;
    p->retry_failures = own->retry_failures || profile->retry_failures;
}

/* It may write, and then `t` is no longer valid. */
static struct draco_policy define(struct replica_change *change, const struct draco_create *c,
                                  const struct draco_target *t)
{
    struct draco_definition d = {t->profile.object_provider, t->profile.extension_settings,
                                 t->version.input_objects, t->version.output_objects,
                                 .services = t->version.services};
    draco_stores_choose(c->store_rules, t, &d);
    const struct draco_object *inputs = d.inputs.items, *outputs = d.outputs.items;
    const struct draco_pair *properties = c->request.properties.items;
    struct draco_policy p = {
        .model = t->profile.model,
        .direct = t->profile.direct,
        .validate_only = c->validate_only,
        .hooks = d.services.n != 0,
        .max_running = t->profile.direct ? 0 : t->profile.max_running,
        .attempt_s = t->version.expiration_s,
        .direct_s = t->profile.direct_token_s,
        .keep_s = t->version.keep_s,
        .adapter = chassis_arena_copy(&change->arena, t->profile.adapter),
        .share_logs = t->profile.share_logs,
        .job_bytes = c->request.request_data.len +
                     PART_BYTES * (1 + d.inputs.n + d.outputs.n + d.services.n),
    };
    set_retry_policy(&p, &t->profile, &c->request.retry_policy);
    for (size_t i = 0; i < d.inputs.n; i++) {
        p.required |= (uint64_t)inputs[i].is_required << i;
    }
    for (size_t i = 0; i < d.outputs.n; i++) {
        p.required_outputs |= (uint64_t)outputs[i].is_required << i;
    }
    for (size_t i = 0; i < c->request.properties.n; i++) {
        p.job_bytes += properties[i].key.len + properties[i].value.len;
    }
    struct replica_key key;
    struct draco_definition stored;
    p.definition = hash_of(&draco_definition_layout, change->version, &d, &p.job_bytes);
    draco_definition_key(&key, t->version.id, p.definition);
    if (!replica_change_get(change, &draco_definitions, replica_key_view(&key), false, &stored)) {
        replica_change_put(change, &draco_definitions, replica_key_view(&key), &d);
    }
    return p;
}

/* A direct execution cannot wait in the queue. So what would keep it there refuses it. */
static int check_create(struct draco_edit *x, const struct draco_create *c,
                        const struct draco_target *t, struct draco_schedule *ret_schedule)
{
    struct chassis_error err;
    if (c->schedule.len != 0 && draco_schedule_check_run(x, c, t, ret_schedule, &err) != 0) {
        return refuse(x->change, &err);
    }
    if (t->profile.direct && (c->request.delay_s != 0 || c->request.start_ms != 0)) {
        return replica_change_refuse(x->change, CHASSIS_FAILED_PRECONDITION,
                                     "an execution in Direct mode cannot be delayed");
    }
    bool starts = t->profile.direct && t->version.input_objects.n == 0;
    int r = check_room(x);
    return r != 0 ? r
                  : admit(x, &(struct draco_id){.extension = t->extension.id, .tenant = c->tenant},
                          CREATES | (starts ? STARTS : WAITS));
}

static int create(struct draco_edit *x, const struct draco_create *c)
{
    struct replica_change *change = x->change;
    const struct draco_wanted wanted = {c->extension_id, c->extension_version_id, c->profile_name,
                                        c->priority, c->validate_only};
    struct chassis_error err = {0};
    struct draco_schedule schedule;
    struct draco_target t;
    struct replica_key key;
    int r = draco_catalog_target(change->txn, &wanted, &change->arena, &t, &err);
    if (r != 0 && chassis_status_class(r) == CHASSIS_CLASS_FATAL) {
        replica_change_damaged("%s", err.text);
    }
    r = r != 0 ? refuse(change, &err) : check_create(x, c, &t, &schedule);
    if (r != 0) {
        return r;
    }
    struct draco_id id = {
        .extension = t.extension.id, .version = t.version.id, .tenant = c->tenant};
    memcpy(id.key, c->key.data, sizeof id.key);
    draco_id_print(&id, &change->arena);
    x->e.now = (struct draco_summary){
        .id = id.text,
        .profile = chassis_arena_copy(&change->arena, t.profile.name),
        .user = c->user,
        .priority = t.priority,
        .has_properties = c->request.properties.n != 0,
        .schedule = c->schedule,
    };
    x->id = draco_id_of(&x->e.now);
    x->e.created_ms = x->totals.time_ms;
    x->e.start_ms = c->request.delay_s != 0
                        ? x->totals.time_ms + UINT64_C(1000) * c->request.delay_s
                        : c->request.start_ms;
    x->e.policy = define(change, c, &t);
    replica_change_put(change, &draco_requests, c->key, &c->request);
    replica_change_put(change, &draco_tenants, draco_name_key(&key, c->tenant, c->key),
                       &(struct replica_counter){0});
    if (t.version.input_objects.n != 0 && c->schedule.len == 0) {
        draco_edit_move(x, DRACO_PENDING, no_message);
    } else {
        start(x);
    }
    if (c->schedule.len != 0) {
        draco_schedule_note_run(x, c, &schedule);
    }
    return draco_command_finish(x);
}

static bool differs_only_in_form(const struct replica_change *change, struct draco_create c,
                                 const struct draco_request *first, uint64_t first_hash)
{
    struct chassis_view data = c.request.request_data;
    c.request.request_data = first->request_data;
    return change->version >= DRACO_VERSION_7 && request_hash(c) == first_hash &&
           draco_same_json(data, first->request_data);
}

static int apply_create(struct replica_change *change, const void *command)
{
    const struct draco_create *c = command;
    struct draco_request other;
    struct draco_edit x;
    draco_edit_begin(&x, change);
    if (c->key.len != DRACO_KEY_LEN || c->tenant.len == 0 ||
        replica_change_get(change, &draco_requests, c->key, false, &other)) {
        return replica_change_refuse(change, CHASSIS_ABORTED,
                                     "the new id cannot be used: try again");
    }
    if (c->request.idempotency_key.len == 0) {
        return create(&x, c);
    }
    struct draco_original own = {c->key, request_hash(*c)}, first;
    struct replica_key room;
    struct chassis_view key = draco_name_key(&room, c->tenant, c->request.idempotency_key);
    if (!replica_change_get(change, &draco_idempotency, key, false, &first)) {
        int r = create(&x, c);
        if (r == 0) {
            replica_change_put(change, &draco_idempotency, key, &own);
        }
        return r;
    }
    if (!draco_edit_open(&x, first.key) ||
        !replica_change_get(change, &draco_requests, first.key, false, &other)) {
        replica_change_damaged("an idempotency key has no execution");
    }
    if (first.hash != own.hash && !differs_only_in_form(change, *c, &other, first.hash)) {
        return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS,
                                     "[E117]: idempotency key '%.*s' was used for another request",
                                     CHASSIS_VIEW_ARG(c->request.idempotency_key));
    }
    if (other.input_digest.len != 0 && c->request.input_digest.len != 0 &&
        !chassis_view_eq(other.input_digest, c->request.input_digest)) {
        return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS,
                                     "[E117]: idempotency key '%.*s' was used with other inputs",
                                     CHASSIS_VIEW_ARG(c->request.idempotency_key));
    }
    return replica_change_reply(change, &x.e);
}

/* --- continue, cancel, retry, promote, delete --- */

/* While required inputs are missing, it notes the others and stays pending. */
static int apply_continue(struct replica_change *change, const void *command)
{
    const struct draco_continue *c = command;
    struct chassis_error err;
    struct draco_edit x;
    int r = draco_command_begin(&x, change, c->execution_id);
    if (r != 0 || draco_check_pending(&x.e, &err) != 0) {
        return r != 0 ? r : refuse(change, &err);
    }
    bool news = (c->inputs & ~x.e.inputs) != 0;
    x.e.inputs |= c->inputs;
    if ((x.e.policy.required & ~x.e.inputs) == 0) {
        if (x.e.policy.direct && (r = admit(&x, &x.id, STARTS)) != 0) {
            return r;
        }
        start(&x);
    } else if (!news) {
        return replica_change_reply(change, &x.e);
    }
    return draco_command_finish(&x);
}

static int apply_cancel(struct replica_change *change, const void *command)
{
    const struct draco_cancel *c = command;
    struct draco_edit x;
    int r = draco_command_begin(&x, change, c->execution_id);
    if (r != 0) {
        return r;
    }
    if (draco_has_ended(x.e.now.status)) {
        return x.e.now.status == DRACO_CANCELED ? replica_change_reply(change, &x.e)
                                                : draco_command_cannot_follow(&x, DRACO_CANCELED);
    }
    draco_stopping_begin(&x);
    draco_edit_move(&x, DRACO_CANCELED, no_message);
    return draco_command_finish(&x);
}

static int apply_retry(struct replica_change *change, const void *command)
{
    const struct draco_retry *c = command;
    struct draco_edit x;
    int r = draco_command_begin(&x, change, c->execution_id);
    r = r == 0 ? check_room(&x) : r;
    if (r != 0) {
        return r;
    }
    if (x.e.policy.direct ||
        (x.e.now.status != DRACO_FAILED && x.e.now.status != DRACO_TIMED_OUT)) {
        return draco_command_cannot_follow(&x, DRACO_QUEUED);
    }
    if ((x.e.policy.required & ~x.e.inputs) != 0) {
        return replica_change_refuse(
            change, CHASSIS_INVALID_ARGUMENT,
            "[E114]: required objects were never provided: create a new execution");
    }
    if ((r = admit(&x, &x.id, WAITS)) != 0) {
        return r;
    }
    x.e.spent = x.e.returns = 0;
    start(&x);
    return draco_command_finish(&x);
}

static int apply_promote(struct replica_change *change, const void *command)
{
    const struct draco_promote *c = command;
    struct draco_edit x;
    int r = draco_command_begin(&x, change, c->execution_id);
    if (r != 0) {
        return r;
    }
    if (x.e.now.status != DRACO_QUEUED) {
        return replica_change_refuse(
            change, CHASSIS_FAILED_PRECONDITION,
            "[E112]: the execution is %s: only a Queued one can be promoted",
            draco_status_name(x.e.now.status));
    }
    if (x.e.resume_ms == 0) {
        return replica_change_reply(change, &x.e);
    }
    draco_edit_resume(&x);
    return draco_command_finish(&x);
}

/* One that waits for inputs is canceled first, so that watchers and subscribers see an end. */
static int apply_delete(struct replica_change *change, const void *command)
{
    const struct draco_delete *c = command;
    struct draco_edit x;
    int r = draco_command_begin(&x, change, c->execution_id);
    if (r != 0) {
        return r;
    }
    if (x.e.now.status == DRACO_PENDING) {
        draco_edit_move(&x, DRACO_CANCELED, chassis_view_str("it was deleted"));
        draco_edit_save(&x, true);
    } else if (!draco_has_ended(x.e.now.status)) {
        return replica_change_refuse(change, CHASSIS_FAILED_PRECONDITION,
                                     "[E112]: the execution is %s: cancel it before you delete it",
                                     draco_status_name(x.e.now.status));
    } else if ((x.e.policy.hooks || draco_has_adapter(&x.e.policy)) && draco_owed_any(&x)) {
        return replica_change_refuse(
            change, CHASSIS_FAILED_PRECONDITION,
            "[E112]: the services of the execution have not heard of its end yet: try again later");
    }
    draco_edit_remove(&x);
    draco_edit_end(&x);
    return 0;
}

static enum chassis_frees later(const void *command)
{
    return CHASSIS_FREES_LATER;
}

/* A full store gets room only from executions that end. Their results take room first. */
static enum chassis_frees eventually(const void *command)
{
    return CHASSIS_FREES_EVENTUALLY;
}

/* The log can wait for room. What the attempt needs for its end cannot. */
static enum chassis_frees unless_only_log(const void *command)
{
    const struct draco_report *c = command;
    bool needed = c->status != 0 || c->deadline_ms != 0 || c->outputs != 0 ||
                  c->result_data.len != 0 || c->validation_errors.n != 0;
    return c->log.len != 0 && !needed ? CHASSIS_FREES_NOTHING : CHASSIS_FREES_EVENTUALLY;
}

const struct replica_command draco_execution_commands[] = {
    {&draco_create_layout, apply_create, .result = &draco_execution_layout},
    {&draco_report_layout, draco_apply_report, &draco_execution_layout, .frees = unless_only_log},
    {&draco_take_layout, draco_apply_take, &draco_taken_layout, .frees = eventually},
    {&draco_continue_layout, apply_continue, .result = &draco_execution_layout},
    {&draco_cancel_layout, apply_cancel, &draco_execution_layout, .frees = later},
    {&draco_retry_layout, apply_retry, .result = &draco_execution_layout},
    {&draco_promote_layout, apply_promote, &draco_execution_layout, .frees = eventually},
    {&draco_delete_layout, apply_delete, .frees = later},
    {0},
};
