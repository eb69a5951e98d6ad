/* A term: the time for which this node runs broker, groups, push, devices, sites and MQTT.
 * A lone node has one, from its start to its end. In a cluster the leader has one.
 *
 *     CLOSED ──begin──▶ OPENING ──▶ SERVING ──hand-over──▶ QUIESCING
 *        ▲                 │           │ loss                  │ its calls have ended, or a loss
 *        └── CLOSING ◀─────┴───────────┴───────────────────────┘
 *
 * Threads: the loop. Ownership: the caller's memory; what the options point to is borrowed.
 */
#ifndef CAT_TERM_H
#define CAT_TERM_H

#include "catalyst/mqtt/mqtt.h"
#include "catalyst/push/push.h"
#include "catalyst/rpc/devices.h"
#include "catalyst/rpc/gate.h"
#include "catalyst/rpc/site_role.h"

enum cat_term_state {
    CAT_TERM_CLOSED,
    CAT_TERM_OPENING,
    CAT_TERM_SERVING,
    CAT_TERM_QUIESCING,
    CAT_TERM_CLOSING,
};

struct cat_term {
    /* Set by the owner; the rest is zero at first. */
    struct chassis *chassis;
    struct cat_broker_options broker;
    struct cat_push_options push_options;
    struct cat_mqtt mqtt;
    struct cat_service *service;
    struct cat_device_port *devices;
    struct cat_gate *gate; /* NULL on a lone node */

    enum cat_term_state state;
    struct cat_push *push;
    struct chassis_task idle, closing;
    struct chassis_timer timer; /* the next slice, or the limit of QUIESCING */
    uint64_t without_ns;        /* since when this node leads without serving; 0 = it does not */
    unsigned repair_pauses;     /* of this opening */
    bool other_secret;          /* the leader has another secret of devices */
    struct chassis_gauge *serving;
    struct chassis_counter *terms;
    void (*stopped)(void *data);
    void *stopped_data;
};

/* A lone node opens its broker at once. */
int cat_term_start(struct cat_term *term, struct chassis_error *err);
/* After the last call; also after a start that failed or did not happen. */
void cat_term_stop(void *term, void (*stopped)(void *data), void *data);

#endif
