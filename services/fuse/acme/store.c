#include "store.h"

#include <stdio.h>
#include <stdlib.h>

#include <chassis/uuid.h>

#include "base/assert.h"
#include "fuse/blueprint/store.h"
#include "platform/blueprint.h"

struct operation {
    struct chassis_list link;
    uint64_t id;
    bool deletes;
    fuse_store_done_cb done;
    void *data;
    char key[300];
};

void acme_store_init(struct acme_store *store, struct chassis_client *client)
{
    store->client = client;
    chassis_list_init(&store->writes);
}

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct operation *op = data;
    struct chassis_error err = {0};
    const KV(Meta) *meta = NULL;
    if (reply->code != 0) {
        chassis_error_set(&err, reply->code, "write '%s' to Blueprint: %s", op->key,
                          reply->text[0] != '\0' ? reply->text : chassis_status_text(reply->code));
    } else if (op->deletes) {
        meta = ((const KV(DeleteResponse) *)reply->message)->meta;
    } else {
        meta = ((const KV(SetResponse) *)reply->message)->meta;
    }
    chassis_list_remove(&op->link);
    op->done(reply->code, &err, meta != NULL ? meta->revision : 0, op->data);
    free(op);
}

static void send_set(struct acme_store *store, const struct acme_write *write, struct operation *op,
                     const struct chassis_call_options *options)
{
    struct chassis_buf bytes = {0};
    const struct record_field *lost =
        record_encode(write->layout, record_version(write->layout), write->record, &bytes);
    CHASSIS_ASSERT(lost == NULL);
    Google__Protobuf__Any value = blueprint_any(ACME_KIND, chassis_buf_view(&bytes));
    KV(SetRequest) req = KV_INIT(SET_REQUEST);
    req.key = op->key;
    req.value = &value;
    req.lease = write->lease != NULL ? (char *)(uintptr_t)write->lease : req.lease;
    if (write->expected != NULL) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = *write->expected;
    }
    key_value_set(store->client, &req, options, on_reply, op);
    chassis_buf_fini(&bytes);
}

static void send_delete(struct acme_store *store, const struct acme_write *write,
                        struct operation *op, const struct chassis_call_options *options)
{
    Google__Protobuf__Any kind = blueprint_any(ACME_KIND, chassis_view(NULL, 0));
    KV(DeleteRequest) req = KV_INIT(DELETE_REQUEST);
    req.key = op->key;
    req.value = &kind;
    if (write->expected != NULL) {
        req._expected_revision_case =
            CORE__REGISTRY__KEY_VALUE__V1__DELETE_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
        req.expected_revision = *write->expected;
    }
    key_value_delete(store->client, &req, options, on_reply, op);
}

/* With a request id, a write that is sent again after a lost answer does not fail its own condition. */
void acme_store_write(struct acme_store *store, const struct acme_write *write)
{
    char id[CHASSIS_UUID_SIZE];
    struct operation *op = chassis_base_zalloc(sizeof *op);
    *op = (struct operation){
        .deletes = write->record == NULL, .done = write->done, .data = write->data};
    snprintf(op->key, sizeof op->key, "%s%s", write->prefix, write->name);
    chassis_list_append(&store->writes, &op->link);
    chassis_uuid(id);
    const struct chassis_metadata metadata = {"draft-request-id", id};
    const struct chassis_call_options options = {.timeout_ms = FUSE_CALL_MS,
                                                 .metadata = &metadata,
                                                 .n_metadata = 1,
                                                 .ret_id = &op->id,
                                                 .detached = true};
    (op->deletes ? send_delete : send_set)(store, write, op, &options);
}

bool acme_store_cancel(struct acme_store *store)
{
    chassis_list_foreach (it, &store->writes) {
        chassis_client_cancel(store->client, chassis_list_entry(it, struct operation, link)->id);
    }
    return chassis_list_empty(&store->writes);
}
