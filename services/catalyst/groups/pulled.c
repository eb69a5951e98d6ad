/* Events in flight at no member. Whoever has the token of one can answer it. */
#include "base/prng.h"
#include "catalyst/groups/internal.h"

/* A restart, a seek and a new group of the same name each end the tokens given before. */
static uint64_t era(struct cat_group *g)
{
    while (g->token_base == 0) {
        chassis_base_random_bytes(&g->token_base, sizeof g->token_base);
    }
    return g->token_base + g->generation;
}

struct cat_token cat_member_token(struct cat_member *m, uint64_t sequence, uint32_t attempt)
{
    return (struct cat_token){era(m->group), sequence, attempt};
}

bool cat_member_is_being_served(const struct cat_member *m)
{
    const struct cat_group *g = m->group;
    struct cat_stream_info stream;
    if (g->touched || g->fetching != NULL) {
        return true;
    }
    return !g->reader_waits &&
           cat_stream_get(g->all->options.broker, g->config.stream, &stream, NULL) == 0 &&
           g->consumer.next <= stream.log.readable;
}

void cat_member_hand_over(struct cat_member *m)
{
    if (m->group != NULL) {
        cat_state_hand_over(&m->holder, &m->group->pulled);
        cat_member_leave(m);
    }
}

int cat_group_answer(struct cat_groups *all, struct chassis_view stream, struct chassis_view name,
                     struct cat_token_answer *answers, size_t n, cat_done_cb done, void *data,
                     struct chassis_error *err)
{
    struct cat_group *g = cat_groups_live(all, stream, name, err);
    if (g == NULL) {
        return err->code;
    }
    bool changed = false;
    for (struct cat_token_answer *a = answers; a < answers + n; a++) {
        const struct cat_entry *e = cat_state_find(&g->consumer, a->token.sequence);
        a->answer.sequence = a->token.sequence;
        a->stale = e == NULL || a->token.era != era(g) || a->token.attempt != e->attempts ||
                   cat_group_take_answer(g, &g->pulled, &a->answer) == 0;
        changed = changed || (!a->stale && a->answer.kind != CAT_IN_PROGRESS);
    }
    cat_group_touch(g);
    if (changed) {
        cat_group_dirty(g);
        cat_group_save(g, done, data);
    } else {
        done(data, 0, NULL);
    }
    return 0;
}
