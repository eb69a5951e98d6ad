/* --join FILE: makes the data directory of a node that was added to a running cluster.
 *
 * The mark "joining" stands in the directory while it is written. With the mark the node does not
 * start, and --join may be run again. A file outside the directory is never replaced. */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/hex.h"
#include "config/join_file.h"
#include "consensus/members/join.h"
#include "os/files.h"
#include "runtime/cluster/node_data.h"
#include "runtime/cluster/service.h"
#include "runtime/crash/ends.h"
#include "runtime/internal.h"
#include "runtime/offline/key_digests.h"
#include "runtime/repair/files.h"

#define CONFIG_COPY "cluster-config.yaml"
#define DAMAGED_TEXT                                                                               \
    "a key file is not copied, because it is damaged on the member that answered: take it from "   \
    "another member or a backup"
enum { ASK_MS = 10000, ANSWER_BYTES_MAX = 16 << 20, SECRET_LEN = 32 };

struct joining {
    struct chassis *c;
    struct chassis_disk *disk;
    const char *data; /* the data directory */
    char consensus[PATH_MAX], mark[PATH_MAX];
    struct join_file file;
    const struct join_service *service;
    uint8_t cluster_id[16];
    struct chassis_arena arena;
    CL(EnterResponse) * answer;
    struct member_table table;
};

/* --- checks ------------------------------------------------------------------------------------ */

static int read_file(struct joining *j, const char *path, struct chassis_error *err)
{
    const char *name =
        j->c->settings.node_id != NULL ? j->c->settings.node_id : j->c->settings.name;
    int rc = join_file_load(path, &j->file, err);
    if (rc != 0) {
        return rc;
    }
    j->service = join_file_service(&j->file, j->c->name);
    if (j->service == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%s' is for %s, not for %s", path,
                                 j->file.n_services != 0 ? j->file.services[0].name : "no service",
                                 j->c->name);
    }
    (void)hex_decode(j->service->cluster, sizeof j->cluster_id, HEX_LOWER_CASE, j->cluster_id);
    return strcmp(name, j->file.name) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "'%s' is for node '%s', and this is '%s': set raft.node-id",
                                   path, j->file.name, name);
}

static bool is_no_data(const struct joining *j, const char *name)
{
    char path[PATH_MAX];
    const char *secret = j->c->settings.raft_secret_file;
    snprintf(path, sizeof path, "%s/%s", j->data, name);
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0 || strcmp(name, "node.key") == 0 ||
           strcmp(name, "lost+found") == 0 || strcmp(name, "revocations") == 0 ||
           strcmp(name, ENDS_FOLDER) == 0 || strncmp(name, "aside-", 6) == 0 ||
           strcmp(name, CLUSTER_JOINING_MARK ".new") == 0 || strcmp(name, REPAIR_STATE_FILE) == 0 ||
           strcmp(name, NODE_DATA_RESTORING) == 0 || strcmp(name, "consensus.restoring") == 0 ||
           (strcmp(name, "journal") == 0 && node_data_is_empty(path)) ||
           (secret != NULL && strcmp(secret, path) == 0);
}

static int check_empty(const struct joining *j, struct chassis_error *err)
{
    DIR *directory = opendir(j->data);
    int rc = 0;
    if (directory == NULL) {
        return errno == ENOENT ? 0 : chassis_error_code(err, -errno, "list '%s'", j->data);
    }
    for (struct dirent *e; rc == 0 && (e = readdir(directory)) != NULL;) {
        if (!is_no_data(j, e->d_name)) {
            rc = chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "'%s' holds data already ('%s'): a node joins with an empty "
                                   "data directory; move them away first",
                                   j->data, e->d_name);
        }
    }
    closedir(directory);
    return rc;
}

/* --- asking ------------------------------------------------------------------------------------ */

static int ask_one(struct joining *j, const char *address, struct chassis_error *err)
{
    const struct chassis_settings *s = &j->c->settings;
    const struct chassis_tls_files tls = {s->tls_ca, s->tls_certificate, s->tls_key, NULL};
    const struct chassis_client_options options = {.target = address,
                                                   .tls = s->tls_certificate != NULL ? &tls : NULL,
                                                   .timeout_ms = ASK_MS,
                                                   .response_bytes_max = ANSWER_BYTES_MAX};
    CL(EnterRequest) req = CL_INIT(ENTER_REQUEST);
    struct chassis_client *client;
    req.id = j->service->member;
    req.token = (ProtobufCBinaryData){JOIN_TOKEN_LEN, j->file.token};
    int rc = chassis_client_new(&options, &client, err);
    if (rc == 0) {
        rc = cluster_enter_sync(client, &req, NULL, &j->arena, &j->answer, err);
        chassis_client_free(client);
    }
    if (rc == 0 &&
        (!member_table_decode(
             chassis_view(j->answer->member_table.data, j->answer->member_table.len), &j->table) ||
         memcmp(j->table.cluster_id, j->cluster_id, sizeof j->cluster_id) != 0 ||
         j->answer->cluster_secret.len != SECRET_LEN)) {
        rc = chassis_error_set(err, CHASSIS_MALFORMED, "the answer is not that of cluster %s",
                               j->service->cluster);
    }
    return rc != 0 ? chassis_error_wrap(err, "ask %s", address) : 0;
}

/* Another cluster may answer at an old address, so all are tried. A refusal is the best reason. */
static int ask(struct joining *j, struct chassis_error *err)
{
    for (unsigned i = 0; i < j->service->n_ask; i++) {
        struct chassis_error why = {0};
        if (ask_one(j, j->service->ask[i], &why) == 0) {
            chassis_error_clear(err);
            return 0;
        }
        if (err->code != CHASSIS_PERMISSION_DENIED) {
            *err = why;
        }
    }
    return err->code;
}

/* --- writing ----------------------------------------------------------------------------------- */

/* CHASSIS_ALREADY_EXISTS if there is a file with another content. */
static int create(struct joining *j, const char *path, struct chassis_view content,
                  struct chassis_error *err)
{
    struct chassis_buf old = {0};
    if (access(path, F_OK) != 0) {
        return chassis_disk_replace_file(j->disk, path, content, err);
    }
    int rc = chassis_disk_read_file(j->disk, path, ANSWER_BYTES_MAX, &old, err);
    if (rc == 0 && !chassis_view_eq(chassis_buf_view(&old), content)) {
        rc =
            chassis_error_set(err, CHASSIS_ALREADY_EXISTS, "'%s' differs from the cluster's", path);
    }
    chassis_secret_wipe(&old);
    return rc;
}

static int write_secret(struct joining *j, struct chassis_error *err)
{
    struct chassis_view secret = chassis_view(j->answer->cluster_secret.data, SECRET_LEN);
    struct chassis_buf found = {0};
    char path[PATH_MAX], text[2 * SECRET_LEN + 1];
    cluster_secret_path(&j->c->settings, path, sizeof path);
    *hex_encode(secret.data, secret.len, text) = '\n';
    int rc = access(path, F_OK) != 0 ? create(j, path, chassis_view(text, sizeof text), err) : 0;
    explicit_bzero(text, sizeof text);
    rc = rc != 0 ? rc : chassis_auth_secret_open(path, false, &found, err);
    if (rc == 0 && !chassis_auth_equal(chassis_buf_view(&found), secret)) {
        rc = chassis_error_set(err, CHASSIS_CONFIG,
                               "'%s' is the secret of another cluster: move it away, or name "
                               "another raft.secret_file",
                               path);
    }
    chassis_secret_wipe(&found);
    return rc;
}

/* Where the file belongs on this node; "" if the service does not know it. */
static int place_of(struct joining *j, const char *name, char path[PATH_MAX],
                    struct chassis_error *err)
{
    path[0] = '\0';
    for (unsigned i = 0; i < j->c->n_shared_files; i++) {
        const struct runtime_shared_file *shared = &j->c->shared_files[i];
        size_t len = strlen(shared->name);
        if (strncmp(name, shared->name, len) != 0 || (name[len] != '\0' && name[len] != '/')) {
            continue;
        }
        shared->path(&j->c->settings, shared->data, path);
        if (name[len] == '\0' || path[0] == '\0') {
            return 0;
        }
        const char *entry = name + len + 1;
        if (entry[0] == '\0' || entry[0] == '.' || strchr(entry, '/') != NULL) {
            return chassis_error_set(err, CHASSIS_MALFORMED, "a shared file has a bad name");
        }
        int rc = j->disk->ops->mkdir(j->disk, path);
        if (rc != 0) {
            return chassis_error_code(err, rc, "make directory '%s'", path);
        }
        snprintf(path + strlen(path), PATH_MAX - strlen(path), "/%s", entry);
        return 0;
    }
    return 0;
}

/* This node's own configuration names its addresses, so the other one is only put beside it. */
static int write_config(struct joining *j, struct chassis_view content, struct chassis_error *err)
{
    const char *own = chassis_config_file(j->c->config).path;
    char path[PATH_MAX];
    if (own != NULL && create(j, own, content, NULL) == 0) {
        return 0;
    }
    snprintf(path, sizeof path, "%s/" CONFIG_COPY, j->data);
    fprintf(stderr, "the member that answered has another configuration: compare '%s'\n", path);
    return chassis_disk_replace_file(j->disk, path, content, err);
}

static int write_shared(struct joining *j, const CL(SharedFile) * file, struct chassis_error *err)
{
    struct chassis_view content = chassis_view(file->content.data, file->content.len);
    char path[PATH_MAX];
    if (strcmp(file->name, CLUSTER_SHARED_CONFIG) == 0) {
        return write_config(j, content, err);
    }
    if (strcmp(file->name, KEY_DIGESTS_FILE) == 0) {
        key_digests_find_path(j->c, path);
        return access(path, F_OK) != 0 ? create(j, path, content, err) : 0; /* its own are older */
    }
    int rc = place_of(j, file->name, path, err);
    rc = rc != 0 || path[0] == '\0' ? rc : create(j, path, content, err);
    if (rc == CHASSIS_ALREADY_EXISTS) {
        fprintf(stderr,
                "%s, and is kept: make them equal before the start; if you replace a key, "
                "remove " KEY_DIGESTS_FILE "\n",
                err->text);
        chassis_error_clear(err);
        return 0;
    }
    return rc;
}

/* Root joins, and the service's user must be able to start. */
static int give_to_owner(const struct joining *j, struct chassis_error *err)
{
    DIR *directory = opendir(j->data);
    int rc = directory != NULL ? 0 : -errno;
    for (struct dirent *e; directory != NULL && rc == 0 && (e = readdir(directory)) != NULL;) {
        rc = is_no_data(j, e->d_name) ? 0 : chassis_os_give_to_owner(j->data, e->d_name);
    }
    if (directory != NULL) {
        closedir(directory);
    }
    return rc == 0 ? 0
                   : chassis_error_code(err, rc, "give the files to the owner of '%s'", j->data);
}

static int write_all(struct joining *j, struct chassis_error *err)
{
    const struct chassis_consensus_entry entry = {
        .disk = j->disk,
        .directory = j->consensus,
        .id = j->service->member,
        .table = &j->table,
        .secret = chassis_view(j->answer->cluster_secret.data, SECRET_LEN)};
    int rc = j->disk->ops->mkdir(j->disk, j->data);
    if (rc != 0) {
        return chassis_error_code(err, rc, "make directory '%s'", j->data);
    }
    rc = chassis_disk_replace_file(j->disk, j->mark, chassis_view_str(j->service->cluster), err);
    rc = rc != 0 ? rc : write_secret(j, err);
    for (size_t i = 0; rc == 0 && i < j->answer->n_files; i++) {
        rc = write_shared(j, j->answer->files[i], err);
    }
    rc = rc != 0 ? rc : chassis_consensus_enter(&entry, err);
    rc = rc != 0 ? rc : give_to_owner(j, err);
    if (rc != 0) {
        return rc;
    }
    rc = j->disk->ops->unlink(j->disk, j->mark);
    rc = rc != 0 ? rc : j->disk->ops->dir_sync(j->disk, j->data);
    return rc != 0 ? chassis_error_code(err, rc, "remove '%s'", j->mark) : 0;
}

/* The identity comes last, so no mark is needed. The configuration is the node's own business, and a
 * shared file may lie in a folder that is mounted read-only. */
static int take_answer(struct joining *j, uint64_t id, struct chassis_error *err)
{
    const CL(EnterResponse) *answer = j->answer;
    const struct chassis_consensus_entry entry = {
        .disk = j->disk,
        .directory = j->consensus,
        .id = id,
        .table = &j->table,
        .secret = chassis_view(answer->cluster_secret.data, SECRET_LEN)};
    if (answer->cluster_secret.len != SECRET_LEN ||
        !member_table_decode(chassis_view(answer->member_table.data, answer->member_table.len),
                             &j->table)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "the answer to Enter is malformed");
    }
    for (size_t i = 0; i < answer->n_damaged_files; i++) {
        chassis_log_warn(j->c->log, DAMAGED_TEXT, chassis_f_str("file", answer->damaged_files[i]));
    }
    int rc = write_secret(j, err);
    for (size_t i = 0; rc == 0 && i < answer->n_files; i++) {
        const char *name = answer->files[i]->name;
        rc = strcmp(name, CLUSTER_SHARED_CONFIG) != 0 ? write_shared(j, answer->files[i], err) : 0;
        if (rc == -EROFS) {
            chassis_log_warn(j->c->log, "a shared file is not copied", chassis_f_err(err));
            chassis_error_clear(err);
            rc = 0;
        }
    }
    return rc != 0 ? rc : chassis_consensus_enter(&entry, err);
}

int cluster_join_take(struct chassis *c, uint64_t id, CL(EnterResponse) * answer,
                      struct chassis_error *err)
{
    struct joining *j = chassis_base_zalloc(sizeof *j);
    j->c = c;
    j->disk = chassis_disk_posix();
    j->data = c->settings.data_directory;
    j->answer = answer;
    snprintf(j->consensus, sizeof j->consensus, "%s/consensus", j->data);
    int rc = take_answer(j, id, err);
    explicit_bzero(answer->cluster_secret.data, answer->cluster_secret.len);
    free(j);
    return rc;
}

static void name_files_left_out(const struct joining *j)
{
    for (size_t i = 0; i < j->answer->n_damaged_files; i++) {
        fprintf(stderr, "%s: " DAMAGED_TEXT "\n", j->answer->damaged_files[i]);
    }
    for (size_t i = 0; i < j->answer->n_secret_stores; i++) {
        fprintf(stderr, "the secret store '%s' is not copied: provide it on this machine\n",
                j->answer->secret_stores[i]);
    }
}

/* Nothing in the data directory can guard against its own loss. */
static void advise_guard(const struct joining *j)
{
    if (j->c->settings.raft_new_cluster) {
        fputs("set raft.new_cluster: false on every member: else one that has lost its disk starts "
              "as an empty cluster of its own\n",
              stderr);
    }
}

static int join(struct joining *j, const char *path, struct chassis_error *err)
{
    int rc = read_file(j, path, err);
    if (rc != 0) {
        return rc;
    }
    bool interrupted = access(j->mark, F_OK) == 0;
    bool done = !interrupted &&
                chassis_consensus_entered(j->disk, j->consensus, j->cluster_id, j->service->member);
    if (!done) {
        rc = interrupted ? 0 : check_empty(j, err);
        rc = rc != 0 ? rc : ask(j, err);
        rc = rc != 0 ? rc : write_all(j, err);
        if (rc != 0) {
            return rc;
        }
        name_files_left_out(j);
        advise_guard(j);
    }
    printf("joined%s: member %llu '%s' of cluster %s; start it as usual\n", done ? " already" : "",
           (unsigned long long)j->service->member, j->file.name, j->service->cluster);
    return 0;
}

int cluster_join(struct chassis *c, const char *path)
{
    struct joining *j = chassis_base_zalloc(sizeof *j);
    struct chassis_error err = {0};
    j->c = c;
    j->disk = chassis_disk_posix();
    j->data = c->settings.data_directory;
    snprintf(j->consensus, sizeof j->consensus, "%s/consensus", j->data);
    snprintf(j->mark, sizeof j->mark, "%s/" CLUSTER_JOINING_MARK, j->data);
    chassis_arena_init(&j->arena, NULL, 0, 0);
    int rc = join(j, path, &err);
    if (rc != 0) {
        fprintf(stderr, "%s: not joined: %s\n", c->name, chassis_error_text(&err));
    }
    chassis_arena_fini(&j->arena);
    join_file_fini(&j->file);
    free(j);
    return rc == 0 ? 0 : rc == CHASSIS_CONFIG ? 2 : 1;
}
