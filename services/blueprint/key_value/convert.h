/* Converts the structs of key_value to protobuf and back.
 *
 * Ownership: messages point into the arena and borrow the bytes of the given views. */
#ifndef BP_KEY_VALUE_CONVERT_H
#define BP_KEY_VALUE_CONVERT_H

#include "base/view.h"
#include "proto/new.h"
#include "controller.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "replica/service.h"

#define KV(name) Core__Registry__KeyValue__V1__##name
#define KV_NEW(arena, name)                                                                        \
    chassis_message_new(arena, &core__registry__key_value__v1__##name##__descriptor)
#define KV_INIT(name) CORE__REGISTRY__KEY_VALUE__V1__##name##__INIT

Google__Protobuf__Any *bp_kv_any(struct chassis_arena *arena, struct chassis_view kind,
                                 struct chassis_view value);
KV(Meta) * bp_kv_result_meta(struct chassis_arena *arena, const struct bp_kv_result *result);
KV(Meta) * bp_kv_meta_of(struct chassis_arena *arena, const struct bp_kv_version *version);
struct chassis_view bp_kv_kind_of(const Google__Protobuf__Any *any);
struct chassis_view bp_kv_value_of(const Google__Protobuf__Any *any);
KV(Event) * bp_kv_event_message(struct chassis_arena *arena, const struct bp_kv_event *event);
const void *bp_kv_batch_message(struct chassis_arena *arena,
                                const struct replica_feed_batch *batch);
struct chassis_view bp_kv_key_of(const char *key);
/* What follows the last slash. */
struct chassis_view bp_kv_type_name(struct chassis_view type_url);
struct bp_kv_op bp_kv_set_op(const KV(SetRequest) * req);
struct bp_kv_op bp_kv_delete_op(const KV(DeleteRequest) * req);

/* --- the caller, in rpc.c --- */

struct bp_caller;
struct chassis_view bp_kv_actor(struct chassis_call *call);
/* False: there are no access rules, so a plain command will do. */
bool bp_kv_caller(struct chassis_call *call, struct bp_caller *ret_caller);
/* Brings this node's guard up to the transaction. */
int bp_kv_follow_rules(struct chassis_call *call, struct chassis_txn *txn,
                       struct chassis_error *err);
/* The same, and checks that the caller may read a record, or all with a prefix. */
int bp_kv_check_read(struct chassis_call *call, struct chassis_txn *txn, struct chassis_view kind,
                     struct chassis_view key, bool prefix, struct chassis_error *err);

/* List and Query, in list.c, and the state of their calls. */
struct bp_kv_page {
    struct bp_kv_range range;
    uint32_t limit;
    uint64_t revision; /* of the answer */
    /* used while the page is built */
    struct chassis_arena *arena;
    KV(ListResponse) res;
    size_t cap, bytes;
    bool more;
    struct chassis_view last_key;
    /* Query only */
    const KV(Equal) * equal;
    const ProtobufCMessageDescriptor *type;
    struct chassis_view id;
};
void bp_kv_rpc_list(struct chassis_call *call, const KV(ListRequest) * req);
void bp_kv_rpc_query(struct chassis_call *call, const KV(Statement) * req);

#endif
