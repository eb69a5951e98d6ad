/* Lasting work of this process that the access rules refuse, for the check `access_denied`.
 *
 * Invariants: an owner has one denial at a time. It counts until the owner ends it, or its time is
 * over, so an owner that goes away need not say so. Only the first few are kept.
 * Threads: any. Ownership: `owner` is only compared. Texts are copied.
 */
#ifndef CHASSIS_RPC_DENIALS_H
#define CHASSIS_RPC_DENIALS_H

#include <chassis/buf.h>

/* Whether a call has ended so because its caller lacks a right. */
bool rpc_is_denial(int code, const char *text);
/* The owner tries again within `pause_ns`. */
void rpc_denial_note(const void *owner, const char *text, uint64_t pause_ns);
void rpc_denial_end(const void *owner);
bool rpc_denial_lasts(const void *owner);
/* Appends their texts, each once, with "; " between them. */
void rpc_denials_describe(struct chassis_buf *out);

#endif
