/* Logarithms, powers and trigonometry that give the same bits on every machine.
 *
 * The math library does not: IEEE 754 leaves these functions open. Here they are series of the
 * operations that it defines, summed with about 100 bits and then rounded.
 * Invariants: arguments are finite. A result that does not exist is NaN or infinite.
 * Threads: any.
 */
#ifndef DRASI_LANGUAGE_ELEMENTARY_H
#define DRASI_LANGUAGE_ELEMENTARY_H

enum { DRS_ELEMENTARY_STEPS = 50 }; /* what one of them costs */

enum drs_elementary {
    DRS_EXP,
    DRS_LOG,
    DRS_LOG10,
    DRS_SIN, /* these five take angles up to 10^15 */
    DRS_COS,
    DRS_TAN,
    DRS_COT,
    DRS_HAVERSIN,
    DRS_ASIN,
    DRS_ACOS,
    DRS_ATAN,
    DRS_DEGREES,
    DRS_RADIANS,
};

double drs_elementary(enum drs_elementary function, double x);
double drs_atan2(double y, double x);
/* NaN for a negative base. */
double drs_power(double base, double exponent);

#endif
