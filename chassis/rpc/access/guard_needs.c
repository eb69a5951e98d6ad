/* What an open stream was allowed, kept so that guard_streams.c can check it again. */
#include <stdlib.h>

#include "base/assert.h"
#include "rpc/deliver.h"
#include "rpc/access/guard_impl.h"

/* Only a stream that names something in each message has more, and each of those is checked. */
enum { NEEDS_MAX = 256 };

static bool is_same(const struct access_need *a, const struct access_need *b)
{
    return a->right == b->right && a->prefix == b->prefix && a->others == b->others &&
           chassis_view_eq(a->name, b->name) && chassis_view_eq(a->type, b->type);
}

void guard_note_expiry(struct rpc_guard *g, const struct guard_call *gc)
{
    if (gc->expires_s != 0 && (g->expiry_s == 0 || gc->expires_s < g->expiry_s)) {
        g->expiry_s = gc->expires_s;
    }
}

void guard_keep(struct chassis_call *call, const struct access_need *need)
{
    struct guard_call *gc = call->guard;
    if (gc->access >= CHASSIS_ACCESS_OPERATOR || !(rpc_is_stream(call) || call->lasts)) {
        return;
    }
    gc->lasts = true;
    guard_note_expiry(call->server->guard, gc);
    struct guard_need *kept = gc->needs;
    while (need != NULL && kept != NULL && !is_same(&kept->need, need)) {
        kept = kept->next;
    }
    if (need == NULL || kept != NULL || gc->n_needs == NEEDS_MAX) {
        return;
    }
    kept = chassis_base_alloc(sizeof *kept + need->name.len + need->type.len);
    *kept = (struct guard_need){gc->needs, *need};
    kept->need.name.data = kept->texts;
    kept->need.type.data = kept->texts + need->name.len;
    if (need->name.len != 0) {
        memcpy(kept->texts, need->name.data, need->name.len);
    }
    if (need->type.len != 0) {
        memcpy(kept->texts + need->name.len, need->type.data, need->type.len);
    }
    gc->needs = kept;
    gc->n_needs++;
}

void rpc_guard_release(struct chassis_call *call)
{
    for (struct guard_need *kept = call->guard->needs, *next; kept != NULL; kept = next) {
        next = kept->next;
        free(kept);
    }
}
