/* The routes of http.h through a follower. It packs the request into one message, and the leader
 * runs the route's handler on that. So both give the same answers.
 *
 * Threads: those of the call. Ownership: texts of a request live until its call ends.
 */
#ifndef CAT_RPC_TUNNEL_H
#define CAT_RPC_TUNNEL_H

#include <chassis/http_route.h>

struct cat_service;
struct chassis_server;

/* ---- for handlers: as <chassis/http_route.h>, also if the request came through a follower ---- */

const char *cat_http_query(const struct chassis_call *call, const char *name);
const char *cat_http_query_name(const struct chassis_call *call, size_t i);
const char *cat_http_request_header(const struct chassis_call *call, const char *key);
void cat_http_answer(struct chassis_call *call, unsigned status, const char *content_type,
                     struct chassis_view body);
void cat_http_begin(struct chassis_call *call, unsigned status, const char *content_type);

/* ---- on a node of a cluster, before its server starts ---- */

void cat_tunnel_serve(struct chassis_server *server, struct cat_service *service);

/* ---- on the follower ---- */

struct cat_tunnel_head {
    unsigned status;
    const char *content_type;
    bool in_pieces;
};
bool cat_tunnel_is_route(const struct chassis_method *method);
/* Returns the path to call. */
const char *cat_tunnel_pack(const struct chassis_call *call,
                            const struct chassis_http_request *request, struct chassis_buf *out);
/* Takes the leader's headers, and begins an answer that comes in pieces. False if they have none. */
bool cat_tunnel_read_head(struct chassis_call *call, const struct chassis_pair *headers, size_t n,
                          struct cat_tunnel_head *ret_head);
void cat_tunnel_answer(struct chassis_call *call, const struct cat_tunnel_head *head,
                       struct chassis_view body);

#endif
