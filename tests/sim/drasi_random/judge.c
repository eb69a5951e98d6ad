#include <stdlib.h>

#include "base/assert.h"
#include "random.h"

void judge_fini(struct judge *judge)
{
    for (size_t i = 0; i < judge->signatures; i++) {
        chassis_buf_fini(&judge->rows[i]);
    }
    free(judge->rows);
    *judge = (struct judge){0};
}

static struct chassis_buf *row_of(struct judge *judge, uint64_t signature)
{
    if (signature >= judge->signatures) {
        size_t count = 2 * (size_t)signature + 1;
        judge->rows = chassis_base_realloc(judge->rows, count * sizeof *judge->rows);
        while (judge->signatures < count) {
            chassis_buf_init(&judge->rows[judge->signatures++]);
        }
    }
    return &judge->rows[signature];
}

static void set_row(const struct judge *judge, struct chassis_buf *row,
                    const struct drs_value *columns, size_t width)
{
    chassis_buf_clear(row);
    if (columns != NULL) {
        (judge->by_value ? drs_key_encode : drs_value_encode)(drs_list(columns, width), row);
    }
}

static bool is_row(const struct judge *judge, const struct chassis_buf *row,
                   const struct drs_value *columns, size_t width)
{
    struct chassis_buf other = {0};
    set_row(judge, &other, columns, width);
    bool same = chassis_view_eq(chassis_buf_view(row), chassis_buf_view(&other));
    chassis_buf_fini(&other);
    return same;
}

static const char *fold(struct judge *judge, const struct drs_diff *diffs, size_t count,
                        size_t width)
{
    for (size_t i = 0; i < count; i++, judge->diffs++) {
        struct chassis_buf *row = row_of(judge, diffs[i].signature);
        if (!is_row(judge, row, diffs[i].before, width)) {
            return "an event does not begin with what was sent for its signature";
        }
        if (!judge->by_value && !judge->ordered && is_row(judge, row, diffs[i].after, width)) {
            return "an update has equal sides";
        }
        if (diffs[i].before == NULL && row->cap != 0) {
            return "a signature is used again";
        }
        set_row(judge, row, diffs[i].after, width);
    }
    return NULL;
}

static const char *follow_events(struct judge *judge, struct drs_events events,
                                 struct drs_page page)
{
    for (size_t i = 0; i < events.n; i++) {
        const struct drs_event *e = &events.items[i];
        const char *wrong = fold(judge, e->diffs, e->n, page.header.n);
        if (wrong != NULL || e->sequence != ++judge->sequence || e->n == 0) {
            return wrong != NULL ? wrong : "an event is empty or out of sequence";
        }
    }
    size_t count = 0;
    for (size_t i = 0; i < judge->signatures; i++) {
        count += judge->rows[i].len != 0;
    }
    bool same = count == page.n;
    for (size_t i = 0; same && i < page.n; i++) {
        same =
            is_row(judge, row_of(judge, page.rows[i].signature), page.rows[i].after, page.header.n);
    }
    return same ? NULL : "the events do not add up to the rows";
}

/* Rows that are in both are taken out. */
static const char *compare_rows(struct rig *rig, struct drs_page page, struct drs_list expected)
{
    struct drs_value *left = DRS_NEW(&rig->arena, struct drs_value, page.n);
    struct chassis_buf text = {0};
    size_t count = page.n;
    for (size_t i = 0; i < count; i++) {
        left[i] = drs_list(page.rows[i].after, page.header.n);
    }
    for (size_t i = 0; i < expected.count; i++) {
        size_t k = 0;
        while (k < count && !drs_value_same(left[k], expected.items[i])) {
            k++;
        }
        if (k < count) {
            left[k] = left[--count];
        } else {
            chassis_buf_append_str(&text, "\n  the engine lacks ");
            drs_json_print(expected.items[i], &text);
        }
    }
    for (size_t i = 0; i < count; i++) {
        chassis_buf_append_str(&text, "\n  only the engine has ");
        drs_json_print(left[i], &text);
    }
    const char *wrong =
        text.len != 0 ? chassis_arena_strndup(&rig->arena, text.data, text.len) : NULL;
    chassis_buf_fini(&text);
    return wrong;
}

/* Each row must be among the expected ones that have the rank of its place. */
static bool is_in_order(struct drs_page page, struct drs_list expected)
{
    size_t width = page.header.n;
    bool found = true;
    for (size_t i = 0; found && i < page.n; i++) {
        found = false;
        for (size_t k = 0; !found && k < page.n; k++) {
            const struct drs_value *row = &expected.items[(i + k) % page.n];
            found = drs_value_same(row->list.items[width], expected.items[i].list.items[width]) &&
                    drs_value_same(*row, drs_list(page.rows[i].after, width));
        }
    }
    return found;
}

const char *judge_query(struct judge *judge, struct rig *rig, const char *name,
                        struct drs_list expected)
{
    struct chassis_view error = rig_resource(rig, DRS_KIND_QUERY, name).error;
    if (error.len != 0) {
        return chassis_arena_strndup(&rig->arena, error.data, error.len);
    }
    struct drs_page page = rig_rows(rig, name);
    if (!page.ready) {
        return judge->sequence == 0 && rig_agenda(rig).walks ? NULL : "it is not ready";
    }
    const char *wrong = judge->sequence == 0
                            ? fold(judge, page.rows, page.n, page.header.n)
                            : follow_events(judge, rig_events(rig, name, judge->sequence), page);
    judge->sequence = page.sequence;
    wrong = wrong != NULL ? wrong : compare_rows(rig, page, expected);
    return wrong == NULL && judge->ordered && !is_in_order(page, expected)
               ? "the rows are out of order"
               : wrong;
}

bool judge_stores_equal(struct rig *a, struct rig *b)
{
    bool equal = true;
    for (unsigned table = 0; equal && table < REPLICA_TABLES_MAX && a->tables[table] != NULL;
         table++) {
        struct chassis_cursor *cursor;
        struct chassis_view key, value, other;
        equal = chassis_txn_count(rig_txn(a), table) == chassis_txn_count(rig_txn(b), table);
        CHASSIS_ASSERT(chassis_cursor_open(rig_txn(a), table, &cursor) == 0);
        for (int rc = chassis_cursor_seek(cursor, chassis_view_str(""), &key, &value);
             equal && rc == 0; rc = chassis_cursor_next(cursor, &key, &value)) {
            equal = chassis_txn_get(rig_txn(b), table, key, &other) == 0 &&
                    chassis_view_eq(value, other);
        }
        chassis_cursor_close(cursor);
    }
    return equal;
}
