/* What a publisher may store, but what will probably not work as meant.
 *
 * Threads: a worker. Ownership: the texts are in the arena, which has no limit.
 */
#ifndef DRACO_RPC_WARNINGS_H
#define DRACO_RPC_WARNINGS_H

#include "draco/catalog/records.h"
#include "extension/proto.h"
#include "replica/store.h"

enum { DRACO_WARNINGS_MAX = 16 };

struct draco_warnings {
    struct chassis_arena *arena;
    char *texts[DRACO_WARNINGS_MAX];
    size_t n;
    const char *good_provider; /* the last one that passed */
    uint64_t until_ns;         /* the registry is waited for so long; 0 = not set yet */
};
/* Each text is kept once. Those beyond the limit are dropped. */
void draco_warn(struct draco_warnings *warnings, const char *format, ...) CHASSIS_PRINTF(2, 3);

/* About an Extension, a Version or a Profile as it was sent. Other messages give none.
 * It may ask the registry, so it blocks. */
void draco_warn_of_profiles(struct draco_warnings *warnings, const ProtobufCMessage *message);
/* For protobuf, where a 0 cannot be told from no value. It names the first profile whose default
 * repeats work. dctl knows this warning by its first words. */
void draco_warn_of_attempts(struct draco_warnings *warnings, const EXT(Extension) *extension);
/* About the name of an extension that is stored. */
int draco_warn_of_name(struct draco_warnings *warnings, struct chassis_txn *txn,
                       const struct draco_extension *extension, struct chassis_error *err);

#endif
