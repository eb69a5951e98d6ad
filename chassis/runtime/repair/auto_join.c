#include "runtime/repair/auto_join.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/hex.h"
#include "consensus/identity.h"
#include "runtime/cluster/founding.h"
#include "runtime/cluster/lost_member.h"
#include "runtime/cluster/node_data.h"
#include "runtime/repair/calls.h"
#include "runtime/repair/joiner.h"
#include "runtime/repair/waiting.h"

enum {
    ASK_MS = 3000,
    DIALED_MS = 10000, /* for which a dial counts */
    EAGER_MS = 10000,  /* a wait is normal for so long, and rounds follow closely */
    EAGER_ROUND_MS = 250,
    ROUND_MS = 2000,
    LONE_WAIT_MS = 60000, /* for the others to start, and for a name server to forget them */
    RETRY_MS_MAX = 64000, /* after failed attempts, each of which may change the members */
};

static struct repair_folders folders_of(const struct chassis *c)
{
    return (struct repair_folders){c->settings.data_directory,
                                   c->streams != NULL ? c->streams->directory : NULL};
}

static void add_peer(struct joiner *j, const char *name, const char *address)
{
    if (strcmp(name, settings_node_name(&j->c->settings)) != 0) {
        repair_peers_add(&j->peers, name, address);
    }
}

/* --- what the node knows at its start --- */

static void read_settings(struct joiner *j)
{
    const struct chassis_settings *s = &j->c->settings;
    j->folders = folders_of(j->c);
    snprintf(j->consensus, sizeof j->consensus, "%s/consensus", s->data_directory);
    host_port_join(s->raft_host, (unsigned)(s->raft_port != 0 ? s->raft_port : s->bind_port),
                   j->address, sizeof j->address);
    j->listed = s->raft_members.n == 0;
    for (size_t i = 0; i < s->raft_members.n; i++) {
        struct chassis_consensus_member m;
        if (identity_member(s->raft_members.items[i], &m, NULL) != 0) {
            continue;
        }
        add_peer(j, m.name, m.address);
        if (strcmp(m.name, settings_node_name(s)) == 0) {
            j->listed = true;
            memcpy(j->address, m.address, sizeof j->address);
        }
    }
    j->n_listed = j->peers.n;
}

/* A crash may have come between entering and noting that. */
static int note_if_entered(struct joiner *j, const struct identity *id, struct chassis_error *err)
{
    if (j->state.begun_in[0] == '\0' ||
        (id->id <= j->state.former && strcmp(j->state.begun_in, j->cluster_id) == 0)) {
        return 0;
    }
    j->state.begun_in[0] = '\0';
    return repair_state_write(j->folders.data, &j->state, err);
}

/* Takes whatever is still readable. Sets `data` if the node cannot be opened. */
static int read_data(struct joiner *j, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct identity *id = chassis_base_zalloc(sizeof *id);
    struct member_table table;
    char path[2 * PATH_MAX];
    snprintf(path, sizeof path, "%s/identity", j->consensus);
    int found = identity_read(disk, path, id, &(struct chassis_error){0});
    bool has_table =
        member_table_read(disk, j->consensus, &table, &(struct chassis_error){0}) == 0 &&
        table.revision != 0;
    if (found == 0 || has_table) {
        hex_encode(found == 0 ? id->cluster_id : table.cluster_id, 16, j->cluster_id);
    }
    for (unsigned i = 0; has_table && i < table.n; i++) {
        add_peer(j, table.rows[i].name, table.rows[i].address);
    }
    j->alone = has_table ? table.n == 1
                         : found == 0 && !id->entered && id->n_members == 1 &&
                               !node_data_has_file(j->consensus, "members");
    if (node_data_has_file(j->consensus, "removed")) {
        j->data = JOIN_DATA_REMOVED;
    } else if (found == CHASSIS_NOT_FOUND && repair_folder_is_used(j->consensus)) {
        j->data = JOIN_DATA_UNFIT;
        chassis_error_set(&j->cause, CHASSIS_CORRUPT, "'%s' is missing", path);
    } else if (found == 0 && repair_take_mark(j->folders.data, id->cluster_id, &j->cause)) {
        j->data = JOIN_DATA_UNFIT;
    }
    int rc = found == 0 ? note_if_entered(j, id, err) : 0;
    free(id);
    return rc;
}

/* The journal of a lone node becomes a cluster of one when it is opened. */
static bool has_something_to_open(const struct joiner *j)
{
    return node_data_exist(j->folders.data, j->folders.journal) ||
           node_data_has_file(j->folders.data, CLUSTER_JOINING_MARK);
}

/* Damage sets `data`. A secret that the attempt has made would be that of no cluster. */
static int try_to_open(struct joiner *j, struct chassis_error *err)
{
    char secret[PATH_MAX];
    cluster_secret_path(&j->c->settings, secret, sizeof secret);
    bool had_secret = lstat(secret, &(struct stat){0}) == 0 || errno != ENOENT;
    bool had_identity = node_data_has_file(j->consensus, "identity");
    int rc = stage_cluster(j->c, err);
    if (j->alone ||
        !(rc == CHASSIS_CORRUPT || (rc == CHASSIS_FAILED_PRECONDITION && !had_identity))) {
        return rc;
    }
    if (!had_secret) {
        (void)unlink(secret);
    }
    j->data = JOIN_DATA_UNFIT;
    j->cause = *err;
    chassis_error_clear(err);
    return 0;
}

/* --- asking --- */

/* A port for peers serves another method, which needs a proof. */
static int ask_all(struct joiner *j, struct join_answer *answers, unsigned n,
                   struct chassis_arena *arena)
{
    static const CL(StatusRequest) request = CL_INIT(STATUS_REQUEST);
    struct join_call *calls = chassis_arena_zalloc(arena, (2 * n + 1) * sizeof *calls);
    struct join_call *again = calls + n;
    unsigned n_again = 0;
    for (unsigned i = 0; i < n; i++) {
        calls[i] = (struct join_call){.address = j->peers.items[i].address,
                                      .method = &cluster_status_method,
                                      .request = &request};
    }
    int rc = join_call_all(j->c, calls, n, ASK_MS, arena);
    for (unsigned i = 0; i < n; i++) {
        if (calls[i].error.code == CHASSIS_UNIMPLEMENTED) {
            again[n_again++] = (struct join_call){.address = calls[i].address,
                                                  .method = &founding_peer_status_method,
                                                  .request = &request,
                                                  .proof_s = time(NULL)};
        }
    }
    rc = rc != 0 ? rc : join_call_all(j->c, again, n_again, ASK_MS, arena);
    for (unsigned i = 0; i < n; i++) {
        const struct join_call *call =
            calls[i].error.code == CHASSIS_UNIMPLEMENTED ? again++ : &calls[i];
        answers[i] = (struct join_answer){j->peers.items[i].name, call->address, i < j->n_listed,
                                          call->response, call->error.text};
    }
    return rc;
}

static void learn_member(struct joiner *j, const char *name, const char *address)
{
    bool listed = strcmp(name, settings_node_name(&j->c->settings)) == 0;
    for (unsigned i = 0; i < j->n_listed; i++) {
        listed = listed || strcmp(j->peers.items[i].name, name) == 0;
    }
    if (!listed) {
        snprintf(j->unlisted, sizeof j->unlisted, "%s", name);
    }
    add_peer(j, name, address);
}

static void learn_from_answers(struct joiner *j, const struct join_answer *answers, unsigned n)
{
    for (const struct join_answer *a = answers; a != answers + n; a++) {
        bool ours = join_own_row(a) != NULL && strcmp(a->status->service, j->c->name) == 0;
        for (size_t i = 0; ours && a->status->n_nodes > 1 && i < a->status->n_nodes; i++) {
            learn_member(j, a->status->nodes[i]->name, a->status->nodes[i]->peer_address);
        }
    }
}

static bool find_unmounted(const char *path, char ret_mount_point[PATH_MAX])
{
    return path != NULL &&
           repair_find_unmounted(path, "/etc/fstab", "/proc/self/mounts", ret_mount_point);
}

static uint64_t ms_since(uint64_t then_ns)
{
    return then_ns != 0 ? (chassis_os_monotonic_ns() - then_ns) / CHASSIS_NS_PER_MS : 0;
}

static uint64_t since_when(bool holds, uint64_t since_ns)
{
    return !holds ? 0 : since_ns != 0 ? since_ns : chassis_os_monotonic_ns();
}

static struct join_decision decide(struct joiner *j, const struct join_answer *answers, unsigned n)
{
    const struct chassis_settings *s = &j->c->settings;
    struct join_moment now = joiner_now();
    struct waiting_dials dials;
    char unmounted[PATH_MAX] = "";
    waiting_dials(j->c, &dials);
    for (unsigned i = 0; i < dials.members.n; i++) {
        learn_member(j, dials.members.items[i].name, dials.members.items[i].address);
    }
    if (!find_unmounted(j->folders.data, unmounted)) {
        (void)find_unmounted(j->folders.journal, unmounted);
    }
    struct chassis_error restore = {0};
    (void)lost_member_check_restore(j->c, &restore);
    const struct join_self self = {
        .service = j->c->name,
        .name = settings_node_name(s),
        .address = j->address,
        .data = j->data,
        .cluster_id = j->cluster_id,
        .founding_id = j->founding_id,
        .begun_in = j->state.begun_in,
        .unmounted = unmounted,
        .new_cluster = s->raft_new_cluster,
        .failed_restore = restore.text,
        .n_listed = (unsigned)s->raft_members.n,
        .listed = j->listed,
        .has_room = repair_has_room(&j->folders, j->bytes),
        .pause_ms = join_pause_left_ms(&j->state.repaired, &now, s->repair_pause_ms),
        .dialed = dials.last_ns != 0 && ms_since(dials.last_ns) < DIALED_MS,
        .dialed_id = dials.id,
        .unlisted = j->unlisted,
        .empty_ms = ms_since(j->empty_ns),
        .silent_ms = ms_since(j->silent_ns),
    };
    struct join_decision d = join_decide(&self, answers, n);
    j->offered_ns = d.would_found ? chassis_os_monotonic_ns() : j->offered_ns;
    j->empty_ns = since_when(d.all_empty, j->empty_ns);
    j->silent_ns = since_when(d.former_silent, j->silent_ns);
    return d;
}

/* --- waiting --- */

static void show(struct joiner *j, const char *reason, bool would_found)
{
    char text[sizeof j->shown];
    if (j->data == JOIN_DATA_UNFIT) {
        snprintf(text, sizeof text,
                 "this node waits for its repair: %.400s. Its data are unusable: %s", reason,
                 j->cause.text);
    } else {
        snprintf(text, sizeof text, "this node %s, and waits: %s",
                 j->data == JOIN_DATA_NONE ? "has no data" : "was removed", reason);
    }
    bool late = ms_since(j->began_ns) >= EAGER_MS;
    if (strcmp(text, j->shown) != 0 || late != j->warned) {
        chassis_log_at(j->c->log, late ? CHASSIS_LOG_WARN : CHASSIS_LOG_INFO,
                       "this node is no member", chassis_f_str("why", text));
    }
    j->warned = late;
    memcpy(j->shown, text, sizeof text);
    waiting_show(j->c, text, would_found);
}

enum { ROUND_AGAIN = 1 };

/* 0: the node can be opened now. */
static int run_round(struct joiner *j, struct chassis_arena *arena, struct chassis_error *err)
{
    struct join_answer answers[REPAIR_PEERS_MAX];
    unsigned n = j->peers.n;
    if (ask_all(j, answers, n, arena) != 0) {
        return chassis_error_set(err, CHASSIS_CANCELLED, "told to stop");
    }
    if (j->data == JOIN_DATA_NONE && has_something_to_open(j)) {
        /* The end of this process ends a --restore in its container, which is about to report. */
        (void)join_pause(j->c, ROUND_MS);
        return chassis_error_set(err, CHASSIS_ABORTED, "data have appeared in '%s': start again",
                                 j->folders.data);
    }
    learn_from_answers(j, answers, n);
    struct join_decision d = decide(j, answers, n);
    if (d.action == JOIN_FOUND) {
        chassis_log_info(j->c->log, "all listed nodes are empty: founding a cluster");
        return 0;
    }
    if (d.action == JOIN_GIVE_UP) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "node '%s' was removed from its cluster: to use this machine "
                                 "again, empty the data directory and add it again",
                                 settings_node_name(&j->c->settings));
    }
    if (d.action == JOIN_WAIT) {
        show(j, d.reason, d.would_found);
        return ROUND_AGAIN;
    }
    bool local = false;
    int rc = joiner_enter(j, &d, arena, &local, err);
    if (rc == 0 || local || rc == CHASSIS_CANCELLED) {
        return rc;
    }
    show(j, err->text, false);
    chassis_error_clear(err);
    unsigned ms = (unsigned)backoff_ceiling(ROUND_MS, RETRY_MS_MAX, j->failures++);
    return join_pause(j->c, ms) == 0 ? ROUND_AGAIN : CHASSIS_CANCELLED;
}

static int run_rounds(struct joiner *j, struct chassis_error *err)
{
    int rc = ROUND_AGAIN;
    j->began_ns = chassis_os_monotonic_ns();
    while (rc == ROUND_AGAIN) {
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        rc = run_round(j, &arena, err);
        chassis_arena_fini(&arena);
        /* After an offer the others may found at any moment, and a slow node would miss that. */
        bool eager = ms_since(j->offered_ns != 0 ? j->offered_ns : j->began_ns) < EAGER_MS;
        if (rc == ROUND_AGAIN && join_pause(j->c, eager ? EAGER_ROUND_MS : ROUND_MS) != 0) {
            rc = CHASSIS_CANCELLED;
        }
    }
    return rc == CHASSIS_CANCELLED ? chassis_error_set(err, rc, "told to stop") : rc;
}

/* The waiting server verifies proofs with the secret. One that is missing is never made here. */
static int read_secret(struct joiner *j, struct chassis_error *err)
{
    const struct chassis_config_list *members = &j->c->settings.raft_members;
    char path[PATH_MAX];
    uint8_t id[16];
    cluster_secret_path(&j->c->settings, path, sizeof path);
    if (access(path, F_OK) != 0) {
        return 0;
    }
    int rc = chassis_auth_secret_open(path, false, &j->c->cluster_secret, err);
    if (rc == 0 && members->n != 0 &&
        identity_founding_id(members->items, (unsigned)members->n,
                             chassis_buf_view(&j->c->cluster_secret), id, NULL) == 0) {
        hex_encode(id, sizeof id, j->founding_id);
    }
    return rc;
}

static int wait_for_cluster(struct joiner *j, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct chassis_file *lock = NULL;
    if (j->data == JOIN_DATA_UNFIT) {
        chassis_log_error(j->c->log,
                          "the data of this node are unusable: repairing it from the other members",
                          chassis_f_err(&j->cause));
    }
    int rc = disk->ops->lock(disk, j->consensus, &lock);
    if (rc != 0 && rc != -ENOENT) {
        return chassis_error_code(err, rc, "lock '%s'%s", j->consensus,
                                  rc == -EBUSY ? " (is another process using it?)" : "");
    }
    for (unsigned i = 0; i < j->state.peers.n; i++) {
        add_peer(j, j->state.peers.items[i].name, j->state.peers.items[i].address);
    }
    j->bytes = repair_bytes(&j->folders);
    rc = read_secret(j, err);
    rc = rc != 0 ? rc : waiting_open(j->c, j->founding_id, j->address, err);
    if (rc == 0) {
        rc = run_rounds(j, err);
        waiting_close(j->c);
    }
    chassis_secret_wipe(&j->c->cluster_secret);
    if (lock != NULL) {
        disk->ops->close(lock);
    }
    return rc;
}

/* --- the journal of a lone node --- */

/* Returns 0 if all other listed nodes wait to join, and ROUND_AGAIN if one is silent. */
static int check_others_wait(struct joiner *j, struct chassis_arena *arena,
                             struct chassis_error *err)
{
    struct join_answer answers[REPAIR_PEERS_MAX];
    if (ask_all(j, answers, j->n_listed, arena) != 0) {
        return chassis_error_set(err, CHASSIS_CANCELLED, "told to stop");
    }
    const struct join_answer *a = join_find_not_waiting(j->c->name, answers, j->n_listed);
    if (a == NULL) {
        return 0;
    }
    if (a->status == NULL && ms_since(j->began_ns) < LONE_WAIT_MS) {
        return ROUND_AGAIN;
    }
    return chassis_error_set(
        err, a->status == NULL ? CHASSIS_UNAVAILABLE : CHASSIS_CONFIG,
        "'%s' holds the data of a lone node, which begins a cluster only while all other nodes of "
        "raft.members wait without data, but '%s' at %s %s%.160s",
        j->folders.journal, a->name, a->address,
        a->status == NULL ? "does not answer: " : "has data: move them away, or those of this node",
        a->status == NULL ? a->failure : "");
}

/* Opens the node with a member list that has only itself. */
static int open_alone(struct joiner *j, struct chassis_error *err)
{
    struct chassis_config_list *members = &j->c->settings.raft_members, all = *members;
    struct chassis_consensus_member m;
    for (size_t i = 0; i < all.n; i++) {
        if (identity_member(all.items[i], &m, NULL) == 0 &&
            strcmp(m.name, settings_node_name(&j->c->settings)) == 0) {
            *members = (struct chassis_config_list){&all.items[i], 1};
        }
    }
    int rc = stage_cluster(j->c, err);
    *members = all;
    return rc;
}

/* Makes a cluster of one of a lone node's journal, as after a restore, so that the others join it.
 * This node serves nothing meanwhile. So two nodes with such a journal never begin two clusters. */
static int convert_lone_journal(struct joiner *j, struct chassis_error *err)
{
    int rc = ROUND_AGAIN;
    chassis_error_clear(err);
    chassis_log_info(j->c->log, "this node has the data of a lone node: asking the listed nodes");
    j->began_ns = chassis_os_monotonic_ns();
    while (rc == ROUND_AGAIN) {
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        rc = check_others_wait(j, &arena, err);
        chassis_arena_fini(&arena);
        if (rc == ROUND_AGAIN && join_pause(j->c, ROUND_MS) != 0) {
            return chassis_error_set(err, CHASSIS_CANCELLED, "told to stop");
        }
    }
    return rc != 0 ? rc : open_alone(j, err);
}

static bool has_lone_journal(const struct joiner *j)
{
    return j->folders.journal != NULL && node_data_has_file(j->folders.journal, "high-water") &&
           !node_data_has_file(j->consensus, "identity") &&
           !node_data_has_file(j->folders.data, CLUSTER_JOINING_MARK);
}

static int join(struct joiner *j, struct chassis_error *err)
{
    const struct chassis_state_machine *machine = j->c->machine;
    read_settings(j);
    repair_state_read(j->folders.data, &j->state);
    if (cluster_check_owner(j->c, err) != 0 || read_data(j, err) != 0) {
        return err->code;
    }
    bool opens = j->data == JOIN_DATA_NONE && has_something_to_open(j);
    int rc = opens ? try_to_open(j, err) : 0;
    if (rc == CHASSIS_CONFIG && j->listed && j->n_listed != 0 && has_lone_journal(j)) {
        return convert_lone_journal(j, err);
    }
    if (opens && j->data == JOIN_DATA_NONE) {
        return rc;
    }
    rc = wait_for_cluster(j, err);
    if (rc != 0) {
        return rc;
    }
    rc = stage_cluster(j->c, err);
    if (rc == 0 && opens && machine->ops->restored != NULL) {
        machine->ops->restored(machine->data); /* it may have seen the old store */
    }
    return rc;
}

int auto_join_stage(struct chassis *c, struct chassis_error *err)
{
    struct joiner *j = chassis_base_zalloc(sizeof *j);
    j->c = c;
    int rc = join(j, err);
    free(j);
    return rc;
}

bool auto_join_give_up_data(struct chassis *c, bool lasting, const char *why)
{
    struct chassis_consensus_status status;
    struct chassis_error err = {0};
    chassis_consensus_status(chassis_consensus(c), &status);
    if (c->settings.raft_join != SETTINGS_JOIN_AUTO || status.n_members <= 1) {
        return false;
    }
    if (repair_mark_unfit(c->settings.data_directory, status.cluster_id, lasting, why, &err) != 0) {
        chassis_log_error(c->log, "cannot mark the data of this node for repair",
                          chassis_f_err(&err));
    }
    return true;
}
