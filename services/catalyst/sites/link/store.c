/* The receiver of a stream, from its queue into the broker.
 *
 * A flow has one publish in flight, so a failed append leaves no hole. Events that are refused stay
 * in memory and are tried again, which costs the link nothing. */
#include "catalyst/event/build.h"
#include "catalyst/sites/link/internal.h"

#define ANNOUNCE_NS (10 * CHASSIS_NS_PER_S)

/* A parsed event takes about 1 KB. These bound one publish at each end, and all of them. */
enum { CENTRE_EVENTS_MAX = 2048, SITE_EVENTS_MAX = 256, STORING_MAX = 16384 };

struct cat_storing {
    struct cat_publish publish;
    struct cat_publish_order order;
    struct cat_flow *flow;
    uint32_t n_settled;
    struct cat_publish_event events[];
};

static struct cat_item item_at(const struct cat_flow *f, size_t at)
{
    struct cat_item item;
    memcpy(&item, f->in.batch.data + at, sizeof item);
    return item;
}

static void report(struct cat_flow *f, uint64_t sequence)
{
    f->in.settled = f->in.state == INFLOW_OPEN ? sequence : 0;
    f->in.stored_due = true;
    cat_flow_changed(f);
    cat_link_wake(f->link);
}

/* ---- losses ---- */

struct announcement {
    struct cat_publish publish;
    struct cat_publish_order order;
    struct cat_publish_event event;
    struct chassis_list link;
    struct chassis_buf bytes;
    struct cat_flow *flow;
    uint64_t total;
};

static void announcement_free(struct announcement *a)
{
    chassis_list_remove(&a->link);
    chassis_buf_fini(&a->bytes);
    free(a);
}

static void on_announced(struct cat_publish *publish)
{
    struct announcement *a = chassis_container_of(publish, struct announcement, publish);
    struct cat_flow *f = a->flow;
    f->in.announcing = false;
    if (a->event.status == 0) {
        f->row.announced = MIN(a->total, f->row.lost); /* the count may have been reset */
        cat_flow_changed(f);
        if ((f->peer->all->o.planted & CAT_PLANTED_LOSS_UNSAVED) == 0) {
            cat_flow_save(f, NULL);
        }
    }
    announcement_free(a);
    cat_links_release(f->peer->all);
}

/* A crash before its row is saved repeats the event. It then has the same id, unless more is lost.
 *
 * The event goes into a stream that is not the site's, so a site must not be able to cause many.
 * Losses that follow it soon are left to the timer of the links. */
void cat_inflow_announce(struct cat_flow *f)
{
    struct cat_links *all = f->peer->all;
    uint64_t now_ns = chassis_now_ns(all->o.loop);
    if (f->sends || !all->o.centre || f->row.announced == f->row.lost || f->in.announcing ||
        now_ns < f->in.announce_again_ns || all->closed != NULL || all->deposed) {
        return;
    }
    f->in.announce_again_ns = now_ns + ANNOUNCE_NS;
    const char *site = f->peer->named.name, *stream = f->stream->named.name;
    char id[256], data[320];
    snprintf(id, sizeof id, "%s/%s/%" PRIu64, site, stream, f->row.lost);
    snprintf(data, sizeof data,
             "{\"site\":\"%s\",\"stream\":\"%s\",\"lost\":%" PRIu64 ",\"total\":%" PRIu64 "}", site,
             stream, f->row.lost - f->row.announced, f->row.lost);
    const struct cat_attribute attributes[] = {
        {chassis_view_str("subject"), cat_value_string(chassis_view_str(site))},
        {chassis_view_str("datacontenttype"),
         cat_value_string(chassis_view_str("application/json"))}};
    struct announcement *a = chassis_base_zalloc(sizeof *a);
    cat_event_build(&(struct cat_event_parts){.id = chassis_view_str(id),
                                              .source = chassis_view_str("/catalyst/sites"),
                                              .type = chassis_view_str("draft.site.lost"),
                                              .attributes = attributes,
                                              .attribute_count = 2,
                                              .data_kind = CAT_DATA_TEXT,
                                              .data = chassis_view_str(data)},
                    &a->bytes);
    int rc = cat_event_parse(chassis_buf_view(&a->bytes), &a->event.event, NULL);
    CHASSIS_ASSERT(rc == 0);
    a->flow = f;
    a->total = f->row.lost;
    a->publish = (struct cat_publish){
        .events = &a->event, .n_events = 1, .order = &a->order, .done = on_announced};
    chassis_list_append(&all->announcements, &a->link);
    f->in.announcing = true;
    all->holds++;
    cat_publish(all->o.broker, &a->publish);
}

void cat_announcements_abandon(struct cat_links *all)
{
    chassis_list_foreach_safe (link, &all->announcements) {
        announcement_free(chassis_list_entry(link, struct announcement, link));
    }
}

/* False if the item has no event that the stream can ever take. */
static bool parse(const struct cat_flow *f, size_t at, uint32_t size_max, struct cat_event *event)
{
    struct cat_item item = item_at(f, at);
    struct chassis_view bytes = chassis_view(f->in.batch.data + at + sizeof item, item.len);
    return item.len != 0 && item.size <= size_max && cat_event_parse(bytes, event, NULL) == 0;
}

/* Settles the items without a usable event at the front of the batch. No later scan could count them,
 * so their row is saved before any event that follows them. */
static int settle_losses(struct cat_flow *f, uint32_t size_max, struct chassis_error *err)
{
    struct cat_links *all = f->peer->all;
    struct cat_link_marks marks_before = f->marks;
    struct cat_item item = {0};
    struct cat_event event;
    uint64_t lost_before = f->row.lost;
    size_t at = f->in.batch_at;
    for (; at < f->in.batch.len && !parse(f, at, size_max, &event); at += sizeof item + item.len) {
        item = item_at(f, at);
        uint64_t lost = item.len != 0 ? 1 : item.lost;
        f->row.lost += MIN(lost, (uint64_t)INT64_MAX - f->row.lost);
        cat_link_marks_raise(&f->marks, item.origin);
    }
    if (at == f->in.batch_at) {
        return 0;
    }
    uint64_t lost = f->row.lost - lost_before;
    if (lost != 0 && (all->o.planted & CAT_PLANTED_LOSS_UNSAVED) == 0 &&
        cat_flow_save(f, err) != 0) {
        f->marks = marks_before;
        f->row.lost = lost_before;
        return err->code;
    }
    f->in.batch_at = at;
    report(f, item.origin.sequence);
    chassis_counter_add(all->metrics.lost, lost);
    if (lost != 0 && chassis_now_ns(all->o.loop) >= f->in.warn_again_ns) {
        f->in.warn_again_ns = chassis_now_ns(all->o.loop) + 60 * CHASSIS_NS_PER_S;
        chassis_log_warn(all->o.log, "events are lost: removed before they were sent, or too large",
                         chassis_f_str("peer", f->peer->named.name),
                         chassis_f_view("stream", cat_flow_stream(f)),
                         chassis_f_u64("total", f->row.lost));
    }
    cat_inflow_announce(f);
    return 0;
}

/* ---- events ---- */

void cat_inflow_settle(struct cat_flow *f)
{
    struct cat_storing *s = f->in.storing;
    struct cat_item item = {0};
    uint32_t before = s->n_settled;
    while (s->n_settled < s->publish.n_events && s->events[s->n_settled].status == 0 &&
           s->events[s->n_settled].sequence != 0) {
        item = item_at(f, f->in.batch_at);
        cat_link_marks_raise(&f->marks, item.origin);
        /* With a margin for the frames that have brought it. */
        cat_budget_refund(f->peer, 2 * ((size_t)item.len + COST_FRAME + COST_ENTRY));
        f->in.batch_at += sizeof item + item.len;
        s->n_settled++;
    }
    if (s->n_settled != before) {
        f->row.stored += s->n_settled - before;
        chassis_counter_add(f->peer->all->metrics.stored, s->n_settled - before);
        report(f, item.origin.sequence);
    }
}

static void on_published(struct cat_publish *publish)
{
    struct cat_storing *s = chassis_container_of(publish, struct cat_storing, publish);
    struct cat_flow *f = s->flow;
    struct cat_links *all = f->peer->all;
    cat_inflow_settle(f);
    /* CHASSIS_NOT_LEADER has stored nothing, and a node that gives it may lead on. */
    all->deposed |= publish->status == CHASSIS_OUTCOME_UNKNOWN;
    all->n_storing -= publish->n_events;
    f->in.storing = NULL;
    if (s->n_settled == publish->n_events) {
        cat_flow_goes_on(f);
    } else {
        f->backoff.attempts = s->n_settled != 0 ? 0 : f->backoff.attempts;
        cat_flow_wait(f, &publish->err);
    }
    free(s);
    while (all->n_storing < STORING_MAX && !chassis_list_empty(&all->waiting)) {
        struct cat_flow *next = chassis_list_entry(all->waiting.next, struct cat_flow, in.waiting);
        chassis_list_remove(&next->in.waiting);
        cat_inflow_advance(next);
    }
    cat_inflow_advance(f);
    cat_links_release(all);
}

/* The first item has an event. A flow that was refused tries with few. */
static void publish(struct cat_flow *f, uint32_t size_max)
{
    struct cat_links *all = f->peer->all;
    uint32_t n = 0,
             most = all->o.centre && f->refusal == NULL ? CENTRE_EVENTS_MAX : SITE_EVENTS_MAX;
    for (size_t at = f->in.batch_at; n < most && at < f->in.batch.len; n++) {
        at += sizeof(struct cat_item) + item_at(f, at).len;
    }
    struct cat_storing *s = chassis_base_alloc(sizeof *s + n * sizeof s->events[0]);
    *s = (struct cat_storing){.flow = f,
                              .publish = {.stream = cat_flow_stream(f),
                                          .events = s->events,
                                          .order = &s->order,
                                          .stop_at_refusal = true,
                                          .forwarded = true,
                                          .done = on_published}};
    uint32_t *i = &s->publish.n_events;
    for (size_t at = f->in.batch_at; *i < n && parse(f, at, size_max, &s->events[*i].event); ++*i) {
        at += sizeof(struct cat_item) + item_at(f, at).len;
    }
    f->in.storing = s;
    all->n_storing += *i;
    all->holds++;
    cat_publish(all->o.broker, &s->publish);
}

/* Whether the batch has an item. An exhausted one is replaced by the queue. */
static bool refill(struct cat_flow *f)
{
    struct cat_inflow *in = &f->in;
    if (in->batch_at == in->batch.len && in->batch.len + in->queue.len != 0) {
        chassis_buf_fini(&in->batch);
        in->batch = chassis_buf_move(&in->queue);
        in->batch_at = 0;
        in->taken = in->received;
        cat_inflow_charge(f);
        cat_link_wake(f->link);
    }
    return in->batch.len != 0;
}

static int store_some(struct cat_flow *f, struct chassis_error *err)
{
    struct cat_links *all = f->peer->all;
    struct cat_stream_info info;
    if (cat_copied_get(f->stream, &info, err) != 0 ||
        cat_copied_track(f->stream, &info, err) != 0) {
        return err->code;
    }
    while (refill(f)) {
        if (all->n_storing >= STORING_MAX) {
            chassis_list_append(&all->waiting, &f->in.waiting);
            return 0;
        }
        if (settle_losses(f, info.config.event_bytes_max, err) != 0) {
            return err->code;
        }
        if (f->in.batch_at != f->in.batch.len) {
            publish(f, info.config.event_bytes_max);
            return 0;
        }
    }
    cat_flow_goes_on(f);
    if (f->link != NULL && f->in.state == INFLOW_IDLE) {
        f->in.state = INFLOW_RESUMING;
        cat_link_wake(f->link);
    }
    return 0;
}

void cat_inflow_advance(struct cat_flow *f)
{
    const struct cat_links *all = f->peer->all;
    struct chassis_error err = {0};
    if (f->in.storing != NULL || f->in.saving != 0 || f->retry.due_ns != 0 ||
        !chassis_list_empty(&f->in.waiting) || !chassis_list_empty(&all->scans) || all->deposed ||
        all->closed != NULL) {
        return;
    }
    if ((refill(f) || f->link != NULL) && store_some(f, &err) != 0) {
        cat_flow_wait(f, &err);
    }
}
