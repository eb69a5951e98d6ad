/* Floating-point numbers with a decimal point, whatever locale the program has set.
 *
 * Threads: any. Nothing is allocated: the C library keeps one constant object for the locale "C".
 */
#ifndef CHASSIS_BASE_DECIMAL_H
#define CHASSIS_BASE_DECIMAL_H

enum { DECIMAL_SIZE = 40 };

/* As printf's "%.*g", with up to 17 digits. */
void decimal_print(double value, int digits, char ret_text[DECIMAL_SIZE]);
/* As strtod and strtof. */
double decimal_parse(const char *text, char **ret_end);
float decimal_parse_float(const char *text);

#endif
