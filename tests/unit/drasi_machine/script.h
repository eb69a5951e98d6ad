/* Changes and their diffs as text, for tests that read like tables.
 *
 *     r1:Room {'temp': 72}    a node; labels and properties may be left out
 *     k:PART_OF r1>f1         a relation
 *     -r1                     a deletion
 *
 * Changes that ';' separates are one change set. Diffs are sorted: updates, added rows, deleted rows.
 * " | " separates events.
 */
#ifndef DRASI_TEST_SCRIPT_H
#define DRASI_TEST_SCRIPT_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#undef stop /* a macro of cmocka 2 */

#include "rig.h"

/* It has the source "s". */
extern struct rig rig;
/* The state is a directory for LMDB, or NULL. */
int script_setup(void **state);
/* Deletes all resources, and checks that nothing stays in the store. */
int script_teardown(void **state);
#define SCRIPT_TEST(name) cmocka_unit_test_setup_teardown(name, script_setup, script_teardown)

/* What these return lives until the end of the test. */
const char *text_of(const char *format, ...) CHASSIS_PRINTF(1, 2);
struct drs_change change_of(const char *text);
struct drs_write write_of(const char *text);
struct drs_join join_of(const char *id, const char *label_a, const char *label_b,
                        const char *property);

void push_to(const char *source, const char *changes);
#define push(...) push_to("s", text_of(__VA_ARGS__))
/* Nodes n0, n1 … with the label N and their index as `v`. */
void push_nodes(int n);
/* Applies and bootstraps a query. `join` may be NULL. */
void query_joined(const char *name, const char *text, const struct drs_join *join);
#define query(name, text) query_joined(name, text, NULL)

const char *rows_of(const char *name);
/* The events since the last call, or "none". */
const char *news_of(const char *name);
#define expect_rows(name, rows) assert_string_equal(rows_of(name), rows)
#define expect(name, diff)      assert_string_equal(news_of(name), diff)

#endif
