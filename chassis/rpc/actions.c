#include "rpc/actions.h"

#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/utf8.h"
#include "base/wire.h"
#include "os/os.h"
#include "proto/message.h"
#include "rpc/server_impl.h"

enum { ACTIONS_MAX = 100, TEXT_SIZE = 256 };
enum { TIME = 1, ACTOR, METHOD, SUBJECT, CODE }; /* the fields of an Action */

void rpc_actions_init(struct rpc_actions *actions)
{
    actions->ring = (struct trace_ring){.n_max = ACTIONS_MAX, .bytes_max = SIZE_MAX};
    pthread_mutex_init(&actions->lock, NULL);
}

void rpc_actions_fini(struct rpc_actions *actions)
{
    actions->ring.bytes_max = 0;
    trace_ring_trim(&actions->ring);
    pthread_mutex_destroy(&actions->lock);
}

bool rpc_actions_concern(const struct chassis_server_method *m)
{
    static const char *const verbs[] = {"Add",    "Apply",    "Cancel", "Create",
                                        "Delete", "Load",     "Remove", "Retry",
                                        "Revoke", "Rollback", "Set",    "Update"};
    if (m->method->kind != CHASSIS_UNARY || m->method->idempotency == CHASSIS_NO_SIDE_EFFECTS ||
        m->access == CHASSIS_ACCESS_PEER) {
        return false;
    }
    /* A new job is ordinary work, and a hundred of them would displace all real changes. */
    if (strcmp(m->method->path, "/draft.extensions.v1.ExecutionService/Create") == 0) {
        return false;
    }
    bool found = m->access == CHASSIS_ACCESS_OPERATOR && !m->idempotent;
    for (size_t i = 0; i < ARRAY_LEN(verbs) && !found; i++) {
        found = strncmp(m->method->name, verbs[i], strlen(verbs[i])) == 0;
    }
    return found;
}

static const void *field_of(const ProtobufCMessage *message, const char *name, ProtobufCType type)
{
    const ProtobufCFieldDescriptor *f =
        protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
    if (f == NULL || f->type != type || f->label == PROTOBUF_C_LABEL_REPEATED ||
        (f->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return NULL;
    }
    const void *value;
    memcpy(&value, (const char *)message + f->offset, sizeof value);
    return value;
}

/* Only fields that name something, so that no value or secret is kept. */
static void add_names(const ProtobufCMessage *message, char text[TEXT_SIZE])
{
    static const char *const names[] = {"stream", "group",    "kind",   "name",  "pid",
                                        "source", "schedule", "module", "level", "execution_id"};
    for (size_t i = 0; message != NULL && i < ARRAY_LEN(names); i++) {
        const char *value = field_of(message, names[i], PROTOBUF_C_TYPE_STRING);
        size_t len = strlen(text);
        if (value != NULL && value[0] != '\0') {
            snprintf(text + len, TEXT_SIZE - len, "%s%s", len != 0 ? " " : "", value);
        }
    }
}

static void append_text(struct chassis_buf *out, uint32_t number, char text[TEXT_SIZE])
{
    chassis_utf8_show(text, TEXT_SIZE);
    wire_append_bytes(out, number, chassis_view_str(text));
}

void rpc_actions_note(struct chassis_call *call)
{
    const struct chassis_server_method *m = call->method;
    struct chassis_view named;
    if (!call->peer_known || call->peer.access < CHASSIS_ACCESS_OPERATOR ||
        (m->access != CHASSIS_ACCESS_OPERATOR && !call->ops->header(call, "draft-actor", &named))) {
        return;
    }
    char actor[TEXT_SIZE], subject[TEXT_SIZE] = "";
    snprintf(actor, sizeof actor, "%s", call->peer.actor);
    if (call->request != NULL && !m->encoded && m->method->request != NULL) {
        add_names(call->request, subject);
        add_names(field_of(call->request, "config", PROTOBUF_C_TYPE_MESSAGE), subject);
        add_names(field_of(call->request, "route", PROTOBUF_C_TYPE_MESSAGE), subject);
    }
    struct chassis_buf out = {0};
    wire_append_varint(&out, TIME, (uint64_t)chassis_wall_ns(chassis_clock_posix()));
    append_text(&out, ACTOR, actor);
    wire_append_bytes(&out, METHOD, chassis_view_str(m->method->path));
    append_text(&out, SUBJECT, subject);
    wire_append_nonzero(&out, CODE, (uint64_t)chassis_status_to_grpc(call->outcome.code));
    struct rpc_actions *actions = &call->server->actions;
    pthread_mutex_lock(&actions->lock);
    trace_ring_add(&actions->ring, trace_record_new(chassis_view_str(""), chassis_buf_view(&out)));
    pthread_mutex_unlock(&actions->lock);
    chassis_buf_fini(&out);
}

void rpc_actions_encode(struct chassis_server *server, uint32_t number, struct chassis_buf *out)
{
    pthread_mutex_lock(&server->actions.lock);
    for (const struct trace_record *r = server->actions.ring.newest; r != NULL; r = r->older) {
        wire_append_bytes(out, number, chassis_view(r->bytes, r->len));
    }
    pthread_mutex_unlock(&server->actions.lock);
}
