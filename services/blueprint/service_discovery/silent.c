#include "silent.h"

enum {
    ASKS_PER_TTL = 10,
    SOON_MS = 100,
    LISTED_MAX = 4096, /* the others get a full time to live */
};

void bp_silent_answer(struct bp_silent *s, struct chassis_buf *ret_answer)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct bp_sd_silences answer = {
        bp_expiry_silences(s->expiry, chassis_now_ns(s->loop), LISTED_MAX, &arena)};
    record_encode(&bp_sd_silences_layout, chassis_consensus_version(s->consensus), &answer,
                  ret_answer);
    chassis_arena_fini(&arena);
}

static void keep(struct bp_silent *s, struct chassis_buf answer)
{
    chassis_buf_fini(&s->answer);
    s->answer = answer;
    s->answered_ns = chassis_now_ns(s->loop);
}

/* Empty if there is no answer. */
static struct record_list listed(const struct bp_silent *s, struct chassis_arena *arena)
{
    struct bp_sd_silences answer;
    int r =
        record_decode(&bp_sd_silences_layout, chassis_buf_view(&s->answer), arena, &answer, NULL);
    return r == 0 ? answer.silences : (struct record_list){0};
}

static bool lists_any(const struct bp_silent *s)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    bool any = listed(s, &arena).n != 0;
    chassis_arena_fini(&arena);
    return any;
}

/* A listed process may report at any moment, and the next leader must not miss that. */
static void on_answer(struct chassis_ask *ask)
{
    struct bp_silent *s = chassis_container_of(ask, struct bp_silent, ask);
    s->asking = false;
    if (ask->status == 0 && s->state == BP_SILENT_FOLLOWING) {
        keep(s, ask->answer);
        ask->answer = (struct chassis_buf){0};
        if (lists_any(s)) {
            chassis_post_after(s->loop, &s->timer, SOON_MS * CHASSIS_NS_PER_MS);
        }
    } else {
        chassis_buf_fini(&ask->answer);
    }
}

static void ask_leader(struct chassis_timer *timer)
{
    struct bp_silent *s = chassis_container_of(timer, struct bp_silent, timer);
    chassis_post_after(s->loop, timer, s->expiry->limits.ttl_ns / ASKS_PER_TTL);
    if (s->asking) {
        return;
    }
    s->asking = true;
    s->ask = (struct chassis_ask){.executor = s->loop, .done = on_answer};
    record_encode(&bp_sd_ask_silent_layout, chassis_consensus_version(s->consensus),
                  &(struct bp_sd_ask_silent){0}, &s->ask.question);
    chassis_consensus_ask_leader(s->consensus, &s->ask);
}

/* An old answer is of no use: its processes may have reported since, or had no leader to report to. */
static void inherit(struct bp_silent *s)
{
    uint64_t now_ns = chassis_now_ns(s->loop), age_ns = now_ns - s->answered_ns;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct record_list list = listed(s, &arena);
    const struct bp_sd_silence *all = list.items;
    for (size_t i = 0; i < list.n && age_ns <= s->expiry->limits.ttl_ns / 2; i++) {
        bp_expiry_inherit(s->expiry, all[i].pid, now_ns, all[i].silent_ns + age_ns);
    }
    chassis_arena_fini(&arena);
    chassis_buf_fini(&s->answer);
}

void bp_silent_leadership(struct bp_silent *s, bool leader)
{
    if (s->state == BP_SILENT_STOPPED) {
        return;
    }
    if (s->state == BP_SILENT_LEADING) { /* it may lead again before it has asked anybody */
        struct chassis_buf own = {0};
        bp_silent_answer(s, &own);
        keep(s, own);
    }
    bp_expiry_reset(s->expiry);
    s->state = leader ? BP_SILENT_LEADING : BP_SILENT_FOLLOWING;
    if (leader) {
        chassis_cancel(s->loop, &s->timer);
        inherit(s);
    } else {
        bp_silent_start(s);
    }
}

void bp_silent_start(struct bp_silent *s)
{
    s->timer.run = ask_leader;
    chassis_post_after(s->loop, &s->timer, s->expiry->limits.ttl_ns / ASKS_PER_TTL);
}

void bp_silent_stop(struct bp_silent *s)
{
    s->state = BP_SILENT_STOPPED;
    chassis_cancel(s->loop, &s->timer);
    chassis_buf_fini(&s->answer);
}
