/* dctl queries rows, watch, try and explain. */
#include "queries.h"

#include "base/hash.h"

enum { WARNINGS_KEPT = 64 };

/* Owner: the executor thread while a stream runs, the main thread between streams. */
struct watching {
    struct dctl *d;
    uint64_t warnings[WARNINGS_KEPT]; /* hashes of those that came last */
    char cluster_id[33];
    uint64_t sequence, left;     /* the last event seen; lines still to be shown */
    uint64_t pages, pages_shown; /* of an unfinished event: in this stream, and in any */
    bool shown, complete, deleted;
};

/* ---- lines ---- */

static struct dctl_node *row_node(struct chassis_arena *arena, const Google__Protobuf__Struct *row);

/* Level by level, because protobuf's JSON ends at a depth that values may pass. */
static struct dctl_node *value_node(struct chassis_arena *arena, const Google__Protobuf__Value *v)
{
    int kind = v != NULL ? (int)v->kind_case : 0;
    if (kind == GOOGLE__PROTOBUF__VALUE__KIND_STRUCT_VALUE) {
        return row_node(arena, v->struct_value);
    }
    if (kind != GOOGLE__PROTOBUF__VALUE__KIND_LIST_VALUE) {
        return dctl_queries_node(arena, v);
    }
    struct dctl_node *list = dctl_list(arena);
    for (size_t i = 0; i < v->list_value->n_values; i++) {
        dctl_add(list, NULL, value_node(arena, v->list_value->values[i]));
    }
    return list;
}

/* Column by column, because protobuf's JSON would sort them. */
static struct dctl_node *row_node(struct chassis_arena *arena, const Google__Protobuf__Struct *row)
{
    struct dctl_node *map = dctl_map(arena);
    for (size_t i = 0; row != NULL && i < row->n_fields; i++) {
        dctl_add(map, row->fields[i]->key, value_node(arena, row->fields[i]->value));
    }
    return map;
}

static void write_value(const struct dctl_node *value, struct chassis_buf *out)
{
    if (value->kind == DCTL_TEXT && value->text.len != 0 &&
        strpbrk((const char *)value->text.data, " =\"") == NULL) {
        chassis_buf_append_view(out, value->text);
    } else {
        dctl_write_json(value, -1, out);
    }
}

/* "~ id=7 level=50->54" */
static void print_line(struct dctl *d, char sign, const struct dctl_node *before,
                       const struct dctl_node *row)
{
    struct chassis_buf line = {0}, old = {0}, now = {0};
    for (const struct dctl_node *column = row->first; column != NULL; column = column->next) {
        const struct dctl_node *former = dctl_find(before, column->key);
        write_value(former != NULL ? former : column, &old);
        write_value(column, &now);
        chassis_buf_printf(&line, " %s=%s", column->key, (const char *)old.data);
        if (!chassis_view_eq(chassis_buf_view(&old), chassis_buf_view(&now))) {
            chassis_buf_printf(&line, "->%s", (const char *)now.data);
        }
        chassis_buf_clear(&old);
        chassis_buf_clear(&now);
    }
    dctl_write_plain(chassis_buf_view(&line), false, &now);
    struct chassis_view plain = chassis_buf_view(&now);
    fprintf(d->out, "%c%.*s\n", sign, (int)plain.len, (const char *)plain.data);
    chassis_buf_fini(&line);
    chassis_buf_fini(&old);
    chassis_buf_fini(&now);
}

static void show(struct watching *w, char sign, uint64_t signature,
                 const Google__Protobuf__Struct *before, const Google__Protobuf__Struct *row)
{
    struct chassis_arena *a = &w->d->arena;
    if (w->left == 0) {
        return;
    }
    w->left--;
    w->shown = true;
    if (w->d->format == DCTL_TABLE) {
        print_line(w->d, sign, row_node(a, before), row_node(a, row));
        return;
    }
    struct dctl_node *node = dctl_map(a);
    dctl_add_text(a, node, "type", sign == '+' ? "added" : sign == '-' ? "deleted" : "updated");
    dctl_add_u64(a, node, "sequence", w->sequence);
    dctl_add_u64(a, node, "signature", signature);
    dctl_add(node, "row", row_node(a, row));
    if (before != NULL) {
        dctl_add(node, "before", row_node(a, before));
    }
    dctl_print_next(w->d, node);
}

static void show_event(struct watching *w, const DQ(Event) * e)
{
    const char *signal = e->control_signal != NULL ? e->control_signal->kind : "";
    w->pages = e->more ? w->pages + 1 : 0;
    if (e->more && w->pages <= w->pages_shown) {
        return;
    }
    w->pages_shown = w->pages;
    w->sequence = e->sequence;
    w->deleted = strcmp(signal, "deleted") == 0;
    if (w->deleted || strcmp(signal, "stopped") == 0) {
        dctl_printf(w->d->err, "dctl: the query was %s\n", signal);
    }
    for (size_t i = 0; i < e->n_deleted_results && i < e->n_deleted_signatures; i++) {
        show(w, '-', e->deleted_signatures[i], NULL, e->deleted_results[i]);
    }
    for (size_t i = 0; i < e->n_updated_results; i++) {
        const DQ(Update) *u = e->updated_results[i];
        show(w, '~', u->row_signature, u->before, u->after);
    }
    for (size_t i = 0; i < e->n_added_results && i < e->n_added_signatures; i++) {
        show(w, '+', e->added_signatures[i], NULL, e->added_results[i]);
    }
}

/* The server sends all of them whenever one changes. */
static void show_new_warnings(struct watching *w, char *const *warnings, size_t n)
{
    uint64_t hashes[WARNINGS_KEPT] = {0};
    for (size_t i = 0; i < n; i++) {
        uint64_t hash = chassis_fnv1a(warnings[i], strlen(warnings[i]));
        size_t k = 0;
        while (k < WARNINGS_KEPT && w->warnings[k] != hash) {
            k++;
        }
        dctl_queries_warn(w->d, NULL, &warnings[i], k == WARNINGS_KEPT);
        hashes[i % WARNINGS_KEPT] = hash;
    }
    if (n != 0) {
        memcpy(w->warnings, hashes, sizeof hashes);
    }
}

static bool on_response(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const DQ(WatchResponse) *res = message;
    struct watching *w = f->data;
    show_new_warnings(w, res->warnings, res->n_warnings);
    for (size_t i = 0; i < res->n_rows && i < res->n_signatures; i++) {
        show(w, '+', res->signatures[i], NULL, res->rows[i]);
    }
    if (res->complete) {
        w->complete = true;
        w->sequence = res->sequence;
        snprintf(w->cluster_id, sizeof w->cluster_id, "%s", res->cluster_id);
    }
    for (size_t i = 0; i < res->n_events; i++) {
        show_event(w, res->events[i]);
    }
    return fflush(f->d->out) == 0 && !ferror(f->d->out) && w->left != 0;
}

/* ---- commands ---- */

static int cmd_watch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct watching w = {.d = d,
                         .sequence = dctl_number(d, "after", 0),
                         .left = dctl_number(d, "count", UINT64_MAX),
                         .complete = dctl_flag(d, "after")};
    struct dctl_follower follower = {.message = on_response, .d = d, .data = &w, .transient = true};
    struct dctl_reconnect again = dctl_reconnect_begin(d, "");
    DQ(WatchRequest) req = DQ_INIT(WATCH_REQUEST);
    req.query = argv[0];
    req.cluster_id = w.cluster_id;
    again.resumable = w.complete;
    for (;;) {
        req._after_sequence_case =
            w.complete ? DRAFT__QUERIES__V1__WATCH_REQUEST___AFTER_SEQUENCE_AFTER_SEQUENCE : 0;
        req.after_sequence = w.sequence - (w.pages_shown != 0);
        w.pages = 0;
        int rc = dctl_follow(d, &queries_result_service_watch_method, &req, &again.options,
                             &follower, err);
        if (w.left == 0 || w.deleted || ferror(d->out)) {
            return w.left != 0 && w.deleted ? DCTL_NOT_FOUND : DCTL_OK;
        }
        /* Amid the first rows there is no place to go on from. */
        if (w.shown && !w.complete) {
            return rc != 0 ? rc
                           : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                               "the server ended the stream amid the first rows");
        }
        if (!dctl_reconnect(d, &again, follower.messages != 0, rc, err)) {
            return err->code;
        }
    }
}

static int cmd_rows(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_node *list = dctl_list(&d->arena);
    DQ(ReadRequest) req = DQ_INIT(READ_REQUEST);
    void **rows;
    size_t n;
    req.query = argv[0];
    int rc = dctl_read_all(d, &queries_result_service_read_method, &req, "rows", &rows, &n, err);
    if (rc != 0) {
        return rc;
    }
    if (n == 0) { /* without a row the columns are not known */
        return d->format == DCTL_TABLE ? DCTL_OK : dctl_print(d, list, NULL);
    }
    for (size_t i = 0; i < n; i++) {
        dctl_add(list, NULL, row_node(&d->arena, rows[i]));
    }
    const Google__Protobuf__Struct *first = rows[0];
    struct dctl_column *columns =
        chassis_arena_zalloc(&d->arena, (first->n_fields + 1) * sizeof *columns);
    for (size_t i = 0; i < first->n_fields; i++) {
        columns[i].title = columns[i].key = first->fields[i]->key;
    }
    return dctl_print(d, list, columns);
}

struct typed_query {
    DQ(ContinuousQuery) query;
    DQ(Sources) sources;
    DQ(Subscription) subscriptions[DCTL_GIVEN_MAX], *list[DCTL_GIVEN_MAX];
};

static DQ(ContinuousQuery) * query_of(struct dctl *d, char *text)
{
    struct typed_query *t = chassis_arena_alloc(&d->arena, sizeof *t);
    *t = (struct typed_query){.query = DQ_INIT(CONTINUOUS_QUERY), .sources = DQ_INIT(SOURCES)};
    t->query.query = text;
    t->query.query_language = chassis_arena_strdup(&d->arena, dctl_flag(d, "gql") ? "GQL" : "");
    t->query.sources = &t->sources;
    t->sources.subscriptions = t->list;
    for (unsigned i = 0; dctl_repeated(d, "source", i) != NULL; i++) {
        t->subscriptions[i] = (DQ(Subscription))DQ_INIT(SUBSCRIPTION);
        t->subscriptions[i].id = chassis_arena_strdup(&d->arena, dctl_repeated(d, "source", i));
        t->list[t->sources.n_subscriptions++] = &t->subscriptions[i];
    }
    return &t->query;
}

static int cmd_try(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct watching w = {.d = d, .left = dctl_number(d, "count", UINT64_MAX)};
    struct dctl_follower follower = {.message = on_response, .d = d, .data = &w, .transient = true};
    struct chassis_call_options options = dctl_call_options(d, 0);
    const char *input = dctl_file_input(d, dctl_string(d, "file"));
    DQ(TryRequest) req = DQ_INIT(TRY_REQUEST);
    req.query = query_of(d, argv[0]);
    struct dctl_changes graph = {0};
    if (input != NULL && dctl_queries_changes(d, input, &graph, err) != 0) {
        return err->code;
    }
    req.graph = graph.items;
    req.n_graph = graph.n;
    if (dctl_follow(d, &queries_result_service_try_method, &req, &options, &follower, err) != 0) {
        dctl_queries_locate(&graph, 0, err);
        return err->code;
    }
    return DCTL_OK;
}

static int cmd_explain(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    DQ(TryRequest) req = DQ_INIT(TRY_REQUEST);
    DQ(File) file = DQ_INIT(FILE);
    DQ(ExplainResponse) * res;
    if ((argc != 0) == dctl_flag(d, "file")) {
        return dctl_usage(d, "give either -f FILE or a query");
    }
    req.query = argc != 0 ? query_of(d, argv[0]) : NULL;
    req.file = argc == 0 ? &file : NULL;
    if ((argc == 0 && dctl_queries_file(d, &file, err) != 0) ||
        DCTL_READ(d, queries_result_service_explain, &req, &res, err) != 0) {
        return err->code;
    }
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s", res->plan);
        dctl_queries_warn(d, NULL, res->warnings, res->n_warnings);
    } else {
        dctl_print_message(d, res);
    }
    return DCTL_OK;
}

/* clang-format off */
#define COUNT_OPTION {"count", 'n', DCTL_NUMBER, "COUNT", "Stop after this many lines.", NULL, false}
#define QUERY_OPTIONS \
    {"source", 0, DCTL_STRING, "NAME", "A source that it reads; else all.", NULL, true}, \
    {"gql", 0, DCTL_FLAG, NULL, "The query is GQL, not Cypher.", NULL, false}
static const struct dctl_option watch_options[] = {
    {"after", 0, DCTL_NUMBER, "SEQUENCE", "Only the events after this one, without the rows.", NULL,
     false},
    COUNT_OPTION,
    {0},
};
static const struct dctl_option try_options[] = {
    QUERY_OPTIONS,
    {"file", 'f', DCTL_FILE, "FILE", "Evaluate it once over these changes, one in each line.", NULL,
     false},
    COUNT_OPTION,
    {0},
};
static const struct dctl_option explain_options[] = {
    QUERY_OPTIONS,
    {"file", 'f', DCTL_FILE, "FILE", "All queries of this resource file.", NULL, false},
    {0},
};

const struct dctl_command dctl_queries_results_commands[] = {
    {"queries rows", "NAME", "Print the result of a query.", NULL, 1, 1, NULL, cmd_rows},
    {"queries watch", "NAME", "Print the result of a query and follow it.",
     "A line begins with + for an added row, - for a deleted one, ~ for an updated one.\n"
     "After a broken connection it goes on with the next event.", 1, 1, watch_options, cmd_watch},
    {"queries try", "QUERY", "Watch a query that leaves nothing behind.",
     "dctl queries try 'MATCH (r:Room) WHERE r.temp > 75 RETURN r.id'", 1, 1, try_options, cmd_try},
    {"queries explain", "[QUERY]", "Print operators, searches, indexes and warnings.", NULL, 0, 1,
     explain_options, cmd_explain},
    {0},
};
/* clang-format on */
