/* The forms of unary calls that take a callback. */
#include "log/mistake.h"
#include "rpc/client/client_call.h"

static const char *find_no_trailer(const struct chassis_reply *reply, const char *key)
{
    return NULL;
}

static const struct chassis_pair *list_no_headers(const struct chassis_reply *reply, size_t *ret_n)
{
    *ret_n = 0;
    return NULL;
}

/* Without a client there may be no queue to defer the failure to. */
static void start_with_callback(struct chassis_client *client, const struct rpc_request *r,
                                const struct chassis_call_options *options, chassis_reply_cb done,
                                void *data)
{
    struct chassis_error why;
    if (rpc_client_use(&client, r->path, &why) == 0) {
        rpc_unary_start(client, r, options, done, data);
        return;
    }
    const struct chassis_reply reply = {.code = why.code,
                                        .text = why.text,
                                        .endpoint = "",
                                        .trailer = find_no_trailer,
                                        .not_run = true,
                                        .all_headers = list_no_headers,
                                        .all_trailers = list_no_headers};
    log_mistake("a call has no client that is open", "method", r->path);
    if (done != NULL) {
        done(&reply, data);
    }
}

TAKES_DEAD_STACK void chassis_client_call(struct chassis_client *client,
                                          const struct chassis_method *method, const void *request,
                                          const struct chassis_call_options *options,
                                          chassis_reply_cb done, void *data)
{
    const struct rpc_request r = {
        .method = method, .path = method->path, .message = request, .dead = DEAD_STACK()};
    start_with_callback(client, &r, options, done, data);
}

TAKES_DEAD_STACK void chassis_client_call_bytes(struct chassis_client *client, const char *path,
                                                struct chassis_view request,
                                                const struct chassis_call_options *options,
                                                chassis_reply_cb done, void *data)
{
    const struct rpc_request r = {.path = path, .encoded = request, .dead = DEAD_STACK()};
    start_with_callback(client, &r, options, done, data);
}
