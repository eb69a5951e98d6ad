/* Messages of draft.events.v1 to structs and back.
 *
 * Threads: any. Ownership: a result lies in the arena and points into the input.
 * Only cat_filter_of takes an arena with a limit.
 */
#ifndef CAT_RPC_CONVERT_H
#define CAT_RPC_CONVERT_H

#include "base/view.h"
#include "base/wire.h"
#include "broker/filters.h"
#include "catalyst/rpc/rpc.h"
#include "draft/events/v1/events.chassis.h"
#include "proto/new.h"

#define EV(name)      Draft__Events__V1__##name
#define EV_INIT(name) DRAFT__EVENTS__V1__##name##__INIT

enum { CAT_BATCH_DEFAULT = 256, CAT_BATCH_MAX = 10000, CAT_MESSAGE_BYTES = 1 << 20 };

/* The size at which a batch for a consumer is sent. A consumer that stalls holds one batch in each
 * node on its way, however short of memory that is. Ask once for each batch: it reads counters that
 * other threads write. */
size_t cat_batch_bytes(const struct chassis_call *call);

/* A request that names no stream means this one. */
static inline struct chassis_view cat_stream_or_default(const char *name)
{
    return chassis_view_str(name[0] != '\0' ? name : "default");
}

/* The broker checks ranges and fills in defaults. CHASSIS_INVALID_ARGUMENT if `config` is NULL or
 * has an unknown enum value. */
int cat_stream_config_of(struct chassis_arena *arena, const EV(StreamConfig) * config,
                         struct cat_stream_config *ret_config, struct chassis_error *err);
EV(Stream) * cat_stream_message(struct chassis_arena *arena, const struct cat_stream_info *info,
                                struct cat_groups *groups);

/* The controller checks ranges and fills in defaults. `config` NULL: CHASSIS_INVALID_ARGUMENT. */
int cat_group_config_of(struct chassis_arena *arena, const EV(GroupConfig) * config,
                        struct cat_group_config *ret_config, struct chassis_error *err);
/* Without `shows_url` it has only the scheme, host and port of a webhook. */
EV(Group) * cat_group_message(struct chassis_arena *arena, const struct cat_group_info *info,
                              bool shows_url);
/* The stored form of a group's filters, and back. */
struct chassis_view cat_filters_encoded(struct chassis_arena *arena, struct broker_filters filters);
struct broker_filters cat_filters_decoded(struct chassis_arena *arena, struct chassis_view encoded);

/* All filters of the list must match. An empty list gives NULL. */
int cat_filter_of(struct chassis_arena *arena, EV(Filter) *const *filters, size_t n,
                  struct cat_filter **ret_filter, struct chassis_error *err);
/* `value`, or `preset` if it is 0; CHASSIS_INVALID_ARGUMENT names the field and its limit. */
int cat_limit_of(const char *field, uint64_t value, uint64_t preset, uint64_t max,
                 uint32_t *ret_value, struct chassis_error *err);

/* ---- hand-written encoding, for the hot path ---- */

/* Append one Delivery as field 1 of a message, the event's bytes as they are. 0 = unset. */
void cat_put_delivery(struct chassis_buf *out, const struct cat_log_event *stored, uint32_t attempt,
                      uint64_t epoch);
void cat_put_fixed64(struct chassis_buf *out, uint32_t field, uint64_t value); /* 0 = nothing */
/* A Gap as `field`. */
void cat_put_gap(struct chassis_buf *out, uint32_t field, uint64_t from, uint64_t to);

/* ---- publishing (publish.c, produce.c) ---- */

struct cat_producer_batch;
struct cat_producer_batch_options;
/* Makes a batch of an encoded PublishRequest. *ret_request is set if it could be read. */
int cat_publish_request_of(const struct cat_producer_batch_options *options,
                           struct chassis_view encoded, struct cat_producer_batch **ret_batch,
                           uint64_t *ret_request, struct chassis_error *err);
/* Append the PublishResponse of a finished batch. */
void cat_put_publish_response(struct chassis_buf *out, const struct cat_producer_batch *batch);
/* The event of an encoded ProduceRequest (produce.c). */
int cat_produce_request_of(struct chassis_view request, struct chassis_view *ret_event,
                           struct chassis_error *err);

/* ---- methods defined outside the file of their service's table ---- */

extern const struct chassis_method_options cat_publish_stream_options;
void cat_publish_stream_open(struct chassis_call *call);
void cat_publish_stream_message(struct chassis_call *call, const EV(PublishRequest) * req);
void cat_publish_stream_end(struct chassis_call *call);

extern const struct chassis_method_options cat_subscribe_options;
void cat_subscribe_message(struct chassis_call *call, const EV(SubscribeRequest) * req);
void cat_subscribe_end(struct chassis_call *call);

extern const struct chassis_method_options cat_read_options;
void cat_rpc_read(struct chassis_call *call, const EV(ReadRequest) * req);

extern const struct chassis_method_options cat_tail_options;
void cat_rpc_tail(struct chassis_call *call, const EV(TailRequest) * req);

extern const struct chassis_method_options cat_join_options;
void cat_join_message(struct chassis_call *call, const EV(JoinRequest) * req);
void cat_join_end(struct chassis_call *call);
int cat_answer_of(const EV(Answer) * from, struct cat_answer *ret_to, struct chassis_error *err);
/* Resumes a call that was held while its consumer group was created. False: the call has failed. */
bool cat_join_resume(struct chassis_call *call, int status, const struct chassis_error *err);

extern const struct chassis_method_options cat_pull_options;
void cat_rpc_pull(struct chassis_call *call, const EV(PullRequest) * req);
void cat_rpc_answer(struct chassis_call *call, const EV(AnswerRequest) * req);

#endif
