/* Aggregates that are formulas of others. Their sums are decimals, so subtracting them loses nothing. */
#include "drasi/language/parse.h"

struct formula {
    struct drs_parser *p;
    struct chassis_view text;
};

static const struct drs_expr *call(struct formula f, const char *name, const struct drs_expr *a,
                                   const struct drs_expr *b)
{
    return drs_tree_call(f.p, f.text, name, a, b);
}

static const struct drs_expr *number(struct formula f, int64_t n)
{
    return drs_tree_constant(f.p, f.text, drs_integer(n));
}

static const struct drs_expr *aggregate(struct formula f, enum drs_aggregate_kind kind,
                                        const struct drs_expr *x)
{
    return drs_tree_node(
        f.p,
        (struct drs_expr){.kind = EXPR_AGGREGATE, .text = f.text, .index = kind, DRS_OPERANDS(x)});
}

/* n * sum(x * y) - sum(x) * sum(y), which is the covariance times n squared. */
static const struct drs_expr *spread(struct formula f, const struct drs_expr *x,
                                     const struct drs_expr *y)
{
    const struct drs_expr *products = aggregate(f, DRS_SUM, call(f, "*", x, y));
    return call(f, "toFloat",
                call(f, "-", call(f, "*", aggregate(f, DRS_COUNT, x), products),
                     call(f, "*", aggregate(f, DRS_SUM, x), aggregate(f, DRS_SUM, y))),
                NULL);
}

/* Null for a divisor of 0, without a failure. */
static const struct drs_expr *ratio(struct formula f, const struct drs_expr *a,
                                    const struct drs_expr *b)
{
    return call(f, "/", a, call(f, "nullIf", b, number(f, 0)));
}

const struct drs_expr *drs_tree_gradient(struct drs_parser *p, struct chassis_view text,
                                         const struct drs_expr *x, const struct drs_expr *y)
{
    struct formula f = {p, text};
    const struct drs_expr *across = call(f, "#sample", x, y), *up = call(f, "#sample", y, x);
    return ratio(f, spread(f, across, up), spread(f, across, across));
}

const struct drs_expr *drs_tree_deviation(struct drs_parser *p, struct chassis_view text,
                                          const struct drs_expr *x, bool of_sample)
{
    struct formula f = {p, text};
    x = call(f, "#sample", x, NULL);
    const struct drs_expr *n = aggregate(f, DRS_COUNT, x);
    const struct drs_expr *pairs = call(f, "*", n, call(f, "-", n, number(f, of_sample)));
    const struct drs_expr *few = call(f, "<", n, number(f, 2));
    const struct drs_expr *zero = drs_tree_constant(p, text, drs_float(0));
    const struct drs_expr *root = call(f, "sqrt", ratio(f, spread(f, x, x), pairs), NULL);
    return drs_tree_node(
        p, (struct drs_expr){.kind = EXPR_CASE, .text = text, DRS_OPERANDS(few, zero, root)});
}

const struct drs_expr *drs_tree_percentile(struct drs_parser *p, struct chassis_view text,
                                           const struct drs_expr *x,
                                           const struct drs_expr *fraction, bool continuous)
{
    struct formula f = {p, text};
    return call(f, continuous ? "#percentileCont" : "#percentileDisc",
                aggregate(f, DRS_COLLECT, call(f, "#number", x, NULL)), fraction);
}
