/* Records of the catalog as messages of the contract.
 *
 * Threads: any. Ownership: everything is copied into the arena, which must have no limit.
 */
#ifndef DRACO_RPC_CONVERT_CATALOG_H
#define DRACO_RPC_CONVERT_CATALOG_H

#include "draco/catalog/records.h"
#include "extension/proto.h"

/* A field of the record goes to the field of the same name. */
void *draco_record_message(struct chassis_arena *arena, const ProtobufCMessageDescriptor *type,
                           const struct record_layout *layout, const void *record);
/* The same for each item. `type` NULL: a list of texts. */
void *draco_list_message(struct chassis_arena *arena, const ProtobufCMessageDescriptor *type,
                         const struct record_layout *layout, struct record_list list,
                         size_t *ret_n);

EXT(Object) *draco_object_message(struct chassis_arena *arena, const struct draco_object *object,
                                  struct chassis_view extension_id, struct chassis_view version_id);
/* Only the `owner` sees what is meant for the extension and its services. */
EXT(Version) *draco_version_message(struct chassis_arena *arena,
                                    const struct draco_version *version, bool owner);
EXT(Extension) *draco_extension_message(struct chassis_arena *arena,
                                        const struct draco_extension *extension,
                                        struct record_list versions, bool owner);

/* The entries of any map<string, string>. `entry` is the descriptor of its entry type. */
void *draco_pairs_message(struct chassis_arena *arena, const ProtobufCMessageDescriptor *entry,
                          struct record_list pairs, size_t *ret_n);
/* The other way. The pairs are sorted by key and point into the entries. */
struct record_list draco_pairs_record(struct chassis_arena *arena, const void *entries, size_t n);

#endif
