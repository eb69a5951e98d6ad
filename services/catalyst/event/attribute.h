/* Reads attributes from the bytes of an event, and classifies their names.
 * Shared by the files of this folder.
 *
 * Threads: any. */
#ifndef CAT_EVENT_ATTRIBUTE_H
#define CAT_EVENT_ATTRIBUTE_H

#include "base/assert.h"
#include "catalyst/event/event.h"

/* Set "rule 'NAME': …" with the status of the rule, which is returned. */
int cat_refuse(struct chassis_error *err, enum cat_rule rule, const char *format, ...)
    CHASSIS_PRINTF(3, 4);

/* Validates an entry of the attribute map. Notes it in a slot, and in its field if it has one. */
int cat_attribute_take(struct cat_event *event, struct chassis_view entry,
                       struct chassis_error *err);

/* Fails if a parsed event has an attribute name twice. */
int cat_attributes_check(const struct cat_event *event, struct chassis_error *err);
/* The name in an entry that was parsed. */
struct chassis_view cat_attribute_name(struct chassis_view entry);

enum cat_known {
    CAT_KNOWN_NONE, /* an unknown extension */
    CAT_KNOWN_SUBJECT,
    CAT_KNOWN_TIME,
    CAT_KNOWN_DATACONTENTTYPE,
    CAT_KNOWN_DATASCHEMA,
    CAT_KNOWN_PARTITIONKEY,
    CAT_KNOWN_EXPIRYTIME,
    CAT_KNOWN_NOTBEFORE,
    CAT_KNOWN_DELAYMS,
    CAT_KNOWN_ISDURABLE,
    CAT_KNOWN_RESERVED, /* id, source, type, specversion, data: never in the map */
};
enum cat_known cat_attribute_known(struct chassis_view name);

/* True if a media type is longer than `suffix` and ends with it, ignoring parameters and case. */
bool cat_media_type_ends(struct chassis_view media_type, const char *suffix);

/* What was appended to a buffer since it had `begin` bytes. */
static inline struct chassis_view cat_appended(const struct chassis_buf *buf, size_t begin)
{
    return buf->len > begin ? chassis_view(buf->data + begin, buf->len - begin)
                            : chassis_view(NULL, 0);
}

/* Appends a dataschema as an absolute URI; false if it is no URI. For protobuf data it may be a
 * type URL without a scheme, which means https (any.proto). */
bool cat_schema_uri(struct chassis_view schema, struct chassis_buf *out);

#endif
