#include "scene.h"

struct machine *const centre = &w.centre, *const a = &w.sites[0], *const b = &w.sites[1];

int scene_begin(void **state)
{
    world_begin(1, 2);
    return 0;
}

int scene_end(void **state)
{
    world_end();
    return w.wrong[0] == '\0' ? 0 : -1;
}

bool connected(struct machine *site)
{
    return status_of(site, CAT_LINK_CENTRE).connected;
}

uint64_t count(struct machine *m, const char *stream)
{
    return stream_info(m, stream).log.readable;
}

void start(void)
{
    machine_start(centre);
    stream_set(centre, (struct cat_stream_config){.name = V("down")});
    machine_start(a);
    world_wait(a->offline || connected(a), MINUTE);
    world_run(SECOND + 4 * w.delay_ns);
}

void produce_up(unsigned n, size_t bytes)
{
    while (n-- != 0) {
        produce(a, "up", bytes, NULL, 0, NULL);
    }
    world_run(100 * MS);
}

struct cat_attribute text(const char *name, const char *value)
{
    return (struct cat_attribute){V(name), cat_value_string(V(value))};
}

struct cat_attribute moment(const char *name, int64_t seconds)
{
    return (struct cat_attribute){V(name), cat_value_timestamp(seconds, 0)};
}

int64_t now_s(void)
{
    return chassis_wall_ns(chassis_sim_clock(centre->host)) / (int64_t)SECOND;
}

static void keep(void *data, const struct cat_event *event)
{
    chassis_buf_clear(data);
    chassis_buf_append_view(data, event->bytes);
}

const struct cat_event *newest(struct machine *m, const char *stream)
{
    struct chassis_buf *bytes = test_buf();
    struct cat_event *event = test_alloc(sizeof *event);
    each_event(m, stream, keep, bytes);
    assert_ok(cat_event_parse(chassis_buf_view(bytes), event, NULL));
    return event;
}

const char *attribute(const struct cat_event *event, const char *name)
{
    struct cat_value value;
    return cat_event_attribute(event, V(name), &value) ? test_text(value.text) : "none";
}

void send_message(struct machine *m, const char *peer, enum cat_link_kind kind, size_t len,
                  int wanted)
{
    chassis_sim_enter(m->loop);
    int rc = cat_links_send(m->links, peer, kind, chassis_view(test_alloc(len + 1), len), NULL);
    chassis_sim_leave(m->loop);
    assert_int_equal(rc, wanted);
}

void go_offline(struct machine *site)
{
    site->offline = true;
    cable_cut(site->cable, true, true);
}
