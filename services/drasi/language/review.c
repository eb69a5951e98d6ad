/* Follows the types of values through clauses and expressions. */
#include "base/characters.h"
#include "base/utf8.h"
#include "drasi/language/parse.h"
#include "drasi/language/reviewer.h"

enum {
    SHOWN_CHARACTERS = 60,
    BOOLEAN = DRS_TYPE(DRS_BOOLEAN),
    LIST = DRS_TYPE(DRS_LIST),
    DURATION = DRS_TYPE(DRS_DURATION),
    HAS_PROPERTIES = DRS_TYPE(DRS_MAP) | DRS_TYPE(DRS_NODE) | DRS_TYPE(DRS_RELATION),
    MOMENT = DRS_TYPE(DRS_DATETIME) | DRS_TYPE(DRS_LOCALDATETIME) | DRS_TYPE(DRS_DATE) |
             DRS_NUMBER_TYPES,
};

/* --- findings --- */

const char *drs_query_quote(struct chassis_view part, struct chassis_arena *arena)
{
    size_t shown = chassis_characters_offset(part, SHOWN_CHARACTERS);
    char *quoted = chassis_arena_printf(arena, "%.*s%s", (int)shown, (const char *)part.data,
                                        shown < part.len ? "..." : "");
    for (char *c = quoted; *c != '\0'; c++) {
        *c = (uint8_t)*c < ' ' ? ' ' : *c;
    }
    return quoted;
}

const char *drs_query_place(struct chassis_view text, size_t offset, size_t len,
                            struct chassis_arena *arena)
{
    struct drs_line_column at = drs_line_column(text, offset);
    bool inside = offset <= text.len && len <= text.len - offset;
    struct chassis_view part = inside ? chassis_view(text.data + offset, len) : chassis_view("", 0);
    return chassis_arena_printf(arena, "%u:%u: %s", at.line, at.column,
                                drs_query_quote(part, arena));
}

void drs_review_note(struct drs_reviewer *r, struct chassis_view at, bool fault, const char *format,
                     ...)
{
    struct chassis_buf text = {0};
    struct drs_findings *f = &r->findings;
    size_t offset = (size_t)(at.data - r->query->text.data), alike = 0;
    chassis_buf_printf(&text, "%s: ", drs_query_place(r->query->text, offset, at.len, r->arena));
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    struct drs_finding finding = {fault, (const char *)chassis_arena_take(r->arena, &text).data};
    for (size_t i = 0; i < f->count; i++) {
        if (strcmp(f->items[i].text, finding.text) == 0) {
            return; /* an operand may be shared */
        }
        alike += f->items[i].fault == fault;
    }
    if (alike < DRS_FINDINGS_MAX) {
        f->items = drs_grow(r->arena, f->items, f->count, sizeof finding);
        f->items[f->count++] = finding;
    }
}

const char *drs_review_types(struct drs_reviewer *r, uint32_t types)
{
    const char *text = "";
    for (enum drs_type type = DRS_MAP; type <= DRS_INTEGER; type++) {
        if ((types & (type == DRS_INTEGER ? DRS_NUMBER_TYPES : DRS_TYPE(type))) != 0) {
            text = chassis_arena_printf(r->arena, "%s%sa %s", text, *text != '\0' ? " or " : "",
                                        type == DRS_INTEGER ? "number" : drs_type_name(type));
        }
    }
    return types == DRS_ALL_TYPES ? "any value" : text;
}

static void remark(struct drs_reviewer *r, const struct drs_expr *e, const char *text)
{
    if (text != NULL) {
        drs_review_note(r, e->text, false, "%s", text);
    }
}

/* --- expressions --- */

static struct drs_facts review(struct drs_reviewer *r, const struct drs_expr *e,
                               const struct drs_expr *parent);

/* No types stand for null alone, which fits everywhere. */
static struct drs_facts expect(struct drs_reviewer *r, const struct drs_expr *e, uint32_t types)
{
    struct drs_facts facts = review(r, e, NULL);
    if (facts.types != 0 && (facts.types & types) == 0) {
        drs_review_note(r, e->text, true, "this is %s, but must be %s",
                        drs_review_types(r, facts.types), drs_review_types(r, types));
    }
    return facts;
}

static struct drs_facts either(struct drs_facts a, struct drs_facts b)
{
    return (struct drs_facts){.types = a.types | b.types,
                              .on_order = a.on_order != NULL ? a.on_order : b.on_order,
                              .on_equality = a.on_equality != NULL ? a.on_equality : b.on_equality,
                              .on_deadline = a.on_deadline != NULL ? a.on_deadline : b.on_deadline};
}

static struct drs_names labels_of(const struct drs_reviewer *r, const struct drs_expr *e)
{
    return e->kind == EXPR_SLOT ? r->labels[e->index] : (struct drs_names){0};
}

static struct drs_facts review_property(struct drs_reviewer *r, const struct drs_expr *e)
{
    uint32_t owner = review(r, e->operands[0], e).types;
    struct drs_names labels = labels_of(r, e->operands[0]);
    if (owner != 0 && (owner & HAS_PROPERTIES) == 0) {
        return drs_review_part(r, e, owner);
    }
    if (labels.count == 0 || r->data == NULL) {
        return drs_facts_of(DRS_ALL_TYPES);
    }
    struct drs_facts facts = r->data->property(r->data->data, labels, e->name);
    remark(r, e, facts.on_reading);
    return facts;
}

static struct drs_facts review_choice(struct drs_reviewer *r, const struct drs_expr *e)
{
    struct drs_facts facts = {0};
    for (size_t i = 0; i < e->count; i++) {
        if (e->kind == EXPR_CASE && i % 2 == 0 && i + 1 < e->count) {
            expect(r, e->operands[i], BOOLEAN);
        } else {
            facts = either(facts, review(r, e->operands[i], e));
        }
    }
    return facts;
}

static struct drs_facts review_rank(struct drs_reviewer *r, const struct drs_expr *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        remark(r, keys->operands[i], review(r, keys->operands[i], NULL).on_order);
    }
    return drs_facts_of(DRS_TYPE(DRS_TEXT));
}

static void review_nesting(struct drs_reviewer *r, const struct drs_expr *e)
{
    if ((e->kind != EXPR_LIST && e->kind != EXPR_MAP) ||
        !drs_engine_has(r->query->engine, DRS_ENGINE_CYPHER)) {
        return;
    }
    for (size_t i = 0; i < e->count; i++) {
        struct drs_eval size = {.bytes_max = DRS_BYTES_DEFAULT};
        if (drs_eval_charge(&size, e->operands[i]->value) >= DRS_DEPTH_MAX) {
            drs_review_note(r, e->text, true, "lists and maps are nested more than %d deep",
                            DRS_DEPTH_MAX);
        }
    }
}

/* What each operand of the other kinds must be. */
static uint32_t operand_types(const struct drs_expr *e, size_t i)
{
    if (e->kind == EXPR_AND || e->kind == EXPR_OR || (e->kind == EXPR_EACH && i == 2)) {
        return BOOLEAN;
    }
    return i == 0 && (e->kind == EXPR_EACH || e->kind == EXPR_REDUCE) ? LIST : DRS_ALL_TYPES;
}

static struct drs_facts review(struct drs_reviewer *r, const struct drs_expr *e,
                               const struct drs_expr *parent)
{
    switch ((int)e->kind) {
    case EXPR_CONSTANT:
        if (e->exact != NULL && e->exact->kind == EXPR_CALL) {
            review(r, e->exact, parent);
        }
        return drs_facts_of(DRS_TYPE(e->value.type) & DRS_ALL_TYPES);
    case EXPR_SLOT:
        return r->slots[e->index];
    case EXPR_PROPERTY:
        return review_property(r, e);
    case EXPR_CASE:
    case EXPR_COALESCE:
        return review_choice(r, e);
    case EXPR_CALL: {
        if (strcmp(e->function->names, "#rank") == 0) {
            return review_rank(r, e->operands[0]);
        }
        struct drs_facts arguments[DRS_ARGUMENTS_MAX] = {0};
        for (size_t i = 0; i < e->count; i++) {
            arguments[i] = review(r, e->operands[i], e);
        }
        return drs_review_call(r, e, arguments, parent);
    }
    default: {
        struct drs_facts items = {0};
        for (size_t i = 0; i < e->count; i++) {
            items = either(items, expect(r, e->operands[i], operand_types(e, i)));
        }
        review_nesting(r, e);
        if (e->kind == EXPR_LIST) {
            return (struct drs_facts){LIST, .on_equality = items.on_equality};
        }
        return drs_facts_of(e->kind == EXPR_AND || e->kind == EXPR_OR ? BOOLEAN
                            : e->kind == EXPR_EACH                    ? LIST
                            : e->kind == EXPR_MAP                     ? DRS_TYPE(DRS_MAP)
                                                                      : DRS_ALL_TYPES);
    }
    }
}

/* --- clauses --- */

static void set_slot(struct drs_reviewer *r, size_t slot, struct drs_facts facts)
{
    r->slots[slot] = facts;
    r->labels[slot] = (struct drs_names){0};
}

static void review_pattern(struct drs_reviewer *r, const struct drs_pattern *pattern)
{
    for (size_t i = 0; i < pattern->place_count; i++) {
        const struct drs_place *place = &pattern->places[i];
        uint32_t given = place->bound ? r->slots[place->slot].types : 0;
        if (given != 0 && (given & DRS_TYPE(DRS_NODE)) == 0) {
            drs_review_note(r, place->text, true, "'%.*s' is %s, but must be a node",
                            CHASSIS_VIEW_ARG(place->name), drs_review_types(r, given));
        }
        if (place->has_trail) {
            set_slot(r, place->slot + 1, drs_facts_of(LIST));
        }
        if (!place->bound) {
            enum drs_type type = place->is_chain      ? DRS_LIST
                                 : place->is_relation ? DRS_RELATION
                                                      : DRS_NODE;
            set_slot(r, place->slot, drs_facts_of(DRS_TYPE(type)));
            r->labels[place->slot] = type == DRS_NODE ? place->labels : (struct drs_names){0};
        }
    }
    for (size_t i = 0; i < pattern->condition_count; i++) {
        expect(r, pattern->conditions[i].expr, BOOLEAN);
    }
}

static struct drs_facts review_aggregate(struct drs_reviewer *r, const struct drs_aggregate *a)
{
    bool sums = a->kind == DRS_SUM || a->kind == DRS_AVG;
    struct drs_facts facts = expect(r, a->argument, sums ? DRS_NUMBER_TYPES : DRS_ALL_TYPES);
    remark(r, a->argument, a->distinct ? facts.on_equality : NULL);
    if (a->kind == DRS_MIN || a->kind == DRS_MAX) {
        remark(r, a->argument, facts.on_order);
        return facts;
    }
    if (a->kind == DRS_SUM && facts.types == DRS_TYPE(DRS_INTEGER)) {
        return facts;
    }
    if (sums || a->kind == DRS_COUNT) {
        return drs_facts_of(sums ? DRS_NUMBER_TYPES : DRS_TYPE(DRS_INTEGER));
    }
    return (struct drs_facts){LIST, .on_equality = facts.on_equality};
}

/* A projection or a grouping. */
static void review_row(struct drs_reviewer *r, const struct drs_clause *c)
{
    size_t width = c->expr_count + c->aggregate_count;
    struct drs_facts *facts = DRS_NEW(r->arena, struct drs_facts, width);
    struct drs_names *labels = DRS_NEW(r->arena, struct drs_names, width);
    for (size_t i = 0; i < c->expr_count; i++) {
        facts[i] = review(r, c->exprs[i], NULL);
        labels[i] = labels_of(r, c->exprs[i]);
        remark(r, c->exprs[i], c->kind == DRS_CLAUSE_GROUP ? facts[i].on_equality : NULL);
    }
    for (size_t i = c->expr_count; i < width; i++) {
        facts[i] = review_aggregate(r, &c->aggregates[i - c->expr_count]);
        labels[i] = (struct drs_names){0};
    }
    for (size_t i = 0; i < width; i++) {
        bool made_whole =
            c->kind == DRS_CLAUSE_GROUP && (facts[i].types & DRS_TYPE(DRS_FLOAT)) != 0;
        r->slots[i] = facts[i];
        r->slots[i].types |= made_whole ? DRS_TYPE(DRS_INTEGER) : 0;
        r->labels[i] = labels[i];
    }
}

static uint32_t types_of_limit(const struct drs_reviewer *r, const struct drs_history_call *call)
{
    if (call->kind == DRS_TRUE_FOR) {
        return DURATION;
    }
    bool reads_text = call->arguments[1]->kind != EXPR_CONSTANT &&
                      drs_engine_has(r->query->engine, DRS_ENGINE_ALARMS);
    return reads_text ? MOMENT | DRS_TYPE(DRS_TEXT) : MOMENT;
}

static struct drs_facts review_history(struct drs_reviewer *r, const struct drs_history_call *call)
{
    switch (call->kind) {
    case DRS_TRUE_LATER:
    case DRS_TRUE_NOW_OR_LATER:
    case DRS_TRUE_UNTIL:
    case DRS_TRUE_FOR:
        expect(r, call->arguments[0], BOOLEAN);
        remark(r, call->arguments[1],
               expect(r, call->arguments[1], types_of_limit(r, call)).on_deadline);
        return drs_facts_of(BOOLEAN);
    case DRS_INSIDE_WINDOW:
        expect(r, call->arguments[0], DURATION);
        return drs_facts_of(BOOLEAN);
    case DRS_PREVIOUS_VALUE:
    case DRS_PREVIOUS_DISTINCT_VALUE: {
        struct drs_facts facts = review(r, call->arguments[0], NULL);
        return either(facts, review(r, call->arguments[1], NULL));
    }
    case DRS_TRUE_SINCE:
        expect(r, call->arguments[0], BOOLEAN);
        return either(review(r, call->arguments[1], NULL), drs_facts_of(DRS_TYPE(DRS_NULL)));
    case DRS_TRANSACTION_TIME:
    case DRS_REALTIME:
        break;
    }
    return drs_facts_of(DRS_TYPE(DRS_DATETIME));
}

static void review_clause(struct drs_reviewer *r, const struct drs_clause *c)
{
    switch (c->kind) {
    case DRS_CLAUSE_MATCH:
    case DRS_CLAUSE_OPTIONAL:
        review_pattern(r, &c->pattern);
        break;
    case DRS_CLAUSE_EXISTS:
        review_pattern(r, &c->pattern);
        set_slot(r, c->width_in, drs_facts_of(BOOLEAN));
        break;
    case DRS_CLAUSE_COUNT:
        review_pattern(r, &c->pattern);
        set_slot(r, c->width_in, drs_facts_of(DRS_TYPE(DRS_INTEGER)));
        break;
    case DRS_CLAUSE_LIST:
        review_pattern(r, &c->pattern);
        review(r, c->expr, NULL);
        set_slot(r, c->width_in, drs_facts_of(LIST));
        break;
    case DRS_CLAUSE_SLICE:
        break;
    case DRS_CLAUSE_UNION:
        for (size_t i = 0; i < c->width_out; i++) {
            set_slot(r, i, drs_facts_of(DRS_ALL_TYPES));
        }
        break;
    case DRS_CLAUSE_FILTER:
        expect(r, c->expr, BOOLEAN);
        break;
    case DRS_CLAUSE_UNWIND:
        set_slot(
            r, c->width_in,
            (struct drs_facts){DRS_ALL_TYPES, .on_equality = review(r, c->expr, NULL).on_equality});
        break;
    case DRS_CLAUSE_PROJECT:
    case DRS_CLAUSE_GROUP:
        review_row(r, c);
        break;
    case DRS_CLAUSE_REMEMBER:
        for (size_t i = 0; i < c->call_count; i++) {
            set_slot(r, c->width_in + i, review_history(r, &c->calls[i]));
        }
        break;
    }
}

static const char constant_key_advice[] =
    "a constant orders nothing, and a number is no position of a column; write the column's name";

struct drs_findings drs_query_review(const struct drs_query *query, const struct drs_data *data,
                                     struct chassis_arena *arena)
{
    struct drs_reviewer r = {.query = query, .data = data, .arena = arena};
    if (query->typography.len != 0) {
        drs_review_note(&r, query->typography, true, "%s",
                        drs_typography_advice(query->typography, arena));
    }
    if (query->reuse.text.len != 0) {
        drs_review_note(&r, query->reuse.text, false,
                        "'%.*s' is a new variable here, unlike in openCypher; pass the old one on "
                        "with WITH, or take another name",
                        CHASSIS_VIEW_ARG(query->reuse.name));
    }
    if (query->constant_key.len != 0) {
        drs_review_note(&r, query->constant_key, false, "%s", constant_key_advice);
    }
    if (query->clock.unfollowed.len != 0) {
        drs_review_note(&r, query->clock.unfollowed, false,
                        DRS_NO_TIMER
                        "; compare "
                        "datetime.realtime() itself with a time of the row, or use drasi.trueFor");
    }
    if (query->union_end.len != 0) {
        drs_review_note(
            &r, query->union_end, false,
            "ORDER BY, SKIP and LIMIT apply only to the last part of a UNION, unlike in "
            "SQL; for all its rows, use them in a query on a source of kind Query");
    }
    for (size_t i = 0; i < query->clause_count; i++) {
        review_clause(&r, &query->clauses[i]);
    }
    drs_review_windows(&r);
    return r.findings;
}

int drs_query_refuse(const struct drs_query *query, struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct drs_findings findings = drs_query_review(query, NULL, &arena);
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < findings.count; i++) {
        if (findings.items[i].fault) {
            rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", findings.items[i].text);
        }
    }
    if (rc != 0 && err != NULL) {
        chassis_utf8_show(err->text, sizeof err->text); /* it may have been cut */
    }
    chassis_arena_fini(&arena);
    return rc;
}

int drs_query_admit(const struct drs_query *query, struct chassis_error *err)
{
    if (query->constant_key.len == 0) {
        return 0;
    }
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    size_t offset = (size_t)(query->constant_key.data - query->text.data);
    int rc = chassis_error_set(
        err, CHASSIS_INVALID_ARGUMENT, "%s: %s",
        drs_query_place(query->text, offset, query->constant_key.len, &arena), constant_key_advice);
    chassis_arena_fini(&arena);
    return rc;
}
