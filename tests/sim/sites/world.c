/* Machines, and what their users do. */
#include "world.h"

#include "base/assert.h"

#define DIRECTORY "d/j"

struct world w;

struct produced {
    struct cat_publish publish;
    struct cat_publish_event event;
    struct chassis_list link;
    struct chassis_buf bytes;
    int *status;
};

void wrong(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    if (w.wrong[0] == '\0') {
        vsnprintf(w.wrong, sizeof w.wrong, format, args);
    }
    va_end(args);
}

static uint64_t wake_ns;

static bool is_due(void *data)
{
    return w.writes != *(uint64_t *)data || chassis_sim_now_ns(w.sim) >= wake_ns;
}

void world_run(uint64_t ns)
{
    uint64_t end_ns = chassis_sim_now_ns(w.sim) + ns;
    while (chassis_sim_now_ns(w.sim) < end_ns) {
        wake_ns = cables_advance();
        wake_ns = wake_ns < end_ns ? wake_ns : end_ns;
        uint64_t now_ns = chassis_sim_now_ns(w.sim);
        uint64_t writes = w.writes;
        chassis_sim_run(w.sim, wake_ns > now_ns ? wake_ns - now_ns : 1, is_due, &writes);
    }
}

/* ---- the owner of the links ---- */

static int admit(void *data, const char *identity, char ret_site[CAT_LINK_NAME_MAX + 1],
                 struct chassis_error *err)
{
    snprintf(ret_site, CAT_LINK_NAME_MAX + 1, "%s", identity);
    return w.refuses ? chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "no such site") : 0;
}

static void routes(void *data, const char *site, struct cat_link_routes *ret_routes)
{
    *ret_routes = w.routes;
}

static void on_up(void *data, const char *peer)
{
    struct machine *m = data;
    m->ups++;
    if (m == &w.centre && w.records.len != 0) {
        cat_links_send(m->links, peer, CAT_LINK_RECORDS, chassis_buf_view(&w.records), NULL);
    }
}

static void on_down(void *data, const char *peer, const char *why)
{
    ((struct machine *)data)->downs++;
}

static void on_message(void *data, const char *peer, enum cat_link_kind kind,
                       struct chassis_view bytes)
{
    struct machine *m = data;
    m->messages[kind]++;
    chassis_buf_clear(&m->message);
    chassis_buf_append_view(&m->message, bytes);
    if (kind == CAT_LINK_RECORDS && !chassis_view_eq(bytes, chassis_buf_view(&w.records))) {
        wrong("%s got other records than were sent", m->name);
    }
}

static void on_twice(void *data, const char *site, const char *address)
{
    ((struct machine *)data)->twice++;
}

static void on_tunnel(void *data, struct cat_tunnel *tunnel, const char *target)
{
    if (w.accepted != NULL) {
        *w.accepted = tunnel;
    } else {
        cat_tunnel_close(tunnel, "no such target");
    }
}

/* ---- machines ---- */

static int64_t wall_ns(void *data)
{
    struct machine *m = data;
    return chassis_wall_ns(chassis_sim_clock(m->host)) + m->ahead_ns;
}

static int open_broker(struct machine *m, struct chassis_error *err)
{
    static const struct cat_links_ops ops = {.admit = admit,
                                             .routes = routes,
                                             .up = on_up,
                                             .down = on_down,
                                             .message = on_message,
                                             .twice = on_twice,
                                             .tunnel = on_tunnel};
    const struct cat_broker_options broker = {.journal = m->journal,
                                              .loop = m->loop,
                                              .workers =
                                                  chassis_sim_executor(m->host, "worker", 200000),
                                              .log = chassis_log_module("catalyst"),
                                              .wall_ns = wall_ns,
                                              .wall_data = m};
    int rc = cat_broker_open(&broker, &m->broker, err);
    if (rc != 0) {
        return rc;
    }
    snprintf(m->boot_id, sizeof m->boot_id, "%u", m->boots);
    const struct cat_links_options links = {.centre = m == &w.centre,
                                            .broker = m->broker,
                                            .loop = m->loop,
                                            .log = chassis_log_module("catalyst.sites"),
                                            .ops = &ops,
                                            .data = m,
                                            .site = m->identity,
                                            .boot_id = m->boot_id,
                                            .trusts_clock = m->trusts_clock,
                                            .first_routes = &w.routes,
                                            .memory_max = w.memory_max,
                                            .seed = chassis_prng_next(chassis_sim_prng(w.sim)) | 1,
                                            .planted = w.planted};
    return cat_links_open(&links, &m->links, err);
}

void machine_start(struct machine *m)
{
    struct chassis_error err = {0};
    m->loop = chassis_sim_executor(m->host, "loop", 0);
    const struct chassis_journal_options options = {
        .disk = chassis_sim_disk(m->host),
        .directory = DIRECTORY,
        .owner = m->loop,
        .writer = chassis_sim_executor(m->host, "journal", 2 * MS),
        .preparer = chassis_sim_executor(m->host, "prepare", 500000),
        .log = chassis_log_module("journal"),
        .segment_bytes = w.segment_bytes,
        .reserve_bytes = 4 * w.segment_bytes,
        .sync_interval_ms = 100,
        .cache_bytes_per_stream = 8 << 10,
        .live_percent = 50,
    };
    int rc = chassis_journal_open(&options, &m->journal, &err);
    if (rc == 0) {
        chassis_sim_enter(m->loop);
        rc = open_broker(m, &err);
        chassis_sim_leave(m->loop);
    }
    if (rc != 0) {
        CHASSIS_PANIC("%s does not start: %s", m->name, err.text);
    }
    m->dial_ns = 0;
}

static void produced_free(struct produced *p)
{
    chassis_list_remove(&p->link);
    chassis_buf_fini(&p->bytes);
    free(p);
}

void machine_crash(struct machine *m, bool power)
{
    chassis_sim_host_crash(m->host, power);
    m->boots += power ? 1 : 0;
    chassis_journal_abandon(m->journal);
    cat_links_abandon(m->links);
    cat_broker_abandon(m->broker);
    m->links = NULL;
    chassis_list_foreach_safe (link, &m->publishes) {
        produced_free(chassis_list_entry(link, struct produced, link));
    }
    cables_forget(m);
}

static void on_journal_closed(void *data)
{
    ((struct machine *)data)->journal = NULL;
}

static void on_broker_closed(void *data)
{
    chassis_journal_close(((struct machine *)data)->journal, on_journal_closed, data);
}

static void on_links_closed(void *data)
{
    cat_broker_close(((struct machine *)data)->broker, on_broker_closed, data);
}

void machine_stop(struct machine *m)
{
    struct cat_links *links = m->links;
    m->links = NULL;
    chassis_sim_enter(m->loop);
    cat_links_close(links, on_links_closed, m);
    chassis_sim_leave(m->loop);
    world_wait(m->journal == NULL, MINUTE);
    if (m->journal != NULL) {
        CHASSIS_PANIC("%s does not close", m->name);
    }
    chassis_sim_host_crash(m->host, false);
    cables_forget(m);
}

static int copy_file(const char *name, void *data)
{
    struct machine *m = data;
    CHASSIS_ASSERT(m->n_backup < FILES_MAX);
    char *path = m->backup[m->n_backup].name;
    snprintf(path, sizeof m->backup[0].name, DIRECTORY "/%s", name);
    return chassis_disk_read_file(chassis_sim_disk(m->host), path, SIZE_MAX / 2,
                                  &m->backup[m->n_backup++].bytes, NULL);
}

static void forget_backup(struct machine *m)
{
    while (m->n_backup != 0) {
        chassis_buf_fini(&m->backup[--m->n_backup].bytes);
    }
}

void machine_back_up(struct machine *m)
{
    struct chassis_disk *disk = chassis_sim_disk(m->host);
    forget_backup(m);
    int rc = disk->ops->list(disk, DIRECTORY, copy_file, m);
    CHASSIS_ASSERT(rc == 0);
}

/* Onto a new disk. */
void machine_restore(struct machine *m)
{
    m->host = chassis_sim_host_new(w.sim, m->name);
    struct chassis_disk *disk = chassis_sim_disk(m->host);
    disk->ops->mkdir(disk, "d");
    disk->ops->mkdir(disk, DIRECTORY);
    for (unsigned i = 0; i < m->n_backup; i++) {
        int rc = chassis_disk_replace_file(disk, m->backup[i].name,
                                           chassis_buf_view(&m->backup[i].bytes), NULL);
        CHASSIS_ASSERT(rc == 0);
    }
}

static void machine_init(struct machine *m, const char *name)
{
    snprintf(m->name, sizeof m->name, "%s", name);
    snprintf(m->identity, sizeof m->identity, "%s", name);
    m->host = chassis_sim_host_new(w.sim, m->name);
    chassis_list_init(&m->publishes);
}

static void machine_fini(struct machine *m)
{
    if (m->links != NULL) {
        machine_crash(m, false);
    }
    forget_backup(m);
    chassis_buf_fini(&m->message);
}

void world_begin(uint64_t seed, unsigned n_sites)
{
    static const struct cat_link_routes usual = {"shop", 2, {{"up", true}, {"down", false}}};
    memset(&w, 0, sizeof w);
    w.sim = chassis_sim_new(seed);
    w.n_sites = n_sites;
    w.routes = usual;
    w.delay_ns = MS;
    w.segment_bytes = 64 << 10;
    chassis_list_init(&w.cables);
    machine_init(&w.centre, CAT_LINK_CENTRE);
    for (unsigned i = 0; i < n_sites; i++) {
        machine_init(&w.sites[i], (char[]){(char)('a' + i), '\0'});
    }
}

void world_end(void)
{
    machine_fini(&w.centre);
    for (unsigned i = 0; i < w.n_sites; i++) {
        machine_fini(&w.sites[i]);
    }
    cables_free();
    chassis_buf_fini(&w.records);
    chassis_sim_free(w.sim);
}

/* ---- streams ---- */

static void on_changed(void *data, int status, const struct chassis_error *err)
{
    *(int *)data = status;
}

static void on_purged(void *data, int status, uint64_t count, const struct chassis_error *err)
{
    *(int *)data = status;
}

/* No frame may bring a fault meanwhile. */
static void await(struct machine *m, const int *status)
{
    void (*on_frame)(struct cable *) = w.on_frame;
    chassis_sim_leave(m->loop);
    w.on_frame = NULL;
    while (*status == 1) {
        world_run(MS);
    }
    w.on_frame = on_frame;
}

void stream_set(struct machine *m, struct cat_stream_config config)
{
    struct cat_stream_info info;
    int status = -1;
    for (unsigned i = 0; status != 0; i++, world_run(MS)) { /* the links may be creating it */
        CHASSIS_ASSERT(i < 1000);
        status = 1;
        chassis_sim_enter(m->loop);
        bool exists = cat_stream_get(m->broker, config.name, &info, NULL) == 0;
        (exists ? cat_stream_update : cat_stream_create)(m->broker, &config, on_changed, &status);
        await(m, &status);
    }
}

void stream_purge(struct machine *m, const char *stream)
{
    int status = 1;
    chassis_sim_enter(m->loop);
    cat_stream_purge(m->broker, chassis_view_str(stream), 0, 0, on_purged, &status);
    await(m, &status);
}

void stream_delete(struct machine *m, const char *stream)
{
    int status = 1;
    chassis_sim_enter(m->loop);
    cat_stream_delete(m->broker, chassis_view_str(stream), on_changed, &status);
    await(m, &status);
}

struct cat_stream_info stream_info(struct machine *m, const char *stream)
{
    struct cat_stream_info info = {0};
    chassis_sim_enter(m->loop);
    cat_stream_get(m->broker, chassis_view_str(stream), &info, NULL);
    chassis_sim_leave(m->loop);
    return info;
}

static void on_produced(struct cat_publish *publish)
{
    struct produced *p = chassis_container_of(publish, struct produced, publish);
    if (p->status != NULL) {
        *p->status = p->event.status;
    }
    produced_free(p);
}

void produce(struct machine *m, const char *stream, size_t bytes,
             const struct cat_attribute *attributes, size_t n, int *ret_status)
{
    struct produced *p = chassis_base_zalloc(sizeof *p);
    uint8_t *data = chassis_base_alloc(bytes + 1);
    char id[24];
    snprintf(id, sizeof id, "%" PRIu64, ++m->last_id);
    for (size_t i = 0; i < bytes; i++) {
        data[i] = pattern_at(m->last_id, i);
    }
    cat_event_build(&(struct cat_event_parts){.id = chassis_view_str(id),
                                              .source = chassis_view_str("/sim"),
                                              .type = chassis_view_str("t"),
                                              .attributes = attributes,
                                              .attribute_count = n,
                                              .data_kind = CAT_DATA_BINARY,
                                              .data = chassis_view(data, bytes)},
                    &p->bytes);
    free(data);
    int rc = cat_event_parse(chassis_buf_view(&p->bytes), &p->event.event, NULL);
    CHASSIS_ASSERT(rc == 0);
    p->status = ret_status;
    if (ret_status != NULL) {
        *ret_status = 1;
    }
    p->publish = (struct cat_publish){.stream = chassis_view_str(stream),
                                      .events = &p->event,
                                      .n_events = 1,
                                      .done = on_produced};
    chassis_list_append(&m->publishes, &p->link);
    chassis_sim_enter(m->loop);
    cat_publish(m->broker, &p->publish);
    chassis_sim_leave(m->loop);
}

struct visit {
    struct cat_fetch fetch;
    void (*each)(void *data, const struct cat_event *event);
    void *data;
    int status;
};

static void on_visited(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct visit *v = chassis_container_of(fetch, struct visit, fetch);
    struct cat_event event;
    int rc = cat_event_parse(stored->bytes, &event, NULL);
    CHASSIS_ASSERT(rc == 0);
    v->each(v->data, &event);
}

static void on_visit_ended(struct cat_fetch *fetch, int status, uint64_t next,
                           const struct chassis_error *err)
{
    chassis_container_of(fetch, struct visit, fetch)->status = status;
}

void each_event(struct machine *m, const char *stream,
                void (*each)(void *data, const struct cat_event *event), void *data)
{
    struct visit v = {.fetch = {.stream = chassis_view_str(stream),
                                .from = 1,
                                .events_max = UINT32_MAX,
                                .event = on_visited,
                                .done = on_visit_ended},
                      .each = each,
                      .data = data,
                      .status = 1};
    chassis_sim_enter(m->loop);
    cat_fetch(m->broker, &v.fetch);
    await(m, &v.status);
    if (v.status != 0) {
        wrong("stream '%s' of %s cannot be read: %d", stream, m->name, v.status);
    }
}

struct cat_link_status status_of(struct machine *m, const char *peer)
{
    struct cat_link_status status;
    chassis_sim_enter(m->loop);
    cat_links_status(m->links, peer, &status);
    chassis_sim_leave(m->loop);
    return status;
}
