/* Messages as the data of events. */
#ifndef CHASSIS_BROKER_DATA_H
#define CHASSIS_BROKER_DATA_H

#include <chassis/plugin/broker.h>

#include "base/dead_stack.h"

/* CHASSIS_INTERNAL if any part of an event that an author has given to `function` lies in `dead`. */
int broker_check_live(const struct chassis_event *event, struct dead_stack dead,
                      const char *function, struct chassis_error *err);
/* The same for the arguments of an event. */
int broker_check_texts(const char *type, const char *subject, struct dead_stack dead,
                       const char *function, struct chassis_error *err);
/* chassis_event_set, for another public function. */
int broker_set_data(struct chassis_event *event, const void *message, struct dead_stack dead,
                    struct chassis_arena *arena, struct chassis_error *err);

#endif
