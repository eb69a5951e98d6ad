#include "rpc/relay.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/bytes.h"
#include "base/hex.h"
#include "base/view.h"
#include "os/os.h"
#include "rpc/access/guard_impl.h"

#define CALLER_HEADER "draft-caller-bin"
#define PROOF_HEADER  "draft-relay"
/* In a request: the id of the monotonic clock that the proof's time is by.
 * In a refusal: that id, a dot, and a proof for it that was made at the present time of that clock. */
#define CLOCK_HEADER "draft-relay-clock"

static_assert(sizeof((struct rpc_relay_clock *)0)->id == RPC_CLOCK_ID_LEN + 1, "the id fits");

enum { LOOPBACK = 1, ENCRYPTED = 2, PROVED = 4 };

const struct chassis_server_method *rpc_relay_method(const struct chassis_call *call)
{
    return call->method;
}

bool rpc_relay_is_relayed(const struct chassis_call *call)
{
    chassis_call_peer(call);
    return call->relayed;
}

bool rpc_relay_is_draining(const struct chassis_call *call)
{
    return atomic_load(&call->server->state) != RPC_SERVING;
}

void **rpc_relay_slot(struct chassis_call *call)
{
    return &call->relay_slot;
}

/* ---- clocks that differ ----
 *
 * A proof by the leader's monotonic clock names that clock. So it holds in that process only, and
 * only for its window, whatever any wall clock does. One that merely had the leader's wall time
 * would become valid at the other nodes when their clocks get there. */

static int64_t monotonic_s(void)
{
    return (int64_t)(chassis_os_monotonic_ns() / CHASSIS_NS_PER_S);
}

/* With a proof, or somebody on the way could have calls signed for a later time. */
static void send_clock(struct chassis_call *call)
{
    const struct rpc_access *access = call->server->access;
    char text[RPC_CLOCK_ID_LEN + 1 + CHASSIS_PROOF_MAX];
    snprintf(text, sizeof text, "%s.", rpc_access_clock_id(access));
    chassis_proof_make_with(rpc_access_keyring(access), rpc_access_clock_id(access), monotonic_s(),
                            text + RPC_CLOCK_ID_LEN + 1);
    chassis_call_set_trailer(call, CLOCK_HEADER, chassis_view_str(text));
}

void rpc_relay_learn_clock(struct chassis_call *call, const struct chassis_reply *reply,
                           struct rpc_relay_clock *clock)
{
    const char *text = reply->trailer(reply, CLOCK_HEADER);
    struct rpc_relay_clock sent = {0};
    struct chassis_error ignored = {0};
    if (text == NULL || strspn(text, "0123456789abcdef") != RPC_CLOCK_ID_LEN ||
        text[RPC_CLOCK_ID_LEN] != '.') {
        return;
    }
    const char *proof = text + RPC_CLOCK_ID_LEN + 1;
    memcpy(sent.id, text, RPC_CLOCK_ID_LEN);
    if (rpc_access_verify(call->server->access, proof, sent.id, 0, RPC_PROOF_FOR_EVER, &ignored) ==
        0) {
        sent.ahead_s = strtoll(proof + strlen("v1."), NULL, 10) - monotonic_s();
        *clock = sent;
    }
}

/* ---- who has called ---- */

/* What a proof is made for. `clock_id` is empty for the wall clock. */
static char *subject_of(const char *path, const char *clock_id, struct chassis_view caller,
                        struct chassis_buf *out)
{
    chassis_buf_printf(out, "%s\n%s%s", path, clock_id, clock_id[0] != '\0' ? "\n" : "");
    chassis_buf_reserve(out, 2 * caller.len + 1);
    hex_encode(caller.data, caller.len, (char *)out->data + out->len);
    return (char *)out->data;
}

size_t rpc_relay_headers(struct chassis_call *call, const char *path,
                         const struct rpc_relay_clock *clock, struct chassis_arena *arena,
                         struct chassis_pair ret_headers[RPC_RELAY_HEADERS])
{
    const struct chassis_peer *peer = chassis_call_peer(call);
    const char *texts[] = {peer->address, peer->name, peer->process, peer->actor};
    struct chassis_buf caller = {0}, subject = {0};
    char *proof = chassis_arena_alloc(arena, CHASSIS_PROOF_MAX);
    /* Without the class that a role gives: the other node must notice when that role goes. */
    chassis_buf_append_byte(&caller,
                            (uint8_t)(call->guard != NULL ? call->guard->access : peer->access));
    chassis_buf_append_byte(&caller, (uint8_t)((peer->loopback ? LOOPBACK : 0) |
                                               (peer->encrypted ? ENCRYPTED : 0) |
                                               (call->proved_operator ? PROVED : 0)));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        chassis_buf_append_block(&caller, chassis_view_str(texts[i]));
    }
    bool monotonic = clock->id[0] != '\0';
    chassis_proof_make_with(rpc_access_keyring(call->server->access),
                            subject_of(path, clock->id, chassis_buf_view(&caller), &subject),
                            monotonic ? monotonic_s() + clock->ahead_s : (int64_t)time(NULL),
                            proof);
    size_t n = 0;
    ret_headers[n++] =
        (struct chassis_pair){CALLER_HEADER, chassis_arena_copy(arena, chassis_buf_view(&caller))};
    ret_headers[n++] = (struct chassis_pair){PROOF_HEADER, chassis_view_str(proof)};
    if (monotonic) {
        ret_headers[n++] = (struct chassis_pair){
            CLOCK_HEADER, chassis_arena_copy(arena, chassis_view_str(clock->id))};
    }
    ret_headers[n].key = "authorization"; /* a method may check a token of its own */
    chassis_buf_fini(&caller);
    chassis_buf_fini(&subject);
    return n + (size_t)call->ops->header(call, ret_headers[n].key, &ret_headers[n].value);
}

/* CHASSIS_OUT_OF_RANGE if the proof is good but for its time, or is by the clock of another process. */
static int verify(struct chassis_call *call, const char *proof, struct chassis_view caller,
                  struct chassis_error *err)
{
    struct rpc_access *access = call->server->access;
    const char *clock_id = chassis_call_metadata(call, CLOCK_HEADER);
    struct chassis_buf text = {0};
    const char *subject =
        subject_of(call->method->method->path, clock_id != NULL ? clock_id : "", caller, &text);
    enum rpc_proof_life life = call->peer.encrypted ? RPC_PROOF_FOR_EVER
                               : call->method->access < CHASSIS_ACCESS_OPERATOR
                                   ? RPC_PROOF_IN_WINDOW
                                   : RPC_PROOF_ONCE;
    int rc;
    if (clock_id == NULL) {
        rc = rpc_access_verify(access, proof, subject, (int64_t)time(NULL), life, err);
    } else if (strcmp(clock_id, rpc_access_clock_id(access)) == 0) {
        rc = rpc_access_verify_monotonic(access, proof, subject, life, err);
    } else {
        rc = rpc_access_verify(access, proof, subject, 0, RPC_PROOF_FOR_EVER, err);
        rc = rc == 0 ? CHASSIS_OUT_OF_RANGE : rc;
    }
    chassis_buf_fini(&text);
    return rc;
}

static const char *read_text(struct chassis_call *call, struct chassis_reader *reader)
{
    const char *text = chassis_arena_text(&call->arena, chassis_read_block(reader));
    return text != NULL ? text : "";
}

bool rpc_relay_resolve(struct chassis_call *call, struct chassis_error *err)
{
    struct chassis_view caller;
    const char *proof = chassis_call_metadata(call, PROOF_HEADER);
    if (proof == NULL || !call->ops->header(call, CALLER_HEADER, &caller)) {
        return false;
    }
    int rc = verify(call, proof, caller, err);
    if (rc == CHASSIS_OUT_OF_RANGE) {
        send_clock(call);
        chassis_error_set(err, CHASSIS_UNAVAILABLE,
                          "the clocks of this node and the leader differ by more than %d s: "
                          "correct them, or call the leader",
                          CHASSIS_PROOF_WINDOW_S);
    }
    if (rc != 0) {
        return false;
    }
    struct chassis_reader reader = chassis_reader(caller);
    uint8_t access = chassis_read_byte(&reader), flags = chassis_read_byte(&reader);
    call->peer.access = access <= CHASSIS_ACCESS_PEER ? access : CHASSIS_ACCESS_PUBLIC;
    call->peer.loopback = (flags & LOOPBACK) != 0;
    call->peer.encrypted = (flags & ENCRYPTED) != 0;
    call->peer.address = read_text(call, &reader);
    call->peer.name = read_text(call, &reader);
    call->peer.process = read_text(call, &reader);
    call->peer.actor = read_text(call, &reader);
    call->service = call->peer.process[0] != '\0' ? call->peer.actor : NULL;
    call->proved_operator = (flags & PROVED) != 0;
    call->relayed = true;
    return true;
}
