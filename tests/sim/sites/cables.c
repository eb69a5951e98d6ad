/* Connections with a rate and a delay. A frame is one packet. A site dials again after a second. */
#include <sys/param.h>

#include "base/assert.h"
#include "world.h"

#define AHEAD_NS (1500 * MS) /* as the bytes that a socket holds on a slow link */

struct packet {
    struct chassis_list link;
    uint64_t due_ns;
    size_t len; /* 0 = the connection is closed */
    uint8_t bytes[];
};

static uint64_t now_ns(void)
{
    return chassis_sim_now_ns(w.sim);
}

static struct cable *cable_of(struct end *end)
{
    return end->machine == &w.centre ? chassis_container_of(end, struct cable, at_centre)
                                     : chassis_container_of(end, struct cable, at_site);
}

static void send_packet(struct end *end, const uint8_t *bytes, size_t len)
{
    end->free_ns = MAX(end->free_ns, now_ns());
    end->free_ns += w.bits_per_s != 0 ? len * 8 * SECOND / w.bits_per_s : 0;
    if (cable_of(end)->cut) {
        return;
    }
    struct packet *p = chassis_base_alloc(sizeof *p + len);
    *p = (struct packet){.due_ns = end->free_ns + w.delay_ns, .len = len};
    memcpy(p->bytes, bytes, len);
    chassis_list_append(&end->packets, &p->link);
}

static bool write_end(struct cat_transport *transport, struct chassis_view bytes)
{
    struct end *end = chassis_container_of(transport, struct end, transport);
    struct cat_frame frame;
    w.writes++;
    w.bytes += bytes.len;
    for (const uint8_t *at = bytes.data; bytes.len != 0; at = bytes.data) {
        int rc = cat_frame_next(&bytes, &frame, NULL);
        CHASSIS_ASSERT(rc == 1);
        send_packet(end, at, (size_t)(bytes.data - at));
    }
    end->blocked = end->free_ns > now_ns() + AHEAD_NS;
    return !end->blocked;
}

static void end_here(struct end *end)
{
    end->link = NULL;
    end->closed = true;
    end->blocked = end->paused = false;
    if (end->machine->cable == cable_of(end)) {
        end->machine->cable = NULL;
        end->machine->dial_ns = now_ns() + SECOND;
    }
}

static void close_end(struct cat_transport *transport, const char *why)
{
    struct end *end = chassis_container_of(transport, struct end, transport);
    snprintf(end->machine->why, sizeof end->machine->why, "%s", why);
    w.writes++;
    end_here(end);
    send_packet(end, (const uint8_t *)"", 0);
}

static void pause_end(struct cat_transport *transport, bool paused)
{
    chassis_container_of(transport, struct end, transport)->paused = paused;
    w.writes++;
}

static void reset(struct end *end)
{
    if (end->link == NULL) {
        end_here(end);
        return;
    }
    chassis_sim_enter(end->machine->loop);
    cat_link_lost(end->link, "connection reset");
    chassis_sim_leave(end->machine->loop);
}

static void drop_packets(struct end *end)
{
    chassis_list_foreach_safe (link, &end->packets) {
        free(chassis_list_entry(link, struct packet, link));
    }
    chassis_list_init(&end->packets);
}

void cable_cut(struct cable *cable, bool tell_site, bool tell_centre)
{
    cable->cut = true;
    drop_packets(&cable->at_site);
    drop_packets(&cable->at_centre);
    if (tell_site || !cable->at_site.opened) {
        reset(&cable->at_site);
    }
    if (tell_centre || !cable->at_centre.opened) {
        reset(&cable->at_centre);
    }
}

/* What the machine has sent still arrives. Whatever is sent to it from now on is answered by a reset. */
void cables_forget(struct machine *m)
{
    chassis_list_foreach (link, &w.cables) {
        struct cable *cable = chassis_list_entry(link, struct cable, link);
        struct end *end = m == &w.centre ? &cable->at_centre : &cable->at_site;
        if (end->machine == m) {
            end_here(end);
        }
    }
}

static void dial(struct machine *site)
{
    static const struct cat_transport_ops ops = {write_end, close_end, pause_end};
    struct cable *c = chassis_base_zalloc(sizeof *c);
    c->at_site = (struct end){.transport.ops = &ops, .machine = site, .other = &c->at_centre};
    c->at_centre = (struct end){.transport.ops = &ops, .machine = &w.centre, .other = &c->at_site};
    c->opens_ns = now_ns() + 4 * w.delay_ns; /* TCP and TLS take a round trip each */
    chassis_list_init(&c->at_site.packets);
    chassis_list_init(&c->at_centre.packets);
    chassis_list_append(&w.cables, &c->link);
    site->cable = c;
    site->cables++;
}

static void open_end(struct end *end, const char *identity)
{
    end->opened = true;
    chassis_sim_enter(end->machine->loop);
    end->link = cat_link_new(end->machine->links, &end->transport, identity, "cable");
    chassis_sim_leave(end->machine->loop);
}

static void open_cable(struct cable *c)
{
    if (c->at_site.closed || c->at_centre.closed || w.centre.links == NULL ||
        c->at_site.machine->links == NULL) {
        cable_cut(c, true, true);
        return;
    }
    open_end(&c->at_centre, c->at_site.machine->identity);
    open_end(&c->at_site, NULL);
}

/* A frame arrives in two parts, as TCP may cut it anywhere. */
static void deliver(struct end *to, const struct packet *p)
{
    if (to->link == NULL) {
        if (p->len != 0) {
            send_packet(to, p->bytes, 0);
        }
        return;
    }
    if (p->len == 0) {
        reset(to);
        return;
    }
    size_t first = (size_t)chassis_prng_below(chassis_sim_prng(w.sim), 2 * p->len);
    first = MIN(first, p->len);
    chassis_sim_enter(to->machine->loop);
    cat_link_received(to->link, chassis_view(p->bytes, first));
    if (to->link != NULL) {
        cat_link_received(to->link, chassis_view(p->bytes + first, p->len - first));
    }
    chassis_sim_leave(to->machine->loop);
    w.frames++;
    if (w.on_frame != NULL) {
        w.on_frame(cable_of(to));
    }
}

static void advance(struct end *end)
{
    while (!chassis_list_empty(&end->packets) && !end->other->paused) {
        struct packet *p = chassis_list_entry(end->packets.next, struct packet, link);
        if (p->due_ns > now_ns()) {
            break;
        }
        chassis_list_remove(&p->link);
        deliver(end->other, p);
        free(p);
    }
    if (end->blocked && end->free_ns <= now_ns() + AHEAD_NS) {
        end->blocked = false;
        chassis_sim_enter(end->machine->loop);
        cat_link_writable(end->link);
        chassis_sim_leave(end->machine->loop);
    }
}

static uint64_t due_of(const struct end *end)
{
    uint64_t due_ns = end->blocked ? end->free_ns - AHEAD_NS : UINT64_MAX;
    return chassis_list_empty(&end->packets) || end->other->paused
               ? due_ns
               : MIN(due_ns, chassis_list_entry(end->packets.next, struct packet, link)->due_ns);
}

static void cable_free(struct cable *c)
{
    drop_packets(&c->at_site);
    drop_packets(&c->at_centre);
    chassis_list_remove(&c->link);
    free(c);
}

uint64_t cables_advance(void)
{
    uint64_t due_ns = UINT64_MAX;
    chassis_list_foreach_safe (link, &w.cables) {
        struct cable *c = chassis_list_entry(link, struct cable, link);
        if (!c->at_site.opened && !c->cut && c->opens_ns <= now_ns()) {
            open_cable(c);
        }
        advance(&c->at_site);
        advance(&c->at_centre);
        if (c->at_site.closed && c->at_centre.closed) {
            cable_free(c);
        }
    }
    for (struct machine *m = w.sites; m < w.sites + w.n_sites; m++) {
        if (m->links == NULL || m->offline || m->cable != NULL) {
            continue;
        }
        if (m->dial_ns <= now_ns()) {
            dial(m);
        } else {
            due_ns = MIN(due_ns, m->dial_ns);
        }
    }
    chassis_list_foreach (link, &w.cables) {
        const struct cable *c = chassis_list_entry(link, struct cable, link);
        due_ns = MIN(due_ns, MIN(due_of(&c->at_site), due_of(&c->at_centre)));
        due_ns = !c->at_site.opened && !c->cut ? MIN(due_ns, c->opens_ns) : due_ns;
    }
    return due_ns;
}

void cables_free(void)
{
    chassis_list_foreach_safe (link, &w.cables) {
        cable_free(chassis_list_entry(link, struct cable, link));
    }
}
