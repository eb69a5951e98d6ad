/* What happens each second while there are sites: some are refreshed and saved, all are counted. */
#include "catalyst/sites/centre/internal.h"

enum { TICK_SITES = 500 };

void cat_centre_note_seen(struct cat_centre *c, struct cat_site *site)
{
    uint64_t heard_ns = 0, now_ms = cat_centre_now_ms(c);
    cat_links_connected(c->links, site->identity.name, &heard_ns);
    uint64_t quiet_ms = (chassis_now_ns(c->options.loop) - heard_ns) / CHASSIS_NS_PER_MS;
    site->facts.state.seen_ms = heard_ns != 0 && quiet_ms < now_ms ? now_ms - quiet_ms : now_ms;
}

void cat_centre_refresh(struct cat_centre *c, struct cat_site *site,
                        struct cat_link_status *ret_link)
{
    struct cat_site_facts *f = &site->facts;
    char refusal[CAT_SITE_REASON_SIZE] = "";
    uint64_t lost = 0, now_ms = cat_centre_now_ms(c);
    if (c->links == NULL) {
        *ret_link = (struct cat_link_status){0};
        lost = f->state.lost;
    } else {
        cat_links_status(c->links, site->identity.name, ret_link);
        lost = ret_link->lost;
    }
    if (f->connected) {
        cat_centre_note_seen(c, site);
    }
    f->mute = ret_link->silent;
    f->down = 0;
    for (uint32_t i = 0; i < ret_link->n_streams; i++) {
        const struct cat_link_stream_status *s = &ret_link->streams[i];
        f->down += s->route.up ? 0 : s->backlog;
        if (s->refusal[0] != '\0' && refusal[0] == '\0') {
            snprintf(refusal, sizeof refusal, "stream '%s' waits: %s", s->route.stream, s->refusal);
        }
    }
    cat_site_set_text(&f->refusal, refusal);
    f->state.lost_ms = lost > f->state.lost ? now_ms : f->state.lost_ms;
    site->unsaved |= lost != f->state.lost;
    f->state.lost = lost;
    cat_site_copy_records(c, site);

    bool was_silent = f->state.silent;
    cat_site_age(f, site->class->silence_ms, now_ms,
                 (chassis_now_ns(c->options.loop) - c->opened_ns) / CHASSIS_NS_PER_MS);
    site->unsaved |= f->state.silent != was_silent;
}

/* ---- metrics: no label names a site ---- */

struct counts {
    int64_t healths[CAT_SITE_HEALTHS], findings[CAT_SITE_FINDINGS];
    int64_t deployments[CAT_DEPLOYMENT_STATES];
    int64_t backlogs[2], pending;
};

static void set_gauges(const char *name, const char *help, const char *label,
                       const char *const *values, const int64_t *counts, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        chassis_gauge_set(chassis_gauge(name, help, &(struct chassis_label){label, values[i]}, 1),
                          counts[i]);
    }
}

static void publish(const struct counts *n)
{
    static const char *const directions[] = {"up", "down"};
    set_gauges("catalyst_sites", "Sites by their health.", "health", cat_site_healths, n->healths,
               CAT_SITE_HEALTHS);
    set_gauges("catalyst_site_findings", "Sites that have a finding of this kind.", "kind",
               cat_site_findings, n->findings, CAT_SITE_FINDINGS);
    set_gauges("catalyst_site_deployments", "Sites by the state of their last deployment.", "state",
               cat_deployment_states, n->deployments, CAT_DEPLOYMENT_STATES);
    set_gauges("catalyst_site_backlog_events", "Events that wait at all sites, or for them.",
               "direction", directions, n->backlogs, 2);
    chassis_gauge_set(chassis_gauge("catalyst_site_records_pending",
                                    "Sites whose records are not current.", NULL, 0),
                      n->pending);
}

/* A site chooses its own numbers. */
static int64_t bounded(uint64_t events)
{
    return events < UINT64_C(1) << 40 ? (int64_t)events : INT64_C(1) << 40;
}

static void count(const struct cat_centre *c)
{
    struct counts n = {0};
    uint64_t now_ms = cat_centre_now_ms(c), since_ms;
    for (size_t i = 0; i < c->n_sites; i++) {
        const struct cat_site *site = c->sites[i];
        const struct cat_site_facts *f = &site->facts;
        n.healths[cat_site_health(f)]++;
        n.deployments[site->deployment]++;
        n.backlogs[0] += bounded(f->up);
        n.backlogs[1] += bounded(f->down);
        n.pending += f->records != CAT_RECORDS_CURRENT;
        for (unsigned k = 0; k < CAT_SITE_FINDINGS; k++) {
            n.findings[k] += cat_site_judge(f, k, site->class->silence_ms, now_ms, &since_ms, NULL);
        }
    }
    publish(&n);
}

static void on_tick(struct chassis_timer *timer)
{
    struct cat_centre *c = chassis_container_of(timer, struct cat_centre, tick);
    struct cat_link_status link;
    size_t first = c->cursor < c->n_sites ? c->cursor : 0;
    for (c->cursor = first; c->cursor < c->n_sites && c->cursor < first + TICK_SITES; c->cursor++) {
        cat_centre_refresh(c, c->sites[c->cursor], &link);
    }
    cat_centre_save_states(c, first, c->cursor - first);
    count(c);
    cat_centre_watch(c);
}

void cat_centre_watch(struct cat_centre *c)
{
    if (c->n_sites != 0 && c->tick.due_ns == 0) {
        c->tick.run = on_tick;
        chassis_post_after(c->options.loop, &c->tick, CHASSIS_NS_PER_S);
    }
}

/* The next leader reports the sites. */
void cat_centre_unwatch(struct cat_centre *c)
{
    for (size_t i = 0; i < c->n_sites; i++) {
        if (c->sites[i]->facts.connected) {
            cat_centre_note_seen(c, c->sites[i]);
        }
    }
    if (c->tick.due_ns != 0) {
        chassis_cancel(c->options.loop, &c->tick);
        publish(&(struct counts){0});
    }
}
