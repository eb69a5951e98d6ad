/* Add, Remove, Update, Promote and Enter of ClusterService. */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "auth/keyring.h"
#include "base/hex.h"
#include "runtime/cluster/service.h"
#include "runtime/internal.h"
#include "runtime/offline/key_digests.h"

enum { SHARED_BYTES_MAX = 1 << 20, SHARED_FILES_MAX = 128 };

bool cluster_set_member(struct chassis_call *call, struct chassis_change *change, const char *name,
                        const char *address)
{
    if (strlen(name) >= sizeof change->name) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "the name of a member has at most %zu bytes", sizeof change->name - 1);
        return false;
    }
    if (strlen(address) >= sizeof change->address) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "given member URLs are invalid: an address has at most %zu bytes",
                          sizeof change->address - 1);
        return false;
    }
    memcpy(change->name, name, strlen(name) + 1);
    memcpy(change->address, address, strlen(address) + 1);
    return true;
}

static void begin(struct chassis_call *call, struct chassis_change *change, const char *name,
                  const char *address, chassis_change_cb done)
{
    struct chassis_consensus *node = cluster_node_of(call);
    if (node != NULL && cluster_set_member(call, change, name, address)) {
        chassis_consensus_change(node, change, 0, done, call);
    }
}

/* The members of an answer. It lives on the stack until the reply. */
struct listing {
    struct chassis_consensus_status status;
    CL(Member) members[CHASSIS_CONSENSUS_NODES_MAX], *list[CHASSIS_CONSENSUS_NODES_MAX];
    size_t n;
};

/* False if the change was refused: the call has failed then. */
static bool succeeded(struct chassis_call *call, const struct chassis_change_result *result,
                      uint64_t without, struct listing *l)
{
    if (result->error.code != 0) {
        chassis_call_fail_error(call, &result->error);
        return false;
    }
    chassis_consensus_status(chassis_consensus(chassis_call_data(call)), &l->status);
    l->n = 0;
    for (unsigned i = 0; i < l->status.n_members; i++) {
        struct chassis_consensus_member *m = &l->status.members[i];
        CL(Member) *out = &l->members[l->n];
        if (m->id == without) {
            continue;
        }
        draft__cluster__v1__member__init(out);
        out->id = m->id;
        out->name = m->name;
        out->peer_address = m->address;
        out->address = m->service;
        out->learner = m->learner;
        l->list[l->n++] = out;
    }
    return true;
}

static void audit(struct chassis_call *call, const char *what,
                  const struct chassis_change_result *result)
{
    chassis_log_info(chassis_call_logger(call), what, chassis_f_u64("id", result->id),
                     chassis_f_str("member", result->name),
                     chassis_f_str("by", chassis_call_peer(call)->actor));
}

static void added(const struct chassis_change_result *result, void *call)
{
    struct chassis *c = chassis_call_data(call);
    CL(AddResponse) res = CL_INIT(ADD_RESPONSE);
    struct listing l;
    char id[33];
    if (!succeeded(call, result, 0, &l)) {
        return;
    }
    const struct member_row *row = member_table_find(result->table, result->id);
    hex_encode(l.status.cluster_id, sizeof l.status.cluster_id, id);
    res.id = result->id;
    res.cluster_id = id;
    res.service = chassis_arena_strdup(chassis_call_arena(call), c->name);
    res.expires = row != NULL ? row->expires_s : 0;
    res.members = l.list;
    res.n_members = l.n;
    audit(call, "member added", result);
    cluster_add_reply(call, &res);
}

void cluster_rpc_add(struct chassis_call *call, const CL(AddRequest) * req)
{
    struct chassis_change change = {
        .kind = CHASSIS_CHANGE_ADD, .learner = req->learner, .ttl_s = req->ttl_seconds};
    if (req->token_sha256.len != MEMBER_HASH_LEN) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "token_sha256 must have %d bytes",
                          MEMBER_HASH_LEN);
        return;
    }
    memcpy(change.token_sha256, req->token_sha256.data, MEMBER_HASH_LEN);
    begin(call, &change, req->name, req->peer_address, added);
}

static void removed(const struct chassis_change_result *result, void *call)
{
    CL(RemoveResponse) res = CL_INIT(REMOVE_RESPONSE);
    struct listing l;
    if (!succeeded(call, result, result->id, &l)) {
        return;
    }
    for (size_t i = 0; result->led && i < l.n; i++) {
        res.new_leader = l.members[i].id == result->leader ? l.members[i].name : res.new_leader;
    }
    res.id = result->id;
    res.name = chassis_arena_strdup(chassis_call_arena(call), result->name);
    res.members = l.list;
    res.n_members = l.n;
    audit(call, "member removed", result);
    cluster_remove_reply(call, &res);
}

void cluster_rpc_remove(struct chassis_call *call, const CL(RemoveRequest) * req)
{
    struct chassis_change change = {.kind = CHASSIS_CHANGE_REMOVE, .id = req->id};
    begin(call, &change, req->name, "", removed);
}

static void updated(const struct chassis_change_result *result, void *call)
{
    CL(UpdateResponse) res = CL_INIT(UPDATE_RESPONSE);
    struct listing l;
    if (succeeded(call, result, 0, &l)) {
        res.id = result->id;
        res.members = l.list;
        res.n_members = l.n;
        audit(call, "member moved", result);
        cluster_update_reply(call, &res);
    }
}

void cluster_rpc_update(struct chassis_call *call, const CL(UpdateRequest) * req)
{
    struct chassis_change change = {.kind = CHASSIS_CHANGE_UPDATE, .id = req->id};
    begin(call, &change, req->name, req->peer_address, updated);
}

static void promoted(const struct chassis_change_result *result, void *call)
{
    CL(PromoteResponse) res = CL_INIT(PROMOTE_RESPONSE);
    struct listing l;
    if (succeeded(call, result, 0, &l)) {
        res.id = result->id;
        res.members = l.list;
        res.n_members = l.n;
        audit(call, "member promoted", result);
        cluster_promote_reply(call, &res);
    }
}

void cluster_rpc_promote(struct chassis_call *call, const CL(PromoteRequest) * req)
{
    struct chassis_change change = {.kind = CHASSIS_CHANGE_PROMOTE, .id = req->id};
    begin(call, &change, req->name, "", promoted);
}

/* --- Enter ------------------------------------------------------------------------------------- */

/* An answer in the making. A worker reads the files. */
struct welcome {
    struct chassis_task task;
    struct chassis_call *call;
    struct chassis_buf table;
    char cluster_id[33];
    CL(SharedFile) files[SHARED_FILES_MAX], *list[SHARED_FILES_MAX];
    char *damaged[SHARED_FILES_MAX]; /* the names of the files that are left out */
    size_t n_files, n_damaged;
    const char *name, *directory; /* of the shared directory that is being read */
    struct chassis_error err;
};

static int share_file(struct welcome *w, const char *name, const char *path)
{
    struct chassis_buf content = {0};
    if (w->n_files + w->n_damaged == SHARED_FILES_MAX) {
        return chassis_error_set(&w->err, CHASSIS_FAILED_PRECONDITION,
                                 "the nodes share more than %d files: remove old keys",
                                 SHARED_FILES_MAX);
    }
    if (key_digests_is_damaged(chassis_call_data(w->call), name)) {
        /* A copy could outvote the sound key. */
        w->damaged[w->n_damaged++] = chassis_base_strdup(name);
        return 0;
    }
    int rc =
        chassis_disk_read_file(chassis_disk_posix(), path, SHARED_BYTES_MAX, &content, &w->err);
    if (rc == 0) {
        CL(SharedFile) *file = w->list[w->n_files] = &w->files[w->n_files];
        draft__cluster__v1__shared_file__init(file);
        file->name = chassis_base_strdup(name);
        file->content = (ProtobufCBinaryData){content.len, content.data};
        w->n_files++;
    }
    return rc;
}

static int share_entry(const char *entry, void *data)
{
    struct welcome *w = data;
    char name[PATH_MAX], path[PATH_MAX];
    snprintf(name, sizeof name, "%s/%s", w->name, entry);
    snprintf(path, sizeof path, "%s/%s", w->directory, entry);
    return entry[0] == '.' ? 0 : share_file(w, name, path);
}

static int share(struct welcome *w, const char *name, const char *path)
{
    struct chassis_disk *disk = chassis_disk_posix();
    struct stat st;
    if (path == NULL || path[0] == '\0' ||
        (stat(path, &st) != 0 && errno == ENOENT &&
         !key_digests_is_damaged(chassis_call_data(w->call), name))) {
        return 0;
    }
    if (stat(path, &st) != 0 || !S_ISDIR(st.st_mode)) {
        return share_file(w, name, path);
    }
    w->name = name;
    w->directory = path;
    int rc = disk->ops->list(disk, path, share_entry, w);
    return rc != 0 && w->err.code == 0 ? chassis_error_code(&w->err, rc, "list '%s'", path) : rc;
}

static void reply_welcome(struct chassis *c, struct welcome *w)
{
    struct chassis_arena *arena = chassis_call_answer_arena(w->call);
    const struct chassis_config_pairs *stores = &c->settings.secret_urls;
    CL(EnterResponse) res = CL_INIT(ENTER_RESPONSE);
    res.cluster_id = w->cluster_id;
    struct keyring_secrets secrets;
    keyring_get(c->keyring, &secrets);
    res.cluster_secret = (ProtobufCBinaryData){secrets.len, secrets.bytes[0]};
    res.member_table = (ProtobufCBinaryData){w->table.len, w->table.data};
    res.files = w->list;
    res.n_files = w->n_files;
    res.damaged_files = w->damaged;
    res.n_damaged_files = w->n_damaged;
    res.secret_stores = chassis_arena_alloc(arena, (stores->n + 1) * sizeof(char *));
    for (; res.n_secret_stores < stores->n; res.n_secret_stores++) {
        res.secret_stores[res.n_secret_stores] =
            chassis_arena_strdup(arena, stores->items[res.n_secret_stores].name);
    }
    cluster_enter_reply(w->call, &res);
    keyring_wipe(&secrets);
}

static void welcome_run(struct chassis_task *task)
{
    struct welcome *w = chassis_container_of(task, struct welcome, task);
    struct chassis *c = chassis_call_data(w->call);
    char digests[PATH_MAX]; /* by them the new node knows a sound key */
    key_digests_find_path(c, digests);
    int rc = share(w, CLUSTER_SHARED_CONFIG, chassis_config_file(c->config).path);
    if (rc == 0) {
        rc = share(w, KEY_DIGESTS_FILE, digests);
    }
    for (unsigned i = 0; rc == 0 && i < c->n_shared_files; i++) {
        char path[PATH_MAX] = "";
        c->shared_files[i].path(&c->settings, c->shared_files[i].data, path);
        rc = share(w, c->shared_files[i].name, path);
    }
    if (rc == 0) {
        reply_welcome(c, w);
    } else {
        chassis_call_fail(w->call, CHASSIS_FAILED_PRECONDITION, "%s", w->err.text);
    }
    for (size_t i = 0; i < w->n_files; i++) {
        explicit_bzero(w->files[i].content.data, w->files[i].content.len);
        free(w->files[i].content.data);
        free(w->files[i].name);
    }
    for (size_t i = 0; i < w->n_damaged; i++) {
        free(w->damaged[i]);
    }
    chassis_buf_fini(&w->table);
    free(w);
}

static void entered(const struct chassis_change_result *result, void *call)
{
    if (result->error.code != 0) {
        chassis_call_fail_error(call, &result->error);
        return;
    }
    struct welcome *w = chassis_base_zalloc(sizeof *w);
    w->call = call;
    w->task.run = welcome_run;
    member_table_encode(result->table, &w->table);
    hex_encode(result->table->cluster_id, sizeof result->table->cluster_id, w->cluster_id);
    audit(call, "the cluster secret is given to a new member", result);
    chassis_post(chassis_workers(chassis_call_data(call)), &w->task);
}

void cluster_rpc_enter(struct chassis_call *call, const CL(EnterRequest) * req)
{
    const struct chassis *c = chassis_call_data(call);
    const struct chassis_peer *peer = chassis_call_peer(call);
    struct chassis_change change = {.kind = CHASSIS_CHANGE_ENTER, .id = req->id};
    if (!peer->encrypted && !peer->loopback && !c->settings.plaintext) {
        chassis_call_fail(call, CHASSIS_PERMISSION_DENIED,
                          "the cluster secret is given only over TLS, unless "
                          "service.network.plaintext is set");
        return;
    }
    chassis_auth_sha256(chassis_view(req->token.data, req->token.len), change.token_sha256);
    begin(call, &change, "", "", entered);
}
