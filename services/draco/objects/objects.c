/* Configuration and start, paths, and what may be written. */
#include <ctype.h>

#include "draco/executions/inline.h"
#include "draco/objects/keeper.h"
#include "draco/objects/link.h"
#include "os/disk.h"
#include "os/future.h"
#include "replica/store.h"
#include "runtime/runtime.h"
#include "os/files.h"
#include "runtime/validate.h"

enum {
    INLINE_SHARE = 16
}; /* outputs are inline while the store takes less than 1/16 of its room */

struct objects draco_objects;
CONFIG_TABLE(draco_objects_config, objects, OBJECTS_KEYS);

void objects_file_path(const char *root, const struct draco_url_grant *grant,
                       char ret_path[PATH_MAX])
{
    struct chassis_buf path = {0};
    draco_url_grant_path(grant, '/', &path);
    snprintf(ret_path, PATH_MAX, "%s%s", root, path.data);
    chassis_buf_fini(&path);
}

const char *objects_root_of(const struct draco_url_grant *grant)
{
    return grant->store != NULL ? objects_store_named(chassis_view_str(grant->store))->directory
                                : draco_objects.root;
}

struct chassis_executor *objects_threads_of(const struct draco_url_grant *grant)
{
    return grant->store != NULL ? objects_store_named(chassis_view_str(grant->store))->threads
                                : draco_io_threads();
}

struct lookup {
    const char *execution_id;
    struct draco_summary *state;
};

static int look_up(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct lookup *lookup = data;
    struct chassis_view text = chassis_view_str(lookup->execution_id);
    struct draco_execution e = {0};
    struct chassis_arena arena;
    struct draco_id id;
    chassis_arena_init(&arena, NULL, 0, 0);
    int r = draco_id_parse(text, &id) ? draco_read_execution(txn, &id, &arena, &e, err)
                                      : draco_no_execution(text, err);
    chassis_arena_fini(&arena);
    *lookup->state = (struct draco_summary){.status = e.now.status, .attempt = e.now.attempt};
    return r;
}

int objects_read_state(const char *execution_id, struct draco_summary *ret_state,
                       struct chassis_error *err)
{
    return replica_store_read(chassis_consensus(draco_objects.chassis), look_up,
                              &(struct lookup){execution_id, ret_state}, err);
}

struct inline_lookup {
    const struct draco_url_grant *grant;
    struct chassis_buf *out;
};

static int read_inline(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    const struct inline_lookup *lookup = data;
    const struct draco_url_grant *grant = lookup->grant;
    struct draco_content content;
    struct draco_id id;
    if (!draco_id_parse(chassis_view_str(grant->execution_id), &id)) {
        return CHASSIS_NOT_FOUND;
    }
    int r =
        draco_read_inline(txn, &id, grant->attempt, chassis_view_str(grant->name), &content, err);
    if (r == 0) {
        chassis_buf_append_view(lookup->out, content.bytes);
    }
    return r;
}

int objects_read_inline(const struct draco_url_grant *grant, struct chassis_buf *out)
{
    return replica_store_read(draco_objects.replica->consensus, read_inline,
                              &(struct inline_lookup){grant, out}, NULL);
}

struct barrier {
    struct chassis_read read;
    struct chassis_future *passed;
};

static void on_barrier(struct chassis_read *read)
{
    chassis_future_done(chassis_container_of(read, struct barrier, read)->passed);
}

int objects_catch_up(struct chassis_error *err)
{
    struct barrier b = {{.timeout_ns = OBJECTS_BARRIER_S * CHASSIS_NS_PER_S,
                         .executor = chassis_loop(draco_objects.chassis),
                         .done = on_barrier},
                        chassis_future_new()};
    chassis_consensus_read(chassis_consensus(draco_objects.chassis), &b.read);
    chassis_future_wait(b.passed);
    return b.read.status != 0 ? chassis_error_code(err, b.read.status, "read the executions") : 0;
}

bool objects_alone(void)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(chassis_consensus(draco_objects.chassis), &status);
    return status.n_members <= 1;
}

uint64_t draco_objects_bytes_max(uint64_t max_bytes)
{
    return max_bytes != 0 ? max_bytes : draco_objects.bytes_max;
}

/* A full store refuses new executions, and every checkpoint copies it. Files do neither. */
bool draco_objects_inline_has_room(void)
{
    struct chassis_consensus *consensus = draco_objects.replica->consensus;
    struct chassis_consensus_status status;
    chassis_consensus_status(consensus, &status);
    return chassis_consensus_version(consensus) >= DRACO_VERSION_6 &&
           status.room_everywhere == CHASSIS_ROOM_ENOUGH &&
           status.store_used_bytes < status.store_limit_bytes / INLINE_SHARE &&
           status.store_used_bytes < status.disk_free_bytes / INLINE_SHARE;
}

bool draco_objects_is_member(struct chassis_view node)
{
    struct chassis_consensus_status status;
    char name[DRACO_OBJECTS_NODE_SIZE];
    chassis_consensus_status(chassis_consensus(draco_objects.chassis), &status);
    for (unsigned i = 0; i < status.n_members; i++) {
        draco_objects_node_of(status.members[i].name, name);
        if (chassis_view_is(node, name)) {
            return true;
        }
    }
    return false;
}

bool draco_objects_are_inherited(struct chassis_view node)
{
    return !draco_objects.shared && !chassis_view_is(node, draco_objects_node()) && objects_alone();
}

bool draco_objects_are_everywhere(struct chassis_txn *txn, struct chassis_view node)
{
    return !draco_objects.shared &&
           (draco_is_taken_over(txn, node) ||
            (draco_is_taken_over(txn, chassis_view_str(draco_objects.node)) &&
             !draco_objects_is_member(node)));
}

static int read_everywhere(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    return draco_objects_are_everywhere(txn, *(const struct chassis_view *)data);
}

bool objects_everywhere(const char *node)
{
    struct chassis_view name = chassis_view_str(node);
    return replica_store_read(chassis_consensus(draco_objects.chassis), read_everywhere, &name,
                              NULL) == 1;
}

void draco_objects_node_of(const char *member, char ret_node[DRACO_OBJECTS_NODE_SIZE])
{
    snprintf(ret_node, DRACO_OBJECTS_NODE_SIZE, "%s", member);
    for (char *p = ret_node; *p != '\0'; p++) {
        *p = isalnum((uint8_t)*p) || *p == '_' || (*p == '.' && p != ret_node) ? *p : '-';
    }
}

bool draco_objects_are_shared(void)
{
    return draco_objects.shared;
}

/* The first call is made by a runner's start. */
const char *draco_objects_node(void)
{
    char *node = draco_objects.node;
    if (node[0] == '\0') {
        const struct chassis_settings *s = chassis_runtime_settings(draco_objects.chassis);
        draco_objects_node_of(s->node_id != NULL ? s->node_id : s->name, node);
    }
    return node;
}

bool objects_find_root(void)
{
    struct objects *o = &draco_objects;
    bool named = objects_is_set(o->directory);
    int len = snprintf(o->root, sizeof o->root, "%s%s",
                       named ? o->directory : chassis_runtime_settings(o->chassis)->data_directory,
                       named ? "" : "/objects");
    return (size_t)len < sizeof o->root;
}

static int validate_sharing(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct objects *o = &draco_objects;
    if (o->shared && !objects_is_set(o->directory)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "draco.objects.shared needs draco.objects.directory");
    }
    return 0;
}

static int validate_stores(struct chassis *c, void *data, struct chassis_error *err)
{
    if (chassis_runtime_validate_directory(c, "draco.objects.directory", draco_objects.directory,
                                           err) != 0) {
        return err->code;
    }
    return objects_stores_configure(err);
}

static int open_directory(struct objects *o, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    int rc = objects_find_root() ? disk->ops->mkdir(disk, o->root) : -ENAMETOOLONG;
    snprintf(o->partial, sizeof o->partial, "%s/.partial-%s", o->root, draco_objects_node());
    rc = rc == 0 ? chassis_os_remove_tree(o->partial) : rc; /* what a crash has left */
    return rc != 0 ? chassis_error_code(err, rc, "open draco.objects.directory '%s'", o->root) : 0;
}

/* The chassis sends routes to Fuse after its runners have started. The longer prefix goes first. */
static void add_fuse_routes(const struct objects *o)
{
    static char name[256], own_name[384], own_prefix[128];
    const struct chassis_settings *s = chassis_runtime_settings(o->chassis);
    snprintf(name, sizeof name, "%s-%s-objects", s->domain, s->name);
    chassis_with_route(o->chassis, &(struct chassis_route){.name = name, .prefix = "/objects/"});
    if (!o->shared && !objects_everywhere(o->node)) {
        snprintf(own_name, sizeof own_name, "%s-%s", name, o->node);
        snprintf(own_prefix, sizeof own_prefix, "/objects/%s/", o->node);
        chassis_with_route(
            o->chassis,
            &(struct chassis_route){.name = own_name, .prefix = own_prefix, .this_process = true});
    }
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct objects *o = &draco_objects;
    int rc = open_directory(o, err);
    rc = rc == 0 ? objects_stores_open(err) : rc;
    if (rc == 0) {
        add_fuse_routes(o);
        objects_health_start();
        objects_keeper_start();
        objects_scrub_start();
        objects_space_start();
        objects_sweep_start();
    }
    return rc;
}

static void stop(struct chassis *c, void *data)
{
    objects_health_stop();
    objects_space_stop();
    objects_sweep_stop();
    objects_scrub_stop();
    objects_keeper_stop();
    objects_links_stop();
}

void draco_objects_setup(struct chassis *c, struct replica *replica)
{
    draco_objects.replica = replica;
    draco_objects.chassis = c;
    chassis_with_config(c, draco_objects_config, &draco_objects);
    chassis_runtime_with_validator(c, (struct chassis_validator){.validate = validate_sharing});
    chassis_runtime_with_validator(
        c, (struct chassis_validator){.validate = validate_stores, .dry_run = true});
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
}
