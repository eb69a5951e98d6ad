/* What the files of the plugin share.
 *
 * The bridge's thread speaks MQTT. For all else it runs a step on the loop, and waits for its end. So
 * a step may use all of the bridge, and there are no locks.
 */
#ifndef CAT_MQTT_INTERNAL_H
#define CAT_MQTT_INTERNAL_H

#include <stdatomic.h>
#include <stdlib.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "base/view.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/mqtt/plugin.h"
#include "mqtt/client.h"

/* Half of the packet ids. Under a backlog a broker may be thousands of acknowledgements behind. */
enum { RECENT_MAX = 32768 };

enum cat_mqtt_doubt { DOUBT_EQUAL, DOUBT_UNKNOWN, DOUBT_GAP, DOUBTS }; /* stored */
extern const char *const cat_mqtt_doubts[DOUBTS];

#define CAT_MQTT_RETAIN chassis_view_str("mqttretain")

enum { HEARD_BITS = 64 };

/* A longer time between two reads is a stall, in which messages may have waited. */
#define CAT_MQTT_STALL_NS (3 * CHASSIS_NS_PER_S)

#define CAT_MQTT_ROW(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(session, U32, 1, 0)        /* a random number for the broker's session; 0 = none yet */  \
    FIELD(filters, BYTES, 1, 0)      /* that it has, each with a NUL */                            \
    FIELD(subscribed, BOOL, 1, 0)    /* false = it may lack them */                                \
    FIELD(lost_ns, I64, 1, 0)        /* when the broker was found without it; 0 = never */         \
    FIELD(doubt, U32, 2, DOUBTS - 1) /* why messages may be missing or doubled */                  \
    FIELD(doubt_ns, I64, 2, 0)       /* when that was seen; 0 = never */                           \
    FIELD(qos_0, BOOL, 2, 0)         /* the subscription has no more */                            \
    FIELD(filters_ns, I64, 2, 0)     /* when the filters were new */                               \
    FIELD(heard, U64, 2, 0) /* a bit for each of the first filters that has had a message */
RECORD_DEFINE(cat_mqtt_row, 0, "the session of MQTT", CAT_MQTT_ROW);

struct cat_bridge;
typedef void (*cat_bridge_step)(struct cat_bridge *b);

struct cat_bridge {
    const struct cat_mqtt_options *o;
    struct chassis_executor *thread;
    int wake_fd;
    atomic_bool stopping;
    cat_bridge_step step;
    struct chassis_future *step_end;
    struct mqtt_client client;
    struct chassis_error error; /* that has ended the connection */

    struct cat_mqtt_row row;                 /* changed only by steps */
    struct chassis_buf old_filters, filters; /* of the row at first; of the options */
    bool unsaved;                            /* messages have changed the row */
    bool silence_logged;
    struct cat_commit commit;
    bool subscribed;              /* as in the row, but up to date */
    bool working;                 /* this connection has subscribed and stored */
    struct chassis_error problem; /* why not */

    uint32_t recent[RECENT_MAX];    /* a ring with the hashes of the newest stored messages */
    uint64_t n_recent, repeat_from; /* the next repeat is no earlier; UINT64_MAX = none follows */
    /* What has waited at the broker has come when an echo returns with no message before it. */
    enum { BACKLOG_OVER, BACKLOG_QUIET, BACKLOG_FLOWING } backlog;
    uint64_t backlog_ns, listened_ns; /* monotonic: when that began; when the last read ended */
    uint64_t last_packet_id, ids_in_a_row; /* of this connection */
    uint64_t next_id, warn_again_ns;
    struct cat_fetch fetch;
    int64_t skipped_ns;     /* wall time of the last skipped message; 0 = none in this term */
    char skipped_text[320]; /* for the check */
    bool got_qos_0;         /* a message of this connection had it */

    uint64_t heartbeat_ns; /* when the next one is due, monotonic */
    bool heartbeat_asked;  /* it waits for an echo */

    struct cat_member *member; /* the loop's */
    atomic_bool member_ended, has_command;
    struct chassis_buf command; /* the thread's while `has_command`, as is its answer */
    struct cat_answer answer;
    bool command_sent;
    bool command_retained;
    int64_t joined_ns, waiting_since_ns; /* of the member and of the command, by cat_clock_now */
    uint64_t expiry_ns;                  /* of the command, monotonic; 0 = never */
    char denial[128];                    /* the reason of that answer */

    void (*closed)(void *data);
    void *closed_data;
};

/* bridge.c */
/* Returns the status that the step gives to cat_bridge_end_step, now or later. */
int cat_bridge_run(struct cat_bridge *b, cat_bridge_step step);
void cat_bridge_end_step(void *bridge, int status, const struct chassis_error *err);
const char *cat_bridge_unshared(const char *filter); /* FILTER of $share/GROUP/FILTER */
bool cat_bridge_is_command_topic(const struct cat_bridge *b, const char *topic);
void cat_bridge_wake(struct cat_bridge *b);
int cat_bridge_wait(void *bridge, int fd, short events, int timeout_ms);

/* session.c */
int cat_session_load(struct cat_bridge *b, struct chassis_error *err);
void cat_session_keep_up(struct cat_bridge *b); /* on the thread, until it is stopped */

/* messages.c: steps */
void cat_messages_recall(struct cat_bridge *b);
void cat_messages_store(struct cat_bridge *b);
void cat_messages_store_heartbeat(struct cat_bridge *b);

/* commands.c: the first two on the thread, the last as a step */
int cat_bridge_commands_join(struct cat_bridge *b);
int cat_bridge_commands_advance(struct cat_bridge *b);
void cat_bridge_commands_leave(struct cat_bridge *b);

#endif
