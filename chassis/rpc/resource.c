/* The functions of <chassis/resource.h> that read the request of a call.
 *
 * A page token is base64url of a signature and the last key. The signature is SipHash under the secret,
 * and also covers the method, the order and the rest of the request. The key is scrambled under the
 * secret too, because it may have columns that callers do not see.
 */
#include <chassis/resource.h>

#include <stdlib.h>
#include <sys/param.h>

#include <chassis/call.h>

#include "auth/auth.h"
#include "base/assert.h"
#include "base/base64.h"
#include "base/bytes.h"
#include "base/siphash.h"
#include "base/view.h"
#include "proto/member.h"
#include "proto/schema.h"
#include "proto/update.h"
#include "proto/value.h"
#include "rpc/call_impl.h"

enum { SIZE_DEFAULT = 50, SIZE_MAX_DEFAULT = 1000, SIGNATURE_BYTES = 8, SECRET_BYTES_MIN = 16 };

#define FORMAT "draft.page.1" /* a new form needs another */

int chassis_apply_update(struct chassis_call *call, void *resource, struct chassis_error *err)
{
    const struct chassis_method *method = chassis_call_method(call);
    if (method->update == NULL || chassis_call_request(call) == NULL) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "chassis_apply_update needs the decoded request of a method with "
                                 "the option (draft.api.partial_update)");
    }
    return update_apply(method, chassis_call_request(call), resource,
                        chassis_call_answer_arena(call), err);
}

/* ---- pages ---- */

struct list_request {
    const ProtobufCMessage *message;
    const ProtobufCFieldDescriptor *size, *token;
    uint8_t secret[CHASSIS_AUTH_MAC_LEN]; /* derived from the author's */
};

static bool is_integer(const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_INT32 || field->type == PROTOBUF_C_TYPE_UINT32 ||
           field->type == PROTOBUF_C_TYPE_INT64;
}

static bool read_request(struct chassis_call *call, struct chassis_paging paging,
                         struct list_request *r)
{
    chassis_auth_mac(paging.secret, chassis_view_str(FORMAT), r->secret);
    r->message = chassis_call_method(call)->request != NULL ? chassis_call_request(call) : NULL;
    if (r->message == NULL) {
        return false;
    }
    r->size = schema_find_field(r->message->descriptor, chassis_view_str("page_size"));
    r->token = schema_find_field(r->message->descriptor, chassis_view_str("page_token"));
    return r->size != NULL && r->size->label != PROTOBUF_C_LABEL_REPEATED && is_integer(r->size) &&
           r->token != NULL && r->token->label != PROTOBUF_C_LABEL_REPEATED &&
           r->token->type == PROTOBUF_C_TYPE_STRING;
}

/* Fills `r`, or says what the author has left out. */
static int check_paging(struct chassis_call *call, struct chassis_paging paging,
                        struct list_request *r, struct chassis_error *err)
{
    if (paging.secret.len < SECRET_BYTES_MIN) {
        chassis_error_set(err, CHASSIS_INTERNAL,
                          "a list in pages needs a secret of at least %d bytes in struct "
                          "chassis_paging, to sign its tokens",
                          SECRET_BYTES_MIN);
        return CHASSIS_INTERNAL;
    }
    if (!read_request(call, paging, r)) {
        chassis_error_set(err, CHASSIS_INTERNAL,
                          "a list in pages needs a request with the fields int32 page_size "
                          "and string page_token");
        return CHASSIS_INTERNAL;
    }
    return 0;
}

static void clear(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    memset((char *)message + field->offset, 0, member_size(field));
    if (field->quantifier_offset != 0) {
        memset((char *)message + field->quantifier_offset, 0, sizeof(uint32_t));
    }
}

/* The request without its size and token. Unlike its bytes, its JSON does not depend on the order of a
 * map or on unknown fields. */
static void append_query(const struct list_request *r, struct chassis_buf *out)
{
    size_t size = r->message->descriptor->sizeof_message;
    ProtobufCMessage *query = memcpy(chassis_base_alloc(size), r->message, size);
    clear(query, r->size);
    clear(query, r->token);
    if (chassis_json_print_styled(query, NULL, SCHEMA_STYLE_FIXED | CHASSIS_STYLE_PROTO_NAMES, out,
                                  NULL) != 0) {
        chassis_message_encode(query, out);
    }
    free(query);
}

static uint64_t signature_of(struct chassis_call *call, const struct list_request *r,
                             struct chassis_paging paging, struct chassis_view key)
{
    struct chassis_buf query = {0};
    uint64_t hash[2];
    append_query(r, &query);
    const struct chassis_view texts[] = {
        chassis_view_str(chassis_call_method(call)->path),
        chassis_view_str(paging.order_by != NULL ? paging.order_by : ""), chassis_buf_view(&query),
        key};
    chassis_siphash(r->secret, texts, sizeof texts / sizeof texts[0], hash);
    chassis_buf_fini(&query);
    return hash[0];
}

/* Changes the key behind the signature. A second time restores it. */
static void scramble(const struct list_request *r, struct chassis_buf *token)
{
    uint8_t seed[2 * SIGNATURE_BYTES];
    uint64_t hash[2] = {0};
    memcpy(seed, token->data, SIGNATURE_BYTES);
    for (size_t i = SIGNATURE_BYTES; i < token->len; i++) {
        if (i % 8 == 0) {
            chassis_put_le64(seed + SIGNATURE_BYTES, i);
            chassis_siphash(r->secret, &(struct chassis_view){seed, sizeof seed}, 1, hash);
        }
        token->data[i] ^= (uint8_t)(hash[0] >> (i % 8 * 8));
    }
}

char *chassis_page_token(struct chassis_call *call, struct chassis_paging paging,
                         struct chassis_view key)
{
    struct list_request r;
    struct chassis_buf bytes = {0}, text = {0};
    struct chassis_error why;
    if (check_paging(call, paging, &r, &why) != 0) {
        rpc_call_refuse_answer(call, &why);
        return chassis_arena_strdup(chassis_call_answer_arena(call), "");
    }
    chassis_buf_append_le64(&bytes, signature_of(call, &r, paging, key));
    chassis_buf_append_view(&bytes, key);
    scramble(&r, &bytes);
    base64_encode(chassis_buf_view(&bytes), BASE64_URL, &text);
    char *token = chassis_arena_text(chassis_call_answer_arena(call), chassis_buf_view(&text));
    chassis_buf_fini(&bytes);
    chassis_buf_fini(&text);
    return token;
}

static bool read_token(struct chassis_call *call, const struct list_request *r,
                       struct chassis_paging paging, const char *text, struct chassis_view *ret_key)
{
    struct chassis_buf bytes = {0};
    bool valid = base64_decode(chassis_view_str(text), BASE64_STRICT_URL, &bytes) &&
                 bytes.len >= SIGNATURE_BYTES;
    if (valid) {
        scramble(r, &bytes);
        struct chassis_view key =
            chassis_view(bytes.data + SIGNATURE_BYTES, bytes.len - SIGNATURE_BYTES);
        valid = chassis_get_le64(bytes.data) == signature_of(call, r, paging, key);
        *ret_key = chassis_view(chassis_arena_text(chassis_call_answer_arena(call), key), key.len);
    }
    chassis_buf_fini(&bytes);
    return valid;
}

static struct value value_of(const struct list_request *r, const ProtobufCFieldDescriptor *field)
{
    return member_is_set(r->message, field) ? value_at(field, at_offset(r->message, field->offset))
                                            : (struct value){0};
}

int chassis_page_read(struct chassis_call *call, struct chassis_paging paging,
                      struct chassis_page *ret_page, struct chassis_error *err)
{
    struct list_request r;
    CHASSIS_TRY(check_paging(call, paging, &r, err));
    int64_t size = (int64_t)value_of(&r, r.size).is.bits;
    if (size < 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "page_size: is %lld, at least 0 is needed", (long long)size);
    }
    if (size == 0) {
        size = paging.size_default != 0 ? paging.size_default : SIZE_DEFAULT;
    }
    int64_t most = paging.size_max != 0 ? paging.size_max : SIZE_MAX_DEFAULT;
    struct chassis_page page = {.size = (uint32_t)MIN(size, most)};
    struct value token = value_of(&r, r.token);
    if (token.is.bits != 0 && !read_token(call, &r, paging, token.is.text, &page.after)) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT,
            "page_token: is not the next_page_token of this list: pass it "
            "unchanged, and change no other field of the request but page_size");
    }
    *ret_page = page;
    return 0;
}
