/* A call exchanges the token when it finds that due, so an idle callee costs nothing. It waits for
 * the answer unless the last exchange has failed, so an outage of Blueprint delays calls only once. */
#include "runtime/callee.h"

#include <stdlib.h>

#include <chassis/message.h>

#include "base/assert.h"
#include "base/list.h"
#include "draft/access/v1/access.chassis.h"
#include "os/os.h"
#include "runtime/clients.h"
#include "runtime/internal.h"

enum {
    EXCHANGE_MS = 3000, /* enough to pass over a silent node */
    RETRY_S = 1,
    /* Less than the 60 s for which an expired token is accepted. A token also ends when the node
     * that has signed it is removed. */
    RENEW_S = 30,
};

struct callee {
    struct chassis_registry *registry; /* NULL = this process has no token */
    struct chassis_client *client, *blueprint;
    char *audience;
    uint64_t exchange_id;
    struct chassis_buf own; /* the token of this process, as the last call has seen it */

    pthread_mutex_t mutex; /* guards the fields below */
    pthread_cond_t settled;
    struct chassis_buf source, token; /* what was last sent to Blueprint, and what was last got */
    struct chassis_error failure;     /* of the last exchange */
    uint64_t due_ns;
    bool is_exchanging;
    unsigned n_callbacks; /* of exchanges, that have not returned */
    struct chassis_list waiting;
};

/* A call that waits for a token, or is made after a failed exchange. */
struct kept_call {
    struct chassis_list link;
    struct chassis_arena arena;
    const struct chassis_method *method;
    const void *request;
    uint64_t timeout_ms;
    struct chassis_metadata header;
    const char *lack; /* the reason for a refusal; NULL = it has a fresh token */
    chassis_reply_cb done;
    void *data;
};

static void append_token(void *data, struct chassis_buf *out)
{
    struct callee *k = data;
    pthread_mutex_lock(&k->mutex);
    chassis_buf_append_view(out, chassis_buf_view(&k->token));
    pthread_mutex_unlock(&k->mutex);
}

static void send_call(struct callee *k, const struct kept_call *call, chassis_reply_cb done,
                      void *data)
{
    const struct chassis_call_options options = {.timeout_ms = call->timeout_ms,
                                                 .metadata = &call->header,
                                                 .n_metadata = call->header.key != NULL};
    chassis_client_call(k->client, call->method, call->request, &options, done, data);
}

static struct kept_call *keep_call(const struct kept_call *from)
{
    struct kept_call *call = chassis_base_alloc(sizeof *call);
    *call = *from;
    chassis_arena_init(&call->arena, NULL, 0, 0);
    call->request = chassis_message_copy(from->request, &call->arena);
    if (from->header.key != NULL) {
        call->header.key = chassis_arena_strdup(&call->arena, from->header.key);
        call->header.value = chassis_arena_strdup(&call->arena, from->header.value);
    }
    return call;
}

static void finish_kept_call(const struct chassis_reply *reply, void *data)
{
    struct kept_call *call = data;
    struct chassis_reply explained = *reply;
    if (call->lack != NULL && reply->code == CHASSIS_UNAUTHENTICATED) {
        explained.code = CHASSIS_UNAVAILABLE;
        explained.text = call->lack;
    }
    call->done(&explained, call->data);
    chassis_arena_fini(&call->arena);
    free(call);
}

static void send_kept_call(struct callee *k, struct kept_call *call)
{
    pthread_mutex_lock(&k->mutex);
    if (k->failure.code != 0) {
        const char *what = k->token.len == 0
                               ? "it demands a token, and Blueprint has given none"
                               : "it refuses the token, and Blueprint has given no new one";
        call->lack =
            chassis_arena_printf(&call->arena, "%s: %s", what, chassis_error_text(&k->failure));
    }
    pthread_mutex_unlock(&k->mutex);
    send_call(k, call, finish_kept_call, call);
}

/* Under the lock. A failure leaves the former token in use. */
static void take_answer(struct callee *k, const struct chassis_reply *reply)
{
    const Draft__Access__V1__ExchangeTokenResponse *res = reply->message;
    CHASSIS_ASSERT(k->is_exchanging);
    k->is_exchanging = false;
    chassis_error_clear(&k->failure);
    if (reply->code == 0) {
        chassis_buf_clear(&k->token);
        chassis_buf_append_str(&k->token, res->token);
    } else if (reply->code == CHASSIS_UNIMPLEMENTED) { /* calls must go on during an upgrade */
        chassis_buf_clear(&k->token);
        chassis_buf_append_view(&k->token, chassis_buf_view(&k->source));
    } else {
        chassis_error_set(&k->failure, reply->code, "%s", reply->text);
    }
    k->due_ns =
        chassis_os_monotonic_ns() + (k->failure.code == 0 ? RENEW_S : RETRY_S) * CHASSIS_NS_PER_S;
}

static void on_exchanged(const struct chassis_reply *reply, void *data)
{
    struct callee *k = data;
    struct chassis_list released;
    chassis_list_init(&released);
    pthread_mutex_lock(&k->mutex);
    take_answer(k, reply);
    chassis_list_foreach_safe (it, &k->waiting) {
        chassis_list_remove(it);
        chassis_list_append(&released, it);
    }
    pthread_mutex_unlock(&k->mutex);
    chassis_list_foreach_safe (it, &released) {
        send_kept_call(k, chassis_list_entry(it, struct kept_call, link));
    }
    pthread_mutex_lock(&k->mutex);
    k->n_callbacks--;
    pthread_cond_broadcast(&k->settled);
    pthread_mutex_unlock(&k->mutex);
}

/* Under the lock. Returns whether the caller must now send the exchange. */
static bool begin_exchange_if_due(struct callee *k)
{
    if (k->is_exchanging) {
        return false;
    }
    bool is_new = !chassis_view_eq(chassis_buf_view(&k->own), chassis_buf_view(&k->source));
    if (k->own.len == 0 || (!is_new && chassis_os_monotonic_ns() < k->due_ns)) {
        return false;
    }
    if (is_new) { /* it has just come from Blueprint, so an outage is over */
        chassis_error_clear(&k->failure);
        chassis_buf_clear(&k->source);
        chassis_buf_append_view(&k->source, chassis_buf_view(&k->own));
    }
    k->is_exchanging = true;
    k->n_callbacks++;
    return true;
}

static void send_exchange(struct callee *k)
{
    Draft__Access__V1__ExchangeTokenRequest req = DRAFT__ACCESS__V1__EXCHANGE_TOKEN_REQUEST__INIT;
    struct chassis_buf bearer = {0};
    req.audience = k->audience;
    chassis_buf_printf(&bearer, "Bearer %.*s", CHASSIS_VIEW_ARG(k->own));
    const struct chassis_call_options options = {
        .timeout_ms = EXCHANGE_MS,
        .idempotent = true,
        .detached = true,
        .metadata = &(struct chassis_metadata){"authorization", (const char *)bearer.data},
        .n_metadata = 1,
        .ret_id = &k->exchange_id};
    chassis_client_call(k->blueprint, &access_service_exchange_token_method, &req, &options,
                        on_exchanged, k);
    chassis_buf_fini(&bearer);
}

void callee_call(struct callee *k, const struct chassis_method *method, const void *request,
                 const struct chassis_call_options *options, chassis_reply_cb done, void *data)
{
    CHASSIS_ASSERT(options->n_metadata <= 1);
    const struct kept_call call = {
        .method = method,
        .request = request,
        .timeout_ms = options->timeout_ms,
        .header = options->n_metadata != 0 ? options->metadata[0] : (struct chassis_metadata){0},
        .done = done,
        .data = data};
    if (k->registry == NULL) {
        send_call(k, &call, done, data);
        return;
    }
    chassis_buf_clear(&k->own);
    chassis_registry_append_process_token(k->registry, &k->own);
    pthread_mutex_lock(&k->mutex);
    bool exchanges = begin_exchange_if_due(k);
    bool waits = k->is_exchanging && k->failure.code == 0;
    bool is_fresh = k->failure.code == 0;
    if (waits) {
        chassis_list_append(&k->waiting, &keep_call(&call)->link);
    }
    pthread_mutex_unlock(&k->mutex);
    if (exchanges) {
        send_exchange(k);
    }
    if (!waits && is_fresh) {
        send_call(k, &call, done, data);
    } else if (!waits) {
        send_kept_call(k, keep_call(&call));
    }
}

struct chassis_client *callee_get_client(struct callee *k)
{
    return k->client;
}

void callee_swap_token(struct callee *k, struct chassis_buf *token)
{
    pthread_mutex_lock(&k->mutex);
    struct chassis_buf former = k->token;
    k->token = *token;
    *token = former;
    pthread_mutex_unlock(&k->mutex);
}

int callee_new(struct chassis *c, const char *target, const char *audience,
               struct chassis_executor *executor, struct callee **ret_callee,
               struct chassis_error *err)
{
    struct callee *k = chassis_base_zalloc(sizeof *k);
    k->registry = c->registry;
    k->audience = chassis_base_strdup(audience);
    pthread_mutex_init(&k->mutex, NULL);
    pthread_cond_init(&k->settled, NULL);
    chassis_list_init(&k->waiting);
    chassis_error_set(&k->failure, CHASSIS_UNAVAILABLE, "this process is not registered");
    int rc = k->registry != NULL ? chassis_client(c, "blueprint", &k->blueprint, err) : 0;
    if (rc == 0) {
        rc = runtime_new_client_with_token(c, target, executor, append_token, k, &k->client, err);
    }
    if (rc != 0) {
        callee_free(k);
        return rc;
    }
    *ret_callee = k;
    return 0;
}

void callee_free(struct callee *k)
{
    if (k == NULL) {
        return;
    }
    if (k->exchange_id != 0) {
        chassis_client_cancel(k->blueprint, k->exchange_id);
    }
    pthread_mutex_lock(&k->mutex);
    while (k->n_callbacks != 0) {
        pthread_cond_wait(&k->settled, &k->mutex);
    }
    pthread_mutex_unlock(&k->mutex);
    CHASSIS_ASSERT(chassis_list_empty(&k->waiting));
    chassis_client_free(k->client);
    chassis_buf_fini(&k->own);
    chassis_buf_fini(&k->source);
    chassis_buf_fini(&k->token);
    pthread_cond_destroy(&k->settled);
    pthread_mutex_destroy(&k->mutex);
    free(k->audience);
    free(k);
}
