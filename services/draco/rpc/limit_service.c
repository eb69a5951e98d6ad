/* LimitService. */
#include "base/json_text.h"
#include "base/view.h"
#include "draco/catalog/model.h"
#include "draco/executions/limits.h"
#include "draco/node/node.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/rpc.h"

enum { PAGE_ROWS = 200, SCANNED_ROWS = 2000 };

#define PRESENT(field) DRAFT__EXTENSIONS__V1__LIMITS___##field##_##field

/* --- messages --- */

static char *allowance_text(struct chassis_arena *arena, struct draco_allowance a)
{
    static const struct {
        uint32_t seconds;
        char letter;
    } units[] = {{86400, 'd'}, {3600, 'h'}, {60, 'm'}, {1, 's'}};
    size_t i = 0;
    while (a.period_s % units[i].seconds != 0) {
        i++;
    }
    return chassis_arena_printf(arena, "%u/%u%c", a.n, a.period_s / units[i].seconds,
                                units[i].letter);
}

/* "100/1m" or "100/m". Empty and "0" are no limit. */
static int take_allowance(struct draco_op *op, const char *field, const char *text,
                          struct draco_allowance *ret_allowance)
{
    size_t digits = strcspn(text, "/");
    const char *period = text[digits] == '/' ? text + digits + 1 : "";
    uint64_t n = 0;
    if (text[0] == '\0' || strcmp(text, "0") == 0) {
        return 0;
    }
    uint32_t seconds = draco_period_parse(
        strlen(period) == 1 ? chassis_arena_printf(op->arena, "1%s", period) : period);
    if (!text_parse_u64(chassis_view(text, digits), UINT32_MAX, &n) || n == 0 || seconds == 0 ||
        seconds > DRACO_DELAY_MAX_S) {
        return chassis_error_set(
            &op->error, CHASSIS_INVALID_ARGUMENT,
            "'%s' must be a number and a period from 1s to 366d, such as 100/1m, or 0 for no limit",
            field);
    }
    *ret_allowance = (struct draco_allowance){(uint32_t)n, seconds};
    return 0;
}

/* What is not limited is absent. */
static void show_limits(struct chassis_arena *arena, const struct draco_limits *l, EXT(Limits) *m)
{
    if (l->paused) {
        m->_paused_case = PRESENT(PAUSED);
        m->paused = true;
    }
    if (l->max_running != 0) {
        m->_max_running_case = PRESENT(MAX_RUNNING);
        m->max_running = l->max_running;
    }
    if (l->max_waiting != 0) {
        m->_max_waiting_case = PRESENT(MAX_WAITING);
        m->max_waiting = l->max_waiting;
    }
    if (l->rate.n != 0) {
        m->_rate_case = PRESENT(RATE);
        m->rate = allowance_text(arena, l->rate);
    }
    if (l->quota.n != 0) {
        m->_quota_case = PRESENT(QUOTA);
        m->quota = allowance_text(arena, l->quota);
    }
}

static EXT(Usage) *usage_message(struct chassis_arena *arena, const struct draco_scope *s,
                                 uint64_t now_ms)
{
    EXT(Usage) *m = EXT_NEW(arena, usage);
    m->pending = s->usage.pending;
    m->delayed = s->usage.delayed;
    m->queued = s->usage.queued;
    m->running = s->usage.running;
    m->dead = s->usage.dead;
    m->rate_used = draco_scope_rate_used(s, now_ms);
    m->quota_used = draco_allowance_used(s->limits.quota, s->usage.quota, now_ms);
    m->succeeded = s->usage.succeeded;
    m->failed = s->usage.failed;
    return m;
}

/* `extension` is NULL for a tenant. */
static int describe(struct draco_op *op, struct chassis_txn *txn,
                    const struct draco_extension *extension, struct chassis_view tenant,
                    EXT(Limits) **ret_message, struct chassis_error *err)
{
    struct draco_totals totals;
    struct draco_scope scope;
    uint64_t oldest_ms = 0;
    int r = draco_read_totals(txn, &totals, err);
    r = r == 0 ? draco_read_scope(txn, extension != NULL ? DRACO_OF_EXTENSION : DRACO_OF_TENANT,
                                  extension != NULL ? extension->id : tenant, &scope, err)
               : r;
    if (r != 0) {
        return r;
    }
    uint64_t now_ms = draco_leader_time_ms(&op->draco->leader, &totals);
    EXT(Limits) *m = *ret_message = EXT_NEW(op->arena, limits);
    show_limits(op->arena, &scope.limits, m);
    m->usage = usage_message(op->arena, &scope, now_ms);
    if (extension == NULL) {
        m->tenant = draco_string(op->arena, tenant);
        return 0;
    }
    m->extension = draco_string(op->arena, extension->id);
    m->extension_name =
        chassis_arena_printf(op->arena, "%.*s/%.*s", CHASSIS_VIEW_ARG(extension->tenant),
                             CHASSIS_VIEW_ARG(extension->name));
    r = draco_read_oldest_ms(txn, extension->id, now_ms, &oldest_ms, err);
    m->usage->oldest_seconds = oldest_ms / 1000;
    return r;
}

/* --- Set --- */

struct set {
    const EXT(Limits) *request;
    struct draco_set_limits command;
};

static int read_answer(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const struct draco_set_limits *c = &((const struct set *)op->state)->command;
    struct draco_extension e;
    EXT(Limits) *m = NULL;
    bool of_extension = c->kind == DRACO_OF_EXTENSION;
    int r = of_extension ? draco_catalog_extension(txn, c->name, op->arena, &e, err) : 0;
    r = r == 0 ? describe(op, txn, of_extension ? &e : NULL, c->name, &m, err) : r;
    op->answer = m;
    return r;
}

static void answer(struct draco_op *op)
{
    if (draco_op_read(op, read_answer, NULL)) {
        draco_op_answer(op, op->answer);
    }
}

static bool of_own_tenant(const void *caller, const struct draco_extension *extension)
{
    return chassis_view_eq(((const struct draco_caller *)caller)->tenant, extension->tenant);
}

static int find_extension(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct set *s = op->state;
    struct draco_extension e;
    int r = draco_catalog_find(txn, chassis_view_str(s->request->extension), of_own_tenant,
                               op->caller, op->arena, &e, err);
    if (r != 0) {
        return r;
    }
    s->command.name = chassis_arena_copy(op->arena, e.id);
    return draco_catalog_check_owner(&e, draco_caller_owner(op->caller), err);
}

static void propose(struct draco_op *op)
{
    struct set *s = op->state;
    if (s->command.kind == DRACO_OF_TENANT || draco_op_read(op, find_extension, NULL)) {
        op->step.visible = true;
        draco_op_propose_once(op, &draco_set_limits_layout, &s->command, answer);
    }
}

static int take_limits(struct draco_op *op, const EXT(Limits) *m, struct draco_set_limits *c)
{
    c->which = (m->_paused_case != 0 ? DRACO_SET_PAUSED : 0) |
               (m->_max_running_case != 0 ? DRACO_SET_MAX_RUNNING : 0) |
               (m->_max_waiting_case != 0 ? DRACO_SET_MAX_WAITING : 0) |
               (m->_rate_case != 0 ? DRACO_SET_RATE : 0) |
               (m->_quota_case != 0 ? DRACO_SET_QUOTA : 0);
    c->limits.paused = m->_paused_case != 0 && m->paused;
    c->limits.max_running = m->_max_running_case != 0 ? m->max_running : 0;
    c->limits.max_waiting = m->_max_waiting_case != 0 ? m->max_waiting : 0;
    int r = take_allowance(op, "rate", m->_rate_case != 0 ? m->rate : "", &c->limits.rate);
    return r == 0
               ? take_allowance(op, "quota", m->_quota_case != 0 ? m->quota : "", &c->limits.quota)
               : r;
}

static void on_set(struct chassis_call *call, const EXT(Limits) *m)
{
    bool of_tenant = m->tenant[0] != '\0';
    struct draco_op *op = draco_op_rpc(call, of_tenant ? DRACO_OPERATOR : DRACO_PUBLISHER);
    if (op == NULL) {
        return;
    }
    struct set *s = draco_op_begin(op, sizeof *s);
    s->request = m;
    s->command.kind = of_tenant ? DRACO_OF_TENANT : DRACO_OF_EXTENSION;
    s->command.name = chassis_view_str(m->tenant);
    if (of_tenant == (m->extension[0] != '\0')) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "give either 'extension' or 'tenant'");
    } else if (of_tenant && !draco_is_tenant(s->command.name) &&
               strcmp(m->tenant, DRACO_EACH_TENANT) != 0) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                      "'tenant' must be '*', or have 1 to 64 letters, digits, '.', '_' and '-'");
    } else if (take_limits(op, m, &s->command) != 0) {
        draco_op_end(op);
    } else {
        draco_op_barrier(op, propose);
    }
}

/* --- List --- */

/* op->state. A token is the key of the next row. */
struct listing {
    struct chassis_view from;
};

static int add_row(struct draco_op *op, struct chassis_txn *txn, struct chassis_view key,
                   struct chassis_error *err)
{
    EXT(ListLimitsResponse) *m = op->answer;
    struct chassis_view name = chassis_view(key.data + 1, key.len - 1);
    struct draco_extension e;
    struct chassis_arena scratch;
    if (key.data[0] == DRACO_OF_TENANT) {
        return describe(op, txn, NULL, name, &m->limits[m->n_limits++], err);
    }
    chassis_arena_init(&scratch, NULL, 0, 0);
    int r = draco_catalog_extension(txn, name, &scratch, &e, err);
    if (r == 0 && draco_caller_owns(op->caller, &e)) {
        r = describe(op, txn, &e, name, &m->limits[m->n_limits++], err);
    }
    chassis_arena_fini(&scratch);
    return r;
}

/* Who is no operator gets its own tenant at the end, also if that has no row. */
static int read_page(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    EXT(ListLimitsResponse) *m = op->answer = EXT_NEW(op->arena, list_limits_response);
    bool is_operator = (op->caller->roles & DRACO_OPERATOR) != 0;
    bool is_publisher = (op->caller->roles & DRACO_PUBLISHER) != 0;
    struct replica_scan s =
        replica_scan_begin(txn, &draco_scope_usage, ((const struct listing *)op->state)->from);
    int r = 0;
    m->limits = chassis_arena_alloc(op->arena, PAGE_ROWS * sizeof(void *));
    for (unsigned n = 0;
         r == 0 && s.more && is_publisher && (is_operator || s.key.data[0] == DRACO_OF_EXTENSION);
         replica_scan_next(&s), n++) {
        if (m->n_limits == PAGE_ROWS - 1 || n == SCANNED_ROWS) {
            m->next_page_token = draco_string(op->arena, s.key);
            break;
        }
        r = add_row(op, txn, s.key, err);
    }
    r = replica_scan_end(&s, r, err);
    if (r == 0 && !is_operator && m->next_page_token[0] == '\0') {
        r = describe(op, txn, NULL, op->caller->tenant, &m->limits[m->n_limits++], err);
    }
    return r;
}

static void list(struct draco_op *op)
{
    if (draco_op_read(op, read_page, NULL)) {
        draco_op_answer(op, op->answer);
    }
}

static void on_list(struct chassis_call *call, const EXT(ListLimitsRequest) *m)
{
    struct draco_op *op = draco_op_rpc(call, DRACO_CLIENT);
    if (op != NULL &&
        draco_op_within(op, "page_token", strlen(m->page_token), 1 + DRACO_TENANT_MAX)) {
        struct listing *l = draco_op_begin(op, sizeof *l);
        l->from = chassis_view_str(m->page_token);
        draco_op_barrier(op, list);
    }
}

struct chassis_service draco_limit_service(struct replica *replica)
{
    static const struct extensions_limit_service_handlers handlers = {.set = on_set,
                                                                      .list = on_list};
    static const struct chassis_method_options options[] = {
        {"Set", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"List", .is_public = true, .runs_on = CHASSIS_ON_LOOP, .rare = true},
        {"*", .access = CHASSIS_ACCESS_OPERATOR},
        {0},
    };
    struct chassis_service service = extensions_limit_service_service(&handlers, replica);
    service.options = options;
    return service;
}
