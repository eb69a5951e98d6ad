/* A service with two handlers in one consumer group. */
#ifndef TESTS_KIT_SHIPPING_H
#define TESTS_KIT_SHIPPING_H

#include <chassis/chassis.h>

extern const struct chassis_subscribe_options shipping_group;
extern unsigned placed, cancelled;
/* Counts the event in the unsigned `counter`. */
int count(const struct chassis_event *event, void *counter);
void setup(struct chassis *c);

#endif
