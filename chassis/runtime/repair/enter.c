/* Removes the former member, moves its data aside, and enters as a learner: see joiner.h. */
#include <stdio.h>
#include <time.h>

#include "base/prng.h"
#include "runtime/cluster/service.h"
#include "runtime/repair/calls.h"
#include "runtime/repair/joiner.h"

enum {
    CHANGE_MS = 25000, /* the leader gives up after 20 s */
    TOKEN_LEN = 32,
    TOKEN_TTL_S = 3600,
};

struct join_moment joiner_now(void)
{
    struct join_moment now = {.monotonic_ns = chassis_os_monotonic_ns(),
                              .wall_ns = chassis_wall_ns(chassis_clock_posix())};
    if (chassis_os_boot_id(now.boot_id) != 0) {
        snprintf(now.boot_id, sizeof now.boot_id, "unknown");
    }
    return now;
}

struct entry {
    struct joiner *j;
    const struct join_answer *leader;
    int64_t ahead_s; /* the leader's clock of this node's */
    struct chassis_arena *arena;
};

/* The leader's address for clients serves these methods, also if it has a port for peers. */
static int call_leader(const struct entry *e, const struct chassis_method *method,
                       const void *request, void **ret_response, struct chassis_error *err)
{
    const CL(NodeStatus) *leader = join_own_row(e->leader);
    bool one_port = strcmp(leader->address, leader->peer_address) == 0;
    struct join_call call = {.address = one_port ? e->leader->address : leader->address,
                             .method = method,
                             .request = request,
                             .proof_s = time(NULL) + e->ahead_s};
    if (join_call_all(e->j->c, &call, 1, CHANGE_MS, e->arena) != 0) {
        return chassis_error_set(err, CHASSIS_CANCELLED, "told to stop");
    }
    *ret_response = call.response;
    return call.error.code == 0 ? 0
                                : chassis_error_set(err, call.error.code, "%s at '%s' failed: %s",
                                                    method->name, leader->name, call.error.text);
}

/* Nothing is moved aside, so only this file tells that the disk may be failing. */
static void note_loss(const struct joiner *j)
{
    char path[PATH_MAX + sizeof REPAIR_LOSS_FILE];
    snprintf(path, sizeof path, "%s/" REPAIR_LOSS_FILE, j->folders.data);
    FILE *file = fopen(path, "we");
    if (file != NULL) {
        fclose(file);
    }
}

/* After the removal no member dials this node, and its name is not in the table. So it first writes
 * down that it may add itself, and whom to ask. */
static int note_beginning(struct joiner *j, const struct join_decision *d,
                          struct chassis_error *err)
{
    const CL(StatusResponse) *status = d->leader->status;
    struct repair_state *s = &j->state;
    bool begun = strcmp(s->begun_in, status->cluster_id) == 0;
    if (!begun) {
        snprintf(s->begun_in, sizeof s->begun_in, "%s", status->cluster_id);
        snprintf(s->address, sizeof s->address, "%s",
                 d->former != NULL ? d->former->peer_address : j->address);
        s->learner = d->former != NULL && d->former->stays_learner;
        s->former = 0;
    }
    /* Then its member has never had data. Only other listed nodes can found without this one. */
    bool missed_founding = j->offered_ns != 0 && j->n_listed != 0;
    bool is_repair = !begun && d->former != NULL && !missed_founding;
    if (is_repair) {
        s->repaired = joiner_now();
    }
    s->former = d->former != NULL ? d->former->id : s->former;
    s->peers.n = 0;
    for (size_t i = 0; i < status->n_nodes; i++) {
        repair_peers_add(&s->peers, status->nodes[i]->name, status->nodes[i]->peer_address);
    }
    int rc = repair_state_write(j->folders.data, s, err);
    if (rc == 0 && is_repair && j->data == JOIN_DATA_NONE) {
        note_loss(j);
    }
    return rc;
}

/* By number, so that a request that is delayed cannot hit a successor. A refusal changes nothing, and
 * so the repair has not begun. */
static int remove_former(const struct entry *e, uint64_t id, const struct repair_state *before,
                         struct chassis_error *err)
{
    CL(RemoveRequest) request = CL_INIT(REMOVE_REQUEST);
    void *response;
    request.id = id;
    int rc = call_leader(e, &cluster_remove_method, &request, &response, err);
    if (rc == CHASSIS_FAILED_PRECONDITION || rc == CHASSIS_UNAUTHENTICATED ||
        rc == CHASSIS_PERMISSION_DENIED || rc == CHASSIS_NOT_FOUND) {
        e->j->state = *before;
        (void)repair_state_write(e->j->folders.data, before, NULL);
    }
    return rc;
}

static int move_aside(struct joiner *j, struct chassis_error *err)
{
    char path[PATH_MAX];
    int rc = j->data != JOIN_DATA_NONE ? repair_move_aside(&j->folders, path, err) : 0;
    if (rc == 0 && j->data != JOIN_DATA_NONE) {
        chassis_log_warn(j->c->log, "the old data were moved aside", chassis_f_str("to", path));
        j->data = JOIN_DATA_NONE;
        j->cluster_id[0] = '\0';
    }
    return rc;
}

static int add_and_enter(const struct entry *e, uint64_t *ret_id, CL(EnterResponse) * *ret_welcome,
                         struct chassis_error *err)
{
    struct joiner *j = e->j;
    uint8_t token[TOKEN_LEN], hash[CHASSIS_AUTH_MAC_LEN];
    CL(AddRequest) add = CL_INIT(ADD_REQUEST);
    CL(EnterRequest) enter = CL_INIT(ENTER_REQUEST);
    void *response;
    chassis_base_random_bytes(token, sizeof token);
    chassis_auth_sha256(chassis_view(token, sizeof token), hash);
    add.name = chassis_arena_strdup(e->arena, settings_node_name(&j->c->settings));
    add.peer_address = j->state.address;
    add.learner = j->state.learner;
    add.token_sha256 = (ProtobufCBinaryData){sizeof hash, hash};
    add.ttl_seconds = TOKEN_TTL_S;
    int rc = call_leader(e, &cluster_add_method, &add, &response, err);
    if (rc != 0) {
        return rc;
    }
    *ret_id = enter.id = ((const CL(AddResponse) *)response)->id;
    enter.token = (ProtobufCBinaryData){sizeof token, token};
    rc = call_leader(e, &cluster_enter_method, &enter, &response, err);
    *ret_welcome = response;
    return rc;
}

int joiner_enter(struct joiner *j, const struct join_decision *d, struct chassis_arena *arena,
                 bool *ret_local, struct chassis_error *err)
{
    int64_t leader_s = d->leader->status->time;
    const struct entry e = {j, d->leader, leader_s != 0 ? leader_s - time(NULL) : 0, arena};
    const struct repair_state before = j->state;
    CL(EnterResponse) *welcome = NULL;
    uint64_t id = 0;
    if (note_beginning(j, d, err) != 0) {
        j->state = before;
        return err->code;
    }
    if (d->former != NULL && remove_former(&e, d->former->id, &before, err) != 0) {
        return err->code;
    }
    *ret_local = true;
    if (move_aside(j, err) != 0) {
        return err->code;
    }
    *ret_local = add_and_enter(&e, &id, &welcome, err) == 0;
    if (!*ret_local || cluster_join_take(j->c, id, welcome, err) != 0) {
        return err->code;
    }
    chassis_log_info(j->c->log, "this node has entered its cluster as a learner",
                     chassis_f_u64("id", id), chassis_f_u64("former", j->state.former));
    j->state.begun_in[0] = '\0';
    return repair_state_write(j->folders.data, &j->state, err);
}
