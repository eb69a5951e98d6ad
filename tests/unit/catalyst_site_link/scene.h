/* Single scenes between a centre and its sites `a` and `b`, in virtual time. */
#ifndef TESTS_UNIT_CATALYST_SITE_LINK_SCENE_H
#define TESTS_UNIT_CATALYST_SITE_LINK_SCENE_H

#include "tests/test.h"

#include "base/view.h"
#include "world.h"

#define DAY         (1440 * MINUTE)
#define SCENE(test) cmocka_unit_test_setup_teardown(test, scene_begin, scene_end)

enum { UP, DOWN };

extern struct machine *const centre, *const a, *const b;

int scene_begin(void **state);
int scene_end(void **state);
bool connected(struct machine *site);
uint64_t count(struct machine *m, const char *stream);
void start(void);
void produce_up(unsigned n, size_t bytes);
struct cat_attribute text(const char *name, const char *value);
struct cat_attribute moment(const char *name, int64_t seconds);
int64_t now_s(void);
const struct cat_event *newest(struct machine *m, const char *stream);
const char *attribute(const struct cat_event *event, const char *name);
void send_message(struct machine *m, const char *peer, enum cat_link_kind kind, size_t len,
                  int wanted);
void go_offline(struct machine *site);

#endif
