/* The review of calls. A function is tried on samples of the types that its arguments may have, so
 * there is no second table of what it takes and gives. */
#include "drasi/language/reviewer.h"
#include "drasi/language/temporal.h"

enum {
    TRIAL_STEPS = 1000,
    TRIAL_BYTES = 64 << 10,
    SAMPLE_DAY_S = 1609372800, /* 2020-12-31: its month, quarter and year are as long as any */
    TEXT = DRS_TYPE(DRS_TEXT),
    ZONED = DRS_TYPE(DRS_DATETIME) | DRS_TYPE(DRS_TIME),
    DATED = DRS_TYPE(DRS_DATETIME) | DRS_TYPE(DRS_LOCALDATETIME) | DRS_TYPE(DRS_DATE),
    CLOCKS = DRS_TYPE(DRS_TIME) | DRS_TYPE(DRS_LOCALTIME),
    TEMPORAL = DATED | CLOCKS | DRS_TYPE(DRS_DURATION),
    UNORDERED = DRS_TYPE(DRS_MAP) | DRS_TYPE(DRS_NODE) | DRS_TYPE(DRS_RELATION),
};

/* --- trials --- */

#define VIEW(text)                                                                                 \
    {                                                                                              \
        (const uint8_t *)(text), sizeof(text) - 1                                                  \
    }
#define TEXT_SAMPLE(of)                                                                            \
    {                                                                                              \
        .type = DRS_TEXT, .text = VIEW(of)                                                         \
    }
#define ONE                                                                                        \
    {                                                                                              \
        .type = DRS_INTEGER, .integer = 1                                                          \
    }

static const struct chassis_view label = VIEW("L");
static const struct drs_element node = {.labels = {&label, 1}, .number = 1};
static const struct drs_element relation = {
    .is_relation = true, .labels = {&label, 1}, .number = 2};
static const struct drs_entry year = {VIEW("year"), ONE}, days = {VIEW("days"), ONE};
static const struct drs_value one = ONE;
static const struct drs_value path = {.type = DRS_NODE, .element = &node};

/* If a function gives a type for any values, it does so for some of these. */
static const struct drs_value samples[] = {
    {.type = DRS_MAP, .map = {&year, 1}},
    {.type = DRS_MAP, .map = {&days, 1}},
    {.type = DRS_NODE, .element = &node},
    {.type = DRS_RELATION, .element = &relation},
    {.type = DRS_LIST, .list = {&one, 1}},
    {.type = DRS_LIST, .list = {&path, 1}},
    {.type = DRS_DATETIME, .time = {SAMPLE_DAY_S}},
    {.type = DRS_LOCALDATETIME, .time = {SAMPLE_DAY_S}},
    {.type = DRS_DATE, .time = {SAMPLE_DAY_S}},
    {.type = DRS_TIME},
    {.type = DRS_LOCALTIME},
    {.type = DRS_DURATION},
    TEXT_SAMPLE("2000"),
    TEXT_SAMPLE("P1D"),
    TEXT_SAMPLE("true"),
    TEXT_SAMPLE("second"),
    TEXT_SAMPLE("day"),
    TEXT_SAMPLE("days"),
    TEXT_SAMPLE("UP"),
    {.type = DRS_BOOLEAN},
    ONE,
    {.type = DRS_FLOAT, .real = 1},
    {.type = DRS_DECIMAL, .text = VIEW("1")},
};

struct trial {
    struct drs_expr expr, operands[DRS_ARGUMENTS_MAX];
    const struct drs_expr *pointers[DRS_ARGUMENTS_MAX];
    uint32_t types[DRS_ARGUMENTS_MAX]; /* none: the operand stays the constant that it is */
    uint32_t engine, results;
    bool succeeded; /* once at least, if only with null */
};

static void try_from(struct trial *t, size_t operand)
{
    if (operand == t->expr.count) {
        uint8_t room[512];
        struct chassis_arena arena;
        chassis_arena_init(&arena, room, sizeof room, 0);
        struct drs_eval eval = {&arena, TRIAL_STEPS, .bytes_max = TRIAL_BYTES, .engine = t->engine,
                                .assumes_zones = true};
        struct drs_value value = drs_eval(&eval, &t->expr, NULL);
        t->results |=
            drs_eval_exhausted(&eval) ? DRS_ALL_TYPES : DRS_TYPE(value.type) & DRS_ALL_TYPES;
        t->succeeded |= eval.errors == 0 || drs_eval_exhausted(&eval);
        chassis_arena_fini(&arena);
    } else if (t->types[operand] == 0) {
        try_from(t, operand + 1);
    } else {
        for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++) {
            if ((t->types[operand] & DRS_TYPE(samples[i].type)) != 0) {
                t->operands[operand].value = samples[i];
                try_from(t, operand + 1);
            }
        }
    }
}

static void trial_init(struct trial *t, const struct drs_reviewer *r, const struct drs_expr *e)
{
    uint32_t engine = r->query->engine;
    *t = (struct trial){.expr = *e,
                        .engine = engine == DRS_ENGINE_FIRST ? DRS_ENGINE_EXACT : engine};
    t->expr.operands = t->pointers;
    for (size_t i = 0; i < e->count; i++) {
        t->operands[i] = (struct drs_expr){.kind = EXPR_CONSTANT, .value = e->operands[i]->value};
        t->pointers[i] = &t->operands[i];
    }
}

struct drs_facts drs_review_part(struct drs_reviewer *r, const struct drs_expr *e, uint32_t owner)
{
    struct trial t;
    trial_init(&t, r, e);
    t.types[0] = owner;
    try_from(&t, 0);
    if (t.results == 0) {
        drs_review_note(r, e->text, true, "%s has no %s '%.*s'", drs_review_types(r, owner),
                        (owner & TEMPORAL) != 0 ? "part" : "property", CHASSIS_VIEW_ARG(e->name));
    }
    return drs_facts_of(t.results != 0 ? t.results : DRS_ALL_TYPES);
}

/* --- comparisons --- */

/* The types that values of these can equal. */
static uint32_t comparable_with(uint32_t types)
{
    static const uint32_t families[] = {DRS_NUMBER_TYPES, DATED, CLOCKS};
    uint32_t kin =
        types | ((types & TEMPORAL) != 0 ? TEXT : 0) | ((types & TEXT) != 0 ? TEMPORAL : 0);
    for (size_t i = 0; i < sizeof families / sizeof families[0]; i++) {
        kin |= (types & families[i]) != 0 ? families[i] : 0;
    }
    return kin;
}

static bool only(uint32_t types, uint32_t among)
{
    return types != 0 && (types & ~among) == 0;
}

/* A time with a zone shows one whatever follows its clock. */
static bool names_zone(struct chassis_view text, enum drs_type type)
{
    char with_zone[80];
    if (text.len + 1 >= sizeof with_zone) {
        return true;
    }
    *(char *)mempcpy(with_zone, text.data, text.len) = 'Z';
    bool has_clock = type == DRS_TIME || memchr(text.data, ':', text.len) != NULL;
    return drs_is_infinite(drs_time_parse_wide(type, text)) ||
           (has_clock &&
            drs_time_parse_wide(type, chassis_view(with_zone, text.len + 1)).type == DRS_NULL);
}

/* One side is a time, and the other a time too, or a text that is read as one. */
static void review_times(struct drs_reviewer *r, const struct drs_expr *e, uint32_t time,
                         uint32_t other, struct drs_value constant)
{
    bool readable = false, zoneless = only(other, (DATED | CLOCKS) & ~ZONED);
    for (enum drs_type type = DRS_DATETIME; constant.type == DRS_TEXT && type <= DRS_DURATION;
         type++) {
        if ((time & DRS_TYPE(type)) != 0 &&
            drs_time_parse_wide(type, constant.text).type != DRS_NULL) {
            readable = true;
            zoneless = !names_zone(constant.text, type);
        }
    }
    if (constant.type == DRS_TEXT && !readable) {
        drs_review_note(
            r, e->text, false,
            "the text cannot be read as %s, so nothing matches; write it in ISO 8601, as '%s'",
            drs_review_types(r, time),
            (time & DATED) != 0    ? "2026-01-31T09:30:00Z"
            : (time & CLOCKS) != 0 ? "09:30:00"
                                   : "P1DT2H");
    } else if (only(time, ZONED) && zoneless) {
        drs_review_note(r, e->text, false,
                        "one side has no time zone and is taken as UTC; to choose the zone, write "
                        "it with datetime() or time()");
    }
}

static void review_pair(struct drs_reviewer *r, const struct drs_expr *e, const uint32_t types[2],
                        const struct drs_value constants[2])
{
    bool orders = (e->function->flags & FUNCTION_ORDERS) != 0;
    if ((comparable_with(types[0]) & types[1] & ~(orders ? UNORDERED : 0U)) == 0) {
        drs_review_note(r, e->text, false, "%s and %s %s", drs_review_types(r, types[0]),
                        drs_review_types(r, types[1]),
                        orders ? "have no order, so this is always null" : "are never equal");
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        if (only(types[i], TEMPORAL)) {
            review_times(r, e, types[i], types[1 - i], constants[1 - i]);
        }
    }
}

static void review_spelling(struct drs_reviewer *r, const struct drs_expr *e,
                            enum drs_spelling spelling, struct drs_value constant)
{
    struct chassis_view text = constant.type == DRS_TEXT ? constant.text : chassis_view("", 0);
    bool capitals = false;
    for (size_t i = 0; i < text.len; i++) {
        capitals |= text.data[i] >= 'A' && text.data[i] <= 'Z';
    }
    if (spelling == DRS_SPELLING_LOWER_CASE && capitals) {
        drs_review_note(r, e->text, false,
                        "these values are in lower case here; write the text so");
    } else if (spelling == DRS_SPELLING_UNPADDED && text.len != 0 &&
               text.data[text.len - 1] == ' ') {
        drs_review_note(r, e->text, false,
                        "these values end without spaces here; write the text so");
    }
}

static void review_comparison(struct drs_reviewer *r, const struct drs_expr *e,
                              const struct drs_facts *arguments)
{
    bool orders = (e->function->flags & FUNCTION_ORDERS) != 0;
    for (size_t i = 0; i < 2; i++) {
        const char *remark = orders ? arguments[i].on_order : arguments[i].on_equality;
        review_spelling(r, e, arguments[i].spelling, e->operands[1 - i]->value);
        if (remark != NULL) {
            drs_review_note(r, e->text, false, "%s", remark);
        }
    }
    if (arguments[0].types == 0 || arguments[1].types == 0) {
        drs_review_note(r, e->text, false, "a comparison with null is always null; use IS NULL");
        return;
    }
    review_pair(r, e, (uint32_t[]){arguments[0].types, arguments[1].types},
                (struct drs_value[]){e->operands[0]->value, e->operands[1]->value});
}

/* The remark on the first argument that its source compares otherwise, or NULL. */
static const char *equality_remark(const struct drs_expr *e, const struct drs_facts *arguments)
{
    for (size_t i = 0; i < e->count; i++) {
        if (arguments[i].on_equality != NULL) {
            return arguments[i].on_equality;
        }
    }
    return NULL;
}

static void review_equality(struct drs_reviewer *r, const struct drs_expr *e,
                            const struct drs_facts *arguments)
{
    const char *remark = equality_remark(e, arguments);
    if (remark != NULL) {
        drs_review_note(r, e->text, false, "%s", remark);
    }
}

static void review_in(struct drs_reviewer *r, const struct drs_expr *e,
                      const struct drs_facts *arguments)
{
    struct drs_value list = e->operands[1]->value;
    if (only(arguments[1].types, ~DRS_TYPE(DRS_LIST))) {
        drs_review_note(r, e->text, true, "IN needs a list, not %s",
                        drs_review_types(r, arguments[1].types));
    } else {
        review_equality(r, e, arguments);
    }
    size_t before = r->findings.count;
    for (size_t i = 0; list.type == DRS_LIST && i < list.list.count && r->findings.count == before;
         i++) {
        struct drs_value item = list.list.items[i];
        review_spelling(r, e, arguments[0].spelling, item);
        if (item.type != DRS_NULL && arguments[0].types != 0) {
            review_pair(r, e, (uint32_t[]){arguments[0].types, DRS_TYPE(item.type)},
                        (struct drs_value[]){e->operands[0]->value, item});
        }
    }
}

/* --- the other functions --- */

static bool takes_zone(const struct drs_reviewer *r, enum drs_type type, struct drs_value zone)
{
    int64_t offset_s;
    return zone.type == DRS_TEXT &&
           (drs_offset_parse(zone.text, &offset_s) ||
            (type == DRS_DATETIME && drs_engine_has(r->query->engine, DRS_ENGINE_CYPHER) &&
             drs_zone_is_named(zone.text)));
}

/* The parts of a time or duration, where only some of them are constant. */
static void review_time_map(struct drs_reviewer *r, const struct drs_function *function,
                            const struct drs_expr *map)
{
    enum drs_type type = (enum drs_type)function->variant;
    bool has_year = !drs_has_date(type) || (function->flags & FUNCTION_TRUNCATES) != 0;
    for (size_t i = 0; i < map->count; i += 2) {
        struct chassis_view key = map->operands[i]->value.text;
        struct drs_value value = map->operands[i + 1]->value;
        has_year |= drs_word_among(key, "year date datetime epochSeconds epochMillis");
        if (!drs_temporal_takes(type, key)) {
            drs_review_note(r, map->operands[i]->text, true, "a %s has no such part",
                            drs_type_name(type));
            return;
        }
        if (chassis_view_is(key, "timezone") && value.type != DRS_NULL &&
            !takes_zone(r, type, value)) {
            drs_review_note(r, map->operands[i + 1]->text, true, "%s",
                            drs_zone_refusal(type, r->query->engine));
        }
    }
    if (!has_year) {
        drs_review_note(r, map->text, true, "a %s needs a year, or a date to start from",
                        drs_type_name(type));
    }
}

static bool is(const struct drs_expr *e, const char *name)
{
    return e != NULL && e->kind == EXPR_CALL &&
           drs_word_among(chassis_view_str(name), e->function->names);
}

static const char *advice_for(const struct drs_reviewer *r, const struct drs_expr *e,
                              const struct drs_facts *arguments)
{
    if (is(e, "^") && (arguments[0].types & DRS_NUMBER_TYPES) != 0 &&
        !drs_engine_has(r->query->engine, DRS_ENGINE_CYPHER)) {
        return "; the exponent must be whole or 0.5";
    }
    if (is(e, "range")) {
        return "; a range has at most 10,000 items, and a step other than 0";
    }
    if (is(e, "size") && arguments[0].types == DRS_TYPE(DRS_BOOLEAN)) {
        return "; COUNT { pattern } counts the matches of a pattern";
    }
    if (is(e, "#percentileCont") || is(e, "#percentileDisc")) {
        return "; a percentile is from 0 to 1, such as 0.95";
    }
    if (is(e, "#round")) {
        return "; the modes are " DRS_ROUNDING_MODES;
    }
    if ((e->function->flags & FUNCTION_TRUNCATES) != 0) {
        return "; the result must have the unit, such as 'month' or 'hour', and the given parts";
    }
    if ((is(e, "-") || is(e, "#negate")) && arguments[0].types == DRS_TYPE(DRS_NODE)) {
        return "; write a pattern in an expression as EXISTS { pattern }";
    }
    if ((is(e, "+") || is(e, "||")) && (arguments[0].types == TEXT || arguments[1].types == TEXT)) {
        return "; toString() makes a text";
    }
    return (e->function->flags & FUNCTION_COMPUTES) != 0 && only(arguments[0].types, TEMPORAL)
               ? "; duration({days: 1}) is a span of time"
               : "";
}

/* The types that a parameter takes, by its letter. */
static uint32_t parameter_types(char letter)
{
    static const char letters[] = "tinblme";
    static const uint32_t types[] = {TEXT,
                                     DRS_NUMBER_TYPES,
                                     DRS_NUMBER_TYPES,
                                     DRS_TYPE(DRS_BOOLEAN),
                                     DRS_TYPE(DRS_LIST),
                                     DRS_TYPE(DRS_MAP),
                                     DRS_TYPE(DRS_NODE) | DRS_TYPE(DRS_RELATION)};
    const char *found = strchr(letters, letter | 0x20);
    return found != NULL ? types[found - letters] : DRS_ALL_TYPES;
}

static uint32_t try_function(struct drs_reviewer *r, const struct drs_expr *e,
                             const struct drs_facts *arguments)
{
    bool constant = true, picks = (e->function->flags & FUNCTION_PASSES) != 0 &&
                                  (e->function->flags & FUNCTION_GIVES_NULL) != 0;
    for (size_t i = 0; i < e->count; i++) {
        uint32_t takes = parameter_types(e->function->parameters[i]);
        constant &= e->operands[i]->kind == EXPR_CONSTANT;
        if (arguments[i].types == 0) {
            return DRS_ALL_TYPES;
        }
        if ((arguments[i].types & takes) == 0) {
            drs_review_note(r, e->text, true, "this takes %s, not %s", drs_review_types(r, takes),
                            drs_review_types(r, arguments[i].types));
            return DRS_ALL_TYPES;
        }
    }
    struct trial t;
    trial_init(&t, r, e);
    /* Whether these overflow depends on all operands, so one that is constant is sampled too. */
    bool overflows =
        is(e, "+") || is(e, "-") || is(e, "*") || is(e, "range") || is(e, "coll.insert");
    const char *shown = "";
    for (size_t i = 0; i < e->count; i++) {
        bool stays = e->operands[i]->kind == EXPR_CONSTANT && (constant || !overflows);
        t.types[i] = stays ? 0 : arguments[i].types & parameter_types(e->function->parameters[i]);
        shown = chassis_arena_printf(r->arena, "%s%s%s", shown, i == 0 ? "" : " and ",
                                     stays ? drs_query_quote(e->operands[i]->text, r->arena)
                                           : drs_review_types(r, t.types[i]));
    }
    try_from(&t, 0);
    if (!t.succeeded || (t.results == 0 && !picks && !constant)) {
        drs_review_note(r, e->text, !t.succeeded, "this is always null for %s%s", shown,
                        advice_for(r, e, arguments));
    }
    return picks || t.results == 0 ? DRS_ALL_TYPES : t.results;
}

/* A number stays in its wrong unit if a constant of less than a year is added to it. */
static const char *deadline_remark(const struct drs_expr *e, const struct drs_facts *arguments)
{
    const int64_t year_ms = INT64_C(365) * DRS_DAY_S * 1000;
    for (size_t i = 0; e->count == 2 && (is(e, "+") || is(e, "-")) && i < 2; i++) {
        struct drs_value span = e->operands[1 - i]->value;
        if (span.type == DRS_INTEGER && span.integer > -year_ms && span.integer < year_ms) {
            return arguments[i].on_deadline;
        }
    }
    return NULL;
}

struct drs_facts drs_review_call(struct drs_reviewer *r, const struct drs_expr *e,
                                 const struct drs_facts *arguments, const struct drs_expr *parent)
{
    unsigned flags = e->function->flags;
    if ((flags & (FUNCTION_EQUATES | FUNCTION_ORDERS)) != 0 || is(e, "#in")) {
        (is(e, "#in") ? review_in : review_comparison)(r, e, arguments);
        return drs_facts_of(DRS_TYPE(DRS_BOOLEAN));
    }
    if ((flags & (FUNCTION_VALIDATES | FUNCTION_TRUNCATES)) != 0 &&
        e->operands[e->count - 1]->kind == EXPR_MAP) {
        review_time_map(r, e->function, e->operands[e->count - 1]);
    }
    if (is(e, "/") && arguments[0].types == DRS_TYPE(DRS_INTEGER) &&
        arguments[1].types == DRS_TYPE(DRS_INTEGER) && !is(parent, "toInteger") &&
        !is(parent, "#toIntegerOrNull")) {
        drs_review_note(r, e->text, false,
                        "this keeps the fraction, which SQL and openCypher drop for integers; "
                        "write toInteger(a / b) or toFloat(a) / b");
    }
    if (is(e, "#starts") || is(e, "#ends") || is(e, "#contains") || is(e, "nullIf") ||
        is(e, "coll.indexOf") || is(e, "coll.distinct")) {
        review_equality(r, e, arguments);
    }
    struct drs_facts facts = drs_facts_of(try_function(r, e, arguments));
    /* A text that is made of a column has its collation. The remark advises to change the case. */
    if ((facts.types & (TEXT | DRS_TYPE(DRS_LIST))) != 0 && !is(e, "toLower") &&
        !is(e, "toUpper")) {
        facts.on_equality = equality_remark(e, arguments);
    }
    facts.on_order = facts.types == TEXT || is(e, "nullIf") ? arguments[0].on_order : NULL;
    facts.on_deadline = deadline_remark(e, arguments);
    return facts;
}
