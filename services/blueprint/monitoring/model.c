#include "model.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/host_port.h"
#include "base/json_text.h"
#include "base/view.h"

int bp_last_transition(struct chassis_txn *txn, uint64_t *ret_revision, struct chassis_error *err)
{
    struct chassis_cursor *cursor = NULL;
    struct chassis_view key, value;
    int r = chassis_cursor_open(txn, bp_transitions.number, &cursor);
    r = r == 0 ? chassis_cursor_last(cursor, &key, &value) : r;
    uint64_t revision = r == 0 ? replica_position_of(key).revision : 0;
    chassis_cursor_close(cursor);
    if (r != 0 && r != CHASSIS_NOT_FOUND) {
        return chassis_error_code(err, r, "read table '%s'", bp_transitions.name);
    }
    *ret_revision = revision;
    return 0;
}

/* Unlike bp_sd_each it keeps the lists of only one process at a time. */
static int each_process(struct chassis_txn *txn,
                        void (*each)(const struct bp_sd_process *process, void *data), void *data,
                        struct chassis_error *err)
{
    struct replica_scan s = replica_scan_begin(txn, &bp_processes, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct bp_sd_process process;
        struct chassis_arena arena;
        uint8_t room[1024];
        chassis_arena_init(&arena, room, sizeof room, 0);
        r = replica_store_decode(s.table, s.key, s.value, &arena, &process, err);
        if (r == 0) {
            each(&process, data);
        }
        chassis_arena_fini(&arena);
    }
    return replica_scan_end(&s, r, err);
}

/* --- instances --- */

struct instance {
    struct chassis_view name;
    enum bp_instance_state state;
};

struct census {
    struct chassis_buf instances;
    uint64_t total;
};

static void note_instance(const struct bp_sd_process *p, void *data)
{
    struct census *census = data;
    struct instance instance = {p->name, p->left_ns != 0       ? BP_INSTANCE_EXPIRED
                                         : bp_sd_is_healthy(p) ? BP_INSTANCE_HEALTHY
                                                               : BP_INSTANCE_UNHEALTHY};
    census->total++;
    if (p->reported && p->details.kind != BP_SD_JOB) {
        chassis_buf_append(&census->instances, &instance, sizeof instance);
    }
}

static int by_name(const void *a, const void *b)
{
    const struct instance *x = a, *y = b;
    return chassis_view_cmp(x->name, y->name);
}

int bp_count_instances(struct chassis_txn *txn,
                       void (*each)(const char *name, const unsigned counts[BP_INSTANCE_STATES],
                                    void *data),
                       void *data, uint64_t *ret_total, struct chassis_error *err)
{
    struct census census = {0};
    int r = each_process(txn, note_instance, &census, err);
    struct instance *all = (void *)census.instances.data;
    size_t n = r == 0 ? census.instances.len / sizeof *all : 0;
    if (n != 0) {
        qsort(all, n, sizeof *all, by_name);
    }
    for (size_t i = 0; i < n;) {
        unsigned counts[BP_INSTANCE_STATES] = {0};
        struct chassis_view name = all[i].name;
        char text[BP_SD_NAME_MAX + 1];
        for (; i < n && chassis_view_eq(all[i].name, name); i++) {
            counts[all[i].state]++;
        }
        snprintf(text, sizeof text, "%.*s", CHASSIS_VIEW_ARG(name));
        each(text, counts, data);
    }
    chassis_buf_fini(&census.instances);
    if (r == 0) {
        *ret_total = census.total;
    }
    return r;
}

/* --- targets --- */

struct printing {
    const struct bp_targets_options *options;
    struct chassis_buf *out;
};

static bool has_metadata(const struct bp_sd_process *p, const char *key)
{
    const struct bp_sd_metadata *metadata = p->details.metadata.items;
    for (size_t i = 0; i < p->details.metadata.n; i++) {
        if (chassis_view_eq(metadata[i].key, chassis_view_str(key))) {
            return true;
        }
    }
    return false;
}

static bool is_loopback(const char *host)
{
    bool numeric = host[strspn(host, "0123456789.")] == '\0';
    return (numeric && strncmp(host, "127.", 4) == 0) || strcmp(host, "::1") == 0 ||
           strcmp(host, "localhost") == 0;
}

static void print_label(struct chassis_buf *out, const char *name, struct chassis_view value)
{
    text_print_key(chassis_view_str(name), out);
    text_print_string(value, out);
}

static void print_target(const struct bp_sd_process *p, void *data)
{
    const struct bp_targets_options *o = ((struct printing *)data)->options;
    struct chassis_buf *out = ((struct printing *)data)->out;
    struct chassis_view path = bp_sd_metadata_value(&p->details, "metrics_path");
    struct host_port at;
    if (path.len == 0 && has_metadata(p, "draft.rpc_services")) {
        path = chassis_view_str("/metrics");
    }
    bool job_ended = p->details.kind == BP_SD_JOB && p->left_ns != 0;
    if (job_ended || !chassis_view_starts_with(path, chassis_view_str("/")) ||
        !host_port_split(p->details.http_address, &at) || at.port == 0 ||
        !chassis_view_starts_with(p->name, o->prefix) ||
        (!o->with_loopback && is_loopback(at.host))) {
        return;
    }
    text_print_comma(out);
    chassis_buf_append_str(out, "{\"targets\":[");
    text_print_string(p->details.http_address, out);
    chassis_buf_append_str(out, "],\"labels\":{");
    print_label(out, "service", p->name);
    print_label(out, "__scheme__",
                chassis_view_str(has_metadata(p, "draft.tls_name") ? "https" : "http"));
    print_label(out, "__metrics_path__", path);
    print_label(out, "__meta_draft_pid", p->pid);
    print_label(out, "__meta_draft_group", p->details.group);
    chassis_buf_append_str(out, "}}");
}

int bp_print_targets(struct chassis_txn *txn, const struct bp_targets_options *options,
                     struct chassis_buf *out, struct chassis_error *err)
{
    chassis_buf_append_str(out, "[");
    int r = each_process(txn, print_target, &(struct printing){options, out}, err);
    chassis_buf_append_str(out, "]\n");
    return r;
}
