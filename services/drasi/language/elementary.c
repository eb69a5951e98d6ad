#include "drasi/language/elementary.h"

#include <math.h>
#include <stdbool.h>

/* The sum of two doubles, of which `high` is the nearest double to it (Dekker, 1971). */
struct wide {
    double high, low;
};

enum { TERMS = 26 };
static const struct wide one = {1, 0}, two = {2, 0}, none = {NAN, 0};
static const struct wide ln2 = {0x1.62e42fefa39efp-1, 0x1.abc9e3b39803fp-56};
static const struct wide half_pi = {0x1.921fb54442d18p+0, 0x1.1a62633145c07p-54};
static const double half_pi_rest = -0x1.f1976b7ed8fbcp-110;

/* --- arithmetic --- */

static struct wide wide(double x)
{
    return (struct wide){x, 0};
}

static struct wide exact_sum(double a, double b)
{
    double sum = a + b, of_b = sum - a;
    return (struct wide){sum, (a - (sum - of_b)) + (b - of_b)};
}

static struct wide add(struct wide a, struct wide b)
{
    struct wide high = exact_sum(a.high, b.high), low = exact_sum(a.low, b.low);
    high = exact_sum(high.high, high.low + low.high);
    return exact_sum(high.high, high.low + low.low);
}

static struct wide negated(struct wide a)
{
    return (struct wide){-a.high, -a.low};
}

static struct wide subtract(struct wide a, struct wide b)
{
    return add(a, negated(b));
}

static struct wide multiply(struct wide a, struct wide b)
{
    double product = a.high * b.high;
    return exact_sum(product, fma(a.high, b.high, -product) + (a.high * b.low + a.low * b.high));
}

static struct wide divide(struct wide a, struct wide b)
{
    double quotient = a.high / b.high;
    return exact_sum(quotient, subtract(a, multiply(b, wide(quotient))).high / b.high);
}

static struct wide root(struct wide a)
{
    double near = sqrt(a.high);
    return near == 0
               ? wide(0)
               : exact_sum(near, subtract(a, multiply(wide(near), wide(near))).high / (2 * near));
}

/* --- series --- */

/* x + x q / 3 + x q^2 / 5 + …, for a q within 0.04 of 0: atanh for x^2, and atan for -x^2. */
static struct wide odd_series(struct wide x, struct wide q)
{
    struct wide sum = x;
    for (int n = 1; n < TERMS; n++) {
        x = multiply(x, q);
        sum = add(sum, divide(x, wide(2 * n + 1)));
    }
    return sum;
}

static double exponential(struct wide x)
{
    enum { BEYOND_DOUBLES = 800 };
    if (!(fabs(x.high) < BEYOND_DOUBLES)) {
        return x.high < 0 ? 0 : (double)NAN;
    }
    double twos = round(x.high / ln2.high);
    struct wide rest = subtract(x, multiply(ln2, wide(twos))), term = one, sum = one;
    for (int n = 1; n < TERMS; n++) {
        term = divide(multiply(term, rest), wide(n));
        sum = add(sum, term);
    }
    return ldexp(sum.high, (int)twos);
}

static struct wide logarithm(double x)
{
    if (x <= 0) {
        return none;
    }
    int twos;
    double rest = frexp(x, &twos);
    if (rest < M_SQRT1_2) {
        rest *= 2;
        twos--;
    }
    struct wide s = divide(exact_sum(rest, -1), exact_sum(rest, 1));
    return add(multiply(two, odd_series(s, multiply(s, s))), multiply(ln2, wide(twos)));
}

/* Of x plus so many right angles. */
static struct wide sine(double x, int right_angles)
{
    if (fabs(x) > 1e15) {
        return none;
    }
    const double parts[] = {half_pi.high, half_pi.low, half_pi_rest};
    double turns = round(x / half_pi.high);
    struct wide rest = wide(x);
    for (int i = 0; i < 3; i++) {
        rest = subtract(rest, multiply(wide(turns), wide(parts[i])));
    }
    int quadrant = ((int)fmod(turns, 4) + 4 + right_angles) % 4;
    bool is_cosine = quadrant % 2 != 0;
    struct wide q = negated(multiply(rest, rest)), term = is_cosine ? one : rest, sum = term;
    for (int n = is_cosine ? 1 : 2; n < TERMS + 4; n += 2) {
        term = divide(multiply(term, q), wide(n * (n + 1)));
        sum = add(sum, term);
    }
    return quadrant < 2 ? sum : negated(sum);
}

/* Of the point (x, y). */
static double angle(struct wide y, struct wide x)
{
    if (y.high == 0 && x.high == 0) {
        return 0;
    }
    bool steep = fabs(y.high) > fabs(x.high);
    struct wide t = steep ? divide(x, y) : divide(y, x);
    t = t.high < 0 ? negated(t) : t;
    for (int i = 0; i < 2; i++) { /* the tangent of half the angle */
        t = divide(t, add(one, root(add(one, multiply(t, t)))));
    }
    struct wide a = multiply(wide(4), odd_series(t, negated(multiply(t, t))));
    a = steep ? subtract(half_pi, a) : a;
    a = x.high < 0 ? subtract(multiply(two, half_pi), a) : a;
    return y.high < 0 ? -a.high : a.high;
}

/* The cosine that belongs to a sine. */
static struct wide complement(double x)
{
    return root(multiply(exact_sum(1, -x), exact_sum(1, x)));
}

double drs_elementary(enum drs_elementary function, double x)
{
    switch (function) {
    case DRS_EXP:
        return exponential(wide(x));
    case DRS_LOG:
        return logarithm(x).high;
    case DRS_LOG10:
        return divide(logarithm(x), logarithm(10)).high;
    case DRS_SIN:
    case DRS_COS:
        return sine(x, function == DRS_COS).high;
    case DRS_TAN:
    case DRS_COT:
        return divide(sine(x, function == DRS_COT), sine(x, function == DRS_TAN)).high;
    case DRS_HAVERSIN: {
        struct wide of_half = sine(x / 2, 0);
        return multiply(of_half, of_half).high;
    }
    case DRS_ASIN:
        return angle(wide(x), complement(x));
    case DRS_ACOS:
        return angle(complement(x), wide(x));
    case DRS_ATAN:
        return angle(wide(x), one);
    case DRS_DEGREES:
        return multiply(wide(x), divide(wide(90), half_pi)).high;
    case DRS_RADIANS:
        break;
    }
    return multiply(wide(x), divide(half_pi, wide(90))).high;
}

double drs_atan2(double y, double x)
{
    return angle(wide(y), wide(x));
}

double drs_power(double base, double exponent)
{
    return base == 0 && exponent > 0 ? 0 : exponential(multiply(logarithm(base), wide(exponent)));
}
