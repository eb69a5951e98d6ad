/* Blueprint's records in memory: set, get, delete, list and watch. Leases never end, a list has
 * one page, and a watch reports no progress, which would make long times slow.
 *
 * Threads: the fakes' loop.
 */
#include <stdlib.h>

#include "base/view.h"
#include "platform/blueprint.h"
#include "proto/new.h"
#include "testing/kit/kit.h"

/* The store is the list of all changes. */
struct change {
    struct chassis_list link;
    char *key;
    Google__Protobuf__Any value;
    KV(Meta) meta;
    const char *request_id; /* NULL = none */
    uint64_t replaced;      /* at this revision; 0 = not yet */
    bool deletion;
};

struct watcher {
    struct chassis_list link;
    struct chassis_call *call;
    const KV(WatchRequest) * req;
    uint64_t next_revision;
};

static struct {
    struct chassis_list changes, watchers;
    uint64_t revision;
} store;

static bool is_in(const struct change *c, const Google__Protobuf__Any *kind, const char *prefix)
{
    return kind != NULL && strcmp(c->value.type_url, kind->type_url) == 0 &&
           strncmp(c->key, prefix, strlen(prefix)) == 0;
}

/* Revision 0 is the present. */
static bool holds_at(const struct change *c, uint64_t revision)
{
    revision = revision != 0 ? revision : store.revision;
    return !c->deletion && c->meta.revision <= revision &&
           (c->replaced == 0 || c->replaced > revision);
}

static struct change *find(const Google__Protobuf__Any *kind, const char *key, uint64_t revision)
{
    chassis_list_foreach (it, &store.changes) {
        struct change *c = chassis_list_entry(it, struct change, link);
        if (is_in(c, kind, "") && strcmp(c->key, key) == 0 && holds_at(c, revision)) {
            return c;
        }
    }
    return NULL;
}

/* ---- watches ---- */

static void catch_up(struct chassis_call *call, void *data)
{
    struct watcher *w = data;
    chassis_list_foreach (it, &store.changes) {
        struct change *c = chassis_list_entry(it, struct change, link);
        KV(WatchResponse) res = KV_INIT(WATCH_RESPONSE);
        KV(Event) event = KV_INIT(EVENT), *list = &event;
        if (c->meta.revision < w->next_revision || !is_in(c, w->req->kind, w->req->key_prefix)) {
            continue;
        }
        event.type = c->deletion ? CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__DELETE
                                 : CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__PUT;
        event.key = c->key;
        event.value = &c->value;
        event.meta = &c->meta;
        res.events = &list;
        res.n_events = 1;
        res.revision = c->meta.revision;
        if (chassis_call_send(call, &res) != 0) {
            return;
        }
        w->next_revision = c->meta.revision + 1;
    }
}

static void on_unwatched(struct chassis_call *call, void *data)
{
    struct watcher *w = data;
    chassis_list_remove(&w->link);
}

static void on_watch(struct chassis_call *call, const KV(WatchRequest) * req)
{
    struct watcher *w = chassis_arena_zalloc(&kit.arena, sizeof *w);
    w->call = call;
    w->req = req;
    w->next_revision = req->start_revision != 0 ? req->start_revision : store.revision + 1;
    chassis_list_append(&store.watchers, &w->link);
    chassis_call_on_end(call, on_unwatched, w);
    chassis_call_on_writable(call, catch_up, w);
    catch_up(call, w);
}

/* ---- writes ---- */

static struct change *done_before(const char *request_id)
{
    chassis_list_foreach (it, &store.changes) {
        struct change *c = chassis_list_entry(it, struct change, link);
        if (request_id != NULL && c->request_id != NULL && strcmp(c->request_id, request_id) == 0) {
            return c;
        }
    }
    return NULL;
}

static bool is_repeated(const struct change *c, const char *key, const Google__Protobuf__Any *value,
                        bool deletion)
{
    return is_in(c, value, "") && strcmp(c->key, key) == 0 && c->deletion == deletion &&
           (deletion || chassis_view_eq(chassis_view(c->value.value.data, c->value.value.len),
                                        chassis_view(value->value.data, value->value.len)));
}

static struct change *append(const char *key, const Google__Protobuf__Any *value, bool deletion,
                             struct change *old)
{
    struct change *c = chassis_arena_zalloc(&kit.arena, sizeof *c);
    c->key = chassis_arena_strdup(&kit.arena, key);
    c->value = blueprint_any(
        chassis_arena_strdup(&kit.arena, value->type_url),
        chassis_arena_copy(&kit.arena,
                           chassis_view(value->value.data, deletion ? 0 : value->value.len)));
    c->deletion = deletion;
    c->meta = (KV(Meta))KV_INIT(META);
    c->meta.revision = ++store.revision;
    c->meta.created_revision = old != NULL ? old->meta.created_revision : store.revision;
    c->meta.version = deletion ? 0 : old != NULL ? old->meta.version + 1 : 1;
    if (old != NULL) {
        old->replaced = store.revision;
    }
    chassis_list_append(&store.changes, &c->link);
    chassis_list_foreach (it, &store.watchers) {
        struct watcher *w = chassis_list_entry(it, struct watcher, link);
        catch_up(w->call, w);
    }
    return c;
}

/* NULL: the call has failed. `expected` may be NULL. */
static struct change *apply(struct chassis_call *call, const char *key,
                            const Google__Protobuf__Any *value, bool deletion,
                            const uint64_t *expected)
{
    const char *request_id = chassis_call_metadata(call, "draft-request-id");
    struct change *c = done_before(request_id), *old = find(value, key, 0);
    uint64_t present = old != NULL ? old->meta.revision : 0;
    if (c != NULL && is_repeated(c, key, value, deletion)) {
        return c;
    }
    if (c != NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "this draft-request-id was used for another request");
        return NULL;
    }
    if (key[0] == '\0' || strlen(key) > 480 || value == NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "a key has 1 to 480 bytes, and a kind");
    } else if (expected != NULL && *expected != present) {
        chassis_call_fail(call, CHASSIS_ABORTED, "record '%s' is at revision %llu", key,
                          (unsigned long long)present);
    } else if (deletion && old == NULL) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "no record '%s'", key);
    } else {
        c = append(key, value, deletion, old);
        c->request_id = request_id != NULL ? chassis_arena_strdup(&kit.arena, request_id) : NULL;
    }
    return c;
}

static void on_set(struct chassis_call *call, const KV(SetRequest) * req)
{
    KV(SetResponse) res = KV_INIT(SET_RESPONSE);
    struct change *c = apply(call, req->key, req->value, false,
                             req->_expected_revision_case != 0 ? &req->expected_revision : NULL);
    if (c != NULL) {
        res.key = c->key;
        res.meta = &c->meta;
        chassis_call_reply(call, &res);
    }
}

static void on_delete(struct chassis_call *call, const KV(DeleteRequest) * req)
{
    KV(DeleteResponse) res = KV_INIT(DELETE_RESPONSE);
    struct change *c = apply(call, req->key, req->value, true,
                             req->_expected_revision_case != 0 ? &req->expected_revision : NULL);
    if (c != NULL) {
        res.key = c->key;
        res.meta = &c->meta;
        chassis_call_reply(call, &res);
    }
}

/* ---- reads ---- */

static void on_get(struct chassis_call *call, const KV(GetRequest) * req)
{
    KV(GetResponse) res = KV_INIT(GET_RESPONSE);
    struct change *c = find(req->value, req->key, req->at_revision);
    if (c == NULL) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "no record '%s'", req->key);
        return;
    }
    res.value = &c->value;
    res.meta = &c->meta;
    chassis_call_reply(call, &res);
}

static int by_key(const void *a, const void *b)
{
    return strcmp((*(struct change *const *)a)->key, (*(struct change *const *)b)->key);
}

static void on_list(struct chassis_call *call, const KV(ListRequest) * req)
{
    KV(ListResponse) res = KV_INIT(LIST_RESPONSE);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    size_t room = (size_t)store.revision * sizeof(void *), n = 0;
    struct change **found = chassis_arena_alloc(arena, room);
    chassis_list_foreach (it, &store.changes) {
        struct change *c = chassis_list_entry(it, struct change, link);
        if (is_in(c, req->value, req->key_prefix) && holds_at(c, req->at_revision)) {
            found[n++] = c;
        }
    }
    qsort(found, n, sizeof(struct change *), by_key);
    res.values = chassis_arena_alloc(arena, room);
    res.metas = chassis_arena_alloc(arena, room);
    res.n_values = res.n_metas = n;
    res.revision = req->at_revision != 0 ? req->at_revision : store.revision;
    for (size_t i = 0; i < n; i++) {
        res.values[i] = chassis_message_new(
            arena, &core__registry__key_value__v1__list_response__values_entry__descriptor);
        res.metas[i] = chassis_message_new(
            arena, &core__registry__key_value__v1__list_response__metas_entry__descriptor);
        res.values[i]->key = res.metas[i]->key = found[i]->key;
        res.values[i]->value = &found[i]->value;
        res.metas[i]->value = &found[i]->meta;
    }
    chassis_call_reply(call, &res);
}

void blueprint_open(void)
{
    static const struct chassis_method_options options[] = {
        {.method = "*", .runs_on = CHASSIS_ON_LOOP}, {0}};
    static const struct key_value_handlers handlers = {
        .set = on_set, .get = on_get, .delete = on_delete, .list = on_list, .watch = on_watch};
    struct chassis_service service = key_value_service(&handlers, NULL);
    chassis_list_init(&store.changes);
    chassis_list_init(&store.watchers);
    store.revision = 1;
    service.options = options;
    chassis_test_serve(&kit, "blueprint", service);
}
