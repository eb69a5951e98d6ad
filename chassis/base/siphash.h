/* SipHash-2-4 with 128 bits (Aumasson and Bernstein 2012): for tables that strangers can fill.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_SIPHASH_H
#define CHASSIS_BASE_SIPHASH_H

#include <chassis/buf.h>

/* Of `n` texts, each with its length. `key` must be secret. */
void chassis_siphash(const uint8_t key[16], const struct chassis_view *texts, size_t n,
                     uint64_t ret_hash[2]);

#endif
