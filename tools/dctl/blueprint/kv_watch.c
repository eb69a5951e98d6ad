/* dctl kv watch: prints changes as they happen, and resumes after a broken connection. */
#include <string.h>

#include "cli/connect.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "kv.h"

typedef Core__Registry__KeyValue__V1__WatchRequest watch_request;
typedef Core__Registry__KeyValue__V1__WatchResponse watch_response;
typedef Core__Registry__KeyValue__V1__Event event;

/* Owner: the executor thread while a stream runs, the main thread between streams. */
struct watching {
    watch_request request;  /* its start_revision is where to resume; 0 = not known yet */
    uint64_t left;          /* changes still to be shown */
    const char *cluster_id; /* whose revisions these are; NULL = not known */
};

static void show_event(struct dctl *d, const event *e)
{
    struct dctl_node *row = dctl_map(&d->arena);
    bool put = e->type == CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__PUT;
    dctl_add_text(&d->arena, row, "type", put ? "PUT" : "DELETE");
    dctl_add_text(&d->arena, row, "key", e->key);
    dctl_add_any(d, row, "value", e->value);
    if (dctl_flag(d, "previous")) {
        dctl_add_any(d, row, "previous", e->prev_value);
    }
    dctl_kv_add_meta(d, row, e->meta);
    dctl_print_next(d, row);
}

/* The server says that changes are missing between what was shown and what follows. */
static void show_gap(struct dctl *d, const watch_response *res)
{
    dctl_printf(
        d->err,
        "dctl: changes up to revision %llu are not kept any more; going on from there, "
        "list again to see the present records\n",
        (unsigned long long)(res->compact_revision != 0 ? res->compact_revision : res->revision));
}

static bool on_response(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const watch_response *res = message;
    struct watching *w = f->data;
    if (res->kind == CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__RESYNC) {
        show_gap(f->d, res);
    }
    for (size_t i = 0; i < res->n_events && w->left != 0; i++) {
        show_event(f->d, res->events[i]);
        w->left--;
    }
    if (res->revision >= w->request.start_revision) {
        w->request.start_revision = res->revision + 1;
    }
    return w->left != 0 && !ferror(f->d->out);
}

/* A restored cluster has a new id, and lacks the changes since the backup. */
static int check_cluster(struct dctl_follower *f, const struct chassis_call_options *options,
                         struct chassis_error *err)
{
    struct watching *w = f->data;
    Draft__Cluster__V1__StatusRequest req = DRAFT__CLUSTER__V1__STATUS_REQUEST__INIT;
    Draft__Cluster__V1__StatusResponse *res;
    req.local = true;
    if (!dctl_connect(f->d, &key_value_watch_method, err)) {
        return err->code;
    }
    int rc = cluster_status_sync(f->d->client, &req, options, &f->d->arena, &res, err);
    if (rc == CHASSIS_DEADLINE_EXCEEDED) {
        return CHASSIS_UNAVAILABLE; /* only --timeout ends a watch */
    }
    if (rc != 0) {
        return dctl_worth_another_try(rc) ? rc : 0; /* a proxy may not pass this method on */
    }
    if (w->cluster_id != NULL && strcmp(w->cluster_id, res->cluster_id) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "cluster '%s' was restored from a backup or replaced, so changes "
                                 "that were shown may be undone: list again, then watch",
                                 w->cluster_id);
    }
    w->cluster_id = res->cluster_id;
    return 0;
}

static int cmd_watch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct watching w = {.request = CORE__REGISTRY__KEY_VALUE__V1__WATCH_REQUEST__INIT,
                         .left = dctl_number(d, "count", UINT64_MAX)};
    struct dctl_follower follower = {.message = on_response, .d = d, .data = &w};
    struct dctl_reconnect again = dctl_reconnect_begin(d, "");
    int rc = dctl_kind(d, &w.request.kind, err);
    if (rc != 0 || w.left == 0) {
        return rc;
    }
    w.request.key_prefix = argc != 0 ? argv[0] : w.request.key_prefix;
    w.request.start_revision = dctl_number(d, "from", 0);
    w.request.prev_value = dctl_flag(d, "previous");
    w.request.progress_ms = 1000;
    again.resumable = w.request.start_revision != 0;
    again.check = check_cluster;
    dctl_print_begin(d, "REVISION:10,TYPE:6,KEY:24,VALUE");
    return dctl_watch(d, &key_value_watch_method, &w.request, &again, &follower, err);
}

/* clang-format off */
static const struct dctl_option kv_watch_options[] = {
    DCTL_TYPE_OPTIONS,
    {"from", 0, DCTL_NUMBER, "REVISION", "Begin with changes at this revision.", NULL, false},
    {"previous", 0, DCTL_FLAG, NULL, "Also show the value before each change.", NULL, false},
    {"count", 'n', DCTL_NUMBER, "COUNT", "Stop after this many changes.", NULL, false},
    {0},
};

const struct dctl_command dctl_kv_watch_commands[] = {
    {"kv watch", "[PREFIX]", "Print changes as they happen.",
     "After a broken connection it goes on where it stood; nothing is left out or shown twice.",
     0, 1, kv_watch_options, cmd_watch},
    {0},
};
/* clang-format on */
