/* The caller's address and the name in its verified certificate. */
#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>

#include "auth/auth.h"
#include "rpc/grpc_call.h"

static void offer(struct chassis_auth_caller *caller, const grpc_auth_context *context,
                  const char *property, bool alternative)
{
    grpc_auth_property_iterator it = grpc_auth_context_find_properties_by_name(context, property);
    for (const grpc_auth_property *p; (p = grpc_auth_property_iterator_next(&it)) != NULL;) {
        chassis_auth_caller_offer(caller, alternative, chassis_view(p->value, p->value_length));
    }
}

static const char *auth_name(struct chassis_call *call, grpc_call *own)
{
    struct chassis_auth_caller caller = {0};
    grpc_auth_context *context = grpc_call_auth_context(own);
    if (context != NULL && grpc_auth_context_peer_is_authenticated(context)) {
        offer(&caller, context, GRPC_X509_SAN_PROPERTY_NAME, true);
        offer(&caller, context, GRPC_X509_CN_PROPERTY_NAME, false);
    }
    grpc_auth_context_release(context);
    return chassis_arena_strdup(&call->arena, caller.name);
}

void rpc_grpc_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    char *address = grpc_call_get_peer(g->call);
    ret_peer->address = address != NULL ? chassis_arena_strdup(&call->arena, address) : NULL;
    gpr_free(address);
    ret_peer->encrypted = g->listener->encrypted;
    ret_peer->peer_listener = g->listener->peer_only;
    if (g->listener->encrypted) {
        ret_peer->name = auth_name(call, g->call);
    }
}
