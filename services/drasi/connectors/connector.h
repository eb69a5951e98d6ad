/* One connector, as its kind sees it.
 *
 * A connector has a thread and is written as blocking code. An attempt runs until it fails. The next
 * one begins after a pause, from what is stored.
 *
 * Invariants: whatever waits here gives CHASSIS_CANCELLED soon after the connector is stopped.
 * Threads: the connector's, or one that acts for it.
 */
#ifndef DRS_CONNECTORS_CONNECTOR_H
#define DRS_CONNECTORS_CONNECTOR_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/list.h"
#include "drasi/connectors/connectors.h"
#include "drasi/language/value.h"
#include "drasi/machine/read.h"

enum { DRS_STANDSTILL_MS = 3000 }; /* between two steps, which come at least once a second */

struct drs_connector {
    /* Constant during an attempt. */
    const struct drs_connectors_options *options;
    struct drs_connector_spec spec;
    struct drs_value properties; /* with defaults; texts end with a NUL */
    struct chassis_consensus *consensus;
    struct chassis_logger *log;
    struct chassis_gauge *behind; /* a source in seconds, a reaction in events */
    struct chassis_gauge *failing;
    char cluster_id[33];
    uint64_t term;

    atomic_bool stopping;
    atomic_uint requests; /* of the agenda: it changes when timers need a watermark */
    /* Monotonic: the leader's last step, and its last one behind a standstill of the process. */
    _Atomic uint64_t stepped_ms, resumed_ms;
    int wake_fd;
    unsigned failures;             /* since it last got on */
    _Atomic uint64_t warned_label; /* a hash of the label that the warning is about, or 0 */
    uint64_t lease_ms;             /* until then no other node leads */
    struct chassis_buf token;      /* of its callee, between attempts: Blueprint may be down */

    pthread_mutex_t mutex; /* guards the next three lines */
    struct drs_connector_status report;
    uint64_t *query_numbers; /* new events of these wake it */
    bool posted, cleaned, ended;

    /* The loop's. */
    struct drs_connectors *all;
    struct chassis_list link;
    struct chassis_task task;
    struct chassis_arena arena;
    pthread_t thread;
    bool started, wanted;
    uint64_t sequences; /* their sum at the last wake-up */
};

/* An attempt. It returns 0 only when it has cleaned up for a deletion. */
typedef int drs_attempt_fn(struct drs_connector *c, struct chassis_error *err);
drs_attempt_fn drs_blueprint_source, drs_catalyst_source, drs_query_source;
drs_attempt_fn drs_catalyst_reaction, drs_http_reaction, drs_grpc_reaction, drs_log_reaction;
drs_attempt_fn drs_draco_reaction;

/* The attempt of a kind. NULL if nothing has to run. */
drs_attempt_fn *drs_connector_attempt(const struct drs_connector_spec *spec);
int drs_connector_properties(const struct drs_connector_spec *spec, struct chassis_arena *arena,
                             struct drs_value *ret_properties, struct chassis_error *err);

/* The client id of a source of kind MQTT: 8 digits of the cluster id, and the source's number. */
#define DRS_MQTT_CLIENT_ID "drasi%.8s%llu"

/* protobuf-c wants texts that are not const. */
static inline char *drs_unconst(const void *text)
{
    return (char *)(uintptr_t)text;
}
/* A property that is a text; "" if it is not set. */
static inline char *drs_property(const struct drs_connector *c, const char *name)
{
    struct drs_value value = drs_value_get(c->properties, name);
    return drs_unconst(value.type == DRS_TEXT ? (const void *)value.text.data : "");
}
/* A property that may name a secret. The caller wipes the text. It is empty if not set.
 * Blank lines at the end of a secret are left out. */
int drs_property_secret(struct drs_connector *c, const char *name, struct chassis_buf *ret_text,
                        struct chassis_error *err);

/* Sets the state to Running, or with an error to Failing. */
void drs_connector_report(struct drs_connector *c, const struct chassis_error *failure);
/* Sets the state to Starting, for a load. */
void drs_connector_report_start(struct drs_connector *c);
/* Replaces the warnings about the other side's settings, which are a line each. */
void drs_connector_advise(struct drs_connector *c, const char *lines);
/* Advice that the changes give cause for. It stands beside the former, and ends when that is replaced. */
void drs_connector_advise_on_sharing(struct drs_connector *c, const char *text);
void drs_connector_advise_on_delay(struct drs_connector *c, const char *text);
/* The warning stays until the next one. */
void drs_connector_warn(struct drs_connector *c, const char *format, ...) CHASSIS_PRINTF(2, 3);
/* The same, but drs_connector_end_warning with that label ends it too. */
void drs_connector_warn_of_label(struct drs_connector *c, struct chassis_view label,
                                 const char *format, ...) CHASSIS_PRINTF(3, 4);
void drs_connector_end_warning(struct drs_connector *c, struct chassis_view label);
/* Replaces the warning of changes that were dropped unread; "" ends it. No other warning hides it. */
void drs_connector_report_gap(struct drs_connector *c, const char *text);

uint64_t drs_connector_now_ms(void); /* monotonic */
/* Waits for poll's `events` of `fd` (-1: none), a wake-up or the timeout.
 * Returns 1 if `fd` is ready, else 0 or CHASSIS_CANCELLED. */
int drs_connector_wait(struct drs_connector *c, int fd, short events, int timeout_ms);
void drs_connector_wake(struct drs_connector *c); /* any thread */
/* Waits until this node's store has every acknowledged command. */
int drs_connector_catch_up(struct drs_connector *c, struct chassis_error *err);
/* Fails unless this node still leads. One that was frozen or cut off may not know its successor. */
int drs_connector_confirm_leader(struct drs_connector *c, struct chassis_error *err);
/* `ret_result` may be NULL. */
int drs_connector_propose(struct drs_connector *c, const struct record_layout *layout,
                          const void *command, struct chassis_buf *ret_result,
                          struct chassis_error *err);

/* Another service, for blocking calls. Zeroed, it can be closed. */
struct drs_remote {
    struct drs_connector *connector;
    struct chassis_client *client;
    struct callee *callee;             /* if there is one, it owns the client */
    struct chassis_executor *executor; /* of the client's callbacks, which may block */
    struct chassis_arena arena;        /* of the last response */
    uint64_t timeout_ms;               /* of a call; 0 = 10,000 */
    struct chassis_metadata metadata;  /* of each call, if it has a key */
    atomic_bool ended;
    struct chassis_error error; /* why it has ended */
};
/* For Blueprint and Catalyst, which get the token of this process. With `streams` it has an executor. */
int drs_remote_open(struct drs_remote *remote, struct drs_connector *c, const char *target,
                    bool streams, struct chassis_error *err);
/* For a target that a user has chosen. It gets a token for `audience` alone. */
int drs_remote_open_callee(struct drs_remote *remote, struct drs_connector *c, const char *target,
                           const char *audience, struct chassis_error *err);
void drs_remote_close(struct drs_remote *remote);
/* The response lives until the next call. `ret_response` may be NULL. */
int drs_remote_call(struct drs_remote *remote, const struct chassis_method *method,
                    const void *request, void **ret_response, struct chassis_error *err);
/* Waits until a callback calls drs_remote_end, and returns the code of the first such call. */
int drs_remote_wait(struct drs_remote *remote, struct chassis_error *err);
void drs_remote_end(struct drs_remote *remote, int code, const char *text);

#endif
