/* What every unit and integration test includes: cmocka with its prerequisites, and helpers.
 *
 * Tests wait on conditions, never sleep; directories are temporary, ports are 0 or
 * from test_free_port.
 * To run a function on a loop and wait for it, use chassis_os_call or chassis_sim_call.
 */
#ifndef DRAFT_TESTS_TEST_H
#define DRAFT_TESTS_TEST_H

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>
#undef stop /* a macro of cmocka 2 */

#include <chassis/arena.h>

#include "base/fault.h"

#define V(text)           chassis_view_str(text)
#define TEST_COUNT(array) (sizeof(array) / sizeof *(array))

/* These assertions evaluate each argument once. A failure prints the values and the caller's line. */
#define assert_ok(code) test_check_status(code, NULL, 0, "", __FILE__, __LINE__)
/* `code` equals `wanted`, and the text of `err` contains `part`. */
#define assert_error(code, err, wanted, part)                                                      \
    test_check_status(code, err, wanted, part, __FILE__, __LINE__)
#define assert_contains(text, part)                                                                \
    test_check_text((const char *)(text), part, true, __FILE__, __LINE__)
#define assert_lacks(text, part)                                                                   \
    test_check_text((const char *)(text), part, false, __FILE__, __LINE__)
#define assert_view_equal(a, b)      test_check_views(a, b, __FILE__, __LINE__)
#define assert_view_text(view, text) assert_view_equal(view, V(text))

void test_check_status(int code, const struct chassis_error *err, int wanted, const char *part,
                       const char *file, int line);
void test_check_text(const char *text, const char *part, bool wanted, const char *file, int line);
void test_check_views(struct chassis_view a, struct chassis_view b, const char *file, int line);

/* Scratch memory, for any thread. Each call returns a new object that lives until the program ends.
 * Do not use it in long loops or where a test measures memory. */
void *test_alloc(size_t len); /* zeroed */
struct chassis_buf *test_buf(void);
struct chassis_arena *test_arena(void);
char *test_printf(const char *format, ...) CHASSIS_PRINTF(1, 2);
char *test_vprintf(const char *format, va_list args);
char *test_text(struct chassis_view view);
char *test_repeat(const char *part, size_t times);
/* As test_printf, with each ' of the result turned into ". */
char *test_json(const char *format, ...) CHASSIS_PRINTF(1, 2);

/* The content is scratch memory, followed by a NUL. */
struct chassis_view test_read_file(const char *path);
/* Returns `path`. */
const char *test_write_file(const char *path, struct chassis_view content);
/* Returns the command's exit code. */
int test_shell(const char *format, ...) CHASSIS_PRINTF(1, 2);
/* "127.0.0.1:PORT" that refuses connections: the program holds the port and never listens. */
const char *test_dead_address(void);
/* A port for a server that starts later, or more than once. It is below the range from which the
 * kernel serves port 0 and connections, unless that range begins at 12000 or lower. Other tests
 * leave it alone until this program ends. */
uint16_t test_free_port(void);

/* A fixture for a test or a group: one temporary directory, and paths in it. */
int test_dir_setup(void **state);
int test_dir_teardown(void **state);
const char *test_dir(void);
char *test_path(const char *name);
#define TEST_IN_DIR(test) cmocka_unit_test_setup_teardown(test, test_dir_setup, test_dir_teardown)

/* A fresh directory below the build tree's file system (never tmpfs); removed by test_rmtree. */
static inline char *test_tmpdir(char out[256])
{
    const char *base = getenv("DRAFT_TMP");
    snprintf(out, 256, "%s/draft-test-XXXXXX", base != NULL ? base : "/tmp");
    assert_non_null(mkdtemp(out));
    return out;
}
static inline void test_rmtree(const char *dir)
{
    char command[512];
    snprintf(command, sizeof command, "rm -rf -- '%s'", dir);
    assert_int_equal(system(command), 0);
}

/* Wait until the condition holds once, looking every millisecond; fails after 30 s. */
#define test_wait_until(condition)                                                                 \
    do {                                                                                           \
        for (int test_wait_ = 0; !(condition); test_wait_++) {                                     \
            if (test_wait_ == 30000) {                                                             \
                fail_msg("never true: %s", #condition);                                            \
            }                                                                                      \
            poll(NULL, 0, 1);                                                                      \
        }                                                                                          \
    } while (0)

/* Run `body` once per fault point passage under `prefix`, failing passage 1, 2, 3 … until it passes
 * without a fault; `body` must leave nothing behind in either case. Returns how many faults fired.
 */
static inline unsigned test_each_fault(const char *prefix, void (*body)(void *), void *data)
{
    for (unsigned n = 1;; n++) {
        chassis_fault_arm(prefix, n);
        body(data);
        if (!chassis_fault_disarm()) {
            return n - 1;
        }
    }
}

/* Ends a case that cannot run here. The run counts it and shows the reason. */
#define test_skip(reason) (print_message("skipped: %s\n", reason), skip())

#endif
