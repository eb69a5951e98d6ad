/* The watches of <chassis/records.h>. An informer lists anew after each outage. A watch remembers
 * what it has delivered, and passes on only the difference. */
#include <stdio.h>

#include "base/hash.h"
#include "base/table.h"
#include "platform/blueprint.h"
#include "platform/informer.h"
#include "runtime/internal.h"
#include "runtime/records.h"

struct entry {
    struct chassis_table_link link;
    uint64_t revision, checksum; /* a restored Blueprint reuses revisions */
    uint64_t list;               /* the last one that had it */
    bool delivered;              /* the owner has a message of this key */
    bool malformed;
    char key[];
};

/* Owner: the loop. */
struct watch {
    const void *type;
    const char *keys;
    chassis_record_fn changed;
    void *data;

    struct chassis_arena arena;
    struct records_selection selection;
    struct informer informer;
    struct chassis_table entries;
    uint64_t list; /* counts them */
    size_t n_malformed;
    char outage[160]; /* why Blueprint is not followed now; empty = it is */
};

struct runtime_record_watches {
    size_t n;
    struct watch at[];
};

static uint32_t hash_of(const char *key)
{
    return (uint32_t)chassis_fnv1a(key, strlen(key));
}

static struct entry *find(const struct watch *w, const char *key)
{
    struct entry *e = chassis_table_chain(&w->entries, hash_of(key));
    while (e != NULL && strcmp(e->key, key) != 0) {
        e = e->link.next;
    }
    return e;
}

static void deliver(struct watch *w, struct entry *e, struct chassis_view value)
{
    struct chassis_record record = {.key = e->key, .revision = e->revision};
    struct chassis_error err = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    w->n_malformed -= e->malformed;
    e->malformed = chassis_decode(w->type, value, &arena, &record.message, &err) != 0;
    w->n_malformed += e->malformed;
    if (e->malformed) {
        chassis_log_error(w->informer.options.log, "record left out", chassis_f_str("key", e->key),
                          chassis_f_err(&err));
    } else {
        e->delivered = true;
        w->changed(&record, w->data);
    }
    chassis_arena_fini(&arena);
}

static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    struct watch *w = data;
    if (!records_match(&w->selection, key)) {
        return;
    }
    uint64_t checksum = chassis_fnv1a(value.data, value.len);
    struct entry *e = find(w, key);
    bool same = e != NULL && e->revision == meta->revision && e->checksum == checksum;
    if (e == NULL) {
        e = chassis_base_zalloc(sizeof *e + strlen(key) + 1);
        memcpy(e->key, key, strlen(key) + 1);
        chassis_table_add(&w->entries, &e->link, hash_of(key));
    }
    e->list = w->list;
    e->revision = meta->revision;
    e->checksum = checksum;
    if (!same) {
        deliver(w, e, value);
    }
}

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    struct watch *w = data;
    struct entry *e = find(w, key);
    if (e == NULL) {
        return;
    }
    if (e->delivered) {
        w->changed(&(struct chassis_record){.key = e->key, .revision = revision}, w->data);
    }
    w->n_malformed -= e->malformed;
    chassis_table_remove(&w->entries, &e->link);
    free(e);
}

static void on_begin(void *data)
{
    struct watch *w = data;
    w->list++;
}

static void on_end(void *data, uint64_t revision)
{
    struct watch *w = data;
    w->outage[0] = '\0';
    for (struct entry *e = chassis_table_next(&w->entries, NULL), *next; e != NULL; e = next) {
        next = chassis_table_next(&w->entries, e);
        if (e->list != w->list) {
            on_deleted(w, e->key, revision);
        }
    }
}

static void on_lost(void *data, const char *why)
{
    struct watch *w = data;
    snprintf(w->outage, sizeof w->outage, "%s", why[0] != '\0' ? why : "the watch ended");
}

static enum chassis_check_state check(void *data, struct chassis_buf *ret_why)
{
    const struct runtime_record_watches *watches = ((struct chassis *)data)->record_watches;
    enum chassis_check_state state = CHASSIS_CHECK_OK;
    for (size_t i = 0; i < watches->n; i++) {
        const struct watch *w = &watches->at[i];
        const char *problem = w->outage[0] != '\0'  ? w->outage
                              : !w->informer.synced ? "not read yet"
                              : w->n_malformed != 0 ? "a record is not of its type: see the log"
                                                    : NULL;
        if (problem != NULL) {
            chassis_buf_printf(ret_why, "%s'%s': %s", ret_why->len != 0 ? "; " : "", w->keys,
                               problem);
            state = !w->informer.synced || state == CHASSIS_CHECK_FAILING ? CHASSIS_CHECK_FAILING
                                                                          : CHASSIS_CHECK_DEGRADED;
        }
    }
    return state;
}

static int open_client(struct chassis *c, struct chassis_client **ret_client,
                       struct chassis_error *err)
{
    const struct chassis_config_list *urls = &c->settings.entrypoints;
    struct chassis_buf target = {0};
    if (urls->n == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "service.entrypoint is not set, and this service watches records "
                                 "('%s')",
                                 c->record_watches->at[0].keys);
    }
    int rc = blueprint_target(urls->items, urls->n, &target, err);
    if (rc == 0) {
        rc = chassis_runtime_blueprint_client(c, (const char *)target.data, chassis_loop(c),
                                              ret_client, err);
    }
    chassis_buf_fini(&target);
    return rc;
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    static const struct informer_ops ops = {
        .begin = on_begin, .put = on_put, .deleted = on_deleted, .end = on_end, .lost = on_lost};
    struct chassis_client *client = NULL;
    int rc = open_client(c, &client, err);
    for (size_t i = 0; rc == 0 && i < c->record_watches->n; i++) {
        struct watch *w = &c->record_watches->at[i];
        chassis_arena_init(&w->arena, NULL, 0, 0);
        w->selection = records_select(&w->arena, w->type, w->keys);
        informer_start(&w->informer, &(struct informer_options){
                                         .client = client,
                                         .executor = chassis_loop(c),
                                         .log = chassis_log_module("records"),
                                         .kind = w->selection.kind,
                                         .prefix = w->selection.prefix,
                                         .silence_ms = c->in_memory ? UINT32_MAX : 0,
                                         .ops = &ops,
                                         .data = w,
                                     });
    }
    return rc;
}

static void stop(struct chassis *c, void *data)
{
    for (size_t i = 0; i < c->record_watches->n; i++) {
        struct watch *w = &c->record_watches->at[i];
        informer_stop(&w->informer);
        chassis_table_fini(&w->entries, free);
        chassis_arena_fini(&w->arena);
    }
}

void chassis_with_record_watch(struct chassis *c, const void *type, const char *keys,
                               chassis_record_fn changed, void *data)
{
    CHASSIS_ASSERT(c->loop == NULL); /* running informers must not move */
    size_t n = c->record_watches != NULL ? c->record_watches->n : 0;
    if (n == 0) {
        chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
        chassis_with_check(c, "records", check, c);
    }
    c->record_watches = chassis_base_realloc(c->record_watches, sizeof *c->record_watches +
                                                                    (n + 1) * sizeof(struct watch));
    c->record_watches->at[n] =
        (struct watch){.type = type, .keys = keys, .changed = changed, .data = data};
    c->record_watches->n = n + 1;
}
