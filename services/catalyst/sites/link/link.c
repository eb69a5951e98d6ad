/* One link: its frames in both directions, its signs of life, and its end. */
#include "catalyst/sites/link/internal.h"

#define PING_AFTER_NS (240 * CHASSIS_NS_PER_S)
#define TIME_NS       (3600 * CHASSIS_NS_PER_S) /* a busy site pings too, because clocks drift */
#define STORED_NS     (15 * CHASSIS_NS_PER_S)
#define ANSWER_NS     (60 * CHASSIS_NS_PER_S)
#define HELLO_NS      (30 * CHASSIS_NS_PER_S)
#define PROBE_NS      (10 * CHASSIS_NS_PER_S)
#define PERIOD_MIN_NS (5 * CHASSIS_NS_PER_S) /* an answer on a slow link takes seconds */
#define PAUSE_MIN_NS  (100 * CHASSIS_NS_PER_MS)
#define TWICE         "another link with this key is up: does a second board use the same site file?"

enum { DEFLATE_BYTES_MIN = 512, DEFLATE_BYTES_PER_S = 512 << 10, SLOWEST_BYTES_PER_S = 250 };

static uint64_t now_of(const struct cat_link *link)
{
    return chassis_now_ns(link->all->o.loop);
}

void cat_link_wake(struct cat_link *link)
{
    if (link != NULL && link->state != LINK_ENDED && chassis_list_empty(&link->woken)) {
        chassis_list_append(&link->all->woken, &link->woken);
        chassis_defer(link->all->o.loop, &link->all->task);
    }
}

/* ---- the end ---- */

void cat_peer_report_down(struct cat_peer *peer)
{
    const struct cat_links_options *o = &peer->all->o;
    bool reports = peer->announced && peer->all->closed == NULL && o->ops->down != NULL;
    peer->announced = false;
    if (reports) {
        o->ops->down(o->data, peer->named.name, peer->why != NULL ? peer->why : "");
    }
}

static void detach(struct cat_link *link, const char *why)
{
    struct cat_peer *peer = link->peer;
    for (uint32_t i = 0; i < link->n_flows; i++) {
        struct cat_flow *f = link->flows[i];
        f->link = NULL;
        if (f->sends) {
            cat_outflow_stop(f);
            cat_flow_goes_on(f);
        } else {
            f->in.state = INFLOW_IDLE;
            cat_text_set(&f->in.sender_refusal, NULL);
        }
    }
    peer->link = NULL;
    cat_text_set(&peer->why, why);
    chassis_gauge_add(link->all->metrics.links, -1);
    if (link->all->closed == NULL) {
        chassis_log_info(link->all->o.log, "link down", chassis_f_str("peer", peer->named.name),
                         chassis_f_str("why", why));
    }
    if (peer->rival != NULL) {
        chassis_post_after(link->all->o.loop, &peer->rival->timer, 0);
    }
}

void cat_link_lost(struct cat_link *link, const char *why)
{
    struct cat_links *all = link->all;
    enum cat_link_state was = link->state;
    CHASSIS_ASSERT(was != LINK_ENDED);
    link->state = LINK_ENDED;
    if (was == LINK_UP) {
        detach(link, why);
    } else if (was == LINK_RIVAL) {
        link->peer->rival = NULL;
    } else if (link->peer != NULL) {
        link->peer->greeting = NULL;
    }
    chassis_cancel(all->o.loop, &link->timer);
    chassis_cancel(all->o.loop, &link->pause);
    chassis_list_remove(&link->woken);
    chassis_list_remove(&link->of_all);
    chassis_list_append(&all->ended, &link->of_all);
    chassis_defer(all->o.loop, &all->task);
    link->transport->ops->close(link->transport, why);
}

void cat_link_refuse(struct cat_link *link, const char *why)
{
    struct chassis_buf message = {0}, frame = {0};
    char text[CAT_LINK_TEXT_SIZE];
    cat_frame_text(chassis_view_str(why), text, sizeof text);
    wire_append_bytes(&message, GOODBYE_REASON, chassis_view_str(text));
    cat_frame_append(&frame, FRAME_GOODBYE, chassis_buf_view(&message), chassis_view(NULL, 0));
    link->transport->ops->write(link->transport, chassis_buf_view(&frame));
    chassis_buf_fini(&message);
    chassis_buf_fini(&frame);
    cat_link_lost(link, text);
}

void cat_link_free(struct cat_link *link)
{
    cat_messages_drop(link);
    cat_tunnels_drop(link);
    chassis_list_remove(&link->of_all);
    chassis_buf_fini(&link->in);
    free(link->identity);
    free(link);
}

/* ---- signs of life ---- */

/* A second link with a site's key waits while the first is pinged. An answer refuses it, and silence
 * lets it take over. Other bytes prove nothing yet: a site that has restarted may have left them on
 * the way. */
static void check_rival(struct cat_link *link)
{
    struct cat_peer *peer = link->peer;
    if (peer->link != NULL && link->probed_ns != 0 && peer->link->heard_ns <= link->probed_ns) {
        cat_link_refuse(peer->link, "it did not answer, and the site has dialled again");
    }
    if (peer->link == NULL) {
        peer->rival = NULL;
        cat_link_begin(link);
    } else if (now_of(link) - link->began_ns >= ANSWER_NS) {
        cat_link_refuse(link, "the site's earlier link is still busy");
    } else {
        peer->link->ping_due |= link->probed_ns == 0;
        cat_link_wake(peer->link);
        link->probed_ns = now_of(link);
        chassis_post_after(link->all->o.loop, &link->timer, PROBE_NS);
    }
}

/* 0 if this end does not wait for Stored. Otherwise the bytes that must travel before one is due.
 * A tunnel counts as such a wait, because a person sits at its end. */
static uint64_t awaits_stored(const struct cat_link *link)
{
    uint64_t bytes = cat_tunnels_in_flight(link);
    for (uint32_t i = 0; i < link->n_flows; i++) {
        const struct cat_flow *f = link->flows[i];
        if (f->sends && f->refusal == NULL && f->out.last > f->row.position) {
            bytes += f->out.sent - f->out.acknowledged + 1;
        }
    }
    return MIN(bytes, CAT_FRAME_MAX);
}

/* TCP notices a cut only while it has something to send, and never a process that hangs or a proxy
 * that swallows. So an end that waits for Stored pings early, and gives up if nothing arrives. On a
 * very slow link the ping waits behind the events, so the time for one frame is added.
 * Returns when to check again; 0 = the link has ended. */
static uint64_t check_stored(struct cat_link *link)
{
    uint64_t now_ns = now_of(link), bytes = awaits_stored(link);
    if (bytes == 0) {
        link->awaits_ns = 0;
        return UINT64_MAX;
    }
    link->awaits_ns = link->awaits_ns != 0 ? link->awaits_ns : now_ns;
    uint64_t due_ns = MAX(link->heard_ns, link->awaits_ns) + STORED_NS;
    if (now_ns < due_ns) {
        return due_ns;
    }
    if (now_ns >= due_ns + ANSWER_NS + bytes / SLOWEST_BYTES_PER_S * CHASSIS_NS_PER_S) {
        cat_link_lost(link, "events and pings got no answer");
        return 0;
    }
    link->ping_due = true;
    cat_link_wake(link);
    return now_ns + STORED_NS;
}

/* If a class allows less silence than the site's own pings reveal, the centre pings after half of it.
 * The link is silent while that ping has waited for the other half. It is not ended for that, because
 * it may only be slow. */
void cat_link_set_silence(struct cat_link *link, uint64_t silence_ns)
{
    uint64_t period_ns =
        silence_ns < PING_AFTER_NS + ANSWER_NS ? MAX(silence_ns / 2, PERIOD_MIN_NS) : 0;
    if (period_ns != link->period_ns) {
        link->period_ns = period_ns;
        chassis_post_after(link->all->o.loop, &link->timer, 0);
    }
}

bool cat_link_is_silent(const struct cat_link *link)
{
    return link->period_ns != 0 && link->pinged_ns > link->heard_ns &&
           now_of(link) - link->pinged_ns >= link->period_ns;
}

/* Returns when to check again. */
static uint64_t check_period(struct cat_link *link)
{
    uint64_t now_ns = now_of(link);
    if (link->period_ns == 0) {
        return UINT64_MAX;
    }
    if (now_ns < link->heard_ns + link->period_ns) {
        return link->heard_ns + link->period_ns;
    }
    if (link->pinged_ns == 0) {
        link->pinged_ns = now_ns;
        link->ping_due = true;
        cat_link_wake(link);
    }
    return now_ns + link->period_ns;
}

/* A site pings when either direction has been silent for four minutes. That keeps the entry in a
 * NAT, and lets the centre end a link of which it has heard nothing for longer. */
static void check_silence(struct cat_link *link)
{
    uint64_t now_ns = now_of(link), due_ns;
    bool centre = link->all->o.centre;
    link->pinged_ns = link->heard_ns >= link->pinged_ns ? 0 : link->pinged_ns;
    if (centre || link->pinged_ns != 0) {
        due_ns = (centre ? link->heard_ns + PING_AFTER_NS : link->pinged_ns) + ANSWER_NS;
        if (now_ns >= due_ns) {
            cat_link_lost(link,
                          centre ? "nothing has arrived for 5 minutes" : "a ping got no answer");
            return;
        }
        uint64_t period_due_ns = check_period(link);
        due_ns = MIN(due_ns, period_due_ns);
    } else {
        due_ns = MIN(MIN(link->heard_ns, link->sent_ns) + PING_AFTER_NS, link->asked_ns + TIME_NS);
        if (now_ns >= due_ns) {
            link->ping_due = true;
            link->pinged_ns = link->asked_ns = link->sent_ns = now_ns;
            due_ns = now_ns + ANSWER_NS;
            cat_link_wake(link);
        }
    }
    uint64_t stored_ns = check_stored(link);
    if (stored_ns != 0) {
        chassis_post_after(link->all->o.loop, &link->timer, MIN(due_ns, stored_ns) - now_ns);
    }
}

/* The centre checks the key without waiting for Hello, so a removed site cannot hold a connection. */
static void check_greeting(struct cat_link *link)
{
    struct chassis_error err = {0};
    if (!link->all->o.centre || link->peer != NULL) {
        cat_link_lost(link, "the other end has sent no Hello in time");
    } else if (cat_link_admit(link, &err) != 0) {
        cat_link_refuse(link, chassis_error_text(&err));
    } else {
        chassis_post_after(link->all->o.loop, &link->timer, HELLO_NS);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct cat_link *link = chassis_container_of(timer, struct cat_link, timer);
    if (link->state == LINK_GREETING) {
        check_greeting(link);
    } else if (link->state == LINK_RIVAL) {
        check_rival(link);
    } else {
        check_silence(link);
    }
}

static void on_ping(struct cat_link *link, const struct cat_fields *ping)
{
    const struct cat_links_options *o = &link->all->o;
    struct cat_link *rival = link->peer->rival;
    /* A ping may have waited while the site stood still, so only an answer sets the time back. */
    if (ping->number[PING_ANSWER] == 0 && cat_links_is_past(link->all, ping->number[PING_TIME])) {
        link->ping_due = true;
    } else {
        cat_links_learn_time(link->all, ping->number[PING_TIME]);
    }
    if (ping->number[PING_ANSWER] == 0) {
        link->answer_due = true;
        cat_link_wake(link);
        return;
    }
    cat_tunnels_ping_answered(link);
    if (rival != NULL && rival->probed_ns != 0) {
        cat_link_refuse(rival, TWICE); /* it is freed later */
        if (o->ops->twice != NULL) {
            o->ops->twice(o->data, link->peer->named.name, rival->address);
        }
    }
}

/* ---- receiving ---- */

static int on_flow_frame(struct cat_link *link, const struct cat_frame *frame,
                         struct chassis_error *err)
{
    if (link->all->o.copies_nothing) {
        return 0;
    }
    uint64_t route = frame->fields.number[FLOW_STREAM];
    struct cat_flow *f = route < link->n_flows ? link->flows[route] : NULL;
    if (f != NULL && !f->sends && frame->kind == FRAME_STORED && link->all->o.centre) {
        cat_inflow_sender_refuses(f, &frame->fields);
        return 0;
    }
    if (f == NULL || f->sends == (frame->kind == FRAME_EVENTS)) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "a frame names a stream that is not copied in its direction");
    }
    switch (frame->kind) {
    case FRAME_EVENTS:
        return cat_inflow_received(f, &frame->fields, err);
    case FRAME_RESUME:
        cat_budget_charge(link->peer, COST_RESUME);
        return cat_outflow_resume(f, &frame->fields, err);
    default:
        return cat_outflow_stored(f, &frame->fields, err);
    }
}

static int on_deflated(struct cat_link *link, const struct cat_fields *deflated,
                       struct chassis_error *err)
{
    struct chassis_buf room = {0};
    struct cat_frame frame = {0};
    int rc = cat_frame_inflate(deflated, &room, &frame, err);
    if (rc == 0) {
        cat_budget_charge(link->peer, room.len);
        rc = on_flow_frame(link, &frame, err);
    }
    chassis_buf_fini(&room);
    return rc;
}

static void on_goodbye(struct cat_link *link, const struct cat_fields *goodbye)
{
    char why[CAT_LINK_TEXT_SIZE];
    int n = snprintf(why, sizeof why, "the %s says: ", link->all->o.centre ? "site" : "centre");
    cat_frame_text(goodbye->bytes[GOODBYE_REASON], why + n, sizeof why - (size_t)n);
    cat_link_lost(link, why);
}

static int on_frame(struct cat_link *link, const struct cat_frame *frame, struct chassis_error *err)
{
    if (frame->kind == FRAME_GOODBYE) {
        on_goodbye(link, &frame->fields);
        return 0;
    }
    if (link->state != (frame->kind == FRAME_HELLO ? LINK_GREETING : LINK_UP)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "Hello must come first, and only once");
    }
    switch (frame->kind) {
    case 0: /* of a later version */
        return 0;
    case FRAME_HELLO:
        return cat_hello_received(link, &frame->fields, err);
    case FRAME_PING:
        on_ping(link, &frame->fields);
        return 0;
    case FRAME_RESUME:
    case FRAME_EVENTS:
    case FRAME_STORED:
        return on_flow_frame(link, frame, err);
    case FRAME_TUNNEL:
        return cat_tunnels_received(link, &frame->fields, err);
    case FRAME_DEFLATED:
        return on_deflated(link, &frame->fields, err);
    default:
        return cat_messages_received(link, (enum cat_link_kind)(frame->kind - FRAME_PIECE),
                                     &frame->fields, err);
    }
}

/* Handles the frames at the front of `bytes`. If the budget ends before they do, `pause` is set. */
static int take_frames(struct cat_link *link, struct chassis_view *bytes, struct chassis_error *err)
{
    while (link->state != LINK_ENDED && bytes->len != 0) {
        uint64_t wait_ns = cat_budget_wait_ns(link);
        if (wait_ns != 0) {
            chassis_post_after(link->all->o.loop, &link->pause, MAX(wait_ns, PAUSE_MIN_NS));
            return 0;
        }
        struct cat_frame frame;
        size_t before = bytes->len;
        int rc = cat_frame_next(bytes, &frame, err);
        if (rc <= 0) {
            return rc;
        }
        if (link->state == LINK_UP) {
            cat_budget_charge(link->peer, COST_FRAME + before - bytes->len);
        }
        rc = on_frame(link, &frame, err);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

/* `bytes` follow those that the link has kept. */
static void take_bytes(struct cat_link *link, struct chassis_view bytes)
{
    struct chassis_error err = {0};
    bool buffered = link->in.len != 0;
    if (buffered) {
        chassis_buf_append_view(&link->in, bytes);
        bytes = chassis_buf_view(&link->in);
    }
    if (take_frames(link, &bytes, &err) != 0 && link->state != LINK_ENDED) {
        cat_link_refuse(link, chassis_error_text(&err));
    } else if (bytes.len == 0) {
        chassis_buf_fini(&link->in);
    } else if (buffered) {
        chassis_buf_consume(&link->in, link->in.len - bytes.len);
    } else {
        chassis_buf_append_view(&link->in, bytes);
    }
    if (link->state != LINK_ENDED && link->paused != (link->pause.due_ns != 0)) {
        link->paused = !link->paused;
        link->transport->ops->pause(link->transport, link->paused);
    }
}

static void on_pause_over(struct chassis_timer *timer)
{
    take_bytes(chassis_container_of(timer, struct cat_link, pause), chassis_view(NULL, 0));
}

void cat_link_received(struct cat_link *link, struct chassis_view bytes)
{
    link->heard_ns = now_of(link);
    if (link->state == LINK_UP) {
        link->peer->heard_ns = link->heard_ns;
    }
    chassis_counter_add(link->all->metrics.received, bytes.len);
    if (link->paused) {
        chassis_buf_append_view(&link->in, bytes);
    } else {
        take_bytes(link, bytes);
    }
}

/* ---- sending ---- */

static void append_ping(struct cat_link *link, bool answer, struct chassis_buf *out)
{
    struct chassis_buf *head = &link->all->head;
    chassis_buf_clear(head);
    wire_append_nonzero(head, PING_ANSWER, answer);
    wire_append_nonzero(head, PING_TIME, link->all->o.centre ? cat_links_time_ms(link->all) : 0);
    cat_frame_append(out, FRAME_PING, chassis_buf_view(head), chassis_view(NULL, 0));
}

/* These frames are flags until they are written, so a peer that does not read costs no memory. */
static void append_control(struct cat_link *link, struct chassis_buf *out)
{
    if (link->hello_due) {
        cat_hello_append(link, out);
    }
    if (link->answer_due) {
        append_ping(link, true, out);
    }
    if (link->ping_due) {
        append_ping(link, false, out);
    }
    link->hello_due = link->answer_due = link->ping_due = false;
    for (uint32_t i = 0; i < link->n_flows; i++) {
        if (link->flows[i]->sends) {
            cat_outflow_append_refusal(link->flows[i], out);
        } else {
            cat_inflow_append(link->flows[i], out);
        }
    }
}

/* Compresses the frame from `at` on, within a budget for each second. That covers all of a slow link,
 * which is often paid by the byte, and costs a fast one little processor time. */
static void deflate_frame(struct cat_link *link, struct chassis_buf *out, size_t at)
{
    struct cat_links *all = link->all;
    uint64_t now_s = now_of(link) / CHASSIS_NS_PER_S;
    all->deflated = now_s == all->deflated_s ? all->deflated : 0;
    all->deflated_s = now_s;
    if (out->len - at >= DEFLATE_BYTES_MIN && all->deflated < DEFLATE_BYTES_PER_S) {
        all->deflated += out->len - at;
        cat_frame_deflate(out, at);
    }
}

/* Messages go first. Then the streams take turns, a frame each. Tunnels get every other turn. */
static bool append_data(struct cat_link *link, struct chassis_buf *out)
{
    size_t at = out->len;
    if (cat_messages_append(link, out)) {
        return true;
    }
    link->tunnels_turn = !link->tunnels_turn;
    if (link->tunnels_turn && cat_tunnels_append(link, out)) {
        return true;
    }
    for (uint32_t i = 0; link->burst_end_ns == 0 && i < link->n_flows; i++) {
        link->turn = (link->turn + 1) % link->n_flows;
        if (link->flows[link->turn]->sends && cat_outflow_append(link->flows[link->turn], out)) {
            deflate_frame(link, out, at);
            cat_tunnels_events_sent(link);
            return true;
        }
    }
    return cat_tunnels_append(link, out);
}

void cat_link_write(struct cat_link *link)
{
    struct chassis_buf *out = &link->all->out;
    while (!link->blocked) {
        chassis_buf_clear(out);
        append_control(link, out);
        while (out->len < CAT_FRAME_MAX / 2 && append_data(link, out)) {
        }
        if (out->len == 0) {
            return;
        }
        link->sent_ns = now_of(link);
        if (link->awaits_ns == 0 && awaits_stored(link) != 0) {
            link->awaits_ns = link->sent_ns;
            if (link->timer.due_ns > link->sent_ns + STORED_NS) {
                chassis_post_after(link->all->o.loop, &link->timer, STORED_NS);
            }
        }
        chassis_counter_add(link->all->metrics.sent, out->len);
        link->blocked = !link->transport->ops->write(link->transport, chassis_buf_view(out));
    }
}

void cat_link_writable(struct cat_link *link)
{
    link->blocked = false;
    cat_link_wake(link);
}

struct cat_link *cat_link_new(struct cat_links *all, struct cat_transport *transport,
                              const char *identity, const char *address)
{
    CHASSIS_ASSERT(all->closed == NULL);
    struct cat_link *link = chassis_base_zalloc(sizeof *link);
    link->all = all;
    link->transport = transport;
    link->began_ns = link->asked_ns = link->heard_ns = link->sent_ns = now_of(link);
    link->timer.run = on_timer;
    link->pause.run = on_pause_over;
    cat_text_set(&link->identity, identity);
    cat_frame_text(chassis_view_str(address), link->address, sizeof link->address);
    for (unsigned i = 0; i < CAT_LINK_KINDS; i++) {
        chassis_list_init(&link->messages[i]);
    }
    chassis_list_init(&link->woken);
    chassis_list_init(&link->tunnels);
    chassis_list_append(&all->links, &link->of_all);
    /* A site may be kept waiting as a rival. */
    chassis_post_after(all->o.loop, &link->timer, all->o.centre ? 0 : HELLO_NS + ANSWER_NS);
    if (!all->o.centre) {
        link->hello_due = true;
        cat_link_wake(link);
    }
    return link;
}
