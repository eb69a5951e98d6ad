/* The small files of a node share one format:
 *
 *   magic (8) | format u32 | payload length u32 | crc32c u32 | payload
 *
 * A damaged file is refused with its name and offset, and never repaired. Threads: any; blocking.
 */
#ifndef CHASSIS_CONSENSUS_SMALL_FILE_H
#define CHASSIS_CONSENSUS_SMALL_FILE_H

#include "base/bytes.h"
#include "os/disk.h"

enum { SMALL_FILE_HEADER_LEN = 20, SMALL_FILE_BYTES_MAX = 64 * 1024 };

/* CHASSIS_NOT_FOUND if there is none; CHASSIS_CORRUPT, CHASSIS_BAD_VERSION with file and offset. */
int small_file_read(struct chassis_disk *disk, const char *path, const char magic[8],
                    uint32_t format, struct chassis_buf *ret_payload, struct chassis_error *err);
int small_file_write(struct chassis_disk *disk, const char *path, const char magic[8],
                     uint32_t format, struct chassis_view payload, struct chassis_error *err);

/* Fields of a payload. A block that does not fit `size` as a C string makes the reader bad. */
void small_read_text(struct chassis_reader *r, char *out, size_t size);
void small_read_array(struct chassis_reader *r, uint8_t *out, size_t len);

#endif
