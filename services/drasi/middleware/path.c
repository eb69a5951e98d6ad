#include "drasi/middleware/path.h"

enum { STEPS_MAX = 32 };
enum { LESS = 1, EQUAL = 2, GREATER = 4, UNLIKE = 8 };

struct step {
    struct drs_value which;        /* a name, an index, null for all; what a filter compares with */
    const struct drs_path *filter; /* or NULL */
    unsigned accepted;             /* outcomes of the comparison; 0 = the value must be there */
};

struct drs_path {
    struct step *steps;
    size_t count;
};

struct reader {
    const char *next;
    struct chassis_arena *arena;
    bool bad;
};

static bool take(struct reader *r, const char *word)
{
    r->next += strspn(r->next, " \t\r\n");
    bool there = !r->bad && strncmp(r->next, word, strlen(word)) == 0;
    r->next += there ? strlen(word) : 0;
    return there;
}

static struct chassis_view read_until(struct reader *r, const char *ends)
{
    struct chassis_view text = chassis_view(r->next, r->bad ? 0 : strcspn(r->next, ends));
    r->next += text.len;
    r->bad |= text.len == 0;
    return text;
}

/* It is made a value of JSON first. */
static struct drs_value read_literal(struct reader *r)
{
    struct chassis_buf json = {0};
    if (take(r, "'") || take(r, "\"")) {
        const char quote[] = {r->next[-1], 0};
        chassis_buf_append_byte(&json, '"');
        for (; *r->next != 0 && *r->next != *quote; r->next++) {
            bool escaped = *r->next == '\\' && r->next[1] != 0;
            r->next += escaped;
            chassis_buf_append(&json, "\\", escaped ? *r->next != '\'' : *r->next == '"');
            chassis_buf_append(&json, r->next, 1);
        }
        chassis_buf_append(&json, "\"", take(r, quote));
    } else {
        chassis_buf_append_view(&json, read_until(r, " )]{["));
    }
    struct drs_value value = drs_null();
    r->bad |= drs_json_parse(chassis_arena_copy(r->arena, chassis_buf_view(&json)), r->arena,
                             &value, NULL) != 0;
    chassis_buf_fini(&json);
    return value;
}

static const struct drs_path *read_path(struct reader *r, bool in_filter);

static struct step read_filter(struct reader *r)
{
    static const struct {
        const char *sign;
        unsigned accepted;
    } comparisons[] = {{"==", EQUAL},        {"!=", LESS | GREATER | UNLIKE},
                       {"<=", LESS | EQUAL}, {">=", GREATER | EQUAL},
                       {"<", LESS},          {">", GREATER}};
    bool enclosed = take(r, "(");
    struct step step = {.filter = read_path(r, true)};
    for (size_t i = 0; step.accepted == 0 && i < sizeof comparisons / sizeof comparisons[0]; i++) {
        if (take(r, comparisons[i].sign)) {
            step.accepted = comparisons[i].accepted;
            step.which = read_literal(r);
        }
    }
    r->bad |= enclosed && !take(r, ")");
    return step;
}

static const struct drs_path *read_path(struct reader *r, bool in_filter)
{
    struct drs_path *path = chassis_arena_zalloc(r->arena, sizeof *path);
    r->bad |= !take(r, in_filter ? "@" : "$");
    while (path->count < STEPS_MAX) {
        struct step step = {0};
        if (take(r, "[") || take(r, ".[")) {
            if (!in_filter && take(r, "?")) {
                step = read_filter(r);
            } else if (!take(r, "*")) {
                step.which = read_literal(r);
                r->bad |= step.which.type != DRS_TEXT && step.which.type != DRS_INTEGER;
            }
            r->bad |= !take(r, "]");
        } else if (!take(r, ".")) {
            break;
        } else if (!take(r, "*")) {
            step.which = drs_text(read_until(r, " \t\r\n.[]()=!<>&|,'\"*?"));
        }
        path->steps = drs_grow(r->arena, path->steps, path->count, sizeof step);
        path->steps[path->count++] = step;
    }
    return path;
}

int drs_path_parse(struct chassis_view text, struct chassis_arena *arena,
                   const struct drs_path **ret_path, struct chassis_error *err)
{
    const char *start = chassis_arena_text(arena, text);
    struct reader r = {.next = start, .arena = arena};
    const struct drs_path *path = read_path(&r, false);
    if (r.bad || r.next != start + text.len) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the selector is wrong at byte %d; it has $ and up to %d of "
                                 ".name, [0], [*] and [?(@.name == 'x')]",
                                 (int)(r.next - start) + 1, STEPS_MAX);
    }
    *ret_path = path;
    return 0;
}

static bool passes(const struct step *step, struct drs_value value, struct drs_eval *eval)
{
    if (step->accepted == 0) {
        return step->filter == NULL || drs_path_select(step->filter, value, eval).count != 0;
    }
    struct drs_value x = drs_path_first(step->filter, value, eval);
    bool alike = x.type == step->which.type || (drs_is_number(x) && drs_is_number(step->which));
    int order = drs_value_order(x, step->which);
    return (step->accepted & (!alike      ? UNLIKE
                              : order < 0 ? LESS
                              : order > 0 ? GREATER
                                          : EQUAL)) != 0;
}

static void add(struct drs_list *found, struct drs_value value, struct drs_eval *eval)
{
    struct drs_value *items = drs_grow(eval->arena, found->items, found->count, sizeof value);
    drs_eval_spend(eval, 0, DRS_VALUE_BYTES);
    items[found->count++] = value;
    found->items = items;
}

static void run_step(const struct step *step, struct drs_value from, struct drs_list *found,
                     struct drs_eval *eval)
{
    struct drs_list items =
        from.type == DRS_LIST ? from.list : (struct drs_list){&from, step->filter != NULL};
    if (step->filter == NULL && step->which.type == DRS_INTEGER) {
        int64_t at = step->which.integer + (step->which.integer < 0 ? (int64_t)items.count : 0);
        if (at >= 0 && at < (int64_t)items.count) {
            add(found, items.items[at], eval);
        }
    } else if (step->filter == NULL && from.type == DRS_MAP) {
        for (size_t i = 0; i < from.map.count && drs_eval_spend(eval, i % 16 == 0, 0); i++) {
            if (step->which.type == DRS_NULL ||
                chassis_view_eq(from.map.entries[i].key, step->which.text)) {
                add(found, from.map.entries[i].value, eval);
            }
        }
    } else if (step->filter != NULL || step->which.type == DRS_NULL) {
        for (size_t i = 0; i < items.count && drs_eval_spend(eval, 1, 0); i++) {
            if (passes(step, items.items[i], eval)) {
                add(found, items.items[i], eval);
            }
        }
    }
}

struct drs_list drs_path_select(const struct drs_path *path, struct drs_value root,
                                struct drs_eval *eval)
{
    struct drs_list found = {0};
    add(&found, root, eval);
    for (size_t i = 0; i < path->count; i++) {
        struct drs_list from = found;
        found = (struct drs_list){0};
        for (size_t k = 0; k < from.count && drs_eval_spend(eval, 1, 0); k++) {
            run_step(&path->steps[i], from.items[k], &found, eval);
        }
    }
    return found;
}

struct drs_value drs_path_first(const struct drs_path *path, struct drs_value root,
                                struct drs_eval *eval)
{
    struct drs_list found = drs_path_select(path, root, eval);
    return found.count != 0 ? found.items[0] : drs_null();
}
