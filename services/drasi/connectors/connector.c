/* The blocking calls of a connector's thread. */
#include "drasi/connectors/connector.h"

#include <poll.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "base/assert.h"
#include "os/os.h"
#include "replica/replica.h"
#include "runtime/callee.h"
#include "runtime/runtime.h"
#include "os/future.h"

#define STOPPED "the connector was stopped"

enum { LEASE_MS = 25 }; /* half the shortest election timeout */

/* Spaces at the end of the last line of text stay. */
static void drop_blank_lines(struct chassis_buf *text)
{
    for (size_t i = text->len; i-- > 0 && strchr(" \t\r\n", text->data[i]) != NULL;) {
        if (text->data[i] == '\r' || text->data[i] == '\n') {
            text->data[i] = '\0';
            text->len = i;
        }
    }
}

int drs_property_secret(struct drs_connector *c, const char *name, struct chassis_buf *ret_text,
                        struct chassis_error *err)
{
    struct drs_value value = drs_value_get(c->properties, name);
    if (value.type != DRS_MAP) {
        *ret_text = (struct chassis_buf){0};
        chassis_buf_append_str(ret_text, drs_property(c, name));
        return 0;
    }
    const char *store = (const char *)drs_value_get(value, "name").text.data;
    const char *key = (const char *)drs_value_get(value, "key").text.data;
    int rc = chassis_runtime_secret(c->options->chassis, store, key, ret_text, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "property '%s'", name);
    }
    drop_blank_lines(ret_text);
    return 0;
}

uint64_t drs_connector_now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

int drs_connector_wait(struct drs_connector *c, int fd, short events, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = c->wake_fd, .events = POLLIN}, {.fd = fd, .events = events}};
    if (!c->stopping && poll(fds, 2, timeout_ms) > 0 && fds[0].revents != 0) {
        eventfd_t count;
        eventfd_read(c->wake_fd, &count);
    }
    return c->stopping ? CHASSIS_CANCELLED : fds[1].revents != 0;
}

void drs_connector_wake(struct drs_connector *c)
{
    eventfd_write(c->wake_fd, 1);
}

/* --- a request whose answer may come after the connector has gone --- */

/* Its callback frees it. */
struct request {
    struct chassis_future *future;
    union {
        struct chassis_proposal proposal;
        struct chassis_read read;
    };
};

static struct request *request_new(struct chassis_future *future)
{
    struct request *r = chassis_base_zalloc(sizeof *r);
    r->future = future;
    return r;
}

static void request_answer(struct request *r, int code, const char *text)
{
    chassis_future_complete(code, text[0] != '\0' ? text : chassis_status_text(code), r->future);
    free(r);
}

static void on_read(struct chassis_read *read)
{
    request_answer(chassis_container_of(read, struct request, read), read->status,
                   read->error.text);
}

int drs_connector_catch_up(struct drs_connector *c, struct chassis_error *err)
{
    struct chassis_future *future = chassis_future_new();
    struct request *r = request_new(future);
    r->read.executor = chassis_loop(c->options->chassis);
    r->read.done = on_read;
    chassis_consensus_read(c->consensus, &r->read);
    return chassis_future_wait_unless(future, &c->stopping, STOPPED, NULL, err);
}

int drs_connector_confirm_leader(struct drs_connector *c, struct chassis_error *err)
{
    struct chassis_consensus_status status;
    uint64_t now_ms = drs_connector_now_ms();
    if (now_ms >= c->lease_ms) {
        int rc = drs_connector_catch_up(c, err);
        if (rc != 0) {
            return rc;
        }
        c->lease_ms = now_ms + LEASE_MS;
    }
    chassis_consensus_status(c->consensus, &status);
    if (c->stopping || status.role != CHASSIS_ROLE_LEADER || status.term != c->term) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER, "this node no longer leads");
    }
    return 0;
}

static void on_proposed(struct chassis_proposal *p)
{
    struct request *r = chassis_container_of(p, struct request, proposal);
    struct chassis_buf *result = chassis_future_bytes(r->future);
    *result = chassis_buf_move(&p->result);
    bool refused = p->status != 0 && result->len != 0; /* the result is the reason then */
    request_answer(r, p->status, refused ? (const char *)result->data : p->error.text);
}

int drs_connector_propose(struct drs_connector *c, const struct record_layout *layout,
                          const void *command, struct chassis_buf *ret_result,
                          struct chassis_error *err)
{
    if (c->stopping) {
        return chassis_error_set(err, CHASSIS_CANCELLED, STOPPED);
    }
    struct chassis_future *future = chassis_future_new();
    struct request *r = request_new(future);
    replica_propose(c->consensus, &r->proposal, layout, command, chassis_loop(c->options->chassis),
                    on_proposed);
    return chassis_future_wait_unless(future, &c->stopping, STOPPED, ret_result, err);
}

/* --- other services --- */

int drs_remote_open(struct drs_remote *remote, struct drs_connector *c, const char *target,
                    bool streams, struct chassis_error *err)
{
    *remote = (struct drs_remote){.connector = c};
    int rc = streams ? chassis_os_thread_start("source", &remote->executor) : 0;
    if (rc != 0) {
        return chassis_error_code(err, rc, "start a thread");
    }
    return (streams ? chassis_runtime_stream_client_new : chassis_runtime_client_new)(
        c->options->chassis, target, remote->executor, &remote->client, err);
}

int drs_remote_open_callee(struct drs_remote *remote, struct drs_connector *c, const char *target,
                           const char *audience, struct chassis_error *err)
{
    *remote = (struct drs_remote){.connector = c};
    CHASSIS_TRY(callee_new(c->options->chassis, target, audience, NULL, &remote->callee, err));
    callee_swap_token(remote->callee, &c->token);
    remote->client = callee_get_client(remote->callee);
    return 0;
}

void drs_remote_close(struct drs_remote *remote)
{
    if (remote->callee != NULL) {
        callee_swap_token(remote->callee, &remote->connector->token);
        callee_free(remote->callee);
    } else {
        chassis_client_free(remote->client);
    }
    if (remote->executor != NULL) {
        chassis_os_thread_stop(remote->executor);
    }
    chassis_arena_fini(&remote->arena);
    *remote = (struct drs_remote){0};
}

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct request *r = data;
    chassis_buf_append_view(chassis_future_bytes(r->future), reply->encoded);
    request_answer(r, reply->code, reply->text);
}

int drs_remote_call(struct drs_remote *remote, const struct chassis_method *method,
                    const void *request, void **ret_response, struct chassis_error *err)
{
    struct chassis_future *future = chassis_future_new();
    struct request *r = request_new(future);
    struct chassis_buf response = {0};
    struct chassis_call_options options = {.timeout_ms = remote->timeout_ms,
                                           .metadata = &remote->metadata,
                                           .n_metadata = remote->metadata.key != NULL};
    if (remote->callee != NULL) {
        callee_call(remote->callee, method, request, &options, on_reply, r);
    } else {
        chassis_client_call(remote->client, method, request, &options, on_reply, r);
    }
    int rc =
        chassis_future_wait_unless(future, &remote->connector->stopping, STOPPED, &response, err);
    chassis_arena_fini(&remote->arena);
    chassis_arena_init(&remote->arena, NULL, 0, 0);
    if (rc == 0 && ret_response != NULL) {
        rc = chassis_decode(method->response, chassis_buf_view(&response), &remote->arena,
                            ret_response, err);
    }
    chassis_buf_fini(&response);
    return rc;
}

int drs_remote_wait(struct drs_remote *remote, struct chassis_error *err)
{
    while (!remote->ended) {
        if (drs_connector_wait(remote->connector, -1, 0, -1) < 0) {
            return CHASSIS_CANCELLED;
        }
    }
    *err = remote->error;
    return err->code;
}

void drs_remote_end(struct drs_remote *remote, int code, const char *text)
{
    if (!remote->ended) {
        chassis_error_set(&remote->error, code, "%s", text);
        remote->ended = true;
        drs_connector_wake(remote->connector);
    }
}
