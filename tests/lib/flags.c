#include "flags.h"

#include <err.h>
#include <stdlib.h>
#include <string.h>

static const struct flag *find(const struct flag *flags, const char *argument)
{
    for (; flags->name != NULL; flags++) {
        if (strcmp(flags->name, argument) == 0) {
            return flags;
        }
    }
    errx(2, "'%s' is unknown", argument);
}

void flags_parse(const struct flag *flags, int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        const struct flag *flag = find(flags, argv[i]);
        if (flag->given != NULL) {
            *flag->given = true;
        } else if (++i == argc) {
            errx(2, "'%s' needs a value", flag->name);
        } else if (flag->text != NULL) {
            *flag->text = argv[i];
        } else if (flag->number != NULL) {
            *flag->number = (unsigned)strtoul(argv[i], NULL, 0);
        } else if (flag->u64 != NULL) {
            *flag->u64 = strtoull(argv[i], NULL, 0);
        } else {
            *flag->real = strtod(argv[i], NULL);
        }
    }
}
