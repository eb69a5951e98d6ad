/* The source Blueprint: one informer for each type of records, and one for the processes.
 * Every attempt loads, because a restored Blueprint gives its revisions to other changes. */
#include <poll.h>

#include "platform/blueprint.h"
#include "drasi/connectors/sources/backlog.h"
#include "drasi/connectors/sources/message.h"
#include "drasi/connectors/sources/outages.h"
#include "drasi/connectors/sources/watermark.h"
#include "os/future.h"
#include "platform/informer.h"
#include "proto/schema.h"
#include "runtime/runtime.h"

enum {
    SILENCE_MS = 15000,   /* longer than a proposal can block the executor */
    STALL_MS = 3000,      /* of a call. One is made every 2 s, so it shows a freeze of 5 s. */
    RECONNECT_MS = 10000, /* above the longest pause between two attempts */
    RECORD_MS = 500,      /* for the leader's record to be committed */
};

struct follower {
    struct source *source;
    struct informer informer;
    const ProtobufCMessageDescriptor *type;
    const char *kind; /* NULL: processes */
    const char *label;
    bool begun;
};

struct source {
    struct drs_feed feed;
    struct drs_remote remote;
    struct chassis_dynamic *types;
    struct follower *followers;
    size_t n, n_listed;
    uint64_t end;              /* the revision, when a watermark was asked for */
    _Atomic uint64_t asked_ms; /* when that call began, until its answer is handled; monotonic */
    uint64_t checked_ms;       /* for a stall; monotonic */
    /* Changes wait here until the iteration ends, and until all lists have ended. */
    struct waiting {
        struct drs_feed_change change;
        uint64_t revision;
    } * waiting;
    size_t n_waiting;
    struct chassis_arena arena;
    struct chassis_task flush;
    struct chassis_error error;
};

static void end_if_failed(struct source *s, int rc)
{
    if (rc != 0) {
        drs_remote_end(&s->remote, rc, s->error.text);
    }
}

/* In an older cluster, a grace period would stop all timers. */
static void begin_grace(struct source *s, int64_t resumed_ms)
{
    if (chassis_consensus_version(s->feed.connector->consensus) >= DRS_ENGINE_READINGS) {
        s->feed.resumed_ms = resumed_ms;
    }
}

/* Begins a grace period if Blueprint has kept a call waiting, or if this process has been frozen.
 * Blueprint may have been frozen with it. */
static void detect_stall(struct source *s)
{
    uint64_t asked_ms = s->asked_ms, now_ms = drs_connector_now_ms();
    if ((asked_ms != 0 && now_ms >= asked_ms + STALL_MS) ||
        drs_backlog_has_stood_still(s->feed.connector, s->checked_ms)) {
        begin_grace(s, drs_watermark_now_ms(s->feed.connector));
    }
    s->checked_ms = now_ms;
}

static void flush(struct chassis_task *task)
{
    struct source *s = chassis_container_of(task, struct source, flush);
    int rc = 0;
    if (s->remote.ended || s->feed.loading) {
        return;
    }
    detect_stall(s);
    for (size_t i = 0; rc == 0 && i < s->n_waiting; i++) {
        s->feed.read.offset = s->waiting[i].revision;
        rc = drs_feed_add(&s->feed, &s->waiting[i].change, &s->error);
        if (i + 1 == s->n_waiting || s->waiting[i + 1].revision != s->waiting[i].revision) {
            drs_feed_end_set(&s->feed);
        }
    }
    s->waiting = NULL;
    s->n_waiting = 0;
    chassis_arena_fini(&s->arena);
    chassis_arena_init(&s->arena, NULL, 0, 0);
    end_if_failed(s, rc == 0 ? drs_feed_commit(&s->feed, false, &s->error) : rc);
}

/* Without `value`, it is a deletion. */
static void take(struct follower *f, const char *key, const struct chassis_view *value,
                 const struct informer_meta *meta)
{
    struct source *s = f->source;
    bool listed = f->informer.state == INFORMER_LISTING && value != NULL;
    struct chassis_arena own = {0}, *arena = listed ? &own : &s->arena;
    if (s->remote.ended) {
        return;
    }
    chassis_arena_init(&own, NULL, 0, 0);
    char *id = chassis_arena_printf(arena, "%s/%s", f->kind ? f->type->name : f->label, key);
    struct drs_feed_change change = {
        .op = DRS_DELETE, .label = f->label, .id = chassis_view_str(id), .time_ns = meta->time_ns};
    if (value != NULL) {
        bool created = listed || meta->revision == meta->created_revision;
        change.op = created ? DRS_INSERT : DRS_UPDATE;
        if (drs_message_properties(s->types, f->type, *value, arena, &change.properties,
                                   &s->error) != 0) {
            change.problem = chassis_arena_strdup(arena, s->error.text);
            change.data = chassis_arena_copy(arena, *value);
        } else if (f->kind != NULL &&
                   protobuf_c_message_descriptor_get_field_by_name(f->type, "key") == NULL) {
            drs_feed_set_text(&change, "key", chassis_arena_strdup(arena, key), arena);
        }
    }
    if (listed) {
        end_if_failed(s, drs_feed_add(&s->feed, &change, &s->error));
    } else {
        s->waiting = drs_grow(arena, s->waiting, s->n_waiting, sizeof *s->waiting);
        s->waiting[s->n_waiting++] = (struct waiting){change, meta->revision};
        chassis_defer(s->remote.executor, &s->flush);
    }
    chassis_arena_fini(&own);
}

static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    take(data, key, &value, meta);
}

static void on_deleted(void *data, const char *key, uint64_t revision)
{
    take(data, key, NULL, &(struct informer_meta){.revision = revision});
}

/* Blueprint lists a process that has gone for a while longer. Here it goes at once. */
static void on_process(void *data, const SD(Process) * process)
{
    struct follower *f = data;
    struct chassis_buf bytes = {0};
    SD(Process) steady = *process;
    steady.last_status_time = NULL; /* no watch tells of it */
    chassis_encode(&steady, &bytes);
    struct chassis_view value = chassis_buf_view(&bytes);
    bool gone = process->running_state == SD_RUNNING(PROCESS_DICONNECTED);
    take(f, process->pid, gone ? NULL : &value,
         &(struct informer_meta){.revision = f->informer.revision});
    chassis_buf_fini(&bytes);
}

static void on_lost(void *data, const char *why)
{
    struct source *s = ((struct follower *)data)->source;
    end_if_failed(s,
                  chassis_error_set(&s->error, CHASSIS_UNAVAILABLE, "follow Blueprint: %s", why));
}

static void on_begin(void *data)
{
    struct follower *f = data;
    struct source *s = f->source;
    if (f->begun) {
        on_lost(f, "the watch fell behind");
    } else if (!s->feed.loading && !s->remote.ended) {
        end_if_failed(s, drs_feed_begin_load(&s->feed, &s->error));
    }
    f->begun = true;
}

static void on_end(void *data, uint64_t revision)
{
    struct source *s = ((struct follower *)data)->source;
    if (s->remote.ended || ++s->n_listed != s->n) {
        return;
    }
    end_if_failed(s, drs_feed_end_load(&s->feed, &s->error));
    flush(&s->flush);
    if (!s->remote.ended) {
        drs_connector_report(s->feed.connector, NULL);
    }
}

static void start(void *data)
{
    static const struct informer_ops ops = {on_begin,   on_put, on_deleted, on_end,
                                            on_process, NULL,   on_lost};
    struct source *s = data;
    for (struct follower *f = s->followers; f != s->followers + s->n; f++) {
        struct informer_options options = {.client = s->remote.client,
                                           .executor = s->remote.executor,
                                           .kind = f->kind,
                                           .silence_ms = SILENCE_MS,
                                           .ops = &ops,
                                           .data = f};
        informer_start(&f->informer, &options);
    }
}

static void stop(void *data)
{
    struct source *s = data;
    s->remote.ended = true;
    for (size_t i = 0; i < s->n; i++) {
        informer_stop(&s->followers[i].informer);
    }
}

static void add_follower(struct source *s, const ProtobufCMessageDescriptor *type, const char *kind)
{
    const char *dot = strrchr(type->name, '.');
    for (size_t i = 0; i < s->n; i++) {
        if (s->followers[i].type == type) {
            return;
        }
    }
    s->followers[s->n++] = (struct follower){
        .source = s, .type = type, .kind = kind, .label = dot != NULL ? dot + 1 : type->name};
}

static void add_followers(struct source *s, struct drs_value properties,
                          struct chassis_arena *arena)
{
    struct drs_value names = drs_value_get(properties, "types");
    size_t n = names.type == DRS_LIST ? names.list.count : 0;
    s->followers = DRS_NEW(arena, struct follower, n + 1);
    for (size_t i = 0; i < n; i++) {
        struct chassis_view given = names.list.items[i].text, name = schema_type_name(given);
        add_follower(s, chassis_dynamic_message(s->types, name),
                     chassis_arena_printf(arena, "%s%.*s",
                                          name.len == given.len ? "type.googleapis.com/" : "",
                                          CHASSIS_VIEW_ARG(given)));
    }
    if (drs_is_true(drs_value_get(properties, "processes"))) {
        add_follower(s, &core__registry__service_discovery__v1__process__descriptor, NULL);
    }
}

static void end_call(void *data)
{
    struct source *s = data;
    detect_stall(s);
    s->asked_ms = 0;
}

/* Only the watches of records report their progress. For processes, the clock counts while they are
 * followed. */
static int ask_end(void *data, struct chassis_error *err)
{
    struct source *s = data;
    if (s->followers[0].kind == NULL) {
        return 1;
    }
    Google__Protobuf__Any kind = blueprint_any(s->followers[0].kind, chassis_view(NULL, 0));
    KV(ListRequest) request = KV_INIT(LIST_REQUEST);
    void *response;
    request.value = &kind;
    request.limit = 1;
    s->asked_ms = drs_connector_now_ms();
    if (drs_remote_call(&s->remote, &key_value_list_method, &request, &response, err) != 0) {
        return chassis_error_wrap(err, "ask Blueprint for its revision");
    }
    s->end = ((const KV(ListResponse) *)response)->revision;
    chassis_os_call(s->remote.executor, end_call, s);
    return 1;
}

static int is_read(void *data, struct chassis_error *err)
{
    struct source *s = data;
    detect_stall(s);
    bool read = !s->remote.ended && s->n_listed == s->n && s->n_waiting == 0;
    for (const struct follower *f = s->followers; read && f != s->followers + s->n; f++) {
        read = f->kind == NULL || f->informer.revision >= s->end;
    }
    return read;
}

static const struct drs_log_ops log_ops = {ask_end, is_read, NULL};

/* Returns when Blueprint's leader has begun or has last thawed, or 0 if that is not known. It writes
 * a record then. */
static int64_t read_election_ms(struct source *s)
{
    Google__Protobuf__Any kind = blueprint_any(
        "type.googleapis.com/core.registry.key_value.v1.Value", chassis_view(NULL, 0));
    KV(GetRequest) request = KV_INIT(GET_REQUEST);
    struct chassis_error ignored = {0};
    void *response;
    request.key = drs_unconst("leader");
    request.value = &kind;
    if (drs_remote_call(&s->remote, &key_value_get_method, &request, &response, &ignored) != 0) {
        return 0;
    }
    const KV(Meta) *meta = ((const KV(GetResponse) *)response)->meta;
    bool known = meta != NULL && meta->time != NULL && meta->time->seconds > 0 &&
                 meta->time->seconds < INT64_MAX / 2000;
    return known ? meta->time->seconds * 1000 + meta->time->nanos / 1000000 : 0;
}

/* Finds the end of Blueprint's last outage. The leader's record also shows one while Drasi was down.
 * An attempt that has failed for another reason shows a later one. */
static void find_outage(struct source *s)
{
    struct drs_connector *c = s->feed.connector;
    s->feed.grace_ms = drs_outages_grace_ms(c);
    if (s->feed.first || s->feed.grace_ms == 0) {
        return;
    }
    uint64_t asked_ms = drs_connector_now_ms();
    int64_t elected_ms = read_election_ms(s);
    bool was_unreachable = c->failures != 0 || drs_connector_now_ms() >= asked_ms + STALL_MS;
    if (elected_ms != 0 && !was_unreachable) {
        poll(NULL, 0, RECORD_MS); /* a leader that has just thawed answers before it has written */
        int64_t again_ms = read_election_ms(s);
        elected_ms = MAX(elected_ms, again_ms);
    }
    int64_t now_ms = drs_watermark_now_ms(c);
    bool is_later = was_unreachable && elected_ms < now_ms - RECONNECT_MS;
    begin_grace(s, is_later ? now_ms : MIN(elected_ms, now_ms));
}

int drs_blueprint_source(struct drs_connector *c, struct chassis_error *err)
{
    const struct chassis_settings *settings = chassis_runtime_settings(c->options->chassis);
    if (settings->entrypoints.n == 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "Blueprint is not known: set service.entrypoint");
    }
    struct source s = {.feed.mirrors = true, .feed.dated = true, .flush.run = flush};
    struct chassis_buf target = {0};
    s.checked_ms = drs_connector_now_ms();
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    chassis_arena_init(&s.arena, NULL, 0, 0);
    int rc = blueprint_target(settings->entrypoints.items, settings->entrypoints.n, &target, err);
    rc = rc == 0 ? drs_message_types(c->properties, &s.types, err) : rc;
    rc = rc == 0 ? drs_feed_open(&s.feed, c, "", err) : rc;
    rc = rc == 0 ? drs_remote_open(&s.remote, c, (const char *)target.data, true, err) : rc;
    if (rc == 0) {
        add_followers(&s, c->properties, &arena);
        find_outage(&s);
        chassis_os_call(s.remote.executor, start, &s);
        struct drs_watermark watermark = {&s.feed, &log_ops, .data = &s, .checks_times = true};
        rc = drs_watermark_wait(&watermark, &s.remote, err);
        chassis_os_call(s.remote.executor, stop, &s);
    }
    drs_remote_close(&s.remote);
    drs_feed_close(&s.feed);
    chassis_dynamic_free(s.types);
    chassis_arena_fini(&s.arena);
    chassis_arena_fini(&arena);
    chassis_buf_fini(&target);
    return rc;
}
