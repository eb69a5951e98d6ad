/* A line (chassis/http/lines) whose server is the test, at the other end of a pair of sockets. */
#ifndef DRAFT_TESTS_LIB_SCRIPTED_LINE_H
#define DRAFT_TESTS_LIB_SCRIPTED_LINE_H

#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"
#include "http/lines/internal.h"

enum { SCRIPTED_CALLS = 3, SCRIPTED_ANSWER_BYTES_MAX = 1000 };

struct scripted_line {
    struct rpc_line_pool *pool;
    struct http_line *line;
    int server;
    unsigned n_losses;
    size_t n_calls;
    struct rpc_transport_call calls[SCRIPTED_CALLS]; /* on the streams 1, 3 and 5 of a new line */
};

static inline void scripted_count_loss(void *data)
{
    ((struct scripted_line *)data)->n_losses++;
}

/* The line reads these bytes, and answers what it has to. */
static inline void scripted_send(struct scripted_line *s, const void *bytes, size_t len)
{
    (void)send(s->server, bytes, len, MSG_NOSIGNAL);
    line_receive(s->line);
    line_flush(s->line);
}

static inline void scripted_open(struct scripted_line *s)
{
    static const uint8_t settings_and_ack[] = {0, 0, 0, 4, 0, 0, 0, 0, 0,
                                               0, 0, 0, 4, 1, 0, 0, 0, 0};
    const struct rpc_channel_options channel = {.address = "127.0.0.1:1",
                                                .response_bytes_max = SCRIPTED_ANSWER_BYTES_MAX,
                                                .keepalive_ms = 1};
    int fds[2], rc = socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds);
    CHASSIS_ASSERT(rc == 0);
    *s = (struct scripted_line){.server = fds[1]};
    s->pool =
        line_pool_new(&(struct rpc_line_pool_options){&channel, "test", scripted_count_loss, s});
    s->line = line_new(s->pool, fds[0]);
    line_flush(s->line);
    scripted_send(s, settings_and_ack, sizeof settings_and_ack);
    CHASSIS_ASSERT(s->line->state == LINE_OPEN);
}

/* Submits a request of so many bytes. It leaves with the next flush. */
static inline struct rpc_transport_call *scripted_call(struct scripted_line *s, size_t len)
{
    static const uint8_t zeros[1 << 17];
    struct rpc_transport_call *call = &s->calls[s->n_calls++];
    CHASSIS_ASSERT(len <= sizeof zeros && line_takes_call(s->line));
    call->pool = s->pool;
    call->request =
        (struct rpc_line_request){.path = "/t.T/M",
                                  .send.message = rpc_payload_new(NULL, chassis_view(zeros, len)),
                                  .deadline_ns = UINT64_MAX};
    line_add_call(s->line, call);
    line_submit(call);
    return call;
}

/* Ends the connection, and so every call. */
static inline void scripted_hang_up(struct scripted_line *s)
{
    close(s->server);
    s->server = -1;
    while (s->line->state != LINE_BROKEN) {
        line_receive(s->line);
    }
}

static inline void scripted_close(struct scripted_line *s)
{
    scripted_hang_up(s);
    for (size_t i = 0; i < s->n_calls; i++) {
        CHASSIS_ASSERT(s->calls[i].is_over);
        chassis_list_remove(&s->calls[i].link);
        line_reply_fini(&s->calls[i].reply);
        rpc_payload_unref(s->calls[i].request.send.message);
    }
    line_free(s->line);
    line_pool_free(s->pool);
}

#endif
