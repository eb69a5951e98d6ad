/* Reasoning about the filters of consumers, for Catalyst, its client and the test kit.
 *
 * Threads: any. Ownership: results lie in the arena, and share parts with the arguments.
 */
#ifndef CHASSIS_BROKER_FILTERS_H
#define CHASSIS_BROKER_FILTERS_H

#include <chassis/arena.h>
#include <chassis/buf.h>

#include "draft/events/v1/events.pb-c.h"

/* An event must match all of them. */
struct broker_filters {
    Draft__Events__V1__Filter **items;
    size_t n;
};

/* The attribute is this text, or begins with it. */
Draft__Events__V1__Filter *broker_filter_of_attribute(struct chassis_arena *arena, const char *name,
                                                      struct chassis_view value, bool prefix);
/* The type of a subscription: one type, or a prefix that ends in `*` or `.>`. NULL for "*". */
Draft__Events__V1__Filter *broker_filter_of_type(struct chassis_arena *arena, const char *type);

/* The empty prefix of the type, for JoinRequest.group_filters. It asks a group for every type,
 * whereas no filter at all leaves the group's filters as they are. */
struct broker_filters broker_filters_every_type(struct chassis_arena *arena);
/* The filters that can be compiled: none in place of broker_filters_every_type. */
struct broker_filters broker_filters_plain(struct broker_filters filters);

/* What matches `a` or `b`. Neither is empty. */
struct broker_filters broker_filters_either(struct chassis_arena *arena, struct broker_filters a,
                                            struct broker_filters b);
/* Whether every event that matches `a` matches `b`. False if their form does not show it. */
bool broker_filters_imply(struct broker_filters a, struct broker_filters b);
/* The filters of a group that also takes what a member asks for. False if it does so already. */
bool broker_filters_widen(struct chassis_arena *arena, struct broker_filters group,
                          struct broker_filters wanted, struct broker_filters *ret_wider);

#endif
