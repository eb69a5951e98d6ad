#include "consensus/node.h"

#include <unistd.h>

#include "base/assert.h"
#include "journal/moved.h"
#include "log/file.h"

_Noreturn void node_fatal(struct chassis_consensus *n, const char *what,
                          const struct chassis_error *err)
{
    chassis_log_fatal(n->log, what, chassis_f_err(err), chassis_f_str("node", n->self->name));
    journal_end_if_moved(n->disk, n->lock, n->directory, n->log); /* that would be the cause */
    if (err != NULL && err->code == CHASSIS_NO_SPACE) {           /* no bug, so no core dump */
        chassis_log_fatal(n->log, "this process ends: make room and start it again");
        chassis_log_file_flush();
        _exit(1);
    }
    CHASSIS_PANIC("consensus: %s: %s", what, chassis_error_text(err));
}

static void on_delay(struct chassis_timer *timer)
{
    struct chassis_consensus *n = chassis_container_of(timer, struct chassis_consensus, delay);
    n->delaying = false;
    node_schedule(n);
}

void node_schedule_after(struct chassis_consensus *n, uint64_t delay_ns)
{
    if (!n->delaying) { /* an armed timer is due within NODE_DELAY_MS */
        n->delaying = true;
        n->delay.run = on_delay;
        chassis_post_after(n->o.loop, &n->delay, delay_ns);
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
    node_schedule(n);
}
