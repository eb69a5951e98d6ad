#include "fixture.h"

struct fixture f;
struct chassis_error change_err;
static unsigned turns;

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(f.clock) + f.ahead_ns;
}

void fixture_call(void (*fn)(void *data), void *data)
{
    chassis_sim_call(f.rig.options.owner, fn, data);
}

void fixture_run_ms(uint64_t ms)
{
    rig_run(&f.rig, ms * CHASSIS_NS_PER_MS);
}

int fixture_open(void)
{
    f.rig.options.sync_interval_ms = 100;
    f.rig.options.live_percent = 50;
    int rc = rig_open(&f.rig);
    if (rc < 0) {
        return rc;
    }
    f.clock = chassis_sim_clock(f.rig.host);
    const struct cat_broker_options before = f.options;
    f.options = (struct cat_broker_options){
        .journal = f.rig.journal,
        .loop = f.rig.options.owner,
        .workers = chassis_sim_executor(f.rig.host, "worker", 100000),
        .log = f.rig.options.log,
        .wall_ns = wall_ns,
        .publish_bytes_max = before.publish_bytes_max,
        .dedupe_events_max = before.dedupe_events_max,
        .engine = before.engine,
        .standby = before.standby,
    };
    f.broker = NULL;
    rig_enter(&f.rig);
    f.rc = cat_broker_open(&f.options, &f.broker, &f.rig.err);
    rig_leave(&f.rig);
    return f.rc;
}

int fixture_try_begin(uint64_t seed, uint64_t segment_bytes)
{
    memset(&f, 0, sizeof f);
    turns = 0;
    rig_init(&f.rig, seed, segment_bytes);
    return fixture_open();
}

void fixture_begin(uint64_t seed, uint64_t segment_bytes)
{
    assert_int_equal(fixture_try_begin(seed, segment_bytes), 0);
}

void fixture_end(void)
{
    rig_kill(&f.rig, false);
    cat_broker_abandon(f.broker);
    chassis_sim_free(f.rig.sim);
}

static void crash_and_open(bool power)
{
    rig_kill(&f.rig, power);
    cat_broker_abandon(f.broker);
    assert_no_error(fixture_open(), &f.rig.err);
}

void fixture_kill(void)
{
    crash_and_open(false);
}

void fixture_reopen(bool crash)
{
    if (crash) {
        crash_and_open(true);
        return;
    }
    bool closed = false;
    rig_enter(&f.rig);
    cat_broker_close(f.broker, rig_set_flag, &closed);
    rig_leave(&f.rig);
    assert_true(rig_wait(&f.rig, &closed, 60));
    rig_close(&f.rig);
    assert_no_error(fixture_open(), &f.rig.err);
}

/* ---- publishing ---- */

static void on_done(struct cat_publish *publish)
{
    struct post *post = chassis_container_of(publish, struct post, publish);
    assert_false(post->done);
    post->done = true;
    post->turn = ++turns;
}

static void on_refused(struct cat_publish *publish, uint32_t event, const char *text)
{
    struct post *post = chassis_container_of(publish, struct post, publish);
    assert_false(post->done);
    snprintf(post->why[event], sizeof post->why[event], "%s", text);
}

struct post *post_new(const char *stream)
{
    struct post *post = malloc(sizeof *post);
    memset(post, 0, offsetof(struct post, events));
    snprintf(post->stream, sizeof post->stream, "%s", stream);
    post->publish.stream = V(post->stream);
    post->publish.events = post->events;
    post->publish.refused = on_refused;
    post->publish.done = on_done;
    return post;
}

void post_free(struct post *post)
{
    for (uint32_t i = 0; i < post->publish.n_events; i++) {
        chassis_buf_fini(&post->bytes[i]);
    }
    free(post);
}

uint32_t post_grow(struct post *post)
{
    uint32_t i = post->publish.n_events++;
    assert_true(i < EVENTS_MAX);
    memset(&post->events[i], 0, sizeof post->events[i]);
    post->bytes[i] = (struct chassis_buf){0};
    post->why[i][0] = '\0';
    return i;
}

void post_add(struct post *post, const char *id, const char *type,
              const struct cat_attribute *attributes, size_t n)
{
    uint32_t i = post_grow(post);
    struct cat_event_parts parts = {
        .id = V(id),
        .source = V("/test"),
        .type = V(type != NULL ? type : "a.b"),
        .attributes = attributes,
        .attribute_count = n,
        .data_kind = CAT_DATA_TEXT,
        .data = V("data"),
    };
    cat_event_build(&parts, &post->bytes[i]);
    struct chassis_error err = {0};
    assert_no_error(
        cat_event_parse(chassis_buf_view(&post->bytes[i]), &post->events[i].event, &err), &err);
}

const char *id_of(unsigned number)
{
    static char id[16];
    snprintf(id, sizeof id, "%u", number);
    return id;
}

void post_send(struct post *post)
{
    rig_enter(&f.rig);
    cat_publish(f.broker, &post->publish);
    rig_leave(&f.rig);
}

void post_wait(struct post *post)
{
    assert_true(rig_wait(&f.rig, &post->done, 10));
}

struct outcome post_finish(struct post *post)
{
    post_send(post);
    post_wait(post);
    int rc = post->publish.status != 0 ? post->publish.status : post->events[0].status;
    struct outcome first = {rc, post->events[0].sequence, post->events[0].duplicate};
    post_free(post);
    return first;
}

struct outcome post_one(const char *stream, const char *id)
{
    struct post *post = post_new(stream);
    post_add(post, id, NULL, NULL, 0);
    return post_finish(post);
}

void post_type(const char *id, const char *type)
{
    struct post *post = post_new("");
    post_add(post, id, type, NULL, 0);
    assert_int_equal(post_finish(post).status, 0);
}

uint64_t sequence_of(const char *stream, const char *id)
{
    struct outcome stored = post_one(stream, id);
    assert_int_equal(stored.status, 0);
    return stored.sequence;
}

void publish_many(const char *stream, unsigned first, unsigned n, unsigned batch)
{
    for (unsigned i = 0; i < n; i += batch) {
        struct post *post = post_new(stream);
        for (unsigned k = i; k < i + batch && k < n; k++) {
            post_add(post, id_of(first + k), NULL, NULL, 0);
        }
        assert_int_equal(post_finish(post).status, 0);
    }
}

/* ---- reading ---- */

static int seen_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                      const struct cat_event *event)
{
    struct seen *s = data;
    assert_int_equal(s->ended, 0);
    if (s->room == 0) {
        return 1;
    }
    s->room--;
    assert_true(s->n < 4096);
    snprintf(s->ids[s->n], TEXT_MAX, "%.*s", CHASSIS_VIEW_ARG(event->id));
    s->times[s->n] = stored->time_ns;
    s->sequences[s->n++] = stored->sequence;
    return 0;
}

static void seen_pause(void *data, uint64_t next)
{
    struct seen *s = data;
    s->pauses++;
    s->next = next;
}

static void seen_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct seen *s = data;
    s->gaps++;
    s->gap_from = from;
    snprintf(s->gap_stream, sizeof s->gap_stream, "%.*s", CHASSIS_VIEW_ARG(stream));
    s->gap_to = to;
}

static void seen_ended(void *data, int status, const struct chassis_error *err)
{
    struct seen *s = data;
    assert_int_equal(s->ended, 0);
    s->ended = status;
    s->err = *err;
}

struct seen *seen_open(const char *stream, struct cat_start start, unsigned room)
{
    static const struct cat_reader_ops ops = {seen_event, seen_pause, seen_gap, seen_ended};
    struct seen *s = calloc(1, sizeof *s);
    snprintf(s->stream, sizeof s->stream, "%s", stream);
    struct cat_reader_options options = {
        .stream = V(s->stream), .start = start, .ops = &ops, .data = s};
    s->room = room;
    rig_enter(&f.rig);
    assert_no_error(cat_reader_open(f.broker, &options, &s->reader, &s->err), &s->err);
    cat_reader_wake(s->reader);
    rig_leave(&f.rig);
    return s;
}

void seen_more(struct seen *s, unsigned room)
{
    s->room = room;
    rig_enter(&f.rig);
    cat_reader_wake(s->reader);
    rig_leave(&f.rig);
}

void seen_close(struct seen *s)
{
    rig_enter(&f.rig);
    cat_reader_close(s->reader);
    rig_leave(&f.rig);
    free(s);
}

static bool seen_enough(void *data)
{
    struct seen *s = data;
    return s->n >= s->awaited;
}

bool seen_wait(struct seen *s, unsigned n)
{
    s->awaited = n;
    return chassis_sim_run(f.rig.sim, 10 * CHASSIS_NS_PER_S, seen_enough, s) && s->n == n;
}

/* ---- streams ---- */

struct cat_stream_config named(const char *name)
{
    return (struct cat_stream_config){.name = V(name)};
}

struct change {
    uint64_t purged;
    int status;
    bool done;
};

static void on_change(void *data, int status, const struct chassis_error *err)
{
    struct change *c = data;
    assert_false(c->done);
    c->done = true;
    c->status = status;
    if (status != 0) {
        change_err = *err;
    }
}

static void on_purged(void *data, int status, uint64_t purged, const struct chassis_error *err)
{
    ((struct change *)data)->purged = purged;
    on_change(data, status, err);
}

static struct change change_begin(void)
{
    chassis_error_clear(&change_err);
    rig_enter(&f.rig);
    return (struct change){0};
}

static int change_wait(struct change *c)
{
    rig_leave(&f.rig);
    assert_true(rig_wait(&f.rig, &c->done, 10));
    return c->status;
}

int stream_create(const struct cat_stream_config *config)
{
    struct change c = change_begin();
    cat_stream_create(f.broker, config, on_change, &c);
    return change_wait(&c);
}

struct cat_stream_config stream_made(struct cat_stream_config config)
{
    assert_no_error(stream_create(&config), &change_err);
    return config;
}

int stream_update(const struct cat_stream_config *config)
{
    struct change c = change_begin();
    cat_stream_update(f.broker, config, on_change, &c);
    return change_wait(&c);
}

int stream_delete(const char *name)
{
    struct change c = change_begin();
    cat_stream_delete(f.broker, V(name), on_change, &c);
    return change_wait(&c);
}

int stream_purge(const char *name, uint64_t keep_from, uint64_t keep_events, uint64_t *ret_purged)
{
    struct change c = change_begin();
    cat_stream_purge(f.broker, V(name), keep_from, keep_events, on_purged, &c);
    int rc = change_wait(&c);
    if (ret_purged != NULL) {
        *ret_purged = c.purged;
    }
    return rc;
}

int stream_get(const char *name, struct cat_stream_info *ret_info)
{
    rig_enter(&f.rig);
    int rc = cat_stream_get(f.broker, V(name), ret_info, &f.rig.err);
    rig_leave(&f.rig);
    return rc;
}

struct cat_stream_info info_of(const char *name)
{
    struct cat_stream_info info;
    assert_int_equal(stream_get(name, &info), 0);
    return info;
}

/* ---- the backend "far" ---- */

static struct cat_log_ops far_ops;

static int fake_append(struct cat_log *log, struct cat_append *append, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "the far server says no");
}
static void fake_cancel(struct cat_log *log, struct cat_read *read)
{
}
static void fake_close(struct cat_log *log)
{
}
static void fake_open(struct cat_log_engine *engine, const struct cat_log_options *options,
                      void (*opened)(void *data, struct cat_log *log,
                                     const struct chassis_error *err),
                      void *data)
{
    static struct cat_log log = {.ops = &far_ops};
    opened(data, &log, NULL);
}
static int fake_engine(void *data, struct chassis_view name, struct cat_log_engine **ret_engine,
                       struct chassis_error *err)
{
    static const struct cat_log_engine_ops ops = {.open = fake_open};
    static struct cat_log_engine engine = {&ops, "far"};
    *ret_engine = &engine;
    return 0;
}

void fixture_add_far_engine(struct cat_log_ops ops)
{
    far_ops = ops;
    far_ops.append = ops.append != NULL ? ops.append : fake_append;
    far_ops.cancel = fake_cancel;
    far_ops.close = far_ops.destroy = fake_close;
    f.options.engine = fake_engine;
    fixture_reopen(false);
}
