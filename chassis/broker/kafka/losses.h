/* What a group has skipped or lost. It is counted, logged, and named by the check for an hour, as the
 * findings about a group of Catalyst are. Pure.
 *
 * Threads: one at a time.
 */
#ifndef CHASSIS_BROKER_KAFKA_LOSSES_H
#define CHASSIS_BROKER_KAFKA_LOSSES_H

#include <chassis/buf.h>

enum kafka_loss {
    KAFKA_LOSS_GAP,
    KAFKA_LOSS_DEAD_LETTER,
    KAFKA_LOSS_BACKLOG, /* the records before the beginning of a group without offsets */
    KAFKA_LOSS_PLAIN,   /* no subscription has taken a record that is no CloudEvent */
    KAFKA_LOSS_FOREIGN, /* none has taken an event, which a member that is no chassis may want */
    KAFKA_LOSS_KINDS,
};

struct kafka_losses { /* zeroed = none */
    struct {
        uint64_t n, last_ns;
    } of[KAFKA_LOSS_KINDS];
};

/* Returns whether to log it: the first of its kind, the second, the fourth and so on. */
bool kafka_losses_add(struct kafka_losses *losses, enum kafka_loss kind, uint64_t n,
                      uint64_t now_ns);
/* 0 once there has been none for an hour. */
uint64_t kafka_losses_count(const struct kafka_losses *losses, enum kafka_loss kind,
                            uint64_t now_ns);
/* Appends a sentence if there was such a loss in the last hour. `group` may be NULL. */
void kafka_losses_describe(const struct kafka_losses *losses, enum kafka_loss kind,
                           const char *topic, const char *group, uint64_t now_ns,
                           struct chassis_buf *out);

#endif
