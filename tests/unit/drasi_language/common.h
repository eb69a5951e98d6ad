/* What the tests of the language share. All memory lasts until the program ends. */
#ifndef DRASI_TEST_LANGUAGE_H
#define DRASI_TEST_LANGUAGE_H

#include "drasi/language/eval.h"
#include "test.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static struct chassis_arena arena = {.limit = SIZE_MAX};
static struct chassis_view zone_table; /* of every evaluation */

static inline struct chassis_view keep(struct chassis_buf *buf)
{
    struct chassis_view kept = chassis_arena_copy(&arena, chassis_buf_view(buf));
    chassis_buf_fini(buf);
    return kept;
}

/* JSON with single quotes. */
static inline const char *shown(struct drs_value value)
{
    struct chassis_buf text = {0};
    drs_json_print(value, &text);
    for (size_t i = 0; i < text.len; i++) {
        text.data[i] = text.data[i] == '"' ? '\'' : text.data[i];
    }
    return (const char *)keep(&text).data;
}

static inline struct drs_query *query_of(const char *text, enum drs_language language)
{
    struct drs_query *query = NULL;
    struct chassis_error err;
    if (drs_query_new(chassis_view_str(text), language, &query, &err) != 0) {
        fail_msg("%s: %s", text, err.text);
    }
    return query;
}

static inline struct drs_eval budget(void)
{
    return (struct drs_eval){&arena, DRS_STEPS_DEFAULT, .bytes_max = DRS_BYTES_DEFAULT,
                             .zones = zone_table};
}

static inline struct drs_value value_within(struct drs_eval *eval, const char *expression)
{
    struct drs_query *query =
        query_of(chassis_arena_printf(&arena, "MATCH () RETURN %s", expression), DRS_CYPHER);
    struct drs_value value =
        drs_value_copy(drs_eval(eval, query->clauses[1].exprs[0], NULL), &arena);
    drs_query_free(query);
    return value;
}

static inline struct drs_value value_of(const char *expression)
{
    struct drs_eval eval = budget();
    return value_within(&eval, expression);
}

/* A number with a point must be a float, and one without an integer. */
static inline void assert_values(const char *const (*cases)[2], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct drs_value value = value_of(cases[i][0]);
        const char *text = shown(value);
        if (value.type == DRS_FLOAT && strpbrk(text, ".e") == NULL) {
            text = chassis_arena_printf(&arena, "%s.0", text);
        }
        if (strcmp(text, cases[i][1]) != 0) {
            fail_msg("%s is %s, not %s", cases[i][0], text, cases[i][1]);
        }
    }
}

/* Of [id, label, properties] or [id, label, properties, from, to]. */
static inline struct drs_element element_of(struct drs_value list)
{
    const struct drs_value *at = list.list.items;
    struct drs_element e = {
        list.list.count == 5, at[0].text, {&at[1].text, 1}, .properties = at[2].map};
    if (e.is_relation) {
        e.from_id = at[3].text;
        e.to_id = at[4].text;
    }
    return e;
}

#endif
