#include "base/decimal.h"

#include <locale.h>
#include <stdio.h>
#include <stdlib.h>

static locale_t c_locale(void)
{
    static _Atomic(locale_t) made;
    if (made == NULL) {
        made = newlocale(LC_ALL_MASK, "C", NULL);
    }
    return made;
}

void decimal_print(double value, int digits, char ret_text[DECIMAL_SIZE])
{
    locale_t before = uselocale(c_locale());
    snprintf(ret_text, DECIMAL_SIZE, "%.*g", digits, value);
    uselocale(before);
}

double decimal_parse(const char *text, char **ret_end)
{
    return strtod_l(text, ret_end, c_locale());
}

float decimal_parse_float(const char *text)
{
    return strtof_l(text, NULL, c_locale());
}
