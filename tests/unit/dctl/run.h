/* Running dctl inside the test and keeping what it printed. */
#ifndef DRAFT_TESTS_UNIT_DCTL_RUN_H
#define DRAFT_TESTS_UNIT_DCTL_RUN_H

#include "test.h"

#include "dctl.h"

/* The last run. Its texts live until the next. */
static struct {
    char *out, *err;
    int exit;
} ran;

static inline void run_dctl(const char *const *words)
{
    char *argv[32] = {(char *)(uintptr_t) "dctl"};
    int argc = 1;
    size_t out_len, err_len;
    for (; *words != NULL; words++) {
        argv[argc++] = (char *)(uintptr_t)*words;
    }
    free(ran.out);
    free(ran.err);
    FILE *out = open_memstream(&ran.out, &out_len);
    FILE *err = open_memstream(&ran.err, &err_len);
    ran.exit = dctl_main(argc, argv, out, err);
    fclose(out);
    fclose(err);
}

static inline void check_exit(int wanted, const char *says, const char *file, int line)
{
    if (ran.exit != wanted || strstr(ran.err, says) == NULL) {
        print_error("exit %d with '%s', wanted %d with '%s'\n", ran.exit, ran.err, wanted, says);
        _fail(file, line);
    }
}

/* The last run had this exit code, and its standard error contains `says`. */
#define assert_exit(code, says) check_exit(code, says, __FILE__, __LINE__)
#define RUN(...)                run_dctl((const char *const[]){__VA_ARGS__, NULL})
#define RUN_OK(...)             (RUN(__VA_ARGS__), assert_exit(DCTL_OK, ""))

static inline unsigned lines_of(const char *text)
{
    unsigned n = 0;
    for (; *text != '\0'; text++) {
        n += *text == '\n';
    }
    return n;
}

#endif
