#include "runtime/cluster/lost_member.h"

#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "consensus/peers/transport_grpc.h"
#include "os/os.h"
#include "rpc/access/precheck.h"
#include "runtime/cluster/node_data.h"

#define NEW_MARK "unconfirmed" /* in the data directory, until a wait has passed without a call */

enum {
    WAIT_MS = 5000, /* a member dials at least every 3.4 s */
    POLL_MS = 20,
    REMEMBER_MS = 10000,
};

struct lost_member {
    struct chassis *c;
    struct chassis_transport *idle; /* of a node without consensus, so that it has the method */
    atomic_bool waiting;
    _Atomic uint64_t dialed_ns; /* 0 = never */
};

static void path_of(const struct chassis *c, const char *name, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/%s", c->settings.data_directory, name);
}

static bool has_file(const struct chassis *c, const char *name)
{
    char path[PATH_MAX];
    path_of(c, name, path);
    return access(path, F_OK) == 0;
}

static bool is_given(const struct chassis *c, const char *key)
{
    return runtime_origin(c->config, key, strlen(key)) != NULL;
}

static bool is_alone(const struct chassis *c)
{
    return c->settings.raft_members.n <= 1 && !settings_members_changed(&c->settings);
}

static bool has_data(const struct chassis *c)
{
    return (has_file(c, "consensus/identity") || has_file(c, "journal")) &&
           !(has_file(c, NEW_MARK) && is_alone(c));
}

/* It has a name or an address for other nodes, and nothing says that it begins a cluster. */
static bool may_be_member(const struct chassis *c)
{
    return (is_given(c, "raft.node-id") || is_given(c, "raft.host")) &&
           c->settings.raft_members.n == 0 && !c->settings.raft_bootstrap &&
           !is_given(c, "raft.new_cluster");
}

int lost_member_check_restore(const struct chassis *c, struct chassis_error *err)
{
    const char *data = c->settings.data_directory;
    const char *journal = c->streams != NULL ? c->streams->directory : NULL;
    char mark[PATH_MAX];
    path_of(c, NODE_DATA_RESTORING, mark);
    if (!node_data_has_file(data, NODE_DATA_RESTORING) || node_data_exist(data, journal)) {
        return 0;
    }
    if (journal != NULL && !node_data_is_empty(journal)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "--restore was cut short in '%s': move '%s' away, and run it again", data, journal);
    }
    return chassis_error_set(err, CHASSIS_CONFIG,
                             "--restore did not finish in '%s': run it again, or remove '%s' to "
                             "start without the backup",
                             data, mark);
}

int lost_member_check_data(struct chassis *c, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    const char *data = c->settings.data_directory;
    char mark[PATH_MAX];
    if (c->cluster_ops == NULL) {
        return 0;
    }
    if (has_file(c, CLUSTER_JOINING_MARK)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "--join did not finish in '%s': run it again",
                                 data);
    }
    CHASSIS_TRY(lost_member_check_restore(c, err));
    path_of(c, NODE_DATA_RESTORING, mark);
    (void)unlink(mark); /* the data were put back, or have come from the cluster */
    bool decided = c->machine != NULL && c->settings.raft_join == SETTINGS_JOIN_AUTO;
    if (has_data(c) || (decided && !has_file(c, NEW_MARK))) {
        return 0;
    }
    if (!c->settings.raft_new_cluster) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' holds no data, and raft.new_cluster is false: put them "
                                 "back, or remove this node from its cluster and add it again",
                                 data);
    }
    if (!may_be_member(c)) {
        return 0;
    }
    path_of(c, NEW_MARK, mark);
    int rc = disk->ops->mkdir(disk, data);
    return rc != 0 ? chassis_error_code(err, rc, "make directory '%s'", data)
                   : chassis_disk_replace_file(disk, mark, chassis_view_str(""), err);
}

static int precheck(void *data, struct chassis_call *call, struct chassis_error *err)
{
    struct lost_member *m = data;
    if (strcmp(chassis_call_method(call)->path, PEER_PATH) == 0) {
        const char *wanted = chassis_call_metadata(call, PEER_MEMBER_HEADER);
        if (wanted != NULL && strcmp(wanted, settings_node_name(&m->c->settings)) == 0) {
            m->dialed_ns = chassis_os_monotonic_ns();
        }
    }
    return !m->waiting ? 0
                       : chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                           "this node starts without data, and waits to learn "
                                           "whether it belongs to a cluster");
}

/* The caller cannot be verified, so it must not be able to take a running node out of service. */
static enum chassis_check_state check_membership(void *data, struct chassis_buf *ret_why)
{
    const struct lost_member *m = data;
    uint64_t dialed_ns = m->dialed_ns;
    if (dialed_ns == 0 || chassis_os_monotonic_ns() - dialed_ns > REMEMBER_MS * CHASSIS_NS_PER_MS ||
        !is_alone(m->c)) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why,
                       "this node runs alone, but a cluster dials it as its member '%s': if it "
                       "has lost its data directory, stop it and replace it",
                       settings_node_name(&m->c->settings));
    return CHASSIS_CHECK_DEGRADED;
}

int lost_member_watch(struct chassis *c, struct chassis_error *err)
{
    if (c->cluster_ops == NULL || !is_alone(c)) {
        return 0;
    }
    struct lost_member *m = c->lost_member = chassis_base_zalloc(sizeof *m);
    m->c = c;
    m->waiting = may_be_member(c) && has_file(c, NEW_MARK);
    rpc_precheck_set(c->server, precheck, m);
    chassis_with_check(c, "membership", check_membership, m);
    if (c->cluster != NULL) {
        return 0;
    }
    m->idle = chassis_transport_grpc_new(&(struct chassis_transport_grpc_options){0});
    return chassis_server_add(c->server, chassis_transport_grpc_service(m->idle), err);
}

static int await_members(struct lost_member *m, struct chassis_error *err)
{
    struct chassis *c = m->c;
    uint64_t until_ns = chassis_os_monotonic_ns() + WAIT_MS * CHASSIS_NS_PER_MS;
    bool stopped = false;
    chassis_log_info(c->log, "no data: waiting for a cluster that has this node as a member",
                     chassis_f_u64("wait_ms", WAIT_MS),
                     chassis_f_str("advice", "raft.new_cluster=true begins a new one at once"));
    while (m->dialed_ns == 0 && !stopped && chassis_os_monotonic_ns() < until_ns) {
        poll(NULL, 0, POLL_MS);
        pthread_mutex_lock(&c->mutex);
        stopped = c->stop_asked;
        pthread_mutex_unlock(&c->mutex);
    }
    if (m->dialed_ns != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "a cluster has the member '%s' at this address, but '%s' holds "
                                 "none of its data: put them back, or empty the directory, remove "
                                 "the member and add it again",
                                 settings_node_name(&c->settings), c->settings.data_directory);
    }
    return stopped ? chassis_error_set(err, CHASSIS_CANCELLED, "told to stop") : 0;
}

int lost_member_wait(struct chassis *c, struct chassis_error *err)
{
    struct lost_member *m = c->lost_member;
    struct chassis_disk *disk = chassis_disk_posix();
    char mark[PATH_MAX];
    if (c->cluster_ops == NULL || !has_file(c, NEW_MARK)) {
        return 0;
    }
    int rc = m != NULL && m->waiting ? await_members(m, err) : 0;
    if (rc != 0) {
        return rc;
    }
    path_of(c, NEW_MARK, mark);
    rc = disk->ops->unlink(disk, mark);
    rc = rc != 0 ? rc : disk->ops->dir_sync(disk, c->settings.data_directory);
    if (m != NULL) {
        m->waiting = false;
    }
    return rc != 0 ? chassis_error_code(err, rc, "remove '%s'", mark) : 0;
}

void lost_member_free(struct chassis *c)
{
    if (c->lost_member != NULL) {
        chassis_transport_grpc_free(c->lost_member->idle);
        free(c->lost_member);
        c->lost_member = NULL;
    }
}
