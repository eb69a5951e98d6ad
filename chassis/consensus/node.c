#include "consensus/node.h"

#include "base/assert.h"

_Noreturn void node_fatal(struct chassis_consensus *n, const char *what,
                          const struct chassis_error *err)
{
    chassis_log_fatal(n->log, what, chassis_f_err(err),
                      chassis_f_str("node", n->identity.members[n->identity.id - 1].name));
    CHASSIS_PANIC("consensus: %s: %s", what, chassis_error_text(err));
}

static void on_pace(struct chassis_timer *timer)
{
    struct chassis_consensus *n = chassis_container_of(timer, struct chassis_consensus, pace);
    n->pacing = false;
    node_touch(n);
}

void node_pace(struct chassis_consensus *n, uint64_t delay_ns)
{
    if (!n->pacing) { /* the one that is armed is at most NODE_PACE_MS away */
        n->pacing = true;
        n->pace.run = on_pace;
        chassis_post_after(n->o.loop, &n->pace, delay_ns);
    }
}

void node_want_applied(struct chassis_consensus *n, uint64_t index)
{
    if (index <= n->apply_wanted || index <= n->applied || n->apply_flushing) {
        return;
    }
    n->apply_wanted = index;
    atomic_store(&n->store_wanted, index);
    if (!atomic_exchange(&n->store_on, true)) {
        chassis_post(n->o.apply, &n->store_task);
    }
    node_touch(n);
}
