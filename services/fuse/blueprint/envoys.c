#include "envoys.h"

#include <chassis/message.h>
#include <chassis/metrics.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "draft/routing/v1/routing.chassis.h"
#include "platform/blueprint.h"
#include "proto/new.h"
#include "store.h"

#define KIND "type.googleapis.com/draft.routing.v1.KnownEnvoy"

enum {
    KEY_SIZE = 17,
    KNOWN_MAX = 10000,
    OF_HOST_MAX =
        100, /* any reader of routes can claim to be an Envoy, and must not use up the rest */
    ROUND_MS = 1000,
    REMOVALS_MAX = 100, /* in one transaction */
};

/* An Envoy that has a record, a stream to this Fuse, or both. */
struct known {
    struct fuse_tree_node node;
    char key[KEY_SIZE];
    struct chassis_arena arena; /* of the next two */
    struct fuse_envoy envoy;
    const char *fuse;
    uint64_t revision; /* of the record; 0 = there is none */
    int64_t time_ns;   /* of the record */
    int64_t seen_ns;   /* when this Fuse last knew it as connected, or first heard of it */
    bool is_listed;    /* by the informer, since its list began */
    bool is_here;      /* it has a stream to this Fuse */
    bool was_written;  /* in this round */
};

static struct known *known_of(struct fuse_tree_node *node)
{
    return node != NULL ? fuse_tree_entry(node, struct known, node) : NULL;
}

static struct known *add_known(struct fuse_envoys *envoys, const char *key)
{
    struct known *known = chassis_base_zalloc(sizeof *known);
    snprintf(known->key, sizeof known->key, "%s", key);
    known->node.key = known->key;
    known->fuse = "";
    known->seen_ns = envoys->wall_ns(NULL);
    chassis_arena_init(&known->arena, NULL, 0, 0);
    fuse_tree_put(&envoys->known, &known->node);
    return known;
}

static void drop_known(struct fuse_envoys *envoys, struct known *known)
{
    fuse_tree_remove(&envoys->known, &known->node);
    chassis_arena_fini(&known->arena);
    free(known);
}

/* The arguments must not point into `known`. */
static void fill_known(struct known *known, const struct fuse_envoy *envoy, const char *fuse)
{
    struct chassis_arena *a = &known->arena;
    chassis_arena_fini(a);
    chassis_arena_init(a, NULL, 0, 0);
    known->envoy = (struct fuse_envoy){
        chassis_arena_strdup(a, envoy->id), chassis_arena_strdup(a, envoy->group),
        chassis_arena_strdup(a, envoy->user_agent), chassis_arena_strdup(a, envoy->address)};
    known->fuse = chassis_arena_strdup(a, fuse);
}

/* ---- who has an Envoy ---- */

/* A node's id and group may be longer than a key, and have any character. */
static void make_key(const struct fuse_envoy *envoy, char ret_key[KEY_SIZE])
{
    struct chassis_buf both = {0};
    chassis_buf_append(&both, envoy->group, strlen(envoy->group) + 1);
    chassis_buf_append_str(&both, envoy->id);
    snprintf(ret_key, KEY_SIZE, "%016" PRIx64, chassis_fnv1a(both.data, both.len));
    chassis_buf_fini(&both);
}

static bool has_room(struct fuse_envoys *envoys, const char *address)
{
    const char *port = strrchr(address, ':');
    size_t len = port != NULL ? (size_t)(port + 1 - address) : strlen(address) + 1;
    unsigned n = 0;
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (const struct known *known;
         n < OF_HOST_MAX && (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        n += strncmp(known->envoy.address, address, len) == 0;
    }
    return n < OF_HOST_MAX && envoys->known.n < KNOWN_MAX;
}

static void note_stream(struct fuse_envoys *envoys, const struct fuse_envoy *envoy)
{
    char key[KEY_SIZE];
    make_key(envoy, key);
    struct known *known = known_of(fuse_tree_find(&envoys->known, key));
    if (known == NULL && !has_room(envoys, envoy->address)) {
        if (!envoys->is_full) {
            chassis_log_error(
                envoys->writer.log,
                "too many Envoys are known to remember another: see dctl proxies remove",
                chassis_f_str("proxy", envoy->id), chassis_f_str("address", envoy->address));
        }
        envoys->is_full = true;
        return;
    }
    if (known == NULL) {
        envoys->is_full = false;
        known = add_known(envoys, key);
    }
    if (known->fuse[0] == '\0') { /* the next write has its present version and address */
        fill_known(known, envoy, "");
    }
    known->is_here = true;
}

/* Brings `is_here` and our pid up to date. */
static void note_streams(struct fuse_envoys *envoys)
{
    struct fuse_tree_walk walk;
    if (!envoys->self(envoys->self_data, envoys->url, envoys->pid)) {
        envoys->pid[0] = '\0';
    }
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        known->is_here = false;
    }
    chassis_list_foreach (it, &envoys->proxies->all) {
        const struct fuse_proxy *proxy = chassis_list_entry(it, struct fuse_proxy, link);
        if (proxy->envoy != NULL) {
            note_stream(envoys, proxy->envoy);
        }
    }
}

/* After a crash, the registry has the former process of this Fuse for some seconds more. */
static bool has_our_address(const struct fuse_envoys *envoys, const struct fuse_instance *fuse)
{
    const char *slash = strrchr(envoys->url, '/');
    return slash != NULL && strcmp(slash + 1, fuse->rpc_address) == 0;
}

static bool is_elsewhere(const struct fuse_envoys *envoys, const struct known *known)
{
    if (known->fuse[0] == '\0' || strcmp(known->fuse, envoys->pid) == 0) {
        return false;
    }
    const struct fuse_instance *fuse = fuse_model_instance(envoys->model, known->fuse);
    return fuse != NULL && fuse->state != FUSE_INSTANCE_DISCONNECTED &&
           fuse->state != FUSE_INSTANCE_LOST && !has_our_address(envoys, fuse);
}

static bool is_disconnected(const struct fuse_envoys *envoys, const struct known *known)
{
    return !known->is_here && !is_elsewhere(envoys, known);
}

void fuse_envoys_each_disconnected(struct fuse_envoys *envoys, fuse_disconnected_cb each,
                                   void *data)
{
    struct fuse_tree_walk walk;
    note_streams(envoys);
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (const struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        if (is_disconnected(envoys, known)) {
            bool is_recorded = known->revision != 0 && known->fuse[0] == '\0';
            each(&known->envoy, is_recorded ? known->time_ns : known->seen_ns, data);
        }
    }
}

/* ---- writing ---- */

static void on_written(const struct chassis_reply *reply, void *data)
{
    struct fuse_envoys *envoys = data;
    if (reply->code != 0 && reply->code != CHASSIS_ABORTED) { /* else another Fuse was faster */
        session_fail(&envoys->writer, reply->code, reply->text);
        return;
    }
    session_succeeded(&envoys->writer);
    session_pause(&envoys->writer, 0);
}

static void write_record(struct fuse_envoys *envoys, const struct known *known, const char *fuse)
{
    Draft__Routing__V1__KnownEnvoy record = DRAFT__ROUTING__V1__KNOWN_ENVOY__INIT;
    KV(SetRequest) req = KV_INIT(SET_REQUEST);
    struct chassis_buf bytes = {0};
    const struct chassis_call_options options = {.timeout_ms = FUSE_CALL_MS};
    record.id = (char *)(uintptr_t)known->envoy.id;
    record.group = (char *)(uintptr_t)known->envoy.group;
    record.user_agent = (char *)(uintptr_t)known->envoy.user_agent;
    record.address = (char *)(uintptr_t)known->envoy.address;
    record.fuse = (char *)(uintptr_t)fuse;
    chassis_encode(&record, &bytes);
    Google__Protobuf__Any value = blueprint_any(KIND, chassis_buf_view(&bytes));
    req.key = (char *)(uintptr_t)known->key;
    req.value = &value;
    req._expected_revision_case =
        CORE__REGISTRY__KEY_VALUE__V1__SET_REQUEST___EXPECTED_REVISION_EXPECTED_REVISION;
    req.expected_revision = known->revision;
    session_call(&envoys->writer, &key_value_set_method, &req, &options, on_written);
    chassis_buf_fini(&bytes);
}

/* Writes one record that differs from this Fuse's streams. Each is written once in a round, so that
 * two Fuses which take each other for dead do not flood Blueprint. */
static void write_next(void *data)
{
    struct fuse_envoys *envoys = data;
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        const char *fuse = known->is_here ? envoys->pid : "";
        if (!known->was_written && !is_elsewhere(envoys, known) &&
            (known->revision == 0 || strcmp(known->fuse, fuse) != 0)) {
            known->was_written = true;
            write_record(envoys, known, fuse);
            return;
        }
    }
}

static void on_round(struct chassis_timer *timer)
{
    struct fuse_envoys *envoys = chassis_container_of(timer, struct fuse_envoys, round);
    struct fuse_tree_walk walk;
    int64_t disconnected = 0;
    note_streams(envoys);
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        known->was_written = false;
        if (is_disconnected(envoys, known)) {
            disconnected++;
        } else {
            known->seen_ns = envoys->wall_ns(NULL);
        }
    }
    chassis_gauge_set(envoys->disconnected, disconnected);
    chassis_post_after(envoys->writer.executor, timer, ROUND_MS * CHASSIS_NS_PER_MS);
    if (envoys->is_ready(envoys->data) && !session_is_calling(&envoys->writer) &&
        !session_is_paused(&envoys->writer)) {
        session_start(&envoys->writer);
    }
}

static void begin_round_soon(void *data)
{
    struct fuse_envoys *envoys = data;
    chassis_cancel(envoys->writer.executor, &envoys->round);
    chassis_post_after(envoys->writer.executor, &envoys->round, 0);
}

/* ---- removing ---- */

struct removal {
    struct fuse_envoys *envoys;
    char keys[REMOVALS_MAX][KEY_SIZE];
    size_t n;
    fuse_store_done_cb done;
    void *data;
};

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    struct fuse_envoys *envoys = data;
    struct known *known = known_of(fuse_tree_find(&envoys->known, key));
    if (known != NULL) {
        drop_known(envoys, known);
    }
}

static void on_removed(const struct chassis_reply *reply, void *data)
{
    struct removal *removal = data;
    struct chassis_error err = {0};
    if (reply->code != 0) {
        chassis_error_set(&err, reply->code, "delete the Envoy's record: %s", reply->text);
    }
    for (size_t i = 0; reply->code == 0 && i < removal->n; i++) {
        on_deleted(removal->envoys, removal->keys[i],
                   0); /* the watch may be later than the answer */
    }
    removal->done(err.code, &err, 0, removal->data);
    free(removal);
}

static void delete_records(struct removal *removal)
{
    const struct chassis_call_options options = {.timeout_ms = FUSE_CALL_MS, .idempotent = true};
    Google__Protobuf__Any kind = blueprint_any(KIND, chassis_view(NULL, 0));
    KV(TxnRequest) req = KV_INIT(TXN_REQUEST);
    KV(Op) * steps[REMOVALS_MAX];
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (size_t i = 0; i < removal->n; i++) {
        steps[i] = chassis_message_new(&arena, &core__registry__key_value__v1__op__descriptor);
        steps[i]->op_case = CORE__REGISTRY__KEY_VALUE__V1__OP__OP_DELETE;
        steps[i]->delete_ =
            chassis_message_new(&arena, &core__registry__key_value__v1__delete_request__descriptor);
        steps[i]->delete_->key = removal->keys[i];
        steps[i]->delete_->value = &kind;
    }
    req.success = steps;
    req.n_success = removal->n;
    key_value_txn(removal->envoys->writer.client, &req, &options, on_removed, removal);
    chassis_arena_fini(&arena);
}

void fuse_envoys_remove(struct fuse_envoys *envoys, const char *id, fuse_store_done_cb done,
                        void *data)
{
    struct removal *removal = chassis_base_zalloc(sizeof *removal);
    struct fuse_tree_walk walk;
    bool is_known = false;
    *removal = (struct removal){.envoys = envoys, .done = done, .data = data};
    note_streams(envoys);
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (const struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        if (strcmp(known->envoy.id, id) != 0) {
            continue;
        }
        is_known = true;
        if (is_disconnected(envoys, known) && removal->n < REMOVALS_MAX) {
            memcpy(removal->keys[removal->n++], known->key, KEY_SIZE);
        }
    }
    if (removal->n != 0) {
        delete_records(removal);
        return;
    }
    struct chassis_error err = {0};
    chassis_error_set(
        &err, is_known ? CHASSIS_FAILED_PRECONDITION : CHASSIS_NOT_FOUND,
        is_known ? "Envoy '%.160s' is connected: stop it first" : "no Envoy '%.160s' is known", id);
    free(removal);
    done(err.code, &err, 0, data);
}

/* ---- following the records ---- */

static void on_begin(void *data)
{
    struct fuse_envoys *envoys = data;
    struct fuse_tree_walk walk;
    fuse_tree_walk_begin(&walk, &envoys->known);
    for (struct known *known; (known = known_of(fuse_tree_walk_next(&walk))) != NULL;) {
        known->is_listed = false;
    }
}

static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    struct fuse_envoys *envoys = data;
    Draft__Routing__V1__KnownEnvoy *record;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (strlen(key) != KEY_SIZE - 1 ||
        draft__routing__v1__known_envoy__decode(value, &arena, &record, NULL) != 0) {
        chassis_log_warn(envoys->writer.log, "the record of an Envoy is invalid",
                         chassis_f_str("key", key));
        chassis_arena_fini(&arena);
        return;
    }
    struct known *known = known_of(fuse_tree_find(&envoys->known, key));
    known = known != NULL ? known : add_known(envoys, key);
    fill_known(known,
               &(struct fuse_envoy){record->id, record->group, record->user_agent, record->address},
               record->fuse);
    known->revision = meta->revision;
    known->time_ns = meta->time_ns;
    known->is_listed = true;
    chassis_arena_fini(&arena);
}

static void on_end(void *data, uint64_t revision)
{
    struct fuse_envoys *envoys = data;
    struct fuse_tree_node **nodes = fuse_tree_nodes(&envoys->known);
    for (struct fuse_tree_node **at = nodes; *at != NULL; at++) {
        if (known_of(*at)->revision != 0 && !known_of(*at)->is_listed) {
            drop_known(envoys, known_of(*at));
        }
    }
    free(nodes);
    envoys->synced(envoys->data);
}

void fuse_envoys_start(struct fuse_envoys *envoys, struct informer_options options)
{
    static const struct session_ops writer = {.connect = write_next};
    static const struct informer_ops ops = {
        .begin = on_begin, .put = on_put, .deleted = on_deleted, .end = on_end};
    envoys->writer = (struct session){.client = options.client,
                                      .executor = options.executor,
                                      .ops = &writer,
                                      .data = envoys,
                                      .backoff = {.min_ms = 50, .max_ms = 5000},
                                      .log = options.log,
                                      .level = CHASSIS_LOG_WARN,
                                      .what = "writing the record of an Envoy"};
    envoys->disconnected = chassis_gauge("fuse_proxies_disconnected",
                                         "Envoys that are connected to no Fuse.", NULL, 0);
    envoys->round.run = on_round;
    envoys->proxies->envoys_changed = begin_round_soon;
    envoys->proxies->envoys_data = envoys;
    begin_round_soon(envoys);
    options.kind = KIND;
    options.ops = &ops;
    options.data = envoys;
    informer_start(&envoys->informer, &options);
}

void fuse_envoys_stop(struct fuse_envoys *envoys)
{
    envoys->proxies->envoys_changed = NULL;
    chassis_cancel(envoys->writer.executor, &envoys->round);
    session_stop(&envoys->writer);
    informer_stop(&envoys->informer);
    while (envoys->known.root != NULL) {
        drop_known(envoys, known_of(envoys->known.root));
    }
}
