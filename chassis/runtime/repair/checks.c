/* The checks "integrity" and "moved_aside": see integrity.h. */
#include <stdio.h>
#include <sys/stat.h>

#include <chassis/metrics.h>

#include "auth/keyring.h"
#include "consensus/integrity.h"
#include "consensus/members/change.h"
#include "journal/moved.h"
#include "runtime/repair/auto_join.h"
#include "runtime/repair/files.h"
#include "runtime/repair/integrity.h"

enum { REFUSED_MS = 3000 };

/* A node that a member refuses gives up its data when it has been of no use for a while. As long as a
 * leader accepts it, a repair would only take a voter away. */
static void give_up_if_cut_off(struct chassis *c, const char *refused_by)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    char why[200];
    if (refused_by[0] == '\0' || cluster_ready(c) || c->settings.raft_join != SETTINGS_JOIN_AUTO) {
        c->repair.cut_off_ns = 0;
        return;
    }
    c->repair.cut_off_ns = c->repair.cut_off_ns != 0 ? c->repair.cut_off_ns : now_ns;
    if (now_ns - c->repair.cut_off_ns < REFUSED_MS * CHASSIS_NS_PER_MS || c->repair.given_up) {
        return;
    }
    snprintf(why, sizeof why, "they are older than those that member '%s' knows of", refused_by);
    c->repair.given_up = auto_join_give_up_data(c, false, why);
    if (c->repair.given_up) {
        chassis_runtime_fail(c, "its data are out of date: start again to have it repaired");
    }
}

/* With raft.new_cluster, members that lose their data together would found an empty cluster. */
static void note_repairable(struct chassis *c)
{
    struct chassis_consensus_status status;
    if (c->settings.raft_join == SETTINGS_JOIN_AUTO && !c->settings.raft_new_cluster) {
        chassis_consensus_status(chassis_consensus(c), &status);
        journal_expect_repair(status.n_members > 1);
    }
}

/* The node stays ready: what it serves is verified when it is read. */
static enum chassis_check_state check_integrity(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    struct chassis_integrity found = chassis_consensus_integrity(chassis_consensus(c));
    struct chassis_error secret = {0};
    note_repairable(c); /* the members change */
    give_up_if_cut_off(c, found.refused_by);
    if (found.refused_by[0] != '\0') {
        chassis_buf_printf(ret_why, "member '%s' refuses this node, because it has lost data",
                           found.refused_by);
    } else if (chassis_consensus_state_disputed(chassis_consensus(c))) {
        chassis_buf_append_str(ret_why, "the members have different states, and no majority "
                                        "decides: see dctl cluster verify");
    } else if (found.journal_damaged || found.checkpoint_damaged) {
        chassis_buf_printf(ret_why, "the %s is damaged, and no new checkpoint has replaced it yet",
                           found.journal_damaged ? "journal" : "checkpoint");
    } else if (c->keyring != NULL && keyring_file_is_wrong(c->keyring)) {
        chassis_buf_append_str(ret_why,
                               "the file of the cluster secret is damaged or of another cluster, "
                               "so the next start will fail: copy it from another member");
    } else if (scrub_secret_is_damaged(c, &secret)) { /* decay changes no time stamp */
        chassis_buf_append_str(ret_why, secret.text);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static unsigned find_aside(const struct chassis *c, char ret_path[PATH_MAX])
{
    const struct repair_folders folders = {c->settings.data_directory,
                                           c->streams != NULL ? c->streams->directory : NULL};
    return repair_find_aside(&folders, ret_path);
}

/* The node has copied, and so verified, everything that the cluster has committed. */
static bool is_complete(struct chassis *c)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(c), &status);
    const struct chassis_consensus_member *self = chassis_consensus_member(&status, status.id);
    return cluster_ready(c) && self->missing == 0 &&
           (!self->learner || chassis_consensus_stays_learner(chassis_consensus(c), status.id));
}

/* Only a start moves data aside, so the folders are listed only while some are left. */
static enum chassis_check_state check_moved_aside(void *data, struct chassis_buf *ret_why)
{
    struct chassis *c = data;
    char path[PATH_MAX];
    c->repair.n_aside = c->repair.n_aside != 0 ? find_aside(c, path) : 0;
    if (c->repair.n_aside == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "%s '%s'",
                       is_complete(c) ? "this node has repaired itself: check its disk, then delete"
                                      : "this node's repair is not complete, and its old data may "
                                        "hold the last copy of a record: keep",
                       path);
    if (c->repair.n_aside > 1) {
        chassis_buf_printf(ret_why, " and %u more like it", c->repair.n_aside - 1);
    }
    return CHASSIS_CHECK_DEGRADED;
}

static void report_loss(const struct chassis *c)
{
    char path[PATH_MAX + sizeof REPAIR_LOSS_FILE];
    struct stat info;
    snprintf(path, sizeof path, "%s/" REPAIR_LOSS_FILE, c->settings.data_directory);
    chassis_gauge_set(chassis_gauge("chassis_data_lost_timestamp_seconds",
                                    "When this node last found its data gone; 0 = never.", NULL, 0),
                      stat(path, &info) == 0 ? info.st_mtime : 0);
}

void integrity_add_checks(struct chassis *c)
{
    char path[PATH_MAX];
    report_loss(c);
    note_repairable(c);
    chassis_with_check(c, "integrity", check_integrity, c);
    c->repair.n_aside = find_aside(c, path);
    if (c->repair.n_aside != 0) {
        chassis_with_check(c, "moved_aside", check_moved_aside, c);
    }
}
