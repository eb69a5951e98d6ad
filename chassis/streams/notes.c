/* A follower asks its leader for the service's note once a second, and at once in a new term. */
#include "streams/internal.h"

enum { ASK_MS = 1000, AGAIN_MS = 50 };

int notes_answer(void *data, uint64_t from, struct chassis_view question,
                 struct chassis_buf *ret_answer)
{
    struct chassis_streams *s = data;
    if (s->events != NULL && s->events->describe != NULL &&
        (s->state == TERM_LEADING || s->state == TERM_HANDING_OVER)) {
        s->events->describe(s->events_data, ret_answer);
    }
    return 0;
}

static void on_answer(struct chassis_ask *ask)
{
    struct chassis_streams *s = chassis_container_of(ask, struct chassis_streams, notes.ask);
    struct notes *notes = &s->notes;
    bool heard = ask->status == 0 && ask->answer.len != 0 && notes->asked_term == notes->term;
    if (heard && s->events != NULL) {
        s->events->heard(s->events_data, chassis_buf_view(&ask->answer));
    }
    notes->asking = false;
    notes->ask_ns = chassis_now_ns(s->loop) + (heard ? ASK_MS : AGAIN_MS) * CHASSIS_NS_PER_MS;
    chassis_buf_fini(&ask->answer);
}

void notes_iterate(struct chassis_streams *s, const struct chassis_records_state *state)
{
    struct notes *notes = &s->notes;
    notes->term = state->term;
    if (notes->asking || state->leads || state->leader == 0 || state->closing ||
        s->events == NULL || s->events->heard == NULL ||
        (notes->term == notes->asked_term && chassis_now_ns(s->loop) < notes->ask_ns)) {
        return;
    }
    notes->asking = true;
    notes->asked_term = notes->term;
    notes->ask = (struct chassis_ask){.timeout_ns = ASK_MS * CHASSIS_NS_PER_MS, .done = on_answer};
    chassis_consensus_ask_leader(s->node, &notes->ask);
}
