/* Opening and closing, and what the link brings. */
#include <time.h>

#include "catalyst/sites/site/internal.h"
#include "os/os.h"
#include "runtime/runtime.h"
#include "runtime/size_defaults.h"

#define STREAM_BYTES_MAX (UINT64_C(1) << 30)

static void on_up(void *data, const char *peer)
{
    struct cat_own_site *s = data;
    s->connected = true;
    if (s->closed == NULL) {
        cat_copies_tell(s);
        cat_reports_start(s);
    }
}

static void on_down(void *data, const char *peer, const char *why)
{
    struct cat_own_site *s = data;
    s->connected = false;
    s->copies.refusal[0] = '\0';
    cat_reports_stop(s);
    cat_calls_cancel(s);
    cat_class_streams_stop(s);
}

static void on_message(void *data, const char *peer, enum cat_link_kind kind,
                       struct chassis_view bytes)
{
    struct cat_own_site *s = data;
    if (s->closed == NULL && kind == CAT_LINK_RECORDS) {
        cat_copies_take(s, bytes);
    } else if (s->closed == NULL && kind == CAT_LINK_CALL) {
        cat_calls_take(s, bytes);
    }
}

bool cat_own_site_is_well(struct cat_own_site *s, struct chassis_buf *ret_why)
{
    struct cat_link_status link;
    cat_links_status(s->links, CAT_LINK_CENTRE, &link);
    if (link.holding_commands) {
        chassis_buf_append_str(ret_why, "commands with an expirytime or a notbefore are held until "
                                        "the centre has sent its time");
        chassis_buf_append_str(ret_why, link.connected ? ": its clock is not set, or in doubt"
                                                       : ", and there is ");
    }
    if (link.holding_commands && link.connected) {
        return false;
    }
    if (!link.holding_commands && s->copies.problem[0] != '\0') {
        chassis_buf_printf(ret_why, "the centre's records are not applied: %s", s->copies.problem);
        return false;
    }
    if (!link.connected && link.why[0] == '\0') {
        chassis_buf_printf(ret_why, "no link to the centre: %s has not answered yet",
                           s->options.file->addresses[0]);
        return false;
    }
    if (!link.connected) {
        chassis_buf_printf(ret_why, "no link to the centre: %s", link.why);
        return false;
    }
    if (s->copies.refusal[0] != '\0') {
        chassis_buf_printf(ret_why, "the centre sends no records: %s", s->copies.refusal);
        return false;
    }
    for (uint32_t i = 0; i < link.n_streams; i++) {
        if (link.streams[i].refusal[0] != '\0') {
            chassis_buf_printf(ret_why, "stream '%s' waits: %s", link.streams[i].route.stream,
                               link.streams[i].refusal);
            return false;
        }
    }
    return true;
}

struct cat_own_site_ping cat_own_site_ping(struct cat_own_site *s)
{
    const struct cat_copies *c = &s->copies;
    struct cat_own_site_ping ping = {.problem = c->refusal[0] != '\0' ? c->refusal : c->problem,
                                     .copying = c->offer != 0 || (c->hash != 0 && !c->applied)};
    if (!cat_links_connected(s->links, CAT_LINK_CENTRE, &ping.heard)) {
        ping.problem = "no link to the centre";
    }
    cat_links_ping(s->links);
    return ping;
}

const char *cat_own_site_uncopied(struct cat_own_site *s, uint64_t *ret_events)
{
    return cat_links_uncopied(s->links, ret_events);
}

uint64_t cat_own_site_unsettled(struct cat_own_site *s, struct chassis_view stream)
{
    return cat_links_unsettled(s->links, stream);
}

/* The streams of the site file share three tenths of the disk. One gets at most a tenth. */
static uint64_t stream_bytes_max(const struct cat_own_site_options *o)
{
    uint64_t tenth = chassis_runtime_fit(o->directory).tenth;
    uint64_t share = o->file->routes.n > 3 ? tenth / o->file->routes.n * 3 : tenth;
    return share < STREAM_BYTES_MAX ? share : STREAM_BYTES_MAX;
}

/* Unlike the monotonic clock, this one goes on while the machine is suspended. */
static uint64_t since_boot_ns(void)
{
    struct timespec t = {0};
    clock_gettime(CLOCK_BOOTTIME, &t);
    return (uint64_t)t.tv_sec * CHASSIS_NS_PER_S + (uint64_t)t.tv_nsec;
}

static int open_links(struct cat_own_site *s, struct chassis_error *err)
{
    static const struct cat_links_ops ops = {.up = on_up,
                                             .down = on_down,
                                             .message = on_message,
                                             .confirmed = cat_class_streams_confirmed,
                                             .tunnel = cat_tunnels_accept,
                                             .settings = cat_class_streams_add};
    bool has_boot_id = chassis_os_boot_id(s->boot_id) == 0;
    const struct cat_links_options options = {.broker = s->options.broker,
                                              .loop = s->loop,
                                              .log = s->log,
                                              .ops = &ops,
                                              .data = s,
                                              .site = s->options.file->identity.name,
                                              .boot_id = has_boot_id ? s->boot_id : NULL,
                                              .since_boot_ns = since_boot_ns,
                                              .trusts_clock = s->options.trusts_clock,
                                              .copies_nothing = s->options.rescue,
                                              .first_routes = &s->options.file->routes,
                                              .stream_bytes_max = s->stream_bytes_max,
                                              .memory_max = s->options.memory_max};
    return cat_links_open(&options, &s->links, err);
}

static void dial(struct cat_own_site *s)
{
    const struct cat_site_file *file = s->options.file;
    const char *addresses[CAT_DIALER_ADDRESSES_MAX];
    char identity[CAT_LINK_IDENTITY_MAX + 1];
    struct chassis_error err = {0};
    struct cat_dialer_options options = {.loop = chassis_runtime_loop(s->options.chassis),
                                         .links = s->links,
                                         .addresses = addresses,
                                         .n_addresses = file->n_addresses,
                                         .identity = identity};
    for (size_t i = 0; i < file->n_addresses; i++) {
        addresses[i] = file->addresses[i];
    }
    cat_site_identity_text(&file->identity, identity);
    memcpy(options.key, file->key, sizeof options.key);
    chassis_log_info(s->log, "dialling the centre", chassis_f_str("site", file->identity.name),
                     chassis_f_str("address", addresses[0]));
    if (cat_dialer_start(&options, &s->dialer, &err) != 0) {
        chassis_log_error(s->log, "the centre cannot be dialled", chassis_f_err(&err));
    }
    explicit_bzero(options.key, sizeof options.key);
}

int cat_own_site_open(const struct cat_own_site_options *options, struct cat_own_site **ret_site,
                      struct chassis_error *err)
{
    struct cat_own_site *s = chassis_base_zalloc(sizeof *s);
    s->options = *options;
    s->stream_bytes_max = stream_bytes_max(options);
    s->loop = chassis_loop(options->chassis);
    s->log = chassis_log_module("catalyst.sites");
    chassis_list_init(&s->calls);
    chassis_list_init(&s->tunnels);
    if (cat_copies_load(s, err) != 0 || open_links(s, err) != 0) {
        cat_record_set_clear(&s->copies.set);
        free(s);
        return err->code;
    }
    cat_copies_start(s);
    dial(s);
    *ret_site = s;
    return 0;
}

static void on_released(struct chassis_task *task)
{
    struct cat_own_site *s = chassis_container_of(task, struct cat_own_site, task);
    void (*closed)(void *) = s->closed;
    void *data = s->closed_data;
    CHASSIS_ASSERT(chassis_list_empty(&s->calls));
    cat_findings_free(s->findings);
    cat_record_set_clear(&s->copies.set);
    free(s);
    closed(data);
}

void cat_own_site_close(struct cat_own_site *s, void (*closed)(void *data), void *data)
{
    s->closed = closed;
    s->closed_data = data;
    s->task.run = on_released;
    s->connected = false;
    s->holds++;
    cat_reports_stop(s);
    cat_copies_stop(s);
    cat_calls_stop(s);
    cat_tunnels_stop(s);
    cat_class_streams_stop(s);
    cat_dialer_stop(s->dialer);
    cat_links_close(s->links, cat_own_site_release, s);
}
