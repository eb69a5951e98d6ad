/* Partial updates (AIP-134) and lists in pages (AIP-158). See docs/guide/resources.md.
 *
 *     rc = chassis_sql_get(txn, CHASSIS_SQL("SELECT … WHERE id = $1", req->book->id), NULL, book, err);
 *     …
 *     rc = chassis_apply_update(call, book, err);
 *
 * A path of a mask is "title", "price.cents", or "labels.color" for one entry of a map. A key with other
 * characters than letters, digits, '_' and '-' stands between backticks. "*" is every field.
 * "price.{}" stands for an empty object in a merge patch: it only makes an absent message exist.
 *
 * Threads: the one that handles the call.
 * Ownership: after chassis_mask_apply, `to` shares memory with `from`.
 */
#ifndef CHASSIS_RESOURCE_H
#define CHASSIS_RESOURCE_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_call;
struct Google__Protobuf__FieldMask;

/* For a method with the option (draft.api.partial_update): gives `resource`, which is the stored one,
 * the values of the request that its mask names. The changed fields must then keep their rules, or it
 * returns CHASSIS_INVALID_ARGUMENT and leaves `resource` as it was. It uses the answer arena. */
int chassis_apply_update(struct chassis_call *call, void *resource, struct chassis_error *err);

/* Copies the fields that `mask` names between two messages of one type. What `from` does not have is
 * cleared in `to`. A mask that is NULL or empty names the fields that are set in `from`.
 * CHASSIS_INVALID_ARGUMENT names a wrong path. `to` changes only on success. */
int chassis_mask_apply(const struct Google__Protobuf__FieldMask *mask, const void *from, void *to,
                       struct chassis_arena *arena, struct chassis_error *err);
/* Whether the mask names `path`, a part of it, or a message that holds it. */
bool chassis_mask_has(const struct Google__Protobuf__FieldMask *mask, const char *path);

/* How a method divides its list. */
struct chassis_paging {
    /* The key that the list is ordered by. For chassis_sql_page it is up to 8 columns of the result,
     * such as "placed DESC, id". Together they are unique, and none is ever NULL. */
    const char *order_by;
    uint32_t size_default; /* for a page_size of 0; 0 = 50 */
    uint32_t size_max;     /* a larger page_size is lowered to this; 0 = 1,000 */
    /* Signs the tokens: at least 16 random bytes, the same at every instance, as from chassis_secret.
     * If it is empty, chassis_sql_page takes the one that the chassis keeps in the database. */
    struct chassis_view secret;
};

/* What a request asks for. */
struct chassis_page {
    uint32_t size;             /* at least 1 */
    struct chassis_view after; /* as given to chassis_page_token; empty for the first page */
};

/* Reads the fields page_size and page_token of the call's request. CHASSIS_INVALID_ARGUMENT: the size
 * is negative, or the token is forged, or it was made for another method, order or request.
 * A token grants nothing: check the caller's rights for every page. */
int chassis_page_read(struct chassis_call *call, struct chassis_paging paging,
                      struct chassis_page *ret_page, struct chassis_error *err);
/* The next_page_token for a page whose last item has `key`. Call chassis_page_read first. The token
 * lives in the answer arena. */
char *chassis_page_token(struct chassis_call *call, struct chassis_paging paging,
                         struct chassis_view key);

#ifdef __cplusplus
}
#endif

#endif
