/* A call through memory: a transport of rpc/transport.h, and the side of its caller.
 *
 *     ON_ITS_WAY ──arrives──▶ SERVED ──the handler ends it──▶ RETURNING ──▶ OVER
 *
 * The caller may see the end earlier, by a cancellation or the deadline.
 *
 * Threads: any, one at a time (threads.h). Calls are served on the clients' queue.
 * Ownership: an exchange and all that it carried live until exchanges_close.
 */
#ifndef CHASSIS_TESTING_KIT_EXCHANGE_H
#define CHASSIS_TESTING_KIT_EXCHANGE_H

#include "base/list.h"
#include "rpc/server.h"
#include "rpc/transport.h"

struct exchange_messages {
    struct chassis_view *items;
    size_t n, cap, n_read;
};

struct exchange_pairs {
    struct chassis_pair *items;
    size_t n, cap;
};

struct exchange {
    struct chassis_list link;
    struct chassis_arena arena;
    enum { EXCHANGE_ON_ITS_WAY, EXCHANGE_SERVED, EXCHANGE_RETURNING, EXCHANGE_OVER } state;

    /* Set before exchange_start. */
    const char *name, *path; /* of the service that is called, and of the method */
    struct exchange_pairs headers;
    const char *certificate; /* the name in the caller's; NULL = none */
    uint64_t deadline_ns, delay_ns;
    struct chassis_server *server; /* NULL: the answer is `canned`, or the status `fault` */
    struct chassis_view canned;
    int fault;
    bool loses_answer;
    void (*changed)(struct exchange *ex); /* may be NULL; must not wait */
    void *data;

    struct exchange_messages requests, answers;
    enum { REQUESTS_OPEN, REQUESTS_CLOSED, REQUESTS_DELIVERED } sending;

    /* What the caller sees. */
    bool has_headers, ended;
    struct exchange_pairs answer_headers, trailers;
    int code;
    const char *text;

    struct exchange_server {
        const struct chassis_server_method *method;
        struct chassis_call *call;
        const struct chassis_outcome *outcome;
        struct chassis_view answer;
        size_t unread_bytes;
        bool reads, wants_room, cancelled;
    } served;
    uint64_t due_ns;
    struct chassis_task task;
    struct chassis_timer timer;
    bool posted;
};

/* `latency_max_ns`: each way of a call takes a random time up to this. */
void exchanges_open(uint64_t latency_max_ns);
/* After all servers and clients are gone. */
void exchanges_close(void);
struct chassis_list *exchanges_all(void);
uint64_t exchanges_latency_ns(void); /* of one way */

struct exchange *exchange_new(const char *name, const char *path);
void exchange_add_pair(struct exchange *ex, struct exchange_pairs *pairs, struct chassis_view key,
                       struct chassis_view value);
/* Each of these may let other threads run. A waiter on `ex` is woken at each change. */
void exchange_start(struct exchange *ex);
void exchange_send(struct exchange *ex, struct chassis_view message);
void exchange_half_close(struct exchange *ex);
/* Ends it for the caller with this status, and drops the unread answers. */
void exchange_cancel(struct exchange *ex, int code, const char *text);
/* False if no answer is waiting. It lets no other thread run: call exchange_look afterwards. */
bool exchange_read(struct exchange *ex, struct chassis_view *ret_message);
void exchange_look(struct exchange *ex);

#endif
