#include "rpc/client/transport.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "proto/message.h"

const struct rpc_client_transport *rpc_client_transport = &rpc_grpc_transport;

struct rpc_payload *rpc_payload_new(const void *message, struct chassis_view encoded)
{
    size_t len = message != NULL ? chassis_message_size(message) : encoded.len;
    struct rpc_payload *payload = chassis_base_alloc(sizeof *payload + len);
    payload->next = NULL;
    atomic_init(&payload->refs, 1);
    payload->len = len;
    if (message != NULL) {
        protobuf_c_message_pack(message, payload->data);
    } else if (len != 0) {
        memcpy(payload->data, encoded.data, len);
    }
    return payload;
}

void rpc_payload_unref(struct rpc_payload *payload)
{
    if (payload != NULL && atomic_fetch_sub(&payload->refs, 1) == 1) {
        free(payload);
    }
}
