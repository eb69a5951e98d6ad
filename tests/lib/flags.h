/* The command line of simulations and load generators: --NAME VALUE. */
#ifndef TESTS_LIB_FLAGS_H
#define TESTS_LIB_FLAGS_H

#include <stdbool.h>
#include <stdint.h>

/* One of the pointers is set. Its target keeps its value if the flag is not given. */
struct flag {
    const char *name;
    char **text;
    unsigned *number;
    uint64_t *u64;
    double *real;
    bool *given; /* a flag without a value */
};

/* The table ends with {0}. An unknown argument or a missing value ends the program with 2. */
void flags_parse(const struct flag *flags, int argc, char **argv);

#endif
