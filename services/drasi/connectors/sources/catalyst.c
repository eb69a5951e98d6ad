/* The source Catalyst, and Debezium on a stream. Its offset is the sequence of the next event.
 * A load of Catalyst folds the events of each subject first, so queries do not see old states again. */
#include "drasi/connectors/catalyst.h"

#include <inttypes.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "drasi/connectors/sources/debezium.h"
#include "drasi/connectors/sources/event.h"
#include "drasi/connectors/sources/outages.h"
#include "drasi/connectors/sources/sites.h"
#include "drasi/connectors/sources/watermark.h"
#include "os/future.h"
#include "rpc/access/guard.h"
#include "runtime/runtime.h"

/* The feed's state is a list of numbers: both ends of the last gap, the hash of the event just
 * below the offset, then the holes in their order.
 * A hole is a sequence below the offset that has not come, such as that of a delayed event. */
enum { GAP_FIRST, GAP_LAST, NEWEST, HOLES, HOLES_MAX = 1000 };

enum { CREDIT = DRS_WRITES_MAX, PROBE_MS = 50 };

struct subject {
    char *id;
    const char *label;
    struct chassis_buf properties; /* an encoded map */
    int64_t time_ns;
};

struct source {
    struct drs_feed feed;
    struct drs_watermark watermark;
    struct drs_remote remote;
    char *stream, *label;
    struct drs_event_settings settings;
    void *subjects; /* during a load: a tree of tsearch */
    uint64_t credit_due;
    uint64_t received; /* the sequence behind the highest of this subscription */
    uint64_t end;      /* behind the stream's last one, when a watermark was asked for */
    uint64_t probe_ms; /* no probe begins earlier */
    enum { PROBE_NONE, PROBE_OPEN, PROBE_FOUND, PROBE_EMPTY } probe;
    bool has_envelopes;
    uint64_t checked_ms; /* when the snapshots were; monotonic */
    struct drs_debezium debezium;
    struct drs_sites sites;
    struct drs_outages outages;
};

static int compare(const void *a, const void *b)
{
    return strcmp(((const struct subject *)a)->id, ((const struct subject *)b)->id);
}

static void remove_subject(struct source *s, struct subject *subject)
{
    tdelete(subject, &s->subjects, compare);
    chassis_buf_fini(&subject->properties);
    free(subject->id);
    free(subject);
}

static struct drs_map properties_of(const struct subject *subject, struct chassis_arena *arena)
{
    struct chassis_reader in = chassis_reader(chassis_buf_view(&subject->properties));
    struct drs_value value = drs_value_decode(&in, NULL, arena);
    return value.type == DRS_MAP ? value.map : (struct drs_map){0};
}

/* Sets the change's `problem` if the element would be too large. */
static void fold(struct source *s, struct drs_feed_change *change, struct chassis_arena *arena)
{
    struct subject key = {.id = drs_unconst(change->id.data)};
    struct subject **found = tfind(&key, &s->subjects, compare), *subject = found ? *found : &key;
    struct drs_element before = {.id = change->id, .properties = properties_of(subject, arena)};
    struct drs_element news = {.id = change->id, .properties = change->properties};
    struct drs_change after = {DRS_INSERT, drs_element_merge(&before, &news, arena), 0};
    struct chassis_error err = {0};
    if (drs_change_validate(&after, &err) != 0) {
        change->problem = chassis_arena_strdup(arena, err.text);
        return;
    }
    if (found == NULL) {
        subject = chassis_base_zalloc(sizeof *subject);
        subject->id = chassis_base_strdup(key.id);
        void *node = tsearch(subject, &s->subjects, compare);
        CHASSIS_ASSERT(node != NULL);
    }
    struct chassis_buf encoded = {0};
    drs_value_encode(drs_map_value(after.element.properties), &encoded);
    chassis_buf_fini(&subject->properties);
    subject->properties = encoded;
    subject->time_ns = change->time_ns;
    subject->label = change->label;
    if (change->op == DRS_DELETE) {
        remove_subject(s, subject);
    }
}

/* Empties the tree. It adds the subjects to the feed while `rc` is 0. */
static int drain(struct source *s, int rc, struct chassis_error *err)
{
    while (s->subjects != NULL) {
        struct subject *subject = *(struct subject **)s->subjects;
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        struct drs_feed_change change = {.op = DRS_INSERT,
                                         .label = subject->label,
                                         .id = chassis_view_str(subject->id),
                                         .properties = properties_of(subject, &arena),
                                         .time_ns = subject->time_ns};
        rc = rc == 0 ? drs_feed_add(&s->feed, &change, err) : rc;
        chassis_arena_fini(&arena);
        remove_subject(s, subject);
    }
    return rc;
}

static struct drs_map attributes_of(const drs_cloud_event *event, struct chassis_arena *arena)
{
    static const char *const names[] = {DRS_ENVELOPE_ATTRIBUTES};
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, sizeof names / sizeof names[0]);
    size_t n = 0;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        entries[n].key = chassis_view_str(names[i]);
        entries[n].value = drs_text(chassis_view_str(drs_catalyst_attribute(event, names[i])));
        n += entries[n].value.text.len != 0;
    }
    return drs_map_make(entries, n);
}

static size_t state_count(const struct source *s)
{
    return s->feed.state.len / 8;
}

static uint64_t state_at(const struct source *s, size_t i)
{
    return chassis_get_le64(s->feed.state.data + 8 * i);
}

static void set_gap(struct source *s, uint64_t first, uint64_t last)
{
    chassis_put_le64(s->feed.state.data + sizeof(uint64_t) * GAP_FIRST, first);
    chassis_put_le64(s->feed.state.data + sizeof(uint64_t) * GAP_LAST, last);
}

/* Forgets the holes from `first` to `last`. */
static void close_holes(struct source *s, uint64_t first, uint64_t last)
{
    size_t n = state_count(s), kept = HOLES;
    for (size_t i = HOLES; i < n; i++) {
        if (state_at(s, i) < first || state_at(s, i) > last) {
            chassis_put_le64(s->feed.state.data + 8 * kept++, state_at(s, i));
        }
    }
    s->feed.state.len = 8 * kept;
}

static bool is_new(const struct source *s, uint64_t sequence)
{
    bool found = sequence >= s->feed.read.offset;
    for (size_t i = HOLES; !found && i < state_count(s); i++) {
        found = state_at(s, i) == sequence;
    }
    return found;
}

/* Source and id identify an event. */
static uint64_t hash_of(const drs_cloud_event *event)
{
    return 31 * chassis_fnv1a(event->source, strlen(event->source)) +
           chassis_fnv1a(event->id, strlen(event->id));
}

static void mark_read(struct source *s, uint64_t sequence, const drs_cloud_event *event)
{
    if (sequence < s->feed.read.offset) {
        close_holes(s, sequence, sequence);
        return;
    }
    for (uint64_t n = MIN(sequence - s->feed.read.offset, HOLES_MAX); n > 0; n--) {
        chassis_buf_append_le64(&s->feed.state, sequence - n);
    }
    if (state_count(s) > HOLES + HOLES_MAX) {
        close_holes(s, 0, state_at(s, state_count(s) - HOLES_MAX - 1));
    }
    chassis_put_le64(s->feed.state.data + sizeof(uint64_t) * NEWEST, hash_of(event));
    s->feed.read.offset = sequence + 1;
}

/* Also one that was replayed into a stream of dead letters. */
static bool is_dead_change(const drs_cloud_event *event)
{
    return access_is_change_type(chassis_view_str(event->type)) &&
           (drs_catalyst_attribute(event, "deadstream")[0] != '\0' ||
            drs_catalyst_attribute(event, "deadreplay")[0] != '\0');
}

/* The first such event of a source. Reactions that were let in under enforced rules were checked by
 * the stream's name, so the source cannot begin to need more then. */
static int admit_dead_change(struct source *s, struct drs_feed_change *change,
                             struct chassis_error *err)
{
    struct chassis_server *server = chassis_runtime_server(s->feed.connector->options->chassis);
    if (access_guard_mode(server) != ACCESS_ON) {
        return drs_feed_mark(&s->feed, err);
    }
    int rc = access_guard_has_changes(server, chassis_view_str(s->stream), err);
    if (rc == 0) {
        change->id = chassis_view(NULL, 0); /* the warning would show the record's key */
        change->problem = "under access rules, dead letters of Blueprint's changes are taken only "
                          "from a stream with a name like 'blueprint.NAME.dead'";
    }
    return rc < 0 ? rc : 0;
}

/* Ends the warning of a gap when snapshots make up for it. A load does not know all tables yet. */
static int close_gap(struct source *s, const struct drs_feed_change *change,
                     struct chassis_error *err)
{
    if (s->feed.loading || state_at(s, GAP_LAST) == 0) {
        return 0;
    }
    int rc = drs_debezium_check_gap(&s->debezium, change, err);
    if (rc > 0) {
        set_gap(s, 0, 0);
        drs_connector_report_gap(s->feed.connector, "");
    }
    return MIN(rc, 0);
}

/* A stream has one order. So queries need not wait for a snapshot that a streamed change of any table
 * has overtaken. `take` does the same behind the last row of all tables. */
static int add_envelope(struct source *s, struct drs_feed_change change,
                        struct chassis_arena *arena, struct chassis_error *err)
{
    const struct drs_envelope_facts *facts = &s->debezium.last;
    if (facts->snapshot == DRS_SNAPSHOT_NONE && change.problem == NULL) {
        CHASSIS_TRY(drs_snapshots_pause(&s->debezium.snapshots, err));
    }
    s->debezium.lacks.has_history = s->feed.loading && state_at(s, GAP_LAST) == 0;
    CHASSIS_TRY(close_gap(s, &change, err));
    return drs_debezium_add(&s->debezium, change, true, arena, err);
}

static void check_snapshots(void *data)
{
    struct source *s = data;
    struct chassis_error err = {0};
    uint64_t now_ms = drs_connector_now_ms();
    if (s->remote.ended ||
        now_ms < s->checked_ms + s->feed.connector->options->sources_timeout_ms) {
        return;
    }
    s->checked_ms = now_ms;
    int rc = drs_snapshots_check(&s->debezium.snapshots, &err);
    if (rc == 0) {
        rc = drs_feed_commit(&s->feed, false, &err);
    }
    if (rc != 0) {
        drs_remote_end(&s->remote, rc, err.text);
    }
}

static int take(struct source *s, const EVENTS(Delivery) * delivery, struct chassis_error *err)
{
    struct drs_feed_change change = {.op = DRS_UPDATE,
                                     .label = s->label,
                                     .partial = true,
                                     .time_ns = (int64_t)delivery->time_ns};
    bool wanted = true;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (s->has_envelopes) {
        struct drs_envelope envelope = {.value = drs_event_data(delivery->event),
                                        .attributes = attributes_of(delivery->event, &arena),
                                        .time_ns = change.time_ns};
        wanted = drs_debezium_read(&s->debezium, &envelope, &arena, &change);
        wanted &= !drs_debezium_skip_repeat(&s->debezium, &change,
                                            delivery->sequence == s->feed.read.offset);
    } else if (strcmp(delivery->event->type, "draft.execution.gap") == 0) {
        wanted = false;
        if (!s->feed.loading) { /* a load takes the stream as it is */
            drs_connector_warn(s->feed.connector,
                               "Draco has not published some changes, as after a restore");
        }
    } else if ((wanted = drs_event_read(&s->settings, delivery->event, &arena, &change))) {
        drs_sites_apply(&s->sites, s->feed.connector,
                        drs_catalyst_attribute(delivery->event, "site"), &change, &arena);
    }
    change.logged_ns = (int64_t)delivery->time_ns;
    drs_watermark_check_time(&s->watermark, &change);
    int rc = !s->feed.has_changes && is_dead_change(delivery->event)
                 ? admit_dead_change(s, &change, err)
                 : 0;
    if (rc == 0 && s->has_envelopes) {
        rc = drs_debezium_note_table(&s->debezium, &change, err);
    }
    if (rc != 0) {
        chassis_arena_fini(&arena);
        return rc;
    }
    if (wanted && s->feed.loading && !s->has_envelopes && change.problem == NULL) {
        fold(s, &change, &arena);
        wanted = change.problem != NULL;
    }
    if (wanted) {
        rc = s->has_envelopes ? add_envelope(s, change, &arena, err)
                              : drs_feed_add(&s->feed, &change, err);
    }
    mark_read(s, delivery->sequence, delivery->event);
    drs_feed_end_set(&s->feed);
    chassis_arena_fini(&arena);
    const struct drs_envelope_facts *facts = &s->debezium.last;
    bool ends_tables = facts->snapshot == DRS_SNAPSHOT_LAST && facts->is_outermost;
    return rc == 0 && ends_tables ? drs_snapshots_pause(&s->debezium.snapshots, err) : rc;
}

static void warn_of_gap(struct source *s)
{
    char text[CHASSIS_ERROR_TEXT_MAX] = "";
    if (state_at(s, GAP_LAST) != 0) {
        snprintf(text, sizeof text,
                 "stream '%s' dropped the events %" PRIu64 " to %" PRIu64 " unread%s", s->stream,
                 state_at(s, GAP_FIRST), state_at(s, GAP_LAST),
                 s->has_envelopes ? DRS_DEBEZIUM_GAP_ADVICE " for all tables" : "");
    }
    drs_connector_report_gap(s->feed.connector, text);
}

/* What lies below `offset` was read before, except for the hole where the gap begins. */
static void note_gap(struct source *s, const EVENTS(Gap) * gap, uint64_t offset)
{
    uint64_t first = gap->from_sequence, last = gap->to_sequence - 1;
    set_gap(s, last < offset ? first : MAX(first, offset), last < offset ? first : last);
    close_holes(s, first, last);
    drs_debezium_note_gap(&s->debezium);
    s->feed.read.offset = MAX(s->feed.read.offset, last + 1);
    drs_feed_end_set(&s->feed);
    warn_of_gap(s);
}

/* Catalyst ends a batch where the credit ends. If each batch were given back by itself, batches would
 * split and never join again, until each event has a command of its own. */
static void return_credit(struct source *s, struct chassis_client_stream *stream, size_t used)
{
    EVENTS(SubscribeRequest) more = EVENTS_INIT(SUBSCRIBE_REQUEST);
    s->credit_due += used;
    more.credit = s->credit_due;
    if (s->credit_due >= CREDIT / 2 && chassis_stream_send(stream, &more) == 0) {
        s->credit_due = 0;
    }
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    const EVENTS(SubscribeResponse) *response = message;
    struct source *s = data;
    struct chassis_error err = {0};
    int rc = 0;
    if (s->remote.ended) {
        return;
    }
    if (response->gap != NULL && response->gap->to_sequence < response->gap->from_sequence) {
        rc = chassis_error_set(&err, CHASSIS_OUT_OF_RANGE, "its newest events are gone");
    } else if (!s->feed.loading && response->n_deliveries != 0) {
        rc = drs_outages_poll(&s->outages, &err);
    }
    uint64_t offset = s->feed.read.offset;
    for (size_t i = 0; rc == 0 && i < response->n_deliveries; i++) {
        const EVENTS(Delivery) *delivery = response->deliveries[i];
        rc = delivery->event != NULL && is_new(s, delivery->sequence) ? take(s, delivery, &err) : 0;
        s->received = MAX(s->received, delivery->sequence + 1);
    }
    if (rc == 0 && response->gap != NULL) {
        note_gap(s, response->gap, offset);
    }
    if (rc == 0 && response->n_deliveries != 0) {
        return_credit(s, stream, response->n_deliveries);
        rc = drs_feed_commit(&s->feed, !s->feed.loading, &err);
        s->probe_ms = drs_connector_now_ms() + PROBE_MS;
    }
    if (rc != 0) {
        drs_remote_end(&s->remote, rc, err.text);
    }
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    drs_remote_end(&((struct source *)data)->remote, status->code, status->text);
}

static void subscribe(void *data)
{
    static const struct chassis_stream_handlers handlers = {on_message, NULL, on_closed};
    struct source *s = data;
    struct chassis_client_stream *stream;
    struct chassis_error err = {0};
    EVENTS(SubscribeRequest) request = EVENTS_INIT(SUBSCRIBE_REQUEST);
    EVENTS(Start) start = EVENTS_INIT(START);
    start.at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
    start.sequence = state_count(s) > HOLES ? state_at(s, HOLES) : s->feed.read.offset;
    request.stream = s->stream;
    request.start = &start;
    request.batch_max = DRS_WRITES_MAX;
    request.credit = CREDIT;
    request.until_end = s->feed.loading;
    s->received = start.sequence;
    s->credit_due = 0;
    s->remote.ended = false;
    if (chassis_stream_open(s->remote.client, &events_event_service_subscribe_method, NULL,
                            &handlers, s, &stream, &err) == 0) {
        chassis_stream_send(stream, &request);
    } else {
        drs_remote_end(&s->remote, err.code, err.text);
    }
}

static int ask_end(void *data, struct chassis_error *err)
{
    struct source *s = data;
    EVENTS(Stream) stream = {0};
    if (s->watermark.asking_ms < s->feed.resumed_ms + s->feed.grace_ms &&
        chassis_consensus_version(s->feed.connector->consensus) < DRS_ENGINE_READINGS) {
        return 0; /* such a cluster ignores a watermark within the grace period */
    }
    int rc = drs_catalyst_stream(&s->remote, s->stream, false, &stream, err);
    s->end = stream.last_sequence + 1;
    if (rc == 0) {
        rc = drs_outages_check(&s->outages, &stream, err);
    }
    return rc == 0 ? 1 : rc;
}

static void on_probe_message(struct chassis_client_stream *stream, const void *message,
                             struct chassis_view encoded, void *data)
{
    if (((const EVENTS(SubscribeResponse) *)message)->n_deliveries != 0) {
        ((struct source *)data)->probe = PROBE_FOUND;
        chassis_stream_cancel(stream);
    }
}

static void on_probe_closed(struct chassis_client_stream *stream,
                            const struct chassis_reply *status, void *data)
{
    struct source *s = data;
    s->probe = s->probe == PROBE_OPEN && status->code == 0 ? PROBE_EMPTY : PROBE_NONE;
    s->probe_ms = drs_connector_now_ms() + PROBE_MS;
}

/* Events that are delayed or have expired do not come. A second subscription shows whether the rest
 * of the stream has any others. */
static int probe(struct source *s, struct chassis_error *err)
{
    static const struct chassis_stream_handlers handlers = {on_probe_message, NULL,
                                                            on_probe_closed};
    struct chassis_client_stream *stream;
    EVENTS(SubscribeRequest) request = EVENTS_INIT(SUBSCRIBE_REQUEST);
    EVENTS(Start) start = EVENTS_INIT(START);
    start.at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
    start.sequence = s->received;
    request.stream = s->stream;
    request.start = &start;
    request.credit = 1;
    request.until_end = true;
    int rc = chassis_stream_open(s->remote.client, &events_event_service_subscribe_method, NULL,
                                 &handlers, s, &stream, err);
    if (rc == 0) {
        s->probe = PROBE_OPEN;
        chassis_stream_send(stream, &request);
    }
    return rc;
}

/* It waits for an open probe, whose answer must not count for the next question. */
static int is_read(void *data, struct chassis_error *err)
{
    struct source *s = data;
    if (s->remote.ended || s->probe == PROBE_OPEN || s->probe == PROBE_FOUND) {
        return 0;
    }
    if (s->received >= s->end || s->probe == PROBE_EMPTY) {
        s->probe = PROBE_NONE;
        return 1;
    }
    return drs_connector_now_ms() >= s->probe_ms ? probe(s, err) : 0;
}

/* Returns when the subscription has ended. */
static int follow(struct source *s, struct chassis_error *err)
{
    static const struct drs_log_ops log_ops = {ask_end, is_read, NULL};
    s->watermark = (struct drs_watermark){&s->feed, &log_ops, .data = s, .checks_times = true};
    s->watermark.tick = s->has_envelopes ? check_snapshots : NULL;
    s->checked_ms = drs_connector_now_ms();
    s->feed.ordered = true;
    chassis_os_call(s->remote.executor, subscribe, s);
    int rc = drs_watermark_wait(&s->watermark, &s->remote, err);
    if (rc == 0 && !s->feed.loading) {
        rc = chassis_error_set(err, CHASSIS_UNAVAILABLE, "Catalyst has ended the subscription");
    }
    if (rc != 0) {
        chassis_error_wrap(err, "read stream '%s'", s->stream);
    }
    return rc;
}

/* A stream that has lost its newest events gives their sequences to others. Returns 1 then. */
static int was_rewound(struct source *s, const EVENTS(Stream) * stream, struct chassis_error *err)
{
    EVENTS(ReadRequest) request = EVENTS_INIT(READ_REQUEST);
    EVENTS(Start) start = EVENTS_INIT(START);
    void *message;
    if (s->feed.read.offset > stream->last_sequence + 1) {
        return 1;
    }
    if (s->feed.read.offset <= stream->first_sequence) {
        return 0;
    }
    start.at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
    start.sequence = s->feed.read.offset - 1;
    request.stream = s->stream;
    request.start = &start;
    request.limit = 1;
    int rc =
        drs_remote_call(&s->remote, &events_event_service_read_method, &request, &message, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "read stream '%s'", s->stream);
    }
    const EVENTS(ReadResponse) *response = message;
    const EVENTS(Delivery) *found = response->n_deliveries != 0 ? response->deliveries[0] : NULL;
    return found != NULL && found->sequence == start.sequence && found->event != NULL &&
           hash_of(found->event) != state_at(s, NEWEST);
}

static int run(struct source *s, const EVENTS(Stream) * stream, struct chassis_error *err)
{
    struct drs_connector *c = s->remote.connector;
    struct chassis_buf origin = {0};
    CHASSIS_TRY(drs_outages_open(&s->outages, c, stream, &s->feed, err));
    chassis_buf_printf(&origin, "%s %" PRIu64 " %s%s", s->stream, stream->created_time_ns, s->label,
                       s->sites.separate ? " by site" : "");
    drs_event_settings_print(&s->settings, &origin);
    int rc = drs_feed_open(&s->feed, c, (const char *)origin.data, err);
    chassis_buf_fini(&origin);
    s->settings.has_decimals = drs_feed_can_hold(&s->feed);
    rc = rc == 0 && s->feed.loaded ? was_rewound(s, stream, err) : rc;
    if (rc == 0 && s->has_envelopes) {
        rc = drs_debezium_resume(&s->debezium, err);
    }
    if (rc == 1 || (rc == 0 && !s->feed.loaded)) {
        chassis_buf_clear(&s->feed.state);
        chassis_buf_append(&s->feed.state, (uint64_t[HOLES]){0}, sizeof(uint64_t[HOLES]));
        set_gap(s, 1, s->has_envelopes ? MAX(stream->first_sequence, 1) - 1 : 0);
        rc = drs_feed_begin_load(&s->feed, err);
        s->feed.read.offset = stream->first_sequence;
        rc = rc == 0 ? follow(s, err) : rc;
        rc = rc == 0 ? drain(s, 0, err) : rc;
        rc = rc == 0 ? drs_feed_end_load(&s->feed, err) : rc;
    }
    if (rc != 0) {
        return rc;
    }
    warn_of_gap(s);
    drs_connector_report(c, NULL);
    return follow(s, err);
}

int drs_catalyst_source(struct drs_connector *c, struct chassis_error *err)
{
    struct source s = {.stream = drs_property(c, "stream"), .label = drs_property(c, "label")};
    EVENTS(Stream) stream;
    s.has_envelopes = strcmp(c->spec.kind, "Debezium") == 0;
    s.settings = drs_event_settings_of(c);
    s.feed.dated = !s.has_envelopes;
    s.sites.separate = drs_is_true(drs_value_get(c->properties, "bySite"));
    if (s.has_envelopes) {
        drs_debezium_init(&s.debezium, c, &s.feed);
        s.label = s.debezium.origin;
    }
    int rc = drs_catalyst_open(&s.remote, c, true, err);
    rc = rc == 0 ? drs_catalyst_stream(&s.remote, s.stream, false, &stream, err) : rc;
    rc = rc == 0 ? run(&s, &stream, err) : rc;
    drs_remote_close(&s.remote);
    drs_outages_close(&s.outages);
    drain(&s, rc, err);
    drs_feed_close(&s.feed);
    drs_debezium_fini(&s.debezium);
    return rc;
}
