/* Running dctl inside the test and keeping what it printed. */
#ifndef DRAFT_TESTS_UNIT_DCTL_RUN_H
#define DRAFT_TESTS_UNIT_DCTL_RUN_H

#include "test.h"

#include <netinet/in.h>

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

/* A loopback address that refuses connections: the test holds its port and does not listen. */
static inline const char *dead_address(void)
{
    struct sockaddr_in a = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof a;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_ok(bind(fd, (void *)&a, len));
    assert_ok(getsockname(fd, (void *)&a, &len));
    return test_printf("127.0.0.1:%u", ntohs(a.sin_port));
}

static inline unsigned lines_of(const char *text)
{
    unsigned n = 0;
    for (; *text != '\0'; text++) {
        n += *text == '\n';
    }
    return n;
}

#endif
