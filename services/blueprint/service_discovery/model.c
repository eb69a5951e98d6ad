#include "model.h"

#include <strings.h>

#include "../key_value/model.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/host_port.h"
#include "base/view.h"

#define COUNTER_NONCES    "nonces" /* how many are remembered */
#define COUNTER_PROCESSES "processes"

static bool texts_equal(const struct record_list *a, const struct record_list *b)
{
    const struct bp_sd_text *x = a->items, *y = b->items;
    bool same = a->n == b->n;
    for (size_t i = 0; i < a->n && same; i++) {
        same = chassis_view_eq(x[i].text, y[i].text);
    }
    return same;
}

static bool metadata_equal(const struct record_list *a, const struct record_list *b)
{
    const struct bp_sd_metadata *x = a->items, *y = b->items;
    bool same = a->n == b->n;
    for (size_t i = 0; i < a->n && same; i++) {
        same = chassis_view_eq(x[i].key, y[i].key) && chassis_view_eq(x[i].value, y[i].value);
    }
    return same;
}

bool bp_sd_details_equal(const struct bp_sd_details *a, const struct bp_sd_details *b)
{
    /* Positions are compared as bits: a NaN must not count as a change each time. */
    return a->running == b->running && a->health == b->health && a->kind == b->kind &&
           a->probed_by == b->probed_by && a->permanent == b->permanent &&
           memcmp(&a->lat, &b->lat, sizeof a->lat) == 0 &&
           memcmp(&a->lng, &b->lng, sizeof a->lng) == 0 && chassis_view_eq(a->group, b->group) &&
           chassis_view_eq(a->address, b->address) &&
           chassis_view_eq(a->http_address, b->http_address) &&
           texts_equal(&a->services, &b->services) && metadata_equal(&a->metadata, &b->metadata);
}

struct chassis_view bp_sd_metadata_value(const struct bp_sd_details *details, const char *key)
{
    const struct bp_sd_metadata *metadata = details->metadata.items;
    for (size_t i = details->metadata.n; i > 0; i--) {
        if (chassis_view_eq(metadata[i - 1].key, chassis_view_str(key))) {
            return metadata[i - 1].value;
        }
    }
    return chassis_view_str("");
}

bool bp_sd_report_is_known(const struct bp_sd_process *process, const struct bp_sd_details *details)
{
    return process->reported && process->left_ns == 0 &&
           process->findings.probed != BP_SD_HOST_LOST &&
           bp_sd_details_equal(&process->details, details);
}

enum bp_sd_health bp_sd_health_of(const struct bp_sd_process *process)
{
    bool bad = process->details.running == BP_SD_DISCONNECTED || process->findings.decided ||
               process->findings.probed != BP_SD_PASSING;
    return bad ? BP_SD_UNHEALTHY : (enum bp_sd_health)process->details.health;
}

struct chassis_view bp_sd_reason_of(const struct bp_sd_process *process)
{
    const struct bp_sd_findings *f = &process->findings;
    return process->details.running == BP_SD_DISCONNECTED ? process->reason
           : f->decided                                   ? f->decided_reason
           : f->probed != BP_SD_PASSING                   ? f->probed_reason
                                                          : process->reason;
}

bool bp_sd_is_healthy(const struct bp_sd_process *process)
{
    return process->details.running == BP_SD_RUNNING && bp_sd_health_of(process) == BP_SD_HEALTHY;
}

static bool is_in_domain(struct chassis_view name, struct chassis_view domain)
{
    if (name.len < domain.len || domain.len == 0) {
        return false;
    }
    const char *end = (const char *)name.data + name.len - domain.len;
    return (name.len == domain.len || end[-1] == '.') &&
           strncasecmp(end, (const char *)domain.data, domain.len) == 0;
}

bool bp_sd_matches(const struct bp_sd_filter *filter, const struct bp_sd_process *process)
{
    switch (filter->type) {
    case BP_SD_FILTER_ALL:
        return true;
    case BP_SD_FILTER_ID:
        return chassis_view_eq(filter->text, process->pid);
    case BP_SD_FILTER_GROUP:
        return chassis_view_eq(filter->text, process->details.group);
    case BP_SD_FILTER_NAME:
        return chassis_view_eq(filter->text, process->name);
    case BP_SD_FILTER_PROBED:
        return process->details.probed_by != 0;
    case BP_SD_FILTER_DOMAIN:
        return is_in_domain(process->name, filter->text);
    case BP_SD_FILTER_SERVICE: {
        const struct bp_sd_text *services = process->details.services.items;
        for (size_t i = 0; i < process->details.services.n; i++) {
            if (chassis_view_eq(filter->text, services[i].text)) {
                return true;
            }
        }
        return false;
    }
    }
    return false;
}

static void record_transition(struct replica_change *change, enum bp_sd_event_type type,
                              const struct bp_sd_process *process)
{
    struct bp_sd_transition t = {.type = type, .time_ns = change->time_ns, .process = *process};
    replica_history_append(change, &bp_sd_history, &t);
}

static void put_process(struct replica_change *change, const struct bp_sd_process *process)
{
    replica_change_put(change, &bp_processes, process->pid, process);
}

static int find_process(struct replica_change *change, struct chassis_view pid,
                        uint64_t incarnation, struct bp_sd_process *ret_process)
{
    if (pid.len == 0 || !replica_change_get(change, &bp_processes, pid, true, ret_process)) {
        return replica_change_refuse(change, CHASSIS_NOT_FOUND,
                                     "process '%.*s' is not registered: it must initialize again",
                                     CHASSIS_VIEW_ARG(pid));
    }
    if (incarnation != 0 && incarnation != ret_process->incarnation) {
        return replica_change_refuse(
            change, CHASSIS_FAILED_PRECONDITION, "process '%.*s' has incarnation %llu, not %llu",
            CHASSIS_VIEW_ARG(pid), (unsigned long long)ret_process->incarnation,
            (unsigned long long)incarnation);
    }
    return 0;
}

static void nonce_key(struct replica_key *key, const struct bp_sd_register *reg)
{
    key->len = 0;
    replica_key_append(key, "n", 1);
    replica_key_append(key, reg->name.data, reg->name.len);
    replica_key_append(key, "", 1);
    replica_key_append(key, reg->nonce.data, reg->nonce.len);
}

/* Each registration drops a few nonces: expired ones, and the oldest beyond the limit. */
static void forget_nonces(struct replica_change *change)
{
    uint64_t n = replica_change_counter(change, COUNTER_NONCES), before = n;
    struct replica_key key;
    struct chassis_view order = chassis_view_str("t"); /* the last keys of the table */
    for (unsigned i = 0; i < 8 && replica_change_seek(change, &bp_nonces, order, &key); i++) {
        struct replica_text of;
        struct bp_sd_nonce nonce;
        if (!replica_change_get(change, &bp_nonces, replica_key_view(&key), true, &of) ||
            !replica_change_get(change, &bp_nonces, of.text, false, &nonce)) {
            replica_change_damaged("the order of nonces names one that is not there");
        }
        if (n < BP_SD_NONCES_MAX && change->time_ns - nonce.time_ns <= BP_SD_NONCE_KEEP_NS) {
            break;
        }
        replica_change_del(change, &bp_nonces, of.text);
        replica_change_del(change, &bp_nonces, replica_key_view(&key));
        n--;
    }
    if (n != before) {
        replica_change_set_counter(change, COUNTER_NONCES, n);
    }
}

static void remember_nonce(struct replica_change *change, const struct bp_sd_register *reg)
{
    forget_nonces(change);
    struct replica_key key, order = {.len = 0};
    nonce_key(&key, reg);
    replica_key_append(&order, "t", 1);
    replica_key_append_be64(&order, change->revision);
    struct bp_sd_nonce nonce = {reg->pid, change->revision, change->time_ns};
    struct replica_text of = {replica_key_view(&key)};
    replica_change_put(change, &bp_nonces, replica_key_view(&key), &nonce);
    replica_change_put(change, &bp_nonces, replica_key_view(&order), &of);
    replica_change_set_counter(change, COUNTER_NONCES,
                               replica_change_counter(change, COUNTER_NONCES) + 1);
}

static int reply_registered(struct replica_change *change, struct chassis_view pid,
                            uint64_t incarnation)
{
    struct bp_sd_register_result result = {pid, incarnation};
    return replica_change_reply(change, &result);
}

/* 0: answered as a repetition; 1: new; negative: refused. */
static int check_nonce(struct replica_change *change, const struct bp_sd_register *reg)
{
    struct replica_key key;
    struct bp_sd_nonce nonce;
    struct bp_sd_process process;
    nonce_key(&key, reg);
    if (reg->any_nonce ||
        !replica_change_get(change, &bp_nonces, replica_key_view(&key), true, &nonce)) {
        return 1;
    }
    bool fresh = change->time_ns - nonce.time_ns <= BP_SD_NONCE_REPEAT_NS;
    if (fresh && replica_change_get(change, &bp_processes, nonce.pid, false, &process)) {
        return reply_registered(change, nonce.pid, nonce.incarnation);
    }
    return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS,
                                 "the nonce was used to register '%.*s' %s: send a new random one",
                                 CHASSIS_VIEW_ARG(reg->name),
                                 fresh ? "and that process has left" : "more than 2 minutes ago");
}

static int run_register(struct replica_change *change, const struct bp_sd_register *reg)
{
    change->actor = reg->actor;
    if (reg->pid.len == 0 || reg->name.len == 0 || reg->nonce.len == 0) {
        return replica_change_refuse(change, CHASSIS_MALFORMED,
                                     "a registration needs pid, name and nonce");
    }
    int r = check_nonce(change, reg);
    if (r <= 0) {
        return r;
    }
    struct bp_sd_process process;
    if (replica_change_get(change, &bp_processes, reg->pid, false, &process)) {
        return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS, "process '%.*s' is registered",
                                     CHASSIS_VIEW_ARG(reg->pid));
    }
    uint64_t n = replica_change_counter(change, COUNTER_PROCESSES);
    if (n >= BP_SD_PROCESSES_MAX) {
        return replica_change_refuse(change, CHASSIS_RESOURCE_EXHAUSTED,
                                     "%d processes are registered, the limit", BP_SD_PROCESSES_MAX);
    }
    process = (struct bp_sd_process){
        .pid = reg->pid,
        .name = reg->name,
        .incarnation = change->revision + 1, /* the revision of the transition */
        .details = {.running = BP_SD_STARTING},
        .joined_ns = change->time_ns,
        .changed_ns = change->time_ns,
        .reason = chassis_view_str("initialized"),
        .actor = reg->actor,
    };
    record_transition(change, BP_SD_EVENT_JOINED, &process);
    put_process(change, &process);
    replica_change_set_counter(change, COUNTER_PROCESSES, n + 1);
    bp_kv_lease_grant(change, process.pid);
    if (!reg->any_nonce) {
        remember_nonce(change, reg);
    }
    return reply_registered(change, process.pid, process.incarnation);
}

static int reply_changed(struct replica_change *change, uint64_t incarnation)
{
    struct bp_sd_change_result result = {change->changed, change->revision, incarnation};
    return replica_change_reply(change, &result);
}

/* Stores a changed process, with its transition. */
static void change_process(struct replica_change *change, struct bp_sd_process *process,
                           struct chassis_view reason)
{
    process->changed_ns = change->time_ns;
    process->reason = reason;
    process->actor = change->actor;
    record_transition(change, BP_SD_EVENT_CHANGED, process);
    put_process(change, process);
}

static void set_probed(struct bp_sd_process *process, enum bp_sd_probed probed,
                       struct chassis_view reason)
{
    process->findings.probed = probed;
    process->findings.probed_reason = probed != BP_SD_PASSING ? reason : chassis_view(NULL, 0);
}

static int apply_report(struct replica_change *change, const void *command)
{
    const struct bp_sd_report *report = command;
    change->actor = report->actor;
    struct bp_sd_process process;
    int r = find_process(change, report->pid, report->incarnation, &process);
    if (r != 0) {
        return r;
    }
    if (bp_sd_report_is_known(&process, &report->details)) {
        return reply_changed(change, process.incarnation);
    }
    if (process.left_ns != 0) {
        bp_kv_lease_grant(change, process.pid); /* the process is back */
    }
    if (process.findings.probed == BP_SD_HOST_LOST || report->details.probed_by == 0) {
        set_probed(&process, BP_SD_PASSING, report->reason);
    }
    process.details = report->details;
    process.left_ns = report->details.running == BP_SD_DISCONNECTED ? change->time_ns : 0;
    process.reported = true;
    change_process(change, &process, report->reason);
    return reply_changed(change, process.incarnation);
}

/* Returns whether the process was changed. */
static bool decide(struct bp_sd_process *process, const struct bp_sd_set_health *set,
                   uint32_t version)
{
    struct bp_sd_findings *f = &process->findings, before = *f;
    if (version < BP_SD_VERSION_FINDINGS) { /* one field for all, until the next report */
        uint32_t reported = process->details.health;
        process->details.health = set->health;
        return reported != set->health;
    }
    f->decided = set->health == BP_SD_UNHEALTHY;
    f->decided_reason = f->decided ? set->reason : chassis_view(NULL, 0);
    return f->decided != before.decided ||
           !chassis_view_eq(f->decided_reason, before.decided_reason);
}

static int apply_set_health(struct replica_change *change, const void *command)
{
    const struct bp_sd_set_health *set = command;
    change->actor = set->actor;
    struct bp_sd_process process;
    int r = find_process(change, set->pid, set->incarnation, &process);
    if (r != 0) {
        return r;
    }
    if (decide(&process, set, change->version)) {
        change_process(change, &process, set->reason);
    }
    return reply_changed(change, process.incarnation);
}

static int apply_set_probed(struct replica_change *change, const void *command)
{
    const struct bp_sd_set_probed *set = command;
    change->actor = set->actor;
    struct bp_sd_process process;
    int r = find_process(change, set->pid, set->incarnation, &process);
    if (r != 0) {
        return r;
    }
    if (process.findings.probed != set->probed) {
        set_probed(&process, (enum bp_sd_probed)set->probed, set->reason);
        change_process(change, &process, set->reason);
    }
    return reply_changed(change, process.incarnation);
}

static bool is_on_host(struct chassis_view address, struct chassis_view host)
{
    struct host_port at;
    return host.len != 0 && host_port_split(address, &at) &&
           chassis_view_eq(chassis_view_str(at.host), host);
}

/* Appends the pid of each process that a lost host takes out of service, as blocks. */
static void find_on_host(struct replica_change *change, struct chassis_view host,
                         struct chassis_buf *pids)
{
    struct chassis_error err = {0};
    struct replica_scan s = replica_scan_begin(change->txn, &bp_processes, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_sd_process p;
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        r = replica_store_decode(s.table, s.key, s.value, &arena, &p, &err);
        /* Only a report or a probe lifts the finding. */
        bool can_return = r == 0 && (!p.details.permanent || p.details.probed_by != 0);
        if (can_return && p.left_ns == 0 && p.findings.probed == BP_SD_PASSING &&
            is_on_host(p.details.address.len != 0 ? p.details.address : p.details.http_address,
                       host)) {
            chassis_buf_append_block(pids, p.pid);
        }
        chassis_arena_fini(&arena);
    }
    if (replica_scan_end(&s, r, &err) != 0) {
        replica_change_damaged("%s", chassis_error_text(&err));
    }
}

static int apply_lose_host(struct replica_change *change, const void *command)
{
    const struct bp_sd_lose_host *lose = command;
    struct chassis_buf pids = {0};
    change->actor = lose->actor;
    find_on_host(change, lose->host, &pids);
    struct chassis_reader reader = chassis_reader(chassis_buf_view(&pids));
    while (chassis_reader_left(&reader) != 0) {
        struct bp_sd_process process;
        if (replica_change_get(change, &bp_processes, chassis_read_block(&reader), true,
                               &process)) {
            set_probed(&process, BP_SD_HOST_LOST, lose->reason);
            change_process(change, &process, lose->reason);
        }
    }
    chassis_buf_fini(&pids);
    return reply_changed(change, 0);
}

static int apply_remove(struct replica_change *change, const void *command)
{
    const struct bp_sd_remove *remove = command;
    change->actor = remove->actor;
    struct bp_sd_process process;
    int r = find_process(change, remove->pid, remove->incarnation, &process);
    if (r != 0) {
        return r;
    }
    bool expired = remove->removal == BP_SD_EXPIRED;
    if (expired && process.left_ns != 0) {
        return reply_changed(change, process.incarnation);
    }
    process.details.running = BP_SD_DISCONNECTED;
    process.changed_ns = change->time_ns;
    process.left_ns = process.left_ns != 0 ? process.left_ns : change->time_ns;
    process.reason = remove->reason;
    process.actor = remove->actor;
    record_transition(change, expired ? BP_SD_EVENT_EXPIRED : BP_SD_EVENT_LEFT, &process);
    bp_kv_lease_revoke(change, process.pid);
    if (expired) {
        put_process(change, &process);
    } else {
        replica_change_del(change, &bp_processes, process.pid);
        replica_change_set_counter(change, COUNTER_PROCESSES,
                                   replica_change_counter(change, COUNTER_PROCESSES) - 1);
    }
    return reply_changed(change, process.incarnation);
}

static int apply_node_key(struct replica_change *change, const void *command)
{
    const struct bp_sd_node_key *node_key = command;
    change->actor = node_key->actor;
    if (node_key->key_id.len == 0 || node_key->public_key.len != BP_SD_PUBLIC_KEY_LEN) {
        return replica_change_refuse(change, CHASSIS_MALFORMED,
                                     "a node key needs an id and %d bytes", BP_SD_PUBLIC_KEY_LEN);
    }
    struct bp_sd_key key;
    if (replica_change_get(change, &bp_keys, node_key->key_id, false, &key)) {
        if (!chassis_view_eq(key.public_key, node_key->public_key)) {
            return replica_change_refuse(change, CHASSIS_ALREADY_EXISTS,
                                         "key id '%.*s' belongs to another key",
                                         CHASSIS_VIEW_ARG(node_key->key_id));
        }
        return reply_changed(change, 0);
    }
    (void)replica_change_next(change);
    key = (struct bp_sd_key){node_key->public_key, node_key->actor, change->time_ns};
    replica_change_put(change, &bp_keys, node_key->key_id, &key);
    return reply_changed(change, 0);
}

static enum chassis_frees report_frees(const void *command)
{
    const struct bp_sd_report *report = command;
    bool leaves = report->details.running == BP_SD_DISCONNECTED;
    return leaves ? CHASSIS_FREES_LATER : CHASSIS_FREES_NOTHING;
}

static enum chassis_frees remove_frees(const void *command)
{
    return CHASSIS_FREES_LATER;
}

static int apply_register(struct replica_change *change, const void *command)
{
    int r = bp_rules_check(change, NULL, NULL);
    return r != 0 ? r : run_register(change, command);
}

static int apply_checked_register(struct replica_change *change, const void *command)
{
    const struct bp_sd_checked_register *c = command;
    const struct access_need need = {ACCESS_REGISTER_SERVICES, .name = c->registration.name};
    int r = bp_rules_check(change, &c->caller, &need);
    return r != 0 ? r : run_register(change, &c->registration);
}

const struct replica_command bp_sd_commands[] = {
    {&bp_sd_checked_register_layout, apply_checked_register, &bp_sd_register_result_layout,
     .idempotent = true, .reply_on_worker = true},
    {&bp_sd_register_layout, apply_register, &bp_sd_register_result_layout, .idempotent = true,
     .reply_on_worker = true},
    {&bp_sd_report_layout, apply_report, &bp_sd_change_result_layout, .frees = report_frees},
    {&bp_sd_remove_layout, apply_remove, &bp_sd_change_result_layout, .frees = remove_frees,
     .idempotent = true, .reply_on_worker = true},
    {&bp_sd_node_key_layout, apply_node_key, &bp_sd_change_result_layout, .idempotent = true},
    {&bp_sd_set_health_layout, apply_set_health, &bp_sd_change_result_layout, .idempotent = true,
     .reply_on_worker = true},
    {&bp_sd_set_probed_layout, apply_set_probed, &bp_sd_change_result_layout, .idempotent = true},
    {&bp_sd_lose_host_layout, apply_lose_host, &bp_sd_change_result_layout, .idempotent = true},
    {0},
};

int bp_sd_get(struct chassis_txn *txn, struct chassis_view pid, struct chassis_arena *arena,
              struct bp_sd_process *ret_process, struct chassis_error *err)
{
    int r = pid.len == 0 || pid.len > BP_SD_PID_MAX
                ? CHASSIS_NOT_FOUND
                : replica_store_get(txn, &bp_processes, pid, arena, ret_process, err);
    return r != CHASSIS_NOT_FOUND ? r
                                  : chassis_error_set(err, r, "process '%.*s' is not registered",
                                                      CHASSIS_VIEW_ARG(pid));
}

int bp_sd_each(struct chassis_txn *txn, struct chassis_view after, struct chassis_arena *arena,
               int (*each)(const struct bp_sd_process *process, void *data), void *data,
               struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &bp_processes, after);
    int r = 0;
    if (s.more && chassis_view_eq(s.key, after)) {
        replica_scan_next(&s);
    }
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_sd_process process;
        r = replica_store_decode(s.table, s.key, s.value, arena, &process, err);
        r = r == 0 ? each(&process, data) : r;
    }
    return replica_scan_end(&s, r, err);
}

int bp_sd_key_each(struct chassis_txn *txn,
                   int (*each)(struct chassis_view key_id, struct chassis_view public_key,
                               void *data),
                   void *data, struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &bp_keys, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_sd_key key;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &key, err);
        r = r == 0 ? each(s.key, key.public_key, data) : r;
    }
    return replica_scan_end(&s, r, err);
}

int bp_sd_key_get(struct chassis_txn *txn, struct chassis_view key_id,
                  uint8_t ret_public[BP_SD_PUBLIC_KEY_LEN], struct chassis_error *err)
{
    struct bp_sd_key key;
    int r = key_id.len == 0 || key_id.len > BP_SD_KEY_ID_MAX
                ? CHASSIS_NOT_FOUND
                : replica_store_get(txn, &bp_keys, key_id, NULL, &key, err);
    if (r == 0) {
        memcpy(ret_public, key.public_key.data, BP_SD_PUBLIC_KEY_LEN);
    }
    return r != CHASSIS_NOT_FOUND ? r
                                  : chassis_error_set(err, r, "no node signs with key '%.*s'",
                                                      CHASSIS_VIEW_ARG(key_id));
}

bool bp_sd_is_of_platform(const struct bp_sd_details *details)
{
    struct chassis_view group = details->group;
    return chassis_view_is(group, "catalyst") || chassis_view_is(group, "fuse") ||
           chassis_view_is(group, "draco") || chassis_view_is(group, "drasi");
}
