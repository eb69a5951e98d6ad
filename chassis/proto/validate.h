/* Checks a message against the rules of its contract (<chassis/contract.h>), as protovalidate does.
 *
 * Invariants: time grows with the size of the message, times its logarithm for `unique` and the size
 * of a map. Descriptions quote no string or bytes of the message, which may be a secret. Paths quote
 * the beginning of map keys.
 * Threads: any.
 */
#ifndef CHASSIS_PROTO_VALIDATE_H
#define CHASSIS_PROTO_VALIDATE_H

#include <chassis/buf.h>
#include <chassis/contract.h>

#define VALIDATE_DETAIL_TYPE "type.googleapis.com/google.rpc.BadRequest"

enum {
    VALIDATE_VIOLATIONS_MAX = 20,
    VALIDATE_DETAIL_BYTES_MAX = 4000, /* gRPC clients take 8 KiB of trailers */
};

/* What the patterns of the present message have used. The walk resets it, and pattern.c counts. */
struct validate_patterns {
    uint64_t extra_steps;
    bool gave_up; /* the last text was not checked to its end */
};
extern _Thread_local struct validate_patterns validate_patterns;

struct value;

/* A step of the path to a value. It is printed only for a violation. */
struct place {
    const struct place *outer;
    const char *name;
    size_t index;            /* in a list; else SIZE_MAX */
    const struct value *key; /* in a map; else NULL */
    bool is_key;             /* the key itself is checked */
};

/* The places at which violations count. */
struct validate_scope {
    bool (*has)(const struct validate_scope *scope, const struct place *at);
};

/* Names a rule in or within the message that the chassis cannot check; NULL if there is none. The
 * table of such a message has only a required oneof without fields, which no message satisfies. */
const char *validate_find_unchecked(const struct chassis_message_rules *rules);

/* `scope` may be NULL.
 * As chassis_validate. On failure the empty `bad_request` gets an encoded google.rpc.BadRequest. */
int validate_message(const struct chassis_message_rules *rules, const void *message,
                     const struct validate_scope *scope, struct chassis_buf *bad_request,
                     struct chassis_error *err);

#endif
