/* ScheduleService. A change answers with the schedule as this instance's store then has it. */
#include <ctype.h>

#include "base/view.h"
#include "draco/catalog/values.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/request.h"
#include "draco/rpc/rpc.h"
#include "draco/rpc/schedule_times.h"
#include "draco/rpc/schedules.h"

enum { PAGE_ROWS = 50 };

/* op->state. For List it is where the page begins. */
struct target {
    struct chassis_view tenant, name;
    bool all_tenants;
    struct draco_put_schedule *command;
};

static EXT(Schedule) *message_of(struct chassis_arena *a, const struct draco_schedule *s)
{
    EXT(Schedule) *m = EXT_NEW(a, schedule);
    m->name = draco_string(a, s->plan.name);
    m->tenant = draco_string(a, s->plan.tenant);
    m->when = draco_string(a, s->plan.when.text);
    m->request = draco_plan_request(a, &s->plan);
    m->skip_if_running = s->plan.skip_if_running;
    m->paused = s->next_ms == 0;
    m->next_run = draco_time_message(a, s->next_ms);
    m->last_run = draco_time_message(a, s->last_ms);
    m->last_execution_id = draco_string(a, s->last_execution_id);
    m->runs = s->runs;
    m->misses = s->misses;
    m->skips = s->skips;
    m->last_error = draco_string(a, s->last_error);
    return m;
}

/* NULL: the call has ended. */
static struct draco_op *begin(struct chassis_call *call, const char *tenant, const char *name)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_CLIENT);
    if (op == NULL) {
        return NULL;
    }
    struct target *t = draco_op_begin(op, sizeof *t);
    t->tenant = tenant[0] != '\0' ? chassis_view_str(tenant) : op->caller->tenant;
    t->name = chassis_view_str(name);
    op->step.visible = true;
    if (!draco_is_tenant(t->tenant)) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'tenant' must have 1 to 64 letters, digits, '.', '_' and '-'");
    } else if (!draco_caller_sees(op->caller, t->tenant)) {
        draco_op_fail(op, CHASSIS_PERMISSION_DENIED,
                      "the schedules of another tenant need the role 'operator'");
    } else {
        return op;
    }
    return NULL;
}

/* --- reading --- */

static int read_one(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const struct target *t = op->state;
    struct draco_schedule s;
    int r = draco_read_schedule(txn, t->tenant, t->name, op->arena, &s, err);
    op->answer = r == 0 ? message_of(op->arena, &s) : NULL;
    return r;
}

static void show(struct draco_op *op)
{
    if (draco_op_read(op, read_one, show)) {
        draco_op_answer(op, op->answer);
    }
}

static void on_get(struct chassis_call *call, const EXT(ScheduleName) *m)
{
    struct draco_op *op = begin(call, m->tenant, m->name);
    if (op != NULL) {
        draco_op_barrier(op, show);
    }
}

static int read_page(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const struct target *t = op->state;
    EXT(ListSchedulesResponse) *m = op->answer = EXT_NEW(op->arena, list_schedules_response);
    struct replica_key key;
    struct chassis_view from =
        t->tenant.len != 0 ? draco_name_key(&key, t->tenant, t->name) : t->tenant;
    struct chassis_view prefix = chassis_view(from.data, t->all_tenants ? 0 : t->tenant.len + 1);
    struct replica_scan s = replica_scan_begin(txn, &draco_schedules, from);
    int r = 0;
    m->schedules = chassis_arena_alloc(op->arena, PAGE_ROWS * sizeof(void *));
    for (; s.more && chassis_view_starts_with(s.key, prefix); replica_scan_next(&s)) {
        struct draco_schedule row;
        if ((r = replica_store_decode(s.table, s.key, s.value, op->arena, &row, err)) != 0) {
            break;
        }
        if (m->n_schedules == PAGE_ROWS) {
            m->next_page_token =
                chassis_arena_printf(op->arena, "%.*s/%.*s", CHASSIS_VIEW_ARG(row.plan.tenant),
                                     CHASSIS_VIEW_ARG(row.plan.name));
            break;
        }
        m->schedules[m->n_schedules++] = message_of(op->arena, &row);
    }
    return replica_scan_end(&s, r, err);
}

static void list(struct draco_op *op)
{
    if (draco_op_read(op, read_page, NULL)) {
        draco_op_answer(op, op->answer);
    }
}

/* A token is TENANT/NAME of the next schedule. */
static void on_list(struct chassis_call *call, const EXT(ListSchedulesRequest) *m)
{
    const char *slash = strchr(m->page_token, '/');
    struct draco_op *op = begin(call, m->tenant, slash != NULL ? slash + 1 : "");
    if (op == NULL) {
        return;
    }
    struct target *t = op->state;
    struct chassis_view tenant =
        chassis_view(m->page_token, slash != NULL ? (size_t)(slash - m->page_token) : 0);
    t->all_tenants = m->tenant[0] == '\0' && (op->caller->roles & DRACO_OPERATOR) != 0;
    if (m->page_token[0] != '\0' && (!draco_is_tenant(tenant) || t->name.len > DRACO_NAME_MAX)) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'page_token' is not the next_page_token of a page");
        return;
    }
    t->tenant = t->all_tenants ? tenant : t->tenant;
    draco_op_barrier(op, list);
}

/* --- Create and Put --- */

static bool is_name(struct chassis_view name)
{
    bool good = name.len != 0 && name.len <= DRACO_NAME_MAX;
    for (size_t i = 0; good && i < name.len; i++) {
        good = isalnum(name.data[i]) || name.data[i] == '.' || name.data[i] == '_' ||
               name.data[i] == '-';
    }
    return good;
}

static int check_schedule(const EXT(Schedule) *m, struct chassis_error *err)
{
    const EXT(Request) *r = m->request;
    const char *mistake = !is_name(chassis_view_str(m->name))
                              ? "'name' must have 1 to 128 letters, digits, '.', '_' and '-'"
                          : r == NULL ? "'request' is required"
                          : r->idempotency_key[0] != '\0' || r->input_digest[0] != '\0' ||
                                  r->wait_ms != 0 || r->delay[0] != '\0' || r->start_at != NULL
                              ? "the request of a schedule has no idempotency_key, input_digest, "
                                "wait_ms, delay or start_at"
                              : NULL;
    return mistake != NULL ? chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", mistake) : 0;
}

static size_t bytes_of(const EXT(Request) *r)
{
    size_t bytes = strlen(r->request_data);
    for (size_t i = 0; i < r->n_properties; i++) {
        bytes += strlen(r->properties[i]->key) + strlen(r->properties[i]->value);
    }
    return bytes;
}

static void propose_put(struct draco_op *op)
{
    const struct target *t = op->state;
    draco_op_propose_once(op, &draco_put_schedule_layout, t->command, show);
}

static void put(struct chassis_call *call, const EXT(Schedule) *m, bool replace)
{
    struct draco_op *op = begin(call, m->tenant, m->name);
    const EXT(Request) *r = m->request;
    if (op == NULL) {
        return;
    }
    struct target *t = op->state;
    t->command = chassis_arena_zalloc(op->arena, sizeof *t->command);
    t->command->replace = replace;
    struct draco_plan *p = &t->command->plan;
    if (check_schedule(m, &op->error) != 0 || r == NULL) {
        draco_op_end(op);
        return;
    }
    if (!draco_op_within(op, "properties", r->n_properties, DRACO_LIST_MAX) ||
        !draco_op_within(op, "request", bytes_of(r), DRACO_SCHEDULE_BYTES_MAX) ||
        !draco_op_json(op, "request_data", r->request_data) ||
        !draco_request_take_policy(op, r, &p->retry_policy)) {
        return;
    }
    p->name = chassis_view_str(m->name);
    p->tenant = t->tenant;
    p->user = op->caller->user;
    p->skip_if_running = m->skip_if_running;
    p->extension_id = chassis_view_str(r->extension_id);
    p->extension_version_id = chassis_view_str(r->extension_version_id);
    p->profile_name = chassis_view_str(r->profile_name);
    p->priority = chassis_view_str(r->priority);
    p->validate_only = r->validate_only;
    p->properties = draco_pairs_record(op->arena, r->properties, r->n_properties);
    p->request_data = chassis_view_str(r->request_data);
    draco_schedule_read_when(op, m->when, &p->when, propose_put);
}

static void on_create(struct chassis_call *call, const EXT(Schedule) *m)
{
    put(call, m, false);
}

static void on_put(struct chassis_call *call, const EXT(Schedule) *m)
{
    put(call, m, true);
}

/* --- Pause, Resume, Delete and Trigger --- */

static void deleted(struct draco_op *op)
{
    draco_op_answer(op, EXT_NEW(op->arena, delete_response));
}

static void change(struct chassis_call *call, const EXT(ScheduleName) *m,
                   enum draco_schedule_action action)
{
    struct draco_op *op = begin(call, m->tenant, m->name);
    if (op != NULL) {
        const struct target *t = op->state;
        draco_op_propose_once(op, &draco_change_schedule_layout,
                              &(struct draco_change_schedule){t->name, t->tenant, action},
                              action == DRACO_SCHEDULE_DELETE ? deleted : show);
    }
}

static void on_pause(struct chassis_call *call, const EXT(ScheduleName) *m)
{
    change(call, m, DRACO_SCHEDULE_PAUSE);
}

static void on_resume(struct chassis_call *call, const EXT(ScheduleName) *m)
{
    change(call, m, DRACO_SCHEDULE_RESUME);
}

static void on_delete(struct chassis_call *call, const EXT(ScheduleName) *m)
{
    change(call, m, DRACO_SCHEDULE_DELETE);
}

static void trigger(struct draco_op *op)
{
    const struct target *t = op->state;
    draco_schedules_run(op, t->tenant, t->name, 0);
}

static void on_trigger(struct chassis_call *call, const EXT(ScheduleName) *m)
{
    struct draco_op *op = begin(call, m->tenant, m->name);
    if (op != NULL) {
        draco_op_barrier(op, trigger);
    }
}

struct chassis_service draco_schedule_service(struct replica *replica)
{
    static const struct extensions_schedule_service_handlers handlers = {
        .create = on_create,
        .put = on_put,
        .get = on_get,
        .list = on_list,
        .pause = on_pause,
        .resume = on_resume,
        .trigger = on_trigger,
        .delete = on_delete,
    };
    static const struct chassis_method_options options[] = {
        {"Create", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Put", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Get", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"List", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Pause", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Resume", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Trigger", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"Delete", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = extensions_schedule_service_service(&handlers, replica);
    service.options = options;
    return service;
}
