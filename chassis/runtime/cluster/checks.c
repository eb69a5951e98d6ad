/* The checks of /readyz of a replicated node. */
#include "consensus/clocks.h"
#include "consensus/space_text.h"
#include "metrics/series.h"
#include "runtime/clock_check.h"
#include "runtime/internal.h"

static const char disk_text[] =
    "the disk is nearly full: less than raft.reserve and room for a checkpoint is free";

static const char *store_text(const struct chassis_consensus_status *s)
{
    return s->room_everywhere == CHASSIS_ROOM_ENOUGH ? NULL
           : s->room_everywhere == CHASSIS_ROOM_LOW
               ? "nearly full: only what frees space is accepted"
               : "full: only what frees space is accepted";
}

const char *cluster_room(struct chassis *c)
{
    struct chassis_consensus_status s;
    if (c->cluster == NULL) {
        return NULL;
    }
    chassis_consensus_status(chassis_consensus(c), &s);
    return s.disk_room != CHASSIS_ROOM_ENOUGH ? disk_text : store_text(&s);
}

static enum chassis_check_state check_journal(void *data, struct chassis_buf *ret_why)
{
    struct chassis_consensus_status s;
    chassis_consensus_status(data, &s);
    if (!s.journal_stalled) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, CHECKS_DISK_HANGS);
    return CHASSIS_CHECK_STUCK;
}

static enum chassis_check_state check_apply(void *data, struct chassis_buf *ret_why)
{
    struct chassis_consensus_status s;
    chassis_consensus_status(data, &s);
    if (!s.apply_stalled) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "committed commands are not being applied: the disk of the "
                                    "store does not answer, or a command does not end");
    return CHASSIS_CHECK_STUCK;
}

/* The node stays ready unless others can do what it cannot. It serves reads, and deletions are the
 * way to free space. */
static enum chassis_check_state check_disk(void *data, struct chassis_buf *ret_why)
{
    struct chassis_consensus_status s;
    chassis_consensus_status(data, &s);
    checks_show_space(s.disk_free_bytes, s.disk_reserve_bytes);
    if (s.disk_room == CHASSIS_ROOM_ENOUGH) {
        return chassis_consensus_describe_majority(data, ret_why) ? CHASSIS_CHECK_DEGRADED
                                                                  : CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "%s (%llu of %llu bytes)", disk_text,
                       (unsigned long long)s.disk_free_bytes,
                       (unsigned long long)s.disk_reserve_bytes);
    chassis_consensus_describe_disk(data, ret_why);
    return s.disk_room == CHASSIS_ROOM_FULL && s.aside ? CHASSIS_CHECK_FAILING
                                                       : CHASSIS_CHECK_DEGRADED;
}

static void show_status(const struct chassis_consensus_status *s)
{
    struct chassis_series peers = {.name = "chassis_consensus_peer_connected",
                                   .help = "1 if this node is connected to the member."};
    int64_t unstarted = 0;
    for (unsigned i = 0; i < s->n_members; i++) {
        const struct chassis_consensus_member *m = &s->members[i];
        bool is_due = m->connected || !(m->unstarted || m->removing);
        unstarted += m->id != s->id && m->unstarted && !m->connected;
        if (m->id != s->id && is_due) {
            chassis_series_add(&peers, &(struct chassis_label){"peer", m->name}, 1, m->connected);
        }
    }
    chassis_series_publish(&peers);
    chassis_gauge_set(chassis_gauge("chassis_consensus_members_unstarted",
                                    "Members that were added and have never connected.", NULL, 0),
                      unstarted);
    chassis_gauge_set(
        chassis_gauge("chassis_consensus_has_leader", "1 if this node knows a leader.", NULL, 0),
        s->leader_id != 0);
    chassis_gauge_set(
        chassis_gauge("chassis_consensus_store_limit_bytes", "raft.store_size.", NULL, 0),
        (int64_t)s->store_limit_bytes);
}

static enum chassis_check_state check_store(void *data, struct chassis_buf *ret_why)
{
    struct chassis_consensus_status s;
    chassis_consensus_status(data, &s);
    show_status(&s);
    if (store_text(&s) == NULL) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "the store of a member (raft.store_size) is %s", store_text(&s));
    return CHASSIS_CHECK_DEGRADED;
}

static enum chassis_check_state check_clock(void *data, struct chassis_buf *ret_why)
{
    return chassis_runtime_check_clock(chassis_consensus_time(data), ret_why);
}

static void handed_over(int status, const char *text, void *log)
{
    chassis_log_warn(log,
                     status == 0
                         ? "leadership handed over: the certificate has expired"
                         : "cannot hand leadership over, although the certificate has expired",
                     chassis_f_code(status));
}

/* The leader works for the whole cluster, and needs new connections for that. It tries once for each
 * certificate, because those of the other nodes may have expired with it. */
void cluster_stop_leading(struct chassis *c, uint64_t generation)
{
    struct chassis_consensus *node = chassis_consensus(c);
    struct chassis_consensus_status status;
    if (c->expired_generation == generation) {
        return;
    }
    chassis_consensus_status(node, &status);
    if (status.role == CHASSIS_ROLE_LEADER && status.n_members > 1) {
        c->expired_generation = generation;
        chassis_consensus_transfer(node, 0, handed_over, c->log);
    }
}

void cluster_add_checks(struct chassis *c)
{
    struct chassis_consensus *node = chassis_consensus(c);
    chassis_with_readiness(c, "consensus", cluster_ready, c);
    chassis_with_check(c, "journal", check_journal, node);
    chassis_with_check(c, "apply", check_apply, node);
    chassis_with_check(c, "disk_space", check_disk, node);
    chassis_with_check(c, "store_space", check_store, node);
    chassis_with_check(c, CHASSIS_CLOCK_CHECK, check_clock, node);
    c->cluster_ops->add_checks(c);
}
