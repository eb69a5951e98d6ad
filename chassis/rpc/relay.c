#include "rpc/relay.h"

#include <time.h>

#include "base/bytes.h"
#include "base/hex.h"
#include "base/view.h"
#include "rpc/guard_impl.h"

#define CALLER_HEADER "draft-caller-bin"
#define PROOF_HEADER  "draft-relay"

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
    return atomic_load(&call->server->refusing);
}

void **rpc_relay_slot(struct chassis_call *call)
{
    return &call->relay_slot;
}

/* What a proof is made for. */
static char *subject_of(const char *path, struct chassis_view caller, struct chassis_buf *out)
{
    chassis_buf_printf(out, "%s\n", path);
    chassis_buf_reserve(out, 2 * caller.len + 1);
    hex_encode(caller.data, caller.len, (char *)out->data + out->len);
    return (char *)out->data;
}

size_t rpc_relay_headers(struct chassis_call *call, const char *path, struct chassis_arena *arena,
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
    chassis_proof_make(rpc_access_secret(call->server->access),
                       subject_of(path, chassis_buf_view(&caller), &subject), (int64_t)time(NULL),
                       proof);
    ret_headers[0] =
        (struct chassis_pair){CALLER_HEADER, chassis_arena_copy(arena, chassis_buf_view(&caller))};
    ret_headers[1] = (struct chassis_pair){PROOF_HEADER, chassis_view_str(proof)};
    ret_headers[2].key = "authorization"; /* a method may check a token of its own */
    chassis_buf_fini(&caller);
    chassis_buf_fini(&subject);
    return 2 + (size_t)call->ops->header(call, ret_headers[2].key, &ret_headers[2].value);
}

static const char *read_text(struct chassis_call *call, struct chassis_reader *reader)
{
    const char *text = chassis_arena_text(&call->arena, chassis_read_block(reader));
    return text != NULL ? text : "";
}

bool rpc_relay_resolve(struct chassis_call *call, struct chassis_error *err)
{
    struct chassis_view caller;
    struct chassis_buf subject = {0};
    const char *proof = chassis_call_metadata(call, PROOF_HEADER);
    if (proof == NULL || !call->ops->header(call, CALLER_HEADER, &caller)) {
        return false;
    }
    enum rpc_proof_life life = call->peer.encrypted ? RPC_PROOF_FOR_EVER
                               : call->method->access < CHASSIS_ACCESS_OPERATOR
                                   ? RPC_PROOF_IN_WINDOW
                                   : RPC_PROOF_ONCE;
    int rc = rpc_access_verify(call->server->access, proof,
                               subject_of(call->method->method->path, caller, &subject),
                               (int64_t)time(NULL), life, err);
    chassis_buf_fini(&subject);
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
