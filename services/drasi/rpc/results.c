/* Answers that come once: a page of rows, a plan, the result over a given graph. */
#include <inttypes.h>

#include "base/json_text.h"
#include "drasi/language/review.h"
#include "drasi/operators/naive.h"
#include "drasi/rpc/changes.h"
#include "drasi/rpc/request.h"

enum { PAGE_BYTES_MAX = 3 << 20 }; /* gRPC clients take 4 MiB by default */

/* Messages that follow each other are one message, so each row is encoded by itself. */
static void encode_row(const struct drs_header *header, const struct drs_value *row,
                       uint64_t signature, struct chassis_buf *out)
{
    DQ(ReadResponse) response = DQ_INIT(READ_RESPONSE);
    _Alignas(max_align_t) uint8_t room[4096];
    struct chassis_arena arena;
    chassis_arena_init(&arena, room, sizeof room, 0);
    Google__Protobuf__Struct *message = drs_row_message(header, row, &arena);
    response.rows = &message;
    response.signatures = &signature;
    response.n_rows = response.n_signatures = 1;
    chassis_encode(&response, out);
    chassis_arena_fini(&arena);
}

int drs_rows_encode(struct chassis_txn *txn, uint64_t query, struct chassis_view token,
                    size_t limit, struct chassis_arena *arena, struct drs_page *ret_page,
                    struct chassis_buf *out, struct chassis_error *err)
{
    int rc = drs_read_rows(txn, query, token, limit, arena, ret_page, err);
    for (size_t i = 0; rc == 0 && i < ret_page->n; i++) {
        size_t before = out->len;
        encode_row(&ret_page->header, ret_page->rows[i].after, ret_page->rows[i].signature, out);
        if (out->len > PAGE_BYTES_MAX && i != 0) {
            out->len = before;
            return drs_read_rows(txn, query, token, i, arena, ret_page, err);
        }
    }
    return rc;
}

/* ---- a page ---- */

struct paging {
    size_t limit;
    struct chassis_view token;
};

static void print_page(const struct drs_page *page, struct chassis_buf *out)
{
    chassis_buf_printf(out, "{\"sequence\":%" PRIu64 ",\"rows\":[", page->sequence);
    for (size_t i = 0; i < page->n; i++) {
        chassis_buf_append_str(out, i != 0 ? "," : "");
        drs_row_print(&page->header, page->rows[i].after, out);
    }
    chassis_buf_append_str(out, "],\"signatures\":[");
    for (size_t i = 0; i < page->n; i++) {
        chassis_buf_printf(out, "%s%" PRIu64, i != 0 ? "," : "", page->rows[i].signature);
    }
    chassis_buf_printf(out, "],\"nextPageToken\":\"%.*s\"}", CHASSIS_VIEW_ARG(page->next));
}

static int read_page(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    DQ(ReadResponse) response = DQ_INIT(READ_RESPONSE);
    const struct paging *p = r->data;
    struct drs_resource query;
    struct drs_page page;
    int rc =
        drs_read_resource(txn, DRS_KIND_QUERY, chassis_view_str(r->name), &r->arena, &query, err);
    rc = rc == 0 ? drs_rules_check(r, txn, &query.spec, err) : rc;
    if (rc == 0 && r->format == DRS_PROTOBUF) {
        rc = drs_rows_encode(txn, query.number, p->token, p->limit, &r->arena, &page, &r->answer,
                             err);
    } else if (rc == 0) {
        rc = drs_read_rows(txn, query.number, p->token, p->limit, &r->arena, &page, err);
    }
    if (rc != 0) {
        return rc;
    }
    if (!page.ready) {
        return chassis_error_set(
            err,
            query.state == DRS_STATE_TERMINAL_ERROR ? CHASSIS_FAILED_PRECONDITION
                                                    : CHASSIS_UNAVAILABLE,
            "query '%s' has no result in the state %s: %s%.*s", r->name,
            drs_state_text(query.state), query.error.len == 0 ? "wait for it" : "",
            CHASSIS_VIEW_ARG(query.error));
    }
    if (r->format == DRS_PROTOBUF) {
        response.sequence = page.sequence;
        response.next_page_token = chassis_arena_text(&r->arena, page.next);
        chassis_encode(&response, &r->answer);
    } else {
        print_page(&page, &r->answer);
    }
    return 0;
}

int drs_prepare_rows(struct drs_request *r, uint64_t limit, const char *token,
                     struct chassis_error *err)
{
    struct paging *p = r->data = DRS_NEW(&r->arena, struct paging, 1);
    if (limit > DRS_PAGE_ROWS) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'limit' is at most %d",
                                 DRS_PAGE_ROWS);
    }
    *p = (struct paging){limit != 0 ? (size_t)limit : DRS_PAGE_ROWS, chassis_view_str(token)};
    r->read = read_page;
    return drs_request_admit(r, DRS_MAY_READ, err);
}

/* ---- queries that are not stored ---- */

int drs_prepare_temporary(struct drs_request *r, struct chassis_error *err)
{
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    r->name = chassis_arena_printf(&r->arena, "try-%s", id);
    r->specs.temporary = true;
    return drs_request_admit(r, DRS_MAY_MANAGE, err);
}

int drs_subscribe_all(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    struct drs_resource *sources;
    size_t n = 0, n_usable = 0;
    int rc = drs_read_resources(txn, DRS_KIND_SOURCE, &r->arena, &sources, &n, err);
    struct drs_subscription *usable = DRS_NEW(&r->arena, struct drs_subscription, n);
    for (size_t i = 0; rc == 0 && i < n; i++) {
        struct drs_source_progress progress;
        rc = drs_read_source(txn, sources[i].number, &r->arena, &progress, err);
        if (rc == 0 && !sources[i].deleting && !progress.awaited &&
            drs_rules_show(r, txn, &sources[i].spec)) {
            usable[n_usable++] = (struct drs_subscription){.source = sources[i].spec.name};
        }
    }
    for (size_t i = 0; i < r->specs.n; i++) {
        if (r->specs.items[i].subscriptions.n == 0) {
            r->specs.items[i].subscriptions = (struct record_list){usable, n_usable};
        }
    }
    return rc == 0 ? drs_rules_check_request(r, txn, err) : rc;
}

static int read_plans(struct drs_request *r, struct chassis_txn *txn, struct chassis_error *err)
{
    DQ(ExplainResponse) response = DQ_INIT(EXPLAIN_RESPONSE);
    struct drs_warnings warnings = {0};
    struct chassis_buf plan = {0};
    int rc = drs_subscribe_all(r, txn, err);
    for (size_t i = 0; rc == 0 && i < r->specs.n; i++) {
        const struct drs_spec *spec = &r->specs.items[i];
        struct drs_explanation e;
        if (spec->kind != DRS_KIND_QUERY ||
            (rc = drs_read_explanation(txn, spec, &r->arena, &e, err)) != 0) {
            continue;
        }
        const char *title =
            r->specs.n == 1
                ? ""
                : chassis_arena_printf(&r->arena, "%.*s: ", CHASSIS_VIEW_ARG(spec->name));
        if (r->specs.n != 1) {
            chassis_buf_printf(&plan, "%s%.*s:\n", plan.len != 0 ? "\n" : "",
                               CHASSIS_VIEW_ARG(spec->name));
        }
        chassis_buf_append_str(&plan, e.plan);
        for (size_t k = 0; k < e.n_warnings; k++) {
            drs_warn(
                &warnings, &r->arena,
                chassis_view_str(chassis_arena_printf(&r->arena, "%s%s", title, e.warnings[k])));
        }
    }
    response.plan = chassis_arena_text(&r->arena, chassis_buf_view(&plan));
    response.warnings = warnings.items;
    response.n_warnings = warnings.n;
    chassis_buf_fini(&plan);
    if (r->format == DRS_PROTOBUF) {
        chassis_encode(&response, &r->answer);
        return rc;
    }
    chassis_buf_append_str(&r->answer, "{\"plan\":");
    text_print_string(chassis_view_str(response.plan), &r->answer);
    chassis_buf_append_byte(&r->answer, ',');
    drs_warnings_print(warnings, &r->answer);
    chassis_buf_append_byte(&r->answer, '}');
    return rc;
}

int drs_prepare_explain(struct drs_request *r, struct chassis_error *err)
{
    r->read = read_plans;
    for (size_t i = 0; i < r->specs.n; i++) {
        if (r->specs.items[i].kind == DRS_KIND_QUERY) {
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "there is no query to explain");
}

static void send_and_finish(struct drs_request *r)
{
    chassis_call_send_bytes(r->call, chassis_buf_view(&r->answer));
    chassis_call_finish(r->call);
}

static struct drs_warnings warnings_of(const struct drs_query *query, const struct drs_expr *failed,
                                       struct chassis_arena *arena)
{
    struct drs_warnings warnings = {0};
    struct drs_findings findings = drs_query_review(query, NULL, arena);
    for (size_t i = 0; i < findings.count; i++) {
        drs_warn(&warnings, arena, chassis_view_str(findings.items[i].text));
    }
    if (failed != NULL) {
        struct chassis_view part = drs_expr_text(failed);
        size_t at = (size_t)(part.data - query->text.data);
        const char *place = drs_query_place(query->text, at, part.len, arena);
        drs_warn(&warnings, arena,
                 chassis_view_str(chassis_arena_printf(
                     arena, "%s: this has failed for a row, and counted as null there, because %s",
                     place, drs_query_causes(query, at, part.len))));
    }
    return warnings;
}

static int evaluate(struct drs_request *r, struct drs_naive *naive, const struct drs_query *query,
                    DQ(Change) *const *graph, size_t n, struct chassis_error *err)
{
    DQ(WatchResponse) response = DQ_INIT(WATCH_RESPONSE);
    struct drs_header header = {.names = query->columns.items, .n = query->columns.count};
    int64_t now_ms = drs_wall_ms();
    for (size_t i = 0; i < n; i++) {
        struct drs_change change;
        if (drs_change_of_message(graph[i], &r->arena, &change, err) != 0) {
            return chassis_error_wrap(err, "change %zu", i + 1);
        }
        change.time_ms = change.time_ms != 0 ? change.time_ms : now_ms;
        drs_naive_change(naive, 1, &change);
    }
    int rc = drs_naive_evaluate(naive, now_ms, now_ms, err);
    struct drs_list rows = rc == 0 ? drs_naive_rows(naive) : (struct drs_list){0};
    for (size_t i = 0; i < rows.count; i++) {
        encode_row(&header, rows.items[i].list.items, i + 1, &r->answer);
        if (r->answer.len > PAGE_BYTES_MAX) {
            return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                     "the result is larger than 3 MiB: push the graph to a source");
        }
    }
    struct drs_warnings warnings = warnings_of(query, drs_naive_failed(naive), &r->arena);
    response.warnings = warnings.items;
    response.n_warnings = warnings.n;
    response.complete = true;
    response.n_columns = header.n;
    response.columns = drs_header_names(&header, &r->arena);
    chassis_encode(&response, &r->answer);
    return rc;
}

int drs_prepare_evaluate(struct drs_request *r, DQ(Change) *const *graph, size_t n,
                         struct chassis_error *err)
{
    const struct drs_spec *spec = &r->specs.items[0];
    const struct drs_join_spec *given = spec->joins.items;
    struct drs_join *joins = DRS_NEW(&r->arena, struct drs_join, spec->joins.n);
    struct drs_query *query;
    if (spec->subscriptions.n != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "give either a graph or subscriptions");
    }
    for (size_t i = 0; i < spec->joins.n; i++) {
        joins[i] = (struct drs_join){
            given[i].id,
            {{given[i].label_a, given[i].property_a}, {given[i].label_b, given[i].property_b}}};
    }
    int rc = drs_query_new(spec->text, spec->gql ? DRS_GQL : DRS_CYPHER, &query, err);
    if (rc == 0) {
        struct drs_naive *naive = drs_naive_new(query, joins, spec->joins.n, 0);
        drs_naive_set_zones(naive, r->specs.zones);
        rc = drs_query_refuse(query, err);
        rc = rc == 0 ? evaluate(r, naive, query, graph, n, err) : rc;
        drs_naive_free(naive);
        drs_query_free(query);
    }
    r->start = send_and_finish;
    return rc;
}
