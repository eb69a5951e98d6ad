/* CloudEvents over HTTP (binding 1.0.2) and server-sent events, as routes of the service.
 *
 *     POST /events, /events/STREAM    one event (binary or structured mode) or a batch; answered when
 *                                     it is stored. Without STREAM the streams' rules say where to
 *     GET  /events/STREAM             accept: text/event-stream; each event as JSON, its sequence as
 *                                     id, so that a browser that reconnects resumes there
 *
 * The answer to a POST is JSON {"accepted", "duplicates", "lastSequence", "refusals": [{"index", "id",
 * "code", "message"}]}; 200 if every event is stored, else the status of the first refusal's code with
 * "code" and "message" added. Events that are not among the refusals are stored.
 * Parameters of GET: start = new (the default), earliest, a sequence or an RFC 3339 time; source, type,
 * subject = patterns; sql = a CloudEvents SQL expression; filter = filters of the Subscriptions API as
 * JSON. The header Last-Event-ID overrides `start`. Any other parameter is refused.
 *
 * Threads and ownership: rpc/rpc.h.
 */
#ifndef CAT_RPC_HTTP_H
#define CAT_RPC_HTTP_H

#include <chassis/http_route.h>

#include "catalyst/rpc/rpc.h"
#include "catalyst/rpc/tunnel.h"

enum { CAT_HTTP_ROUTES = 2 };

void cat_http_routes(struct cat_service *service, struct chassis_http_route ret[CAT_HTTP_ROUTES]);

/* Refuses a parameter that comes twice or is not in `known`, which ends with NULL. "_" passes:
 * clients add it to defeat caches. */
int cat_http_check_query(const struct chassis_call *call, const char *const *known,
                         struct chassis_error *err);

/* The handler of POST. */
void cat_http_post(struct chassis_call *call, const struct chassis_http_request *request);

#endif
