/* The seeds, rounds or items of a long test. Sanitizers make each several times slower, so a fifth
 * runs under them. The release build runs all. */
#ifndef DRAFT_TESTS_LIB_ROUNDS_H
#define DRAFT_TESTS_LIB_ROUNDS_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define TEST_ROUNDS(all) (((all) + 4) / 5)
#else
#define TEST_ROUNDS(all) (all)
#endif

/* Whether `./dev test --all` runs. Other runs set the variable to 0. */
static inline bool test_is_long_form(void)
{
    const char *all = getenv("DRAFT_ALL");
    return all != NULL && strcmp(all, "1") == 0;
}

#endif
