#include "lineage.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/hash.h"
#include "connect.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "host/files.h"
#include "host/words.h"
#include "os/os.h"
#include "output.h"

enum { ID_DIGITS = 32, ASK_MS = 2000, STRAGGLERS_MS = 100 };

/* Follows the id of a restored cluster until all endpoints have answered as its members. The
 * endpoints that did answer come after it. */
#define PARTLY " partly"

struct node {
    struct lineage *lineage;
    const char *address;
    struct chassis_client *client;
    char id[ID_DIGITS + 1]; /* of its cluster; "" = it has not said */
    bool has_leader;
    size_t n_voters;
};

struct lineage {
    const char *file;
    const char *ids; /* one in each line, the present one first */
    struct node *nodes;
    size_t n;
    pthread_mutex_t lock; /* guards the answers, and what follows */
    pthread_cond_t changed;
    size_t open;
    uint64_t end_ns;
};

enum relation { SILENT, PRESENT, FORMER, UNKNOWN };

static enum relation relation_of(const struct node *node)
{
    if (node->id[0] == '\0') {
        return SILENT;
    }
    const char *line = strstr(node->lineage->ids, node->id);
    if (line == NULL) {
        return UNKNOWN;
    }
    return line == node->lineage->ids ? PRESENT : FORMER;
}

/* NULL if there is none. */
static const char *addresses_of(struct dctl *d, const struct lineage *l, enum relation relation)
{
    struct host_words all = {0};
    for (const struct node *node = l->nodes; node != l->nodes + l->n; node++) {
        if (relation_of(node) == relation) {
            host_words_add(d, &all, node->address);
        }
    }
    return all.n != 0 ? host_words_join(d, &all, ",") : NULL;
}

static void load(struct dctl *d, const char *root, const char *endpoints, struct lineage *l)
{
    const char *state = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
    if (state == NULL || state[0] != '/') {
        state = chassis_arena_printf(&d->arena, "%s/.local/state", home != NULL ? home : "/root");
    }
    l->file = chassis_arena_printf(&d->arena, "%s/draft/clusters/%08x%08x", state,
                                   chassis_crc32c(0, root, strlen(root)),
                                   chassis_crc32c(0, endpoints, strlen(endpoints)));
    const char *ids = host_read(d, l->file, NULL);
    l->ids = ids != NULL ? ids : "";
}

static void save(const struct lineage *l, struct chassis_error *err)
{
    if (host_make_parents(l->file, 0755, err) == 0) {
        (void)host_replace(l->file, chassis_view_str(l->ids), err);
    }
}

static void on_voters(struct chassis_client_stream *stream, const void *message,
                      struct chassis_view encoded, void *data)
{
    const Draft__Cluster__V1__WatchResponse *res = message;
    struct node *node = data;
    struct lineage *l = node->lineage;
    pthread_mutex_lock(&l->lock);
    if (strlen(res->cluster_id) == ID_DIGITS) {
        memcpy(node->id, res->cluster_id, ID_DIGITS);
        node->has_leader = res->leader_id != 0;
        node->n_voters = res->n_voters;
    }
    if (relation_of(node) == PRESENT || l->ids[0] == '\0') {
        uint64_t end_ns = chassis_os_monotonic_ns() + STRAGGLERS_MS * CHASSIS_NS_PER_MS;
        l->end_ns = MIN(l->end_ns, end_ns);
    }
    pthread_mutex_unlock(&l->lock);
    chassis_stream_cancel(stream);
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct lineage *l = ((struct node *)data)->lineage;
    pthread_mutex_lock(&l->lock);
    l->open--;
    pthread_cond_signal(&l->changed);
    pthread_mutex_unlock(&l->lock);
}

/* By Watch, because every caller may use that. */
static int ask(struct dctl *d, struct node *node, struct chassis_error *err)
{
    static const struct chassis_stream_handlers handlers = {on_voters, NULL, on_closed};
    struct chassis_client_stream *stream;
    CHASSIS_TRY(dctl_client_at(d, node->address, err));
    node->client = d->client;
    d->client = NULL;
    CHASSIS_TRY(chassis_stream_open(node->client, &cluster_watch_method, NULL, &handlers, node,
                                    &stream, err));
    chassis_stream_send_last(stream, NULL);
    return 0;
}

static void await_answers(struct lineage *l)
{
    pthread_mutex_lock(&l->lock);
    while (l->open != 0 && chassis_os_cond_wait_until(&l->changed, &l->lock, l->end_ns)) {
    }
    pthread_mutex_unlock(&l->lock);
    for (size_t i = 0; i < l->n; i++) {
        chassis_client_free(l->nodes[i].client);
    }
    pthread_mutex_lock(&l->lock);
    while (l->open != 0) { /* they are cancelled */
        pthread_cond_wait(&l->changed, &l->lock);
    }
    pthread_mutex_unlock(&l->lock);
}

static void ask_all(struct dctl *d, struct lineage *l)
{
    char *rest = chassis_arena_strdup(&d->arena, d->target);
    uint64_t ms = MIN(dctl_duration_ms(d, "timeout", UINT64_MAX) / 5, (uint64_t)ASK_MS);
    l->open = l->n = dctl_n_endpoints(d);
    l->nodes = chassis_arena_zalloc(&d->arena, l->n * sizeof *l->nodes);
    l->end_ns = chassis_os_monotonic_ns() + (ms != 0 ? ms : ASK_MS) * CHASSIS_NS_PER_MS;
    for (struct node *node = l->nodes; node != l->nodes + l->n; node++) {
        *node = (struct node){.lineage = l, .address = strsep(&rest, ",")};
        if (ask(d, node, &(struct chassis_error){0}) != 0) {
            on_closed(NULL, NULL, node);
        }
    }
    await_answers(l);
}

/* A context that has first seen its cluster after a restore does not know the former one. That may
 * return at the other endpoints, so it takes no successor from those. */
static bool may_be_former(struct dctl *d, const struct node *node)
{
    const char *ids = node->lineage->ids;
    return strchr(ids, '\n') == strrchr(ids, '\n') && strstr(ids, PARTLY " ,") != NULL &&
           strstr(ids, chassis_arena_printf(&d->arena, ",%s,", node->address)) == NULL;
}

/* A node of the only unknown cluster that has a leader, or NULL. */
static const struct node *find_successor(struct dctl *d, const struct lineage *l)
{
    const struct node *found = NULL;
    for (const struct node *node = l->nodes; node != l->nodes + l->n; node++) {
        if (relation_of(node) != UNKNOWN || !node->has_leader || may_be_former(d, node)) {
            continue;
        }
        if (found != NULL && strcmp(found->id, node->id) != 0) {
            return NULL;
        }
        found = node;
    }
    return found;
}

static void follow(struct dctl *d, struct lineage *l, const struct node *successor)
{
    struct chassis_error err = {0};
    const char *former = l->ids;
    bool first = former[0] == '\0'; /* a user without a home is not bothered */
    l->ids = chassis_arena_printf(&d->arena, "%s\n", successor->id);
    if (!first || successor->n_voters < l->n) {
        l->ids = chassis_arena_printf(&d->arena, "%s" PARTLY " ,%s,\n%s", successor->id,
                                      addresses_of(d, l, PRESENT), former);
    }
    save(l, &err);
    if (!first && (l->n > 1 || err.code != 0)) {
        dctl_printf(d->err, "dctl: the context now leads to a new or restored cluster, at %s%s%s\n",
                    addresses_of(d, l, PRESENT), err.code != 0 ? "; " : "", err.text);
    }
}

static bool has_two_clusters(const struct lineage *l)
{
    const char *id = "";
    for (const struct node *node = l->nodes; node != l->nodes + l->n; node++) {
        if (id[0] == '\0') {
            id = node->id;
        } else if (node->id[0] != '\0' && strcmp(id, node->id) != 0) {
            return true;
        }
    }
    return false;
}

static int choose(struct dctl *d, struct lineage *l, const char *all, struct chassis_error *err)
{
    const struct node *successor = find_successor(d, l);
    if (successor != NULL && addresses_of(d, l, PRESENT) == NULL) {
        follow(d, l, successor);
    }
    const char *present = addresses_of(d, l, PRESENT), *former = addresses_of(d, l, FORMER);
    if (present == NULL && former != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "only a former cluster of this context answers, at %s: start the "
                                 "restored one; or, to use the old data, delete '%s'",
                                 former, l->file);
    }
    for (const struct node *node = l->nodes; present == NULL && node != l->nodes + l->n; node++) {
        if (relation_of(node) == UNKNOWN && may_be_former(d, node)) {
            return chassis_error_set(
                err, CHASSIS_FAILED_PRECONDITION,
                "only another cluster than this context's answers, at %s, and it "
                "may be from before a restore: to use it, delete '%s'",
                node->address, l->file);
        }
    }
    bool two = has_two_clusters(l);
    bool partly = present != NULL && strncmp(l->ids + ID_DIGITS, PARTLY, strlen(PARTLY)) == 0;
    if (partly && strcmp(present, all) == 0) {
        l->ids = chassis_arena_printf(&d->arena, "%.*s%s", ID_DIGITS, l->ids,
                                      l->ids + strcspn(l->ids, "\n"));
        save(l, &(struct chassis_error){0});
    }
    if (two) {
        dctl_printf(d->err,
                    "dctl: the context's endpoints lead to two clusters, and this goes to %s: "
                    "stop the one that you do not want\n",
                    present != NULL ? present : "either");
    }
    /* A silent endpoint may then be a former member that is just starting. */
    return dctl_client_at(d, present != NULL && (two || partly) ? present : all, err);
}

static bool starts_with_loopback(const char *address)
{
    return strncmp(address, "127.", strlen("127.")) == 0 ||
           strncmp(address, "localhost:", strlen("localhost:")) == 0 ||
           strncmp(address, "[::1]", strlen("[::1]")) == 0;
}

bool dctl_is_loopback(const char *addresses)
{
    for (const char *at = addresses; at != NULL; at = strchr(at, ',')) {
        at += strspn(at, ", ");
        if (!starts_with_loopback(at)) {
            return false;
        }
    }
    return true;
}

int dctl_client_of_context(struct dctl *d, const struct dctl_context *context,
                           const char *endpoints, struct chassis_error *err)
{
    CHASSIS_TRY(dctl_client_at(d, endpoints, err));
    if (context->root == NULL || (dctl_n_endpoints(d) == 1 && dctl_is_loopback(d->target))) {
        return 0;
    }
    struct lineage l = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    const struct dctl_context *before = d->context;
    const char *all = d->target;
    d->context = context; /* else each client would read it, and repeat its warnings */
    load(d, context->root, endpoints, &l);
    ask_all(d, &l);
    d->target = all;
    int rc = choose(d, &l, all, err);
    d->context = before;
    return rc;
}

int dctl_client_beside_context(struct dctl *d, const struct dctl_context *context,
                               const char *endpoints, const char *target, struct chassis_error *err)
{
    struct lineage l = {
        .ids = "", .lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
    CHASSIS_TRY(dctl_client_at(d, target, err));
    if (context->root != NULL && endpoints != NULL) {
        load(d, context->root, endpoints, &l);
    }
    /* Asking takes time, and a platform for development has no former machines. */
    bool local = dctl_tls().ca == NULL && dctl_is_loopback(d->target);
    bool knows_former = strchr(l.ids, '\n') != strrchr(l.ids, '\n');
    if (local || (!knows_former && dctl_n_endpoints(d) == 1)) {
        return 0;
    }
    const struct dctl_context *before = d->context;
    d->context = context;
    ask_all(d, &l);
    const char *former = addresses_of(d, &l, FORMER);
    if (former != NULL) {
        dctl_printf(d->err, "dctl: a former cluster of this context answers at %s, with old data\n",
                    former);
    } else if (has_two_clusters(&l)) {
        dctl_printf(d->err, "dctl: the endpoints lead to two clusters, and this goes to either: "
                            "stop the one that you do not want\n");
    }
    int rc = dctl_client_at(d, target, err);
    d->context = before;
    return rc;
}
