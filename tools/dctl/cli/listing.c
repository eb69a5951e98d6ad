/* Listings, page by page: see connect.h. */
#include "base/assert.h"
#include "connect.h"
#include "proto/message.h"

static const ProtobufCFieldDescriptor *field_of(const ProtobufCMessage *message, const char *name)
{
    return protobuf_c_message_descriptor_get_field_by_name(message->descriptor, name);
}

static void *member(void *message, unsigned offset)
{
    return (char *)message + offset;
}

/* Makes the request ask for the page after `response`. False if there is none. */
static bool turn_page(void *request, void *response)
{
    const ProtobufCFieldDescriptor *next = field_of(response, "next_page_token");
    if (next == NULL) {
        return false;
    }
    char **token = member(request, field_of(request, "page_token")->offset);
    *token = *(char **)member(response, next->offset);
    return **token != '\0';
}

int dctl_read_all(struct dctl *d, const struct chassis_method *method, void *request,
                  const char *field, void ***ret_items, size_t *ret_n, struct chassis_error *err)
{
    const struct chassis_call_options options = {.idempotent = true};
    struct chassis_buf items = {0}; /* of pointers */
    void *response;
    do {
        if (!dctl_connect(d, method, err) ||
            chassis_client_call_sync(d->client, method, request, &options, &d->arena, &response,
                                     err) != 0) {
            chassis_buf_fini(&items);
            return dctl_code_of(err);
        }
        const ProtobufCFieldDescriptor *f = field_of(response, field);
        CHASSIS_ASSERT(f != NULL && f->label == PROTOBUF_C_LABEL_REPEATED);
        size_t n = *(size_t *)member(response, f->quantifier_offset);
        chassis_buf_append(&items, *(void **)member(response, f->offset), n * sizeof(void *));
    } while (turn_page(request, response));
    *ret_items = (void *)chassis_arena_strndup(&d->arena, items.data, items.len);
    *ret_n = items.len / sizeof(void *);
    chassis_buf_fini(&items);
    return 0;
}

int dctl_print_all(struct dctl *d, const struct chassis_method *method, void *request,
                   const char *field, struct dctl_node *(*row_of)(struct dctl *d, const void *item),
                   const char *columns, struct chassis_error *err)
{
    struct dctl_node *list = dctl_list(&d->arena);
    void **items;
    size_t n = 0;
    int rc = dctl_read_all(d, method, request, field, &items, &n, err);
    for (size_t i = 0; i < n; i++) {
        dctl_add(list, NULL, row_of(d, items[i]));
    }
    return rc != 0 ? rc : dctl_print_table(d, list, columns);
}
