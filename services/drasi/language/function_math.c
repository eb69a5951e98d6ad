/* Logarithms, trigonometry, the modes of rounding, and the standard deviation of a list. */
#include <math.h>
#include <strings.h>

#include "drasi/language/elementary.h"
#include "drasi/language/expr.h"

static struct drs_value run_constant(const struct drs_call *c)
{
    return drs_float(c->variant == 'e' ? M_E : M_PI);
}

static struct drs_value run_elementary(const struct drs_call *c)
{
    double x = drs_real_of(c->args[0]), second = c->count == 2 ? drs_real_of(c->args[1]) : 0;
    if (!isfinite(x) || !isfinite(second) || !drs_eval_spend(c->eval, DRS_ELEMENTARY_STEPS, 0)) {
        return drs_null();
    }
    return drs_float(c->count == 2 ? drs_atan2(x, second)
                                   : drs_elementary((enum drs_elementary)c->variant, x));
}

/* In the order of DRS_ROUNDING_MODES. */
enum mode { UP, DOWN, CEILING, FLOOR, HALF_UP, HALF_DOWN, HALF_EVEN };

/* Of the two neighbours of `x`: the one toward zero, and the one away from it. */
static bool goes_away(struct drs_eval *eval, enum mode mode, struct drs_value x,
                      struct drs_value toward, struct drs_value away)
{
    bool positive = drs_decimal_order(x, toward) > 0;
    if (mode < HALF_UP) {
        return mode == UP || (mode != DOWN && positive == (mode == CEILING));
    }
    struct drs_value step = drs_eval_decimal(eval, '-', away, toward);
    struct drs_value twice = drs_eval_decimal(eval, '-', x, toward);
    if (step.type == DRS_NULL || twice.type == DRS_NULL) {
        return false;
    }
    twice = drs_decimal_compute('+', twice, twice, eval->arena);
    struct drs_value two_steps = drs_decimal_compute('+', step, step, eval->arena);
    if (twice.type == DRS_NULL || two_steps.type == DRS_NULL) {
        return false;
    }
    int beyond_half = drs_decimal_order(twice, step) * (positive ? 1 : -1);
    if (beyond_half != 0 || mode != HALF_EVEN) {
        return beyond_half > 0 || (beyond_half == 0 && mode == HALF_UP);
    }
    struct drs_value odd = drs_eval_decimal(eval, '%', toward, two_steps);
    return odd.type != DRS_NULL && drs_decimal_order(odd, drs_integer(0)) != 0;
}

/* A float counts as it is shown, so 2.675 lies halfway. */
static struct drs_value run_round(const struct drs_call *c)
{
    struct chassis_arena *arena = c->eval->arena;
    int mode = drs_word_index(c->args[2].text, DRS_ROUNDING_MODES, ", ", strncasecmp);
    struct drs_value x = drs_decimal_of(c->args[0], arena);
    if (mode < 0 || !drs_eval_spend(c->eval, 0, 8 * (uint64_t)x.text.len)) {
        return drs_null();
    }
    int64_t places = c->args[1].integer;
    struct drs_value rounded = drs_decimal_round(x, places, DRS_ROUND_TO_ZERO, arena);
    if (rounded.type != DRS_NULL && drs_decimal_order(rounded, x) != 0) {
        struct drs_value away = drs_decimal_round(
            x, places, x.text.data[0] == '-' ? DRS_ROUND_DOWN : DRS_ROUND_UP, arena);
        drs_eval_spend(c->eval, 0, away.type != DRS_NULL ? away.text.len : 0);
        rounded = away.type == DRS_NULL || goes_away(c->eval, (enum mode)mode, x, rounded, away)
                      ? away
                      : rounded;
    }
    return rounded.type == DRS_NULL || c->args[0].type == DRS_DECIMAL
               ? rounded
               : drs_float(drs_real_of(rounded));
}

/* Welford's method. Null is skipped. */
static struct drs_value run_deviation(const struct drs_call *c)
{
    struct drs_list list = c->args[0].list;
    double count = 0, mean = 0, squares = 0;
    for (size_t i = 0; i < list.count; i++) {
        if (drs_is_number(list.items[i])) {
            double x = drs_real_of(list.items[i]), distance = x - mean;
            mean += distance / ++count;
            squares += distance * (x - mean);
        } else if (list.items[i].type != DRS_NULL) {
            return drs_eval_fail(c->eval);
        }
    }
    if (count == 0) {
        return drs_null();
    }
    return isfinite(squares) ? drs_float(sqrt(squares / count)) : drs_eval_fail(c->eval);
}

const struct drs_function drs_math_functions[] = {
    {"pi", "", run_constant, 'p', 0},
    {"e", "", run_constant, 'e', 0},
    {"exp", "n", run_elementary, DRS_EXP, 0},
    {"log ln", "n", run_elementary, DRS_LOG, 0},
    {"log10", "n", run_elementary, DRS_LOG10, 0},
    {"sin", "n", run_elementary, DRS_SIN, 0},
    {"cos", "n", run_elementary, DRS_COS, 0},
    {"tan", "n", run_elementary, DRS_TAN, 0},
    {"cot", "n", run_elementary, DRS_COT, 0},
    {"haversin", "n", run_elementary, DRS_HAVERSIN, 0},
    {"asin", "n", run_elementary, DRS_ASIN, 0},
    {"acos", "n", run_elementary, DRS_ACOS, 0},
    {"atan", "n", run_elementary, DRS_ATAN, 0},
    {"atan2", "nn", run_elementary, 0, 0},
    {"degrees", "n", run_elementary, DRS_DEGREES, 0},
    {"radians", "n", run_elementary, DRS_RADIANS, 0},
    {"#round", "nit", run_round, 0, 0},
    {"drasi.stdevp", "l", run_deviation, 0, FUNCTION_GIVES_NULL},
    {0},
};
