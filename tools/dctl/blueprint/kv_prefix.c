/* dctl kv del --prefix: counts the records, asks, and deletes them batch by batch. */
#include <inttypes.h>
#include <poll.h>
#include <unistd.h>

#include <chassis/uuid.h>

#include "cli/connect.h"
#include "kv.h"
#include "os/os.h"

typedef Core__Registry__KeyValue__V1__DeletePrefixRequest prefix_request;
typedef Core__Registry__KeyValue__V1__DeletePrefixResponse prefix_response;

enum {
    RETRY_MS = 60000, /* for one batch, while Blueprint makes room or elects a leader */
    PAUSE_MS = 200,
    KEY_SIZE = 512,
};

/* Each attempt has the same request id, so a batch is deleted and counted once. */
static int call_batch(struct dctl *d, const prefix_request *req, struct chassis_arena *arena,
                      prefix_response **ret_res, struct chassis_error *err)
{
    char id[CHASSIS_UUID_SIZE];
    chassis_uuid(id);
    const struct chassis_metadata header = {"draft-request-id", id};
    const struct chassis_call_options options = {.metadata = &header, .n_metadata = 1};
    uint64_t until_ns = chassis_os_monotonic_ns() + RETRY_MS * CHASSIS_NS_PER_MS;
    for (;;) {
        int rc = key_value_delete_prefix_sync(d->client, req, &options, arena, ret_res, err);
        if (rc != CHASSIS_UNAVAILABLE || req->count_only || chassis_os_monotonic_ns() >= until_ns) {
            return rc;
        }
        chassis_error_clear(err);
        poll(NULL, 0, PAUSE_MS);
    }
}

/* Adds the records of each batch to `*records`, which so is right after a failure too. */
static int walk_prefix(struct dctl *d, prefix_request req, uint64_t *records,
                       struct chassis_error *err)
{
    char after[KEY_SIZE] = "";
    req.after_key = after;
    do {
        struct chassis_arena arena;
        prefix_response *res;
        chassis_arena_init(&arena, NULL, 0, 0);
        int rc = call_batch(d, &req, &arena, &res, err);
        if (rc == 0) {
            *records += res->records;
            snprintf(after, sizeof after, "%s", res->last_key);
        }
        chassis_arena_fini(&arena);
        CHASSIS_TRY(rc);
    } while (after[0] != '\0');
    return 0;
}

static int confirm(struct dctl *d, struct chassis_error *err)
{
    char answer[64];
    if (!isatty(STDIN_FILENO)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "nothing was deleted: there is no terminal to ask, so give --yes");
    }
    fputs("Go on? [y/N] ", d->err);
    fflush(d->err);
    if (fgets(answer, sizeof answer, stdin) != NULL && (answer[0] == 'y' || answer[0] == 'Y')) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "nothing was deleted");
}

static int count_and_confirm(struct dctl *d, prefix_request req, uint64_t *records,
                             struct chassis_error *err)
{
    req.count_only = true;
    int rc = walk_prefix(d, req, records, err);
    if (rc == CHASSIS_UNIMPLEMENTED) {
        return chassis_error_wrap(err, "--prefix needs Blueprint 0.10.0 or later");
    }
    CHASSIS_TRY(rc);
    const char *type = dctl_type_name(req.kind->type_url);
    if (*records == 0) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no record of type %s has the prefix '%s': dctl kv kinds lists "
                                 "the types",
                                 type, req.key_prefix);
    }
    dctl_printf(d->err, "This deletes %" PRIu64 " record%s of type %s with the prefix '%s'.\n",
                *records, *records == 1 ? "" : "s", type, req.key_prefix);
    return dctl_flag(d, "yes") ? 0 : confirm(d, err);
}

int dctl_kv_delete_prefix(struct dctl *d, char *prefix, struct chassis_error *err)
{
    prefix_request req = CORE__REGISTRY__KEY_VALUE__V1__DELETE_PREFIX_REQUEST__INIT;
    uint64_t counted = 0, deleted = 0;
    if (dctl_flag(d, "expect")) {
        return dctl_usage(d, "--expect is for one record, and not for --prefix");
    }
    if (prefix[0] == '\0' && dctl_flag(d, "yes")) { /* most likely a script's unset variable */
        return dctl_usage(
            d, "the prefix is empty: to delete all records of the type, run this without --yes");
    }
    req.key_prefix = prefix;
    CHASSIS_TRY(dctl_kind(d, &req.kind, err));
    if (!dctl_connect(d, &key_value_delete_prefix_method, err)) {
        return dctl_code_of(err);
    }
    CHASSIS_TRY(count_and_confirm(d, req, &counted, err));
    if (walk_prefix(d, req, &deleted, err) != 0) {
        return chassis_error_wrap(err, "%" PRIu64 " of %" PRIu64 " deletions are confirmed",
                                  deleted, counted);
    }
    struct dctl_node *result = dctl_map(&d->arena);
    dctl_add_text(&d->arena, result, "prefix", prefix);
    dctl_add_u64(&d->arena, result, "deleted", deleted);
    return dctl_print_or(d, result, "%" PRIu64 " deleted\n", deleted);
}
