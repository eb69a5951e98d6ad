/* Streams in JetStream, by libnats: one JetStream stream each, "draft-<name>", one subject. An event
 * is one message, its sequence JetStream's. This file manages and reads, nats_store.c stores.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "catalyst/engines/nats_store.h"
#include "os/os.h"

enum {
    NEXT_MS = 2000, /* for an event that is known to be there */
    FLUSH_MS = 1000,
    END_PAUSE_MS = 5000, /* after an attempt to end subscriptions that got no answer */
    CLUSTER_REPLICAS = 3,
    MESSAGE_OVERHEAD =
        93, /* JetStream's bytes beyond subject and event: its record and our header */
};

/* A subscription that was given up and is to be destroyed. */
struct ended {
    struct ended *next;
    natsSubscription *subscription;
    bool unsubscribed;
};

/* ---- ends of subscriptions ---- */

static void destroy_ended(struct cat_backend *backend)
{
    while (backend->ended != NULL) {
        struct ended *ended = backend->ended;
        backend->ended = ended->next;
        natsSubscription_Destroy(ended->subscription);
        free(ended);
    }
}

/* False if the server does not answer. Unsubscribing deletes a consumer, and waits seconds for that. */
static bool unsubscribe_ended(struct cat_backend *backend)
{
    natsConnection *nats = backend->managing.nats;
    bool answers = natsConnection_FlushTimeout(nats, FLUSH_MS) == NATS_OK;
    for (struct ended *ended = backend->ended; answers && ended != NULL; ended = ended->next) {
        if (!ended->unsubscribed) {
            ended->unsubscribed = true;
            answers = natsSubscription_Unsubscribe(ended->subscription) != NATS_TIMEOUT;
        }
    }
    return answers && natsConnection_FlushTimeout(nats, FLUSH_MS) == NATS_OK;
}

/* In libnats before 3.6, the reader thread may use a subscription that another thread destroys
 * (nats.c#637). So unsubscribe, flush, and only then destroy: after the flush no message for the
 * subscription is in transit. */
static void subscription_end(struct cat_backend *backend, natsSubscription *subscription)
{
    if (subscription == NULL) {
        return;
    }
    struct ended *ended = chassis_base_alloc(sizeof *ended);
    *ended = (struct ended){.next = backend->ended, .subscription = subscription};
    backend->ended = ended;
    if (chassis_os_monotonic_ns() < backend->next_end_ns) {
        return;
    }
    if (unsubscribe_ended(backend)) {
        destroy_ended(backend);
    } else { /* at a later call, or at disconnect */
        backend->next_end_ns = chassis_os_monotonic_ns() + END_PAUSE_MS * CHASSIS_NS_PER_MS;
    }
}

/* ---- streams ---- */

static void backend_disconnect(struct cat_backend *backend)
{
    cat_nats_close(&backend->storing);
    cat_nats_close(&backend->managing);
    cat_nats_close(&backend->checking);
    destroy_ended(backend);
    pthread_mutex_destroy(&backend->lock);
    pthread_mutex_destroy(&backend->checking_lock);
    free(backend);
}

/* The connections are made when they are needed. */
static int backend_connect(const struct cat_engine_plugin_options *options,
                           struct cat_backend **ret_backend, struct chassis_error *err)
{
    struct cat_backend *backend = chassis_base_zalloc(sizeof *backend);
    pthread_mutex_init(&backend->lock, NULL);
    pthread_mutex_init(&backend->checking_lock, NULL);
    backend->options = options;
    backend->storing.backend = backend->managing.backend = backend->checking.backend = backend;
    *ret_backend = backend;
    return 0;
}

static natsStatus stream_create(struct cat_backend_stream *stream, jsStreamInfo **ret_info)
{
    const char *subjects[] = {stream->subject};
    jsStreamConfig config;
    jsStreamConfig_Init(&config);
    config.Name = stream->name;
    config.Subjects = subjects;
    config.SubjectsLen = 1;
    config.Storage = js_FileStorage;
    unsigned wanted = stream->backend->options->replicas;
    jsErrCode code = 0;
    config.Replicas = wanted != 0 ? wanted : CLUSTER_REPLICAS;
    natsStatus status = js_AddStream(ret_info, stream->backend->managing.js, &config, NULL, &code);
    if (status != NATS_OK && wanted == 0 &&
        (code == JSStreamReplicasNotSupportedErr || code == JSClusterNoPeersErr ||
         code == JSInsufficientResourcesErr)) { /* one server, or fewer than three are up */
        config.Replicas = 1;
        status = js_AddStream(ret_info, stream->backend->managing.js, &config, NULL, NULL);
    }
    return status;
}

/* A configured number holds for old streams too. Without one, a single replica is only named. */
static void check_replicas(struct cat_backend_stream *stream, const jsStreamInfo *info)
{
    const struct cat_engine_plugin_options *o = stream->backend->options;
    if (info->Config->Replicas < (int64_t)o->replicas) {
        char number[16];
        struct chassis_error err = {0};
        snprintf(number, sizeof number, "%u", o->replicas);
        if (cat_nats_configure(&stream->backend->managing, stream->name, "num_replicas", number,
                               &err) != 0) {
            chassis_log_warn(o->log, "a stream has fewer replicas than configured",
                             chassis_f_err(&err));
        }
    } else if (o->replicas == 0 && info->Config->Replicas <= 1 && info->Cluster != NULL &&
               info->Cluster->Name != NULL) {
        chassis_log_warn(
            o->log,
            "a stream has one replica on a cluster, and is unavailable while that server is down: "
            "set catalyst.engines.nats.replicas",
            chassis_f_str("stream", stream->name));
    }
}

static int stream_state(struct cat_backend_stream *stream, bool opening,
                        struct cat_log_state *ret_state, struct chassis_error *err)
{
    jsStreamInfo *info = NULL;
    int rc = cat_nats_ready(&stream->backend->managing, err);
    if (rc != 0) {
        return rc;
    }
    natsStatus status =
        js_GetStreamInfo(&info, stream->backend->managing.js, stream->name, NULL, NULL);
    if (status == NATS_NOT_FOUND && opening) {
        status = stream_create(stream, &info);
    }
    if (status != NATS_OK) {
        return cat_nats_failed(status, err, opening ? "open stream" : "ask for stream",
                               stream->name);
    }
    if (cat_nats_check_leader(info, err) != 0) {
        jsStreamInfo_Destroy(info);
        return err->code;
    }
    if (opening) {
        check_replicas(stream, info);
        stream->window_ms = (uint64_t)info->Config->Duplicates / 1000000;
    }
    const jsStreamState *state = &info->State;
    uint64_t overhead = state->Msgs * (MESSAGE_OVERHEAD + strlen(stream->subject));
    *ret_state = (struct cat_log_state){
        .first = state->FirstSeq != 0 ? state->FirstSeq : state->LastSeq + 1,
        .last = state->LastSeq,
        .readable = state->LastSeq,
        .bytes = state->Bytes > overhead ? state->Bytes - overhead : 0,
        .first_time_ns = state->Msgs != 0 ? state->FirstTime : 0,
        .last_time_ns = state->LastSeq != 0 ? state->LastTime : 0,
    };
    if (state->Msgs == 0) {
        ret_state->first = state->LastSeq + 1;
    }
    jsStreamInfo_Destroy(info);
    return 0;
}

static int backend_bounds(struct cat_backend_stream *stream, struct cat_log_state *ret_state,
                          struct chassis_error *err)
{
    return stream_state(stream, false, ret_state, err);
}

static int backend_open(struct cat_backend *backend, const char *name,
                        struct cat_backend_stream **ret_stream, struct cat_log_state *ret_state,
                        struct chassis_error *err)
{
    struct cat_backend_stream *stream = chassis_base_zalloc(sizeof *stream);
    stream->backend = backend;
    snprintf(stream->name, sizeof stream->name, "draft-%.200s", name);
    for (char *dot; (dot = strchr(stream->name, '.')) != NULL;) {
        *dot = '='; /* JetStream's names have no dots */
    }
    snprintf(stream->subject, sizeof stream->subject, "draft.events.%.200s", stream->name);
    int rc = stream_state(stream, true, ret_state, err);
    if (rc != 0) {
        free(stream);
        return rc;
    }
    *ret_stream = stream;
    return 0;
}

static void cursor_close(struct cat_backend *backend, struct cursor *cursor)
{
    subscription_end(backend, cursor->subscription);
    *cursor = (struct cursor){0};
}

static void backend_close(struct cat_backend_stream *stream)
{
    for (size_t i = 0; i < CURSORS; i++) {
        cursor_close(stream->backend, &stream->cursors[i]);
    }
    free(stream);
}

static int backend_destroy(struct cat_backend_stream *stream, struct chassis_error *err)
{
    int rc = cat_nats_ready(&stream->backend->managing, err);
    natsStatus status =
        rc == 0 ? js_DeleteStream(stream->backend->managing.js, stream->name, NULL, NULL) : NATS_OK;
    if (status != NATS_OK && status != NATS_NOT_FOUND) {
        rc = cat_nats_failed(status, err, "remove stream", stream->name);
    }
    backend_close(stream);
    return rc;
}

static int backend_trim(struct cat_backend_stream *stream, uint64_t through,
                        struct chassis_error *err)
{
    int rc = cat_nats_ready(&stream->backend->managing, err);
    if (rc != 0 || through == 0) {
        return rc;
    }
    jsOptions options;
    jsOptions_Init(&options);
    options.Stream.Purge.Sequence = through + 1;
    natsStatus status = js_PurgeStream(stream->backend->managing.js, stream->name, &options, NULL);
    return status == NATS_OK ? 0 : cat_nats_failed(status, err, "purge stream", stream->name);
}

/* ---- reading ---- */

/* Creates an ordered consumer that starts at a sequence or a time. */
static natsStatus subscribe(struct cat_backend_stream *stream, uint64_t from, int64_t time_ns,
                            natsSubscription **ret_subscription)
{
    jsSubOptions options;
    jsSubOptions_Init(&options);
    options.Stream = stream->name;
    options.Ordered = true;
    if (from != 0) {
        options.Config.DeliverPolicy = js_DeliverByStartSequence;
        options.Config.OptStartSeq = from;
    } else {
        options.Config.DeliverPolicy = js_DeliverByStartTime;
        options.Config.OptStartTime = time_ns;
    }
    return js_SubscribeSync(ret_subscription, stream->backend->managing.js, stream->subject, NULL,
                            &options, NULL);
}

/* The cursor positioned at `from`, or a new one that replaces the least recently used. */
static natsStatus cursor_at(struct cat_backend_stream *stream, uint64_t from,
                            struct cursor **ret_cursor)
{
    struct cursor *oldest = &stream->cursors[0];
    for (size_t i = 0; i < CURSORS; i++) {
        struct cursor *cursor = &stream->cursors[i];
        if (cursor->subscription != NULL && cursor->next == from) {
            cursor->used = ++stream->uses;
            *ret_cursor = cursor;
            return NATS_OK;
        }
        if (cursor->used < oldest->used) {
            oldest = cursor;
        }
    }
    cursor_close(stream->backend, oldest);
    oldest->next = from;
    oldest->used = ++stream->uses;
    *ret_cursor = oldest;
    return subscribe(stream, from, 0, &oldest->subscription);
}

static natsStatus next_event(natsSubscription *subscription, natsMsg **ret_message,
                             struct cat_log_event *ret_event)
{
    natsMsg *message = NULL;
    jsMsgMetaData *meta = NULL;
    natsStatus status = natsSubscription_NextMsg(&message, subscription, NEXT_MS);
    if (status == NATS_OK) {
        status = natsMsg_GetMetaData(&meta, message);
    }
    if (status != NATS_OK) {
        natsMsg_Destroy(message);
        return status;
    }
    *ret_event = (struct cat_log_event){
        .sequence = meta->Sequence.Stream,
        .time_ns = meta->Timestamp,
        .bytes = chassis_view(natsMsg_GetData(message), (size_t)natsMsg_GetDataLength(message)),
    };
    jsMsgMetaData_Destroy(meta);
    *ret_message = message;
    return NATS_OK;
}

/* A subscription waits in vain for the events from `from` on if somebody deleted them. It also
 * does if it was placed on a replica that is behind, so the leader must agree. */
static bool has_nothing(struct cat_backend_stream *stream, natsSubscription *subscription,
                        uint64_t from)
{
    jsConsumerInfo *info = NULL;
    natsSubscription_GetConsumerInfo(&info, subscription, NULL, NULL);
    bool nothing = info != NULL && info->NumPending == 0 && info->Delivered.Consumer == 0;
    jsConsumerInfo_Destroy(info);
    return nothing && cat_nats_ends_before(stream, from);
}

static int backend_read(struct cat_backend_stream *stream, uint64_t from, uint64_t through,
                        int (*each)(void *data, const struct cat_log_event *event), void *data,
                        struct chassis_error *err)
{
    struct cursor *cursor = NULL;
    natsStatus status = cursor_at(stream, from, &cursor);
    bool more = true;
    while (status == NATS_OK && more && cursor->next <= through) {
        struct cat_log_event event;
        natsMsg *message;
        status = next_event(cursor->subscription, &message, &event);
        if (status == NATS_OK) {
            more = each(data, &event) == 0;
            cursor->next = event.sequence + 1;
            natsMsg_Destroy(message);
        }
    }
    if (status == NATS_TIMEOUT && has_nothing(stream, cursor->subscription, cursor->next)) {
        status = NATS_OK;
    }
    if (status != NATS_OK) {
        cursor_close(stream->backend, cursor);
    }
    return status == NATS_OK ? 0 : cat_nats_failed(status, err, "read stream", stream->name);
}

static int backend_at_time(struct cat_backend_stream *stream, int64_t time_ns,
                           uint64_t *ret_sequence, struct chassis_error *err)
{
    struct cat_log_state state = {0};
    int rc = backend_bounds(stream, &state, err);
    if (rc != 0) {
        return rc;
    }
    if (state.first > state.last || time_ns > state.last_time_ns) {
        *ret_sequence = state.last + 1;
        return 0;
    }
    natsSubscription *subscription = NULL;
    natsMsg *message = NULL;
    struct cat_log_event event;
    natsStatus status = subscribe(stream, 0, time_ns > 0 ? time_ns : 1, &subscription);
    if (status == NATS_OK) {
        status = next_event(subscription, &message, &event);
    }
    if (status == NATS_OK) {
        *ret_sequence = event.sequence;
        natsMsg_Destroy(message);
    } else if (status == NATS_TIMEOUT && has_nothing(stream, subscription, state.last)) {
        *ret_sequence = state.last + 1;
        status = NATS_OK;
    }
    subscription_end(stream->backend, subscription);
    return status == NATS_OK ? 0
                             : cat_nats_failed(status, err, "find a time in stream", stream->name);
}

static const struct cat_backend_ops ops = {
    .name = "nats",
    .connect = backend_connect,
    .disconnect = backend_disconnect,
    .open = backend_open,
    .close = backend_close,
    .destroy = backend_destroy,
    .bounds = backend_bounds,
    .measure = backend_bounds,
    .read = backend_read,
    .at_time = backend_at_time,
    .trim = backend_trim,
    .ping = cat_nats_ping,
    .get_claim = cat_nats_get_claim,
    .set_claim = cat_nats_set_claim,
    .prepare = cat_nats_prepare,
    .store = cat_nats_store,
};

int cat_engine_plugin_open(const struct cat_engine_plugin_options *options,
                           struct cat_log_engine **ret_engine, struct chassis_error *err)
{
    return cat_remote_open(&ops, options, ret_engine, err);
}
