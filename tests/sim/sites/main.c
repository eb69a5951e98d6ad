/* Sites and their centre under faults. Each event is counted.
 *
 * A seed first plays a short story without a fault, and counts its frames. It then plays that story
 * again for each frame and each fault: a cut, and a loss of power at either end. Last comes a long
 * story with random faults, full disks and restores. */
#include <sys/param.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/view.h"
#include "sim/runner.h"
#include "world.h"

enum fault { CUT, SITE_POWER, CENTRE_POWER, FAULTS };
enum { SMALL_EVENT_MAX = 20000, UP = 0, DOWN = 1 };

static struct story {
    struct chassis_prng prng; /* of its own, so that a fault does not change the story */
    /* What its streams are like: */
    bool site_drops, centre_drops, centre_refuses, centre_small, unsynced;
    bool restores;
    uint64_t newest[SITES_MAX];    /* command that a site had before any restore */
    uint64_t confirmed[SITES_MAX]; /* the same when it lost all marks: it may lack these */
    uint64_t
        dropped[SITES_MAX]; /* the newest event that a site can have dropped before a restore */
    uint64_t fault_at;
    enum fault fault;
} story;

static struct {
    uint64_t stories, frames, events, lost, cuts, power_losses, restarts, restores, full_disks;
} total;

static uint64_t below(uint64_t bound)
{
    return chassis_prng_below(&story.prng, bound);
}

/* ---- the truth ---- */

struct ids {
    uint64_t *list;
    size_t n, cap;
    const char *site;
    bool received;
};

static bool has_text(const struct cat_event *event, const char *name, const char *text)
{
    struct cat_value value;
    return cat_event_attribute(event, chassis_view_str(name), &value) &&
           chassis_view_is(value.text, text);
}

/* With `site`, the events from or for it. */
static void note(void *data, const struct cat_event *event)
{
    struct ids *ids = data;
    uint64_t id = 0;
    if (ids->site != NULL && !has_text(event, "site", ids->site) &&
        !has_text(event, "siteclass", "shop")) {
        return;
    }
    chassis_view_decimal(event->id, UINT64_MAX, &id);
    for (size_t i = 0; ids->received && i < event->data.len; i++) {
        if (event->data.data[i] != pattern_at(id, i)) {
            wrong("event %" PRIu64 " has other data at byte %zu", id, i);
            break;
        }
    }
    if (!ids->received && ids->site == NULL && story.centre_small &&
        event->bytes.len > SMALL_EVENT_MAX) {
        return; /* too large for the centre */
    }
    ids->list = array_grow(ids->list, &ids->cap, ids->n + 1, sizeof id);
    ids->list[ids->n++] = id;
}

static int by_value(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* The receiver has each event once and in order, and all that the sender keeps. */
static void compare(const char *what, struct ids sent, struct ids got, uint64_t may_lack,
                    bool may_exceed)
{
    size_t at = 0;
    if (story.restores && story.site_drops && got.n != 0) {
        /* A restored site may have events again that were counted as lost. They come late. */
        qsort(got.list, got.n, sizeof *got.list, by_value);
    }
    for (size_t i = 1; i < got.n; i++) {
        if (got.list[i] <= got.list[i - 1]) {
            wrong("%s: event %" PRIu64 " follows %" PRIu64, what, got.list[i], got.list[i - 1]);
        }
    }
    for (size_t i = 0; i < sent.n; i++) {
        while (at < got.n && got.list[at] < sent.list[i]) {
            at++;
        }
        if ((at == got.n || got.list[at] != sent.list[i]) && may_lack-- == 0) {
            wrong("%s: event %" PRIu64 " is missing", what, sent.list[i]);
        }
    }
    if (got.n > sent.n && !may_exceed) {
        wrong("%s: %zu events were sent, but %zu stored", what, sent.n, got.n);
    }
    total.events += got.n;
    free(sent.list);
    free(got.list);
}

static struct ids ids_of(struct machine *m, const char *stream, const char *site, bool received)
{
    struct ids ids = {.site = site, .received = received};
    each_event(m, stream, note, &ids);
    return ids;
}

struct announced {
    const char *site;
    uint64_t total;
};

static void note_announcement(void *data, const struct cat_event *event)
{
    struct announced *a = data;
    if (chassis_view_is(event->type, "draft.site.lost") &&
        chassis_view_is(event->subject, a->site)) {
        const char *number = memmem(event->data.data, event->data.len, "\"total\":", 8);
        a->total = strtoull(number + 8, NULL, 10);
    }
}

static struct ids newer_than(struct ids ids, uint64_t id)
{
    size_t n = 0;
    for (size_t i = 0; i < ids.n; i++) {
        if (ids.list[i] > id) {
            ids.list[n++] = ids.list[i];
        }
    }
    ids.n = n;
    return ids;
}

static void check(void)
{
    bool exact = !story.restores && !story.unsynced; /* no sender has forgotten what it sent */
    uint64_t stored = 0;
    for (struct machine *m = w.sites; m < w.sites + w.n_sites; m++) {
        struct cat_link_stream_status up = status_of(&w.centre, m->name).streams[UP];
        struct announced announced = {m->name, 0};
        /* A site that loses its tail may get older events back, which were counted as lost. */
        uint64_t may_lack = story.unsynced && story.site_drops ? up.lost : 0;
        /* So may a restored one. */
        uint64_t old = story.site_drops ? story.dropped[m - w.sites] : 0;
        compare("up", newer_than(ids_of(m, "up", NULL, false), old),
                ids_of(&w.centre, "up", m->name, true),
                story.centre_drops || story.centre_refuses ? UINT64_MAX : may_lack,
                !exact || story.site_drops);
        uint64_t confirmed = story.confirmed[m - w.sites];
        compare("down", newer_than(ids_of(&w.centre, "down", m->name, false), confirmed),
                newer_than(ids_of(m, "down", NULL, true), confirmed), 0, story.restores);
        uint64_t produced = stream_info(m, "up").log.readable;
        if (exact && up.stored + up.lost != produced) {
            wrong("%s has produced %" PRIu64 " events, but %" PRIu64 " are stored and %" PRIu64
                  " lost",
                  m->name, produced, up.stored, up.lost);
        }
        each_event(&w.centre, "default", note_announcement, &announced);
        if (announced.total != up.lost) {
            wrong("%s has lost %" PRIu64 " events, but %" PRIu64 " were announced", m->name,
                  up.lost, announced.total);
        }
        if (up.lost != 0 && !story.site_drops && !story.centre_small) {
            wrong("%s has lost %" PRIu64 " events for no reason", m->name, up.lost);
        }
        if (m->messages[CAT_LINK_RECORDS] == 0) {
            wrong("%s never got its records", m->name);
        }
        stored += up.stored;
        total.lost += up.lost;
    }
    if (stream_info(&w.centre, "up").log.readable != stored) {
        wrong("the centre has stored %" PRIu64 " events, but counts %" PRIu64,
              stream_info(&w.centre, "up").log.readable, stored);
    }
}

static bool is_drained(void)
{
    if (story.centre_refuses) {
        stream_purge(&w.centre, "up");
    }
    for (struct machine *m = w.sites; m < w.sites + w.n_sites; m++) {
        struct cat_link_status here = status_of(m, CAT_LINK_CENTRE);
        struct cat_link_status there = status_of(&w.centre, m->name);
        if (!here.connected || !there.connected || here.streams[UP].backlog != 0 ||
            there.streams[DOWN].backlog != 0) {
            return false;
        }
    }
    return true;
}

/* ---- stories ---- */

static void restart(struct machine *m, bool power)
{
    machine_crash(m, power);
    machine_start(m);
    total.power_losses += power;
}

static void begin(uint64_t seed, unsigned n_sites, unsigned planted)
{
    chassis_prng_init(&story.prng, seed);
    world_begin(seed, n_sites);
    w.planted = planted;
    story.site_drops = below(3) == 0;
    story.centre_drops = below(4) == 0;
    story.centre_refuses = !story.centre_drops && below(5) == 0;
    story.centre_small = below(4) == 0;
    story.unsynced = below(5) == 0;
    w.memory_max = below(4) == 0 ? 100000 : 0;
    w.bits_per_s = below(2) == 0 ? 2000000 : 0;
    w.delay_ns = (1 + below(20)) * MS;
    for (unsigned i = 0; i < 20000; i++) {
        chassis_buf_append_byte(&w.records, pattern_at(seed, i));
    }
    machine_start(&w.centre);
    stream_set(&w.centre, (struct cat_stream_config){.name = chassis_view_str("down")});
    stream_set(&w.centre, (struct cat_stream_config){
                              .name = chassis_view_str("up"),
                              .dedupe_ms = 60000,
                              .events_max = story.centre_drops || story.centre_refuses ? 6 : 0,
                              .when_full = story.centre_refuses ? CAT_REFUSE_NEW : CAT_DISCARD_OLD,
                              .event_bytes_max = story.centre_small ? SMALL_EVENT_MAX : 0});
    for (struct machine *m = w.sites; m < w.sites + n_sites; m++) {
        m->offline = true;
        machine_start(m);
        stream_set(m, (struct cat_stream_config){.name = chassis_view_str("up"),
                                                 .events_max = story.site_drops ? 5 : 0,
                                                 .durability = story.unsynced ? CAT_INTERVAL : 0});
    }
    total.stories++;
}

static size_t some_size(void)
{
    return below(12) == 0 ? 10000 + below(30000) : below(200);
}

/* A site may claim to be another. Commands are for one site, for the class, or for a stranger. */
static void produce_some(void)
{
    static const char *const names[] = {"a", "b", "nobody"};
    struct cat_attribute to = {chassis_view_str("site"),
                               cat_value_string(chassis_view_str(names[below(3)]))};
    if (below(4) == 0) {
        to = (struct cat_attribute){chassis_view_str("siteclass"),
                                    cat_value_string(chassis_view_str("shop"))};
    }
    struct machine *m = below(3) == 0 ? &w.centre : &w.sites[below(w.n_sites)];
    for (uint64_t n = 1 + below(4); n != 0; n--) {
        produce(m, m == &w.centre ? "down" : "up", some_size(), &to, 1, NULL);
    }
}

static bool finish(void)
{
    w.on_frame = NULL;
    for (unsigned i = 0; i < 2;
         i++) { /* what a restart has forgotten is known after a round trip */
        world_run(SECOND);
        world_wait(is_drained(), 30 * MINUTE);
    }
    if (!is_drained()) {
        wrong("all is healed, but the backlogs stay");
    }
    world_run(41 * SECOND); /* an announcement may wait for 10 s, and then for the next timer */
    check();
    total.frames += w.frames;
    world_end();
    return w.wrong[0] == '\0';
}

static void strike(struct cable *cable)
{
    if (w.frames != story.fault_at) {
        return;
    }
    if (story.fault == CUT) {
        cable_cut(cable, true, false);
        total.cuts++;
    } else {
        restart(story.fault == SITE_POWER ? cable->at_site.machine : &w.centre, true);
    }
}

/* Returns its frames in `ret_frames`. */
static bool short_story(uint64_t seed, unsigned planted, uint64_t *ret_frames)
{
    begin(seed, 1, planted);
    w.on_frame = strike;
    for (unsigned i = 0; i < 8; i++) {
        w.sites[0].offline = i < 4;
        produce_some();
        world_run(below(60) * MS);
    }
    world_run(500 * MS);
    *ret_frames = w.frames;
    return finish();
}

static uint64_t newest_command(struct machine *site)
{
    if (stream_info(site, "down").events == 0) {
        return 0;
    }
    struct ids ids = ids_of(site, "down", NULL, true);
    uint64_t id = ids.n != 0 ? ids.list[ids.n - 1] : 0;
    free(ids.list);
    return id;
}

static void replace(struct machine *m)
{
    if (m->n_backup == 0 || below(3) == 0) {
        machine_back_up(m);
        return;
    }
    if (m != &w.centre) {
        uint64_t id = newest_command(m);
        story.newest[m - w.sites] = MAX(story.newest[m - w.sites], id);
        story.dropped[m - w.sites] = m->last_id - stream_info(m, "up").events;
    }
    machine_crash(m, true);
    machine_restore(m);
    total.restores++;
    machine_start(m);
    if (m != &w.centre && stream_info(m, "down").events == 0) {
        story.confirmed[m - w.sites] = story.newest[m - w.sites];
    }
    for (unsigned i = 0; i < 3; i++) { /* with sequences that were used before */
        produce_some();
    }
}

static void fill_disk(struct machine *m)
{
    chassis_sim_disk_limit(m->host, chassis_sim_disk_used(m->host) + 3 * w.segment_bytes);
    for (unsigned i = 0; i < 10; i++) {
        produce_some();
        world_run(below(300) * MS);
    }
    chassis_sim_disk_limit(m->host, 0);
    total.full_disks++;
}

static void random_fault(void)
{
    struct machine *site = &w.sites[below(w.n_sites)], *m = below(2) == 0 ? &w.centre : site;
    uint64_t what = below(10);
    if (story.restores && below(3) == 0) {
        replace(m);
    } else if (what < 2 && site->cable != NULL) {
        cable_cut(site->cable, below(8) != 0, below(2) == 0);
        total.cuts++;
    } else if (what < 5) {
        restart(m, below(3) != 0);
    } else if (what == 5) {
        machine_stop(m);
        machine_start(m);
        total.restarts++;
    } else if (what == 6) {
        fill_disk(m);
    } else if (what == 7 && story.centre_refuses) {
        stream_purge(&w.centre, "up");
    }
}

/* It has too few starts to use up the marks, with which a restore may repeat events. */
static bool long_story(uint64_t seed, unsigned planted, uint64_t seconds)
{
    story.restores = seed % 2 == 0;
    begin(seed, 2, planted);
    w.sites[0].offline = w.sites[1].offline = false;
    for (uint64_t faults = 0; chassis_sim_now_ns(w.sim) < seconds * SECOND;) {
        produce_some();
        world_run(below(below(4) == 0 ? 1000 : 40) * MS);
        if (below(12) == 0 && (faults++ < 30 || !story.restores)) {
            random_fault();
        }
    }
    return finish();
}

static bool passes(const struct sim_run *run)
{
    unsigned planted = run->bug != NULL ? run->bug->workload : 0;
    uint64_t frames, ignored;
    story = (struct story){0};
    bool ok = short_story(run->seed, planted, &frames);
    for (uint64_t i = 0; ok && i < frames * FAULTS; i++) {
        story = (struct story){.fault_at = 1 + i / FAULTS, .fault = (enum fault)(i % FAULTS)};
        ok = short_story(run->seed, planted, &ignored);
    }
    if (ok) {
        story = (struct story){0};
        ok = long_story(run->seed, planted, run->seconds);
    }
    if (!ok && run->bug == NULL) {
        printf("seed %" PRIu64 ", fault %d at frame %" PRIu64 ": %s\n", run->seed, (int)story.fault,
               story.fault_at, w.wrong);
    }
    return ok;
}

static bool summary(void)
{
    printf("  %" PRIu64 " stories, %" PRIu64 " frames, %" PRIu64 " events stored, %" PRIu64
           " counted as lost\n",
           total.stories, total.frames, total.events, total.lost);
    printf("  %" PRIu64 " cuts, %" PRIu64 " losses of power, %" PRIu64 " restarts, %" PRIu64
           " restores, %" PRIu64 " full disks\n",
           total.cuts, total.power_losses, total.restarts, total.restores, total.full_disks);
    return total.events != 0;
}

int main(int argc, char **argv)
{
    static const struct sim_injected bugs[] = {
        {"marks are not raised after a start", .workload = CAT_PLANTED_NO_SCAN},
        {"a mark is trusted past the end of its epoch", .workload = CAT_PLANTED_NO_EPOCHS},
        {"marks are not saved before a removal", .workload = CAT_PLANTED_LATE_SAVE},
        {"a loss is not saved before later events", .workload = CAT_PLANTED_LOSS_UNSAVED},
    };
    static const struct sim_runner runner = {.name = "sites",
                                             .seeds = 25,
                                             .seconds = 40,
                                             .passes = passes,
                                             .summary = summary,
                                             .injected = bugs,
                                             .n_injected = ARRAY_LEN(bugs)};
    return sim_runner_main(&runner, argc, argv);
}
