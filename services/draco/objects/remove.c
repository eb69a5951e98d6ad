/* Removal of the files of an execution that was deleted. What fails here is left to the sweep.
 *
 * Another instance is asked by DELETE /objects/NODE/ID. The MAC for that is made only after the
 * execution is gone, and an id is never used again. So it needs no expiry.
 */
#include "draco/identity/identity.h"
#include "draco/objects/storage.h"
#include "extension/object.h"
#include "os/files.h"
#include "runtime/runtime.h"

enum { TIMEOUT_MS = 5000, LIFETIME_S = 900 };

struct item {
    struct chassis_fetch_request request;
    struct removal *removal;
};

struct removal {
    struct draco_io io;
    const char *execution_id;
    const char *where; /* for the error */
    size_t n_items;
    struct item items[];
};

static struct chassis_view signed_text(struct chassis_arena *arena, const char *execution_id)
{
    return chassis_view_str(chassis_arena_printf(arena, "draco-delete-v1\n%s", execution_id));
}

int objects_remove_folder(const char *execution_id, struct chassis_error *err)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%.255s", draco_objects.root, execution_id);
    int rc = chassis_os_remove_tree(path);
    return rc != 0 ? chassis_error_code(err, rc, "the files stay until a later sweep") : 0;
}

bool objects_removal_signed(struct chassis_arena *arena, const char *execution_id,
                            struct chassis_view key, struct chassis_view mac)
{
    return draco_keys_mac_valid(draco_identity_keys(), key, signed_text(arena, execution_id), mac);
}

static void remove_here(void *op)
{
    struct removal *r = op;
    objects_remove_folder(r->execution_id, &r->io.error);
}

/* ---- in a bucket, or at another instance ---- */

static void on_answer(struct chassis_fetch_request *request)
{
    struct removal *r = chassis_container_of(request, struct item, request)->removal;
    struct chassis_error why = request->error;
    if (request->status / 100 != 2) {
        if (request->status != 0) {
            chassis_object_refusal(request, &why);
        }
        chassis_error_set(&r->io.error, CHASSIS_UNAVAILABLE, "the files stay %s: %s", r->where,
                          why.text);
    }
    chassis_fetch_request_fini(request);
    draco_io_finish(r);
}

static void send_all(void *op)
{
    struct removal *r = op;
    for (size_t i = 0; i < r->n_items; i++) {
        r->io.n_parts += draco_io_fetch(&r->items[i].request, &r->io.error) == 0;
    }
    draco_io_finish(r);
}

/* It takes `url`. */
static struct chassis_fetch_request *add(struct removal *r, struct chassis_buf *url)
{
    struct item *item = &r->items[r->n_items++];
    *item = (struct item){{.method = "DELETE",
                           .url = chassis_arena_strndup(&r->io.arena, url->data, url->len),
                           .answer_bytes_max = CHASSIS_OBJECT_REFUSAL_MAX,
                           .timeout_ms = TIMEOUT_MS,
                           .done = on_answer},
                          r};
    chassis_buf_fini(url);
    return &item->request;
}

static void add_instance(struct removal *r, const struct draco_objects_home *home)
{
    const struct chassis_settings *s = chassis_runtime_settings(draco_objects.chassis);
    struct chassis_buf url = {0};
    struct draco_mac mac;
    r->where = chassis_arena_printf(&r->io.arena, "on instance '%s' until its sweep", home->node);
    if (draco_keys_mac(draco_identity_keys(), signed_text(&r->io.arena, r->execution_id), &mac,
                       &r->io.error) == 0) {
        objects_append_instance(chassis_view_str(home->address), &url);
        chassis_buf_printf(&url, "/objects/%s/%s?k=%s&s=%s", home->node, r->execution_id, mac.key,
                           mac.text);
        add(r, &url)->tls =
            (struct chassis_tls_files){.certificate = s->tls_certificate, .key = s->tls_key};
    }
}

static void add_bucket(struct removal *r, const struct draco_objects_all *all)
{
    r->where = "in the bucket";
    for (size_t i = 0; i < all->n_inputs + (all->attempt != 0 ? all->n_outputs : 0); i++) {
        bool output = i >= all->n_inputs;
        const EXT(Object) *object = output ? all->outputs[i - all->n_inputs] : all->inputs[i];
        struct draco_url_grant grant = {r->execution_id, object->name, output,
                                        .attempt = all->attempt};
        struct chassis_buf path = {0}, url = {0};
        draco_url_grant_path(&grant, '/', &path);
        draco_s3_presign(&draco_objects.s3, "DELETE", (const char *)path.data, time(NULL) - 1,
                         time(NULL) + LIFETIME_S, &url);
        chassis_buf_fini(&path);
        add(r, &url);
    }
}

void draco_objects_remove(const struct draco_objects_all *all,
                          const struct draco_objects_home *home, draco_objects_done_fn done,
                          void *data)
{
    enum objects_provider provider = objects_provider_of(all->provider);
    size_t n = all->n_inputs + all->n_outputs;
    struct chassis_error err;
    if (n == 0) {
        done(data, NULL);
        return;
    }
    if (provider != OBJECTS_FILE &&
        (provider != OBJECTS_S3 || !objects_is_set(draco_objects.s3_url))) {
        chassis_error_set(&err, CHASSIS_UNIMPLEMENTED, "the files stay with provider '%s'",
                          all->provider);
        done(data, &err);
        return;
    }
    struct removal *r = draco_io_new(sizeof *r + n * sizeof(struct item), done, data);
    r->execution_id = chassis_arena_strdup(&r->io.arena, all->execution_id);
    if (provider == OBJECTS_S3) {
        add_bucket(r, all);
    } else if (!objects_are_here(home->node) && objects_is_set(home->address)) {
        add_instance(r, home);
    } else {
        draco_io_start_work(&r->io, remove_here, draco_io_finish);
        return;
    }
    draco_io_start(&r->io, send_all);
}
