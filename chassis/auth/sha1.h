/* SHA-1, for protocols that prescribe it. It protects nothing.
 *
 * Threads: any.
 */
#ifndef CHASSIS_AUTH_SHA1_H
#define CHASSIS_AUTH_SHA1_H

#include <chassis/buf.h>

enum { AUTH_SHA1_BYTES = 20 };

void auth_sha1(struct chassis_view data, uint8_t ret_digest[AUTH_SHA1_BYTES]);

#endif
