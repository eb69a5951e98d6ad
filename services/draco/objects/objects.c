/* Configuration and start, and what the routes share. */
#include <ctype.h>

#include "draco/identity/identity.h"
#include "draco/objects/storage.h"
#include "os/disk.h"
#include "replica/store.h"
#include "runtime/runtime.h"
#include "os/files.h"

struct objects draco_objects;
CONFIG_TABLE(draco_objects_config, objects, OBJECTS_KEYS);

void objects_refuse(struct chassis_call *call, unsigned status, const char *format, ...)
{
    struct chassis_buf text = {0};
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(&text, format, args);
    va_end(args);
    chassis_buf_append_byte(&text, '\n');
    chassis_http_answer(call, status, "text/plain; charset=utf-8", chassis_buf_view(&text));
    chassis_buf_fini(&text);
}

bool objects_admit(struct chassis_call *call, const struct chassis_http_request *request,
                   struct draco_url_grant *ret_grant, const char **ret_node)
{
    struct chassis_error err = {0};
    struct draco_url url = {
        .method = request->method,
        .path = chassis_arena_strdup(chassis_call_answer_arena(call), request->rest),
        .m = chassis_http_query(call, "m"),
        .a = chassis_http_query(call, "a"),
        .e = chassis_http_query(call, "e"),
        .n = chassis_http_query(call, "n"),
        .k = chassis_http_query(call, "k"),
        .s = chassis_http_query(call, "s"),
    };
    if (draco_url_verify(draco_identity_keys(), &url, time(NULL), ret_grant, &err) != 0) {
        objects_refuse(call, 403, "%s", err.text);
        return false;
    }
    *ret_node = url.path;
    return true;
}

void objects_file_path(const char *root, const struct draco_url_grant *grant,
                       char ret_path[PATH_MAX])
{
    struct chassis_buf path = {0};
    draco_url_grant_path(grant, '/', &path);
    snprintf(ret_path, PATH_MAX, "%s%s", root, path.data);
    chassis_buf_fini(&path);
}

struct lookup {
    const char *execution_id;
    struct draco_objects_state *state;
};

static int look_up(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct lookup *lookup = data;
    return draco_objects.store.state(txn, lookup->execution_id, lookup->state, err);
}

int objects_read_state(const char *execution_id, struct draco_objects_state *ret_state,
                       struct chassis_error *err)
{
    return replica_store_read(chassis_consensus(draco_objects.chassis), look_up,
                              &(struct lookup){execution_id, ret_state}, err);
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

static int open_directory(struct objects *o, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    bool named = objects_is_set(o->directory);
    if (o->shared && !named) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "draco.objects.shared needs draco.objects.directory");
    }
    int len = snprintf(o->root, sizeof o->root, "%s%s",
                       named ? o->directory : chassis_runtime_settings(o->chassis)->data_directory,
                       named ? "" : "/objects");
    int rc = (size_t)len < sizeof o->root ? disk->ops->mkdir(disk, o->root) : -ENAMETOOLONG;
    snprintf(o->partial, sizeof o->partial, "%s/.partial-%s", o->root, draco_objects_node());
    rc = rc == 0 ? chassis_os_remove_tree(o->partial) : rc; /* what a crash has left */
    return rc != 0 ? chassis_error_code(err, rc, "open draco.objects.directory '%s'", o->root) : 0;
}

static int open_bucket(struct objects *o, struct chassis_error *err)
{
    if (!objects_is_set(o->s3_secret)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "draco.s3.url needs draco.s3.secret");
    }
    struct chassis_buf secret = {0};
    if (chassis_secret(o->chassis, o->s3_secret, &secret, err) != 0) {
        return chassis_error_wrap(err, "draco.s3.secret");
    }
    int rc = draco_s3_init(&o->s3, o->s3_url, o->s3_region,
                           secret.len != 0 ? (const char *)secret.data : "", err);
    chassis_secret_wipe(&secret);
    return rc;
}

/* The chassis sends routes to Fuse after its runners have started. */
static void add_fuse_route(const struct objects *o)
{
    static char name[256], prefix[128];
    const struct chassis_settings *s = chassis_runtime_settings(o->chassis);
    const char *node = o->shared ? "" : o->node;
    snprintf(name, sizeof name, "%s-%s-objects%s%s", s->domain, s->name, o->shared ? "" : "-",
             node);
    snprintf(prefix, sizeof prefix, "/objects/%s%s", node, o->shared ? "" : "/");
    chassis_with_route(o->chassis, &(struct chassis_route){
                                       .name = name, .prefix = prefix, .this_process = !o->shared});
}

static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    struct objects *o = &draco_objects;
    if (objects_is_set(o->smb_share) &&
        (strncmp(o->smb_share, "\\\\", 2) != 0 || strchr(o->smb_share + 2, '\\') == NULL ||
         o->smb_share[strlen(o->smb_share) - 1] == '\\')) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "draco.smb.share is '%s': write '\\\\server\\share', in single quotes", o->smb_share);
    }
    int rc = open_directory(o, err);
    rc = rc == 0 && objects_is_set(o->s3_url) ? open_bucket(o, err) : rc;
    if (rc == 0) {
        add_fuse_route(o);
        objects_space_start();
        objects_sweep_start();
    }
    return rc;
}

static void stop(struct chassis *c, void *data)
{
    objects_space_stop();
    objects_sweep_stop();
}

void draco_objects_setup(struct chassis *c, const struct draco_objects_store *store)
{
    draco_objects.chassis = c;
    draco_objects.store = *store;
    chassis_with_config(c, draco_objects_config, &draco_objects);
    chassis_with_http_route(c, &objects_upload_route);
    chassis_with_http_route(c, &objects_download_route);
    chassis_with_http_route(c, &objects_remove_route);
    chassis_with_runner(c, &(struct chassis_runner){.start = start, .stop = stop});
}
