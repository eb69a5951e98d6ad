/* Additions to <chassis/plugin/broker.h> for the platform's own services. */
#ifndef CHASSIS_BROKER_BROKER_H
#define CHASSIS_BROKER_BROKER_H

#include <stddef.h>

#include <chassis/plugin/broker.h>

/* Converts brokers.catalyst.url to "host:port,…" or "draft:///name". Fails with CHASSIS_CONFIG. */
int chassis_broker_target(const char *url, char *ret_target, size_t size,
                          struct chassis_error *err);

/* Encodes a CloudEvent. Fails with CHASSIS_INVALID_ARGUMENT or CHASSIS_TOO_LARGE. */
int broker_encode(const struct chassis_event *event, const char *source, struct chassis_buf *out,
                  struct chassis_error *err);
/* The reverse. `ret_event` starts zeroed, and points into the arena. */
int broker_decode_bytes(struct chassis_view encoded, struct chassis_arena *arena,
                        struct chassis_event *ret_event, struct chassis_error *err);
/* The options of a caller that keeps its events and sends them again itself. It gets every refusal
 * at once, also that of an unavailable stream. */
extern const struct chassis_publish_options broker_caller_resends;
/* Subscriptions that are made between the two connect together. So a group is made or widened for
 * all of them before it passes over an event. Not on the loop. Other brokers are left alone. */
void broker_gather_begin(struct chassis_broker *broker);
void broker_gather_end(struct chassis_broker *broker);
/* Makes a client of that target follow the leader, and learn the other nodes. */
struct chassis_client;
void chassis_broker_watch_cluster(struct chassis_client *client);

#endif
