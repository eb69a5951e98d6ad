/* A store for the tests of service discovery's model, and the commands that they share. */
#ifndef TESTS_BLUEPRINT_SD_FIXTURE_H
#define TESTS_BLUEPRINT_SD_FIXTURE_H

#include "blueprint/machine.h"
#include "kv_fixture.h"

#define S(n)    ((n)*INT64_C(1000000000))
#define NONCE   "0123456789abcdef"
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

extern struct kv sd; /* only the tests move its time */
extern uint32_t cluster_version;

int set_up(void **state);
int tear_down(void **state);
int apply(const struct record_layout *layout, const void *message);
int reg(const char *pid, const char *name, const char *nonce);
struct bp_sd_register_result registered(void);
bool changed(void);
int report(const char *pid, uint64_t incarnation, uint32_t running);
int removal(const char *pid, uint64_t incarnation, enum bp_sd_removal kind);
int get(const char *pid, struct bp_sd_process *ret_process);

#endif
