/* dctl changes, kv history and kv kinds: who changed what. */
#include <string.h>

#include "cli/connect.h"
#include "cli/value.h"
#include "draft/registry/v1/history.chassis.h"
#include "kv.h"

enum { CHANGES_DEFAULT = 50, PAGE_MAX = 1000 };

/* 0 without the option. False if its value is no time. */
static bool time_option(struct dctl *d, const char *name, uint64_t *ret_ns)
{
    const char *text = dctl_string(d, name);
    if (text == NULL || dctl_parse_time_ns(text, ret_ns)) {
        return true;
    }
    dctl_usage(d, "--%s is a time such as 2026-01-31T12:00:00Z or how long ago (10m), not '%s'",
               name, text);
    return false;
}

static void add_change(struct dctl *d, struct dctl_node *list, const Draft__Registry__V1__Change *c)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *row = dctl_add(list, NULL, dctl_map(a));
    bool record = c->kind[0] != '\0';
    dctl_add_u64(a, row, "revision", c->revision);
    dctl_add_time_ns(a, row, "time", c->time_ns);
    dctl_add_text(a, row, "actor", c->actor);
    dctl_add_text(a, row, "what", c->what);
    if (d->format == DCTL_TABLE) {
        const char *dot = strrchr(c->kind, '.');
        dctl_add_text(
            a, row, "subject",
            record ? chassis_arena_printf(a, "%s %s", dot != NULL ? dot + 1 : c->kind, c->key)
                   : chassis_arena_printf(a, "%s %s", c->name, c->pid));
    }
    if (record) {
        dctl_add_text(a, row, "type", dctl_type_name(c->kind));
        dctl_add_text(a, row, "key", c->key);
        dctl_add_u64(a, row, "version", c->version);
    } else {
        dctl_add_text(a, row, "name", c->name);
        dctl_add_text(a, row, "pid", c->pid);
        dctl_add_text(a, row, "reason", c->reason);
    }
}

static int cmd_changes(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Registry__V1__ChangesRequest req = DRAFT__REGISTRY__V1__CHANGES_REQUEST__INIT;
    Draft__Registry__V1__ChangesResponse *res;
    Google__Protobuf__Any *kind;
    if (!time_option(d, "since", &req.since_ns) || !time_option(d, "until", &req.until_ns)) {
        return DCTL_USAGE;
    }
    if (dctl_flag(d, "type") || dctl_flag(d, "bytes")) {
        if (dctl_kind(d, &kind, err) != 0) {
            return err->code;
        }
        req.kind = kind->type_url;
    }
    req.key_prefix = dctl_field(d, "prefix");
    req.pid = dctl_field(d, "pid");
    req.name = dctl_field(d, "service");
    req.actor = dctl_field(d, "actor");
    req.processes_only = dctl_flag(d, "processes");
    req.skip_platform = !dctl_flag(d, "all") && req.kind[0] == '\0' && req.key_prefix[0] == '\0';
    req.stale = dctl_flag(d, "stale");
    struct dctl_node *list = dctl_list(&d->arena);
    bool more = true;
    for (uint64_t left = dctl_number(d, "limit", CHANGES_DEFAULT); left != 0 && more;) {
        req.limit = left < PAGE_MAX ? (uint32_t)left : PAGE_MAX;
        if (DCTL_READ(d, history_changes, &req, &res, err) != 0) {
            return err->code;
        }
        for (size_t i = 0; i < res->n_changes && left != 0; i++, left--) {
            add_change(d, list, res->changes[i]);
        }
        req.page_token = res->next_page_token;
        more = req.page_token[0] != '\0';
    }
    dctl_print_table(d, list, "REVISION,TIME,ACTOR,WHAT,SUBJECT,REASON");
    if (more && !dctl_flag(d, "limit")) {
        dctl_printf(d->err, "dctl: these are the newest %d; --limit shows more\n", CHANGES_DEFAULT);
    }
    return DCTL_OK;
}

static int cmd_history(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Registry__V1__VersionsRequest req = DRAFT__REGISTRY__V1__VERSIONS_REQUEST__INIT;
    Draft__Registry__V1__VersionsResponse *res;
    Google__Protobuf__Any *kind;
    if (dctl_kind(d, &kind, err) != 0) {
        return err->code;
    }
    req.kind = kind->type_url;
    req.key = argv[0];
    req.stale = dctl_flag(d, "stale");
    struct dctl_node *list = dctl_list(&d->arena);
    bool more = true;
    for (uint64_t left = dctl_number(d, "limit", UINT64_MAX); left != 0 && more;) {
        req.limit = left < PAGE_MAX ? (uint32_t)left : PAGE_MAX;
        if (DCTL_READ(d, history_versions, &req, &res, err) != 0) {
            return err->code;
        }
        for (size_t i = 0; i < res->n_versions && left != 0; i++, left--) {
            const Google__Protobuf__Any *value = res->versions[i]->value;
            struct dctl_node *row = dctl_add(list, NULL, dctl_map(&d->arena));
            dctl_kv_add_meta(d, row, res->versions[i]->meta);
            dctl_add_text(&d->arena, row, "what", value != NULL ? "set" : "deleted");
            if (value != NULL) {
                dctl_add_any(d, row, "value", value);
            }
        }
        req.page_token = res->next_page_token;
        more = req.page_token[0] != '\0';
    }
    return dctl_print_table(d, list, "REVISION,TIME,ACTOR,WHAT,VALUE");
}

static struct dctl_node *kind_row(struct dctl *d, const void *item)
{
    const Draft__Registry__V1__Kind *kind = item;
    struct dctl_node *row = dctl_map(&d->arena);
    dctl_add_text(&d->arena, row, "type", dctl_type_name(kind->type_url));
    dctl_add_u64(&d->arena, row, "records", kind->records);
    return row;
}

static int cmd_kinds(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    Draft__Registry__V1__KindsRequest req = DRAFT__REGISTRY__V1__KINDS_REQUEST__INIT;
    req.stale = dctl_flag(d, "stale");
    return dctl_print_all(d, &history_kinds_method, &req, "kinds", kind_row, "TYPE,RECORDS", err);
}

/* clang-format off */
static const struct dctl_option history_options[] = {
    DCTL_TYPE_OPTIONS,
    {"limit", 'n', DCTL_NUMBER, "COUNT", "At most this many versions (all).", NULL, false},
    DCTL_STALE_OPTION,
    {0},
};
static const struct dctl_option kinds_options[] = {DCTL_STALE_OPTION, {0}};
static const struct dctl_option changes_options[] = {
    {"since", 0, DCTL_STRING, "TIME", "From this RFC 3339 time on, or from so long ago (10m).",
     NULL, false},
    {"until", 0, DCTL_STRING, "TIME", "Up to this time, in the same forms.", NULL, false},
    {"actor", 0, DCTL_STRING, "NAME", "Only changes made by this actor.", NULL, false},
    {"prefix", 0, DCTL_STRING, "TEXT", "Only records whose keys begin so.", NULL, false},
    {"type", 't', DCTL_STRING, "TYPE", "Only records of this message type.", NULL, false},
    {"bytes", 0, DCTL_FLAG, NULL, "Only records of google.protobuf.BytesValue.", NULL, false},
    {"processes", 0, DCTL_FLAG, NULL, "Only processes.", NULL, false},
    {"service", 0, DCTL_STRING, "NAME", "Only the processes of this service.", NULL, false},
    {"pid", 0, DCTL_STRING, "PID", "Only this process.", NULL, false},
    {"all", 0, DCTL_FLAG, NULL, "Also the records that the platform writes for itself.", NULL,
     false},
    {"limit", 'n', DCTL_NUMBER, "COUNT", "At most this many changes (50).", NULL, false},
    DCTL_STALE_OPTION,
    {0},
};

const struct dctl_command dctl_history_commands[] = {
    {"kv history", "KEY", "List the versions of a record that are kept, newest first.",
     "To undo a change: dctl kv get KEY --at REVISION --raw | dctl kv set KEY - --expect NEWEST",
     1, 1, history_options, cmd_history},
    {"kv kinds", "", "List the types of records, with the number of each.", NULL, 0, 0,
     kinds_options, cmd_kinds},
    {"changes", "", "List who changed which record or process, newest first.", NULL, 0, 0,
     changes_options, cmd_changes},
    {0},
};
/* clang-format on */
