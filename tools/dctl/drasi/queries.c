/* dctl queries, sources and reactions: the resources of Drasi. */
#include "queries.h"

#include "base/utf8.h"
#include "rpc/client/failover.h"

enum { WAIT_MS = 60000, WAIT_MARGIN_MS = 10000 };

/* By the numbers of Resource.spec. */
enum kind { SOURCE = 1, CONTAINER, QUERY, REACTION };
static const char *const kinds[] = {"", "Source", "QueryContainer", "ContinuousQuery", "Reaction"};

static enum kind kind_of(const struct dctl *d)
{
    return strncmp(d->command->name, "sources", 7) == 0     ? SOURCE
           : strncmp(d->command->name, "reactions", 9) == 0 ? REACTION
                                                            : QUERY;
}

static char *kind_text(struct dctl *d)
{
    return chassis_arena_strdup(&d->arena, kinds[kind_of(d)]);
}

struct dctl_node *dctl_queries_node(struct chassis_arena *arena, const void *message)
{
    struct chassis_error ignored = {0};
    struct dctl_node *node =
        message != NULL ? dctl_message_json(arena, message, NULL, &ignored) : NULL;
    return node != NULL ? node : dctl_map(arena);
}

void dctl_queries_warn(struct dctl *d, const char *subject, char *const *warnings, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        dctl_printf(d->err, "dctl: warning: %s%s%s\n", subject != NULL ? subject : "",
                    subject != NULL ? ": " : "", warnings[i]);
    }
}

int dctl_queries_file(struct dctl *d, DQ(File) * file, struct chassis_error *err)
{
    const char *path = dctl_string(d, "file");
    struct chassis_view text;
    int rc = dctl_read_text(d, dctl_file_input(d, path), &text, err);
    if (rc == 0) {
        file->name = chassis_arena_strdup(&d->arena, dctl_file_name(path));
        file->text = chassis_arena_strndup(&d->arena, text.data, text.len);
        chassis_utf8_show(file->name, strlen(file->name) + 1);
    }
    return rc;
}

/* Without the counts that only other kinds have. */
static struct dctl_node *own_members(struct dctl *d, struct dctl_node *status)
{
    static const struct {
        const char *name;
        int kind;
    } counts[] = {{"sequence", QUERY},
                  {"engine", QUERY},
                  {"rows", QUERY},
                  {"changes", SOURCE},
                  {"behind_events", REACTION}};
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        if (counts[i].kind != (int)kind_of(d)) {
            dctl_remove(status, counts[i].name);
        }
    }
    return status;
}

/* A document of a resource file, with the status. A row of a table has all on one level. */
static struct dctl_node *node_of(struct dctl *d, const DQ(Resource) * resource, bool row)
{
    static const DQ(Status) none = DQ_INIT(STATUS);
    const DQ(Status) *s = resource->status != NULL ? resource->status : &none;
    struct chassis_arena *a = &d->arena;
    struct dctl_node *status = dctl_message_node(a, s), *node = row ? status : dctl_map(a);
    struct dctl_node *spec = dctl_queries_node(a, resource->source); /* or another of the union */
    const struct dctl_node *name = dctl_find(spec, "name"), *type = dctl_find(spec, "kind");
    dctl_add_text(a, node, "kind", kinds[resource->spec_case]);
    if (name != NULL) {
        dctl_add_view(a, node, "name", name->text);
        spec->first = name->next;
    }
    if (!row) {
        dctl_add(node, "spec", spec);
        dctl_add(node, "status", d->format == DCTL_TABLE ? own_members(d, status) : status);
        return node;
    }
    if (type != NULL) {
        dctl_add_view(a, node, "type", type->text);
    }
    dctl_queries_warn(d, name != NULL ? (const char *)name->text.data : NULL, s->warnings,
                      s->n_warnings);
    return node;
}

static int print_all(struct dctl *d, DQ(Resource) *const *resources, size_t n, const char *columns)
{
    struct dctl_node *list = dctl_list(&d->arena);
    for (size_t i = 0; i < n; i++) {
        dctl_add(list, NULL, node_of(d, resources[i], d->format == DCTL_TABLE));
    }
    return dctl_print_table(d, list, columns);
}

static int cmd_apply(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(ApplyRequest) req = DQ_INIT(APPLY_REQUEST);
    DQ(File) file = DQ_INIT(FILE);
    DQ(ApplyResponse) * res;
    if (!dctl_flag(d, "file")) {
        return dctl_usage(d, "give -f FILE");
    }
    req.file = &file;
    req.upgrade = dctl_flag(d, "upgrade");
    if (dctl_queries_file(d, &file, err) != 0 ||
        DCTL_CALL(d, queries_resource_service_apply, dctl_request_id(d), &req, &res, err) != 0) {
        return err->code;
    }
    return print_all(d, res->resources, res->n_resources, "KIND,NAME,STATE");
}

static int cmd_list(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    static const char *const columns[] = {
        [SOURCE] = "NAME,KIND=type,STATE,CHANGES,ERROR",
        [QUERY] = "NAME,STATE,ROWS,SEQUENCE,ERROR",
        [REACTION] = "NAME,KIND=type,STATE,BEHIND=behind_events,ERROR",
    };
    DQ(ListRequest) req = DQ_INIT(LIST_REQUEST);
    DQ(ListResponse) * res;
    req.kind = kind_text(d);
    int rc = DCTL_READ(d, queries_resource_service_list, &req, &res, err);
    return rc != 0 ? rc : print_all(d, res->resources, res->n_resources, columns[kind_of(d)]);
}

static int cmd_get(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(GetRequest) req = DQ_INIT(GET_REQUEST);
    DQ(Resource) * res;
    req.kind = kind_text(d);
    req.name = argv[0];
    if (DCTL_READ(d, queries_resource_service_get, &req, &res, err) != 0) {
        return err->code;
    }
    struct dctl_node *node = node_of(d, res, false);
    d->format = d->format == DCTL_TABLE ? DCTL_YAML : d->format;
    return dctl_print(d, node, NULL);
}

static int cmd_delete(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(DeleteRequest) req = DQ_INIT(DELETE_REQUEST);
    DQ(DeleteResponse) * res;
    req.kind = kind_text(d);
    req.name = argv[0];
    req.force = dctl_flag(d, "force");
    if (DCTL_CALL(d, queries_resource_service_delete, dctl_request_id(d), &req, &res, err) != 0) {
        return err->code;
    }
    dctl_queries_warn(d, req.name, res->warnings, res->n_warnings);
    return res->pending ? DCTL_FAILED : dctl_print_deleted(d, req.name);
}

static int cmd_wait(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(WaitRequest) req = DQ_INIT(WAIT_REQUEST);
    DQ(Resource) * res;
    uint64_t ms = dctl_duration_ms(d, "timeout", WAIT_MS);
    req.kind = kind_text(d);
    req.name = argv[0];
    req.timeout_ms = ms == 0 ? WAIT_MS : ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX;
    struct chassis_call_options options = {.timeout_ms = (uint64_t)req.timeout_ms + WAIT_MARGIN_MS,
                                           .idempotent = true};
    if (!dctl_connect(d, &queries_resource_service_wait_method, err)) {
        return err->code;
    }
    rpc_client_set_attempt_timeout(d->client, 0); /* this answer is meant to take long */
    if (queries_resource_service_wait_sync(d->client, &req, &options, &d->arena, &res, err) != 0) {
        return err->code;
    }
    if (res->status != NULL && strcmp(res->status->state, "Running") != 0) {
        dctl_printf(d->err, "dctl: '%s' is in the state %s: %s\n", req.name, res->status->state,
                    res->status->error);
        return DCTL_FAILED;
    }
    return DCTL_OK;
}

static int cmd_load(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(LoadRequest) req = DQ_INIT(LOAD_REQUEST);
    DQ(LoadResponse) * res;
    req.source = argv[0];
    return DCTL_CALL(d, queries_resource_service_load, dctl_request_id(d), &req, &res, err);
}

/* clang-format off */
static const struct dctl_option apply_options[] = {
    {"file", 'f', DCTL_FILE, "FILE", "YAML documents with kind, name and spec; - is standard input.",
     NULL, false},
    {"upgrade", 0, DCTL_FLAG, NULL, "Rebuild its queries with the newest engine version.", NULL,
     false},
    {0},
};
static const struct dctl_option delete_options[] = {
    {"force", 0, DCTL_FLAG, NULL, "Also while others need it, and without cleaning up outside.", NULL,
     false},
    {0},
};
#define WAIT_HELP "It gives up after --timeout (60s, at most 5m). The exit code is 1 if it has failed."

const struct dctl_command dctl_queries_commands[] = {
    {"queries apply", "", "Create or change the sources, queries and reactions of a file.",
     "All of them are applied, or none. To change a query, delete it first.",
     0, 0, apply_options, cmd_apply},
    {"queries list", "", "List continuous queries.", NULL, 0, 0, NULL, cmd_list},
    {"queries get", "NAME", "Print a query and its status.", NULL, 1, 1, NULL, cmd_get},
    {"queries delete", "NAME", "Delete a query.", NULL, 1, 1, delete_options, cmd_delete},
    {"queries wait", "NAME", "Wait until a query runs.", WAIT_HELP, 1, 1, NULL, cmd_wait},
    {0},
};
const struct dctl_command dctl_sources_commands[] = {
    {"sources list", "", "List the sources of queries.", NULL, 0, 0, NULL, cmd_list},
    {"sources get", "NAME", "Print a source and its status.", NULL, 1, 1, NULL, cmd_get},
    {"sources delete", "NAME", "Delete a source and its elements.", NULL, 1, 1, delete_options,
     cmd_delete},
    {"sources wait", "NAME", "Wait until a source runs.", WAIT_HELP, 1, 1, NULL, cmd_wait},
    {"sources load", "NAME", "Take the snapshot of a source again.", NULL, 1, 1, NULL, cmd_load},
    {0},
};
const struct dctl_command dctl_reactions_commands[] = {
    {"reactions list", "", "List reactions and how far behind they are.", NULL, 0, 0, NULL, cmd_list},
    {"reactions get", "NAME", "Print a reaction and its status.", NULL, 1, 1, NULL, cmd_get},
    {"reactions delete", "NAME", "Delete a reaction.", NULL, 1, 1, delete_options, cmd_delete},
    {"reactions wait", "NAME", "Wait until a reaction runs.", WAIT_HELP, 1, 1, NULL, cmd_wait},
    {0},
};
/* clang-format on */
