/* The keys that a short help shows, one line each. chassis_config_help has all of them.
 *
 * Threads: any. Ownership: everything is appended to the caller's buffer.
 */
#ifndef CHASSIS_CONFIG_SUMMARY_H
#define CHASSIS_CONFIG_SUMMARY_H

#include <chassis/config.h>

/* Flags of the chassis' own keys, beside enum chassis_config_flags. */
enum { CONFIG_COMMON = 1 << 16, CONFIG_COMMON_IN_CLUSTER = 1 << 17 };

/* The keys of `table` that have one of `flags`. */
void config_summary_common(const struct chassis_config_key *table, unsigned flags,
                           struct chassis_buf *out);
/* The keys outside `service.` and `raft.`. If they are more than `lines_max`, the keys of a section share a line. */
void config_summary_own(const struct chassis_config_key *const *tables, size_t lines_max,
                        struct chassis_buf *out);

#endif
