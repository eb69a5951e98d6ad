/* Messages as the data of events. */
#ifndef CHASSIS_BROKER_DATA_H
#define CHASSIS_BROKER_DATA_H

#include <chassis/plugin/broker.h>

#include "base/dead_stack.h"

/* chassis_event_set, for another public function. */
int broker_set_data(struct chassis_event *event, const void *message, struct dead_stack dead,
                    struct chassis_arena *arena, struct chassis_error *err);

#endif
