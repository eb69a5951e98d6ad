/* The seeds, rounds or items of a long test. Sanitizers make each several times slower, so a fifth
 * runs under them. The release build runs all. */
#ifndef DRAFT_TESTS_LIB_ROUNDS_H
#define DRAFT_TESTS_LIB_ROUNDS_H

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define TEST_ROUNDS(all) (((all) + 4) / 5)
#else
#define TEST_ROUNDS(all) (all)
#endif

#endif
