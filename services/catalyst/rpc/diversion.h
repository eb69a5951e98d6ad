/* Consumers of the stream "default" whose events a rule sends to another stream. Both sides learn of
 * it: the consumer by a Diversion, and whoever sets the rule by the field `bypassed`.
 *
 * Threads: the loop.
 */
#ifndef CAT_RPC_DIVERSION_H
#define CAT_RPC_DIVERSION_H

#include "broker/filters.h"
#include "catalyst/rpc/convert.h"

struct cat_diversion;

/* Sends a Diversion on the call if there is one, and whenever it changes. The call is a Join or a
 * Subscribe. The filters are copied. NULL if `stream` is not "default". */
struct cat_diversion *cat_diversion_watch(struct chassis_call *call, struct chassis_view stream,
                                          struct broker_filters filters);
/* For on_writable and on_end of the call. NULL is fine. */
void cat_diversion_send(struct cat_diversion *diversion);
void cat_diversion_free(struct cat_diversion *diversion);

/* The stream was created, changed or deleted. */
void cat_diversions_update(struct cat_service *service, struct chassis_view stream);
/* Whose events the rules of this stream take; NULL if nobody's. It lies in the answer's arena. */
EV(Bypassed) * cat_bypassed_by(struct chassis_call *call, const struct cat_stream_config *stream);

#endif
