#include "platform/informer.h"

#include "platform/blueprint.h"

#define EVENT(name) CORE__REGISTRY__SERVICE_DISCOVERY__V1__PROCESS_EVENT__TYPE__##name

enum { PAGE = 1000, CALL_MS = 8000, PAUSE_MIN_MS = 50, PAUSE_MAX_MS = 5000 };
enum { SILENCE_MS = 2000, PROGRESS_MS = SILENCE_MS / 4 };

static void begin_list(struct informer *in)
{
    in->state = INFORMER_LISTING;
    in->options.ops->begin(in->options.data);
}

static void end_list(struct informer *in, uint64_t revision)
{
    in->state = INFORMER_WATCHING;
    in->synced = true;
    in->revision = revision;
    in->options.ops->end(in->options.data, revision);
}

/* --- records: List in pages, then Watch from the list's revision --- */

const KV(Meta) * blueprint_list_meta(const KV(ListResponse) * page, size_t i)
{
    for (size_t k = 0; k < page->n_metas; k++) { /* Blueprint sends both maps in the same order */
        const KV(ListResponse__MetasEntry) *entry = page->metas[(i + k) % page->n_metas];
        if (strcmp(entry->key, page->values[i]->key) == 0) {
            return entry->value;
        }
    }
    return NULL;
}

static void put_record(struct informer *in, const char *key, const Google__Protobuf__Any *value,
                       const KV(Meta) * meta)
{
    struct informer_meta m = {.actor = ""};
    if (meta != NULL) {
        m.revision = meta->revision;
        m.created_revision = meta->created_revision;
        m.actor = meta->actor;
        m.time_ns = meta->time != NULL ? meta->time->seconds * 1000000000 + meta->time->nanos : 0;
    }
    if (value != NULL) {
        struct chassis_view bytes = chassis_view(value->value.data, value->value.len);
        in->options.ops->put(in->options.data, key, bytes, &m);
    }
}

static void on_changes(void *data, const void *message)
{
    struct informer *in = data;
    const KV(WatchResponse) *res = message;
    if (res->kind == CORE__REGISTRY__KEY_VALUE__V1__WATCH_RESPONSE__KIND__RESYNC) {
        session_fail(&in->session, CHASSIS_OUT_OF_RANGE, "the watch fell behind");
        return;
    }
    for (size_t i = 0; i < res->n_events; i++) {
        const KV(Event) *event = res->events[i];
        if (event->type == CORE__REGISTRY__KEY_VALUE__V1__EVENT__TYPE__DELETE) {
            in->options.ops->deleted(in->options.data, event->key,
                                     event->meta != NULL ? event->meta->revision : res->revision);
        } else {
            put_record(in, event->key, event->value, event->meta);
        }
    }
    in->revision = res->revision > in->revision ? res->revision : in->revision;
    session_succeeded(&in->session);
    session_expect(&in->session, in->options.silence_ms);
}

static void watch_records(struct informer *in)
{
    Google__Protobuf__Any kind = blueprint_any(in->options.kind, chassis_view(NULL, 0));
    KV(WatchRequest) req = KV_INIT(WATCH_REQUEST);
    req.kind = &kind;
    req.key_prefix = (char *)(uintptr_t)in->options.prefix;
    req.start_revision = in->revision + 1;
    req.progress_ms = PROGRESS_MS;
    if (session_open(&in->session, &key_value_watch_method, &req)) {
        session_expect(&in->session, in->options.silence_ms);
    }
}

static void list(struct informer *in, const char *token, chassis_reply_cb done)
{
    Google__Protobuf__Any kind = blueprint_any(in->options.kind, chassis_view(NULL, 0));
    KV(ListRequest) req = KV_INIT(LIST_REQUEST);
    struct chassis_call_options options = {.timeout_ms = CALL_MS, .idempotent = true};
    req.value = &kind;
    req.key_prefix = (char *)(uintptr_t)in->options.prefix;
    req.limit = in->options.page_size;
    req.page_token = (char *)(uintptr_t)token;
    session_call(&in->session, &key_value_list_method, &req, &options, done);
}

static void on_page(const struct chassis_reply *reply, void *data)
{
    struct informer *in = data;
    const KV(ListResponse) *res = reply->message;
    if (reply->code != 0) {
        session_fail(&in->session, reply->code, reply->text);
        return;
    }
    bool last = res->next_page_token[0] == '\0';
    if (!last) { /* Blueprint reads the next page while this one is delivered */
        list(in, res->next_page_token, on_page);
    }
    if (in->state == INFORMER_NEEDS_LIST) {
        begin_list(in);
    }
    for (size_t i = 0; i < res->n_values; i++) {
        put_record(in, res->values[i]->key, res->values[i]->value, blueprint_list_meta(res, i));
    }
    if (last) {
        end_list(in, res->revision);
        watch_records(in);
    }
}

/* --- processes: every Watch begins with the list --- */

static void note_delay(struct informer *in, const SD(ProcessEvent) * event)
{
    if (in->state != INFORMER_WATCHING || event->time == NULL) { /* a list has old times */
        in->delay.known = false;
        return;
    }
    int64_t ms = (int64_t)(chassis_now_ns(in->options.executor) / CHASSIS_NS_PER_MS) -
                 event->time->seconds * 1000 - event->time->nanos / 1000000;
    in->delay.least_ms = in->delay.known && in->delay.least_ms < ms ? in->delay.least_ms : ms;
    in->delay.last_ms = ms;
    in->delay.known = in->delay.fresh = true;
}

uint64_t informer_take_lag_ms(struct informer *in)
{
    in->delay.known = in->delay.known && in->delay.fresh;
    in->delay.fresh = false;
    return in->delay.known ? (uint64_t)(in->delay.last_ms - in->delay.least_ms) : 0;
}

static void on_process_event(void *data, const void *message)
{
    struct informer *in = data;
    const SD(ProcessEvent) *event = message;
    in->revision = event->revision > in->revision ? event->revision : in->revision;
    if (in->state == INFORMER_NEEDS_LIST || event->type == EVENT(RESYNC)) {
        begin_list(in);
    }
    note_delay(in, event);
    if (event->type == EVENT(SYNCED) && in->state == INFORMER_LISTING) {
        session_succeeded(&in->session);
        end_list(in, event->revision);
    }
    if (event->process == NULL) {
        return;
    }
    if (event->type == EVENT(JOINED) || event->type == EVENT(CHANGED)) {
        in->options.ops->put_process(in->options.data, event->process);
    } else if (event->type == EVENT(EXPIRED)) { /* lists keep it for a while, too */
        SD(Process) process = *event->process;
        process.running_state = SD_RUNNING(PROCESS_DICONNECTED);
        in->options.ops->put_process(in->options.data, &process);
    } else if (event->type == EVENT(LEFT)) {
        in->options.ops->deleted(in->options.data, event->process->pid, event->revision);
    }
}

static void watch_processes(struct informer *in)
{
    SD(Filter) filter = SD_INIT(FILTER);
    SD(WatchRequest) req = SD_INIT(WATCH_REQUEST);
    filter.attribute_case = CORE__REGISTRY__SERVICE_DISCOVERY__V1__FILTER__ATTRIBUTE_NAME;
    filter.name = (char *)(uintptr_t)in->options.name;
    req.filter = in->options.name != NULL ? &filter : NULL;
    session_open(&in->session, &service_discovery_watch_method, &req);
}

/* --- the session --- */

static void on_connect(void *data)
{
    struct informer *in = data;
    const struct informer_options *o = &in->options;
    if (o->ops->choose_node != NULL && !o->ops->choose_node(o->data, &in->session)) {
        return;
    }
    if (o->kind == NULL) {
        watch_processes(in);
    } else {
        list(in, "", on_page);
    }
}

static void on_lost(void *data, int code, const char *text)
{
    struct informer *in = data;
    /* Do not resume at a revision: a restored Blueprint reuses revisions for other changes. */
    in->state = INFORMER_NEEDS_LIST;
    if (in->options.ops->lost != NULL) {
        in->options.ops->lost(in->options.data, text);
    }
}

void informer_start(struct informer *informer, const struct informer_options *options)
{
    static const struct session_ops records = {on_connect, on_changes, NULL, on_lost};
    static const struct session_ops processes = {on_connect, on_process_event, NULL, on_lost};
    const char *name = options->name != NULL ? options->name : "processes";
    *informer = (struct informer){.options = *options};
    informer->options.prefix = options->prefix != NULL ? options->prefix : "";
    informer->options.page_size = options->page_size != 0 ? options->page_size : PAGE;
    informer->options.silence_ms = options->silence_ms != 0 ? options->silence_ms : SILENCE_MS;
    informer->session = (struct session){
        .client = options->client,
        .executor = options->executor,
        .ops = options->kind != NULL ? &records : &processes,
        .data = informer,
        .backoff = {.min_ms = PAUSE_MIN_MS,
                    .max_ms = options->pause_max_ms != 0 ? options->pause_max_ms : PAUSE_MAX_MS},
        .log = options->log,
        .level = CHASSIS_LOG_INFO,
        .what = options->kind != NULL ? options->kind : name,
    };
    session_start(&informer->session);
}

void informer_stop(struct informer *informer)
{
    session_stop(&informer->session);
}
