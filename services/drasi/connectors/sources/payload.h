/* Reads the payload of a message as properties, for the sources MQTT and Catalyst.
 *
 * Threads: any. Ownership: outputs lie in the arena, or borrow the payload.
 */
#ifndef DRS_SOURCES_PAYLOAD_H
#define DRS_SOURCES_PAYLOAD_H

#include "drasi/language/value.h"

/* The fields of a JSON object are the properties. Any other JSON value or text is the property
 * `value`. Returns NULL, or why the payload cannot be read. */
const char *drs_payload_read(struct chassis_view payload, struct chassis_arena *arena,
                             struct drs_map *ret_properties);

#endif
