/* Folders and forms as routes, and the keys of cookies. Only a service that has one links their code. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "http/files/files.h"
#include "http/forms/form.h"
#include "http/forms/spool.h"
#include "http/forms/uploads.h"
#include "http/web/cookie_text.h"
#include "runtime/internal.h"
#include "runtime/paths.h"

enum { READ_ERROR_SHOWN_S = 30 };

struct checked_folder {
    struct http_folder http;
    struct chassis *c;
    struct path_probe probe;
    int read_error; /* the latest */
    uint64_t shown_until_ns;
};

/* Only warns, as the build of a front end may still be writing it. */
static void check_fallback(struct chassis *c, const struct chassis_folder *folder)
{
    struct http_open_file file;
    if (folder->fallback == NULL) {
        return;
    }
    if (http_open_beneath(folder->directory, folder->fallback, "", &file) == 0) {
        close(file.fd);
        return;
    }
    chassis_log_warn(
        c->log, "the fallback is no file of its folder: give a name such as index.html",
        chassis_f_str("route", folder->path), chassis_f_str("fallback", folder->fallback));
}

/* Fails the start, as a wrong working directory would otherwise show only when a user comes. The test
 * kit runs in another directory, and most tests need no files. */
static int require_directory(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_folder *folder = data;
    if (c->in_memory) {
        return 0;
    }
    int fd = open(folder->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "open the directory '%s' of the route '%s': %s (a release holds "
                                 "only the FOLDERS of chassis_service)",
                                 folder->directory, folder->path, chassis_status_text(-errno));
    }
    close(fd);
    folder->directory = path_pin(c, folder->directory);
    check_fallback(c, folder);
    return 0;
}

static void look_at_directory(struct path_probe *probe)
{
    struct checked_folder *f = chassis_container_of(probe, struct checked_folder, probe);
    f->http.directory_error = http_probe_directory(f->http.options.directory);
}

/* Only a directory that has failed is probed, so that an idle disk may sleep. */
static enum chassis_check_state check_folder(void *data, struct chassis_buf *ret_why)
{
    struct checked_folder *f = data;
    uint64_t now_ns = chassis_os_monotonic_ns();
    int directory_error = f->http.directory_error;
    if (f->http.read_error != 0) {
        f->read_error = atomic_exchange(&f->http.read_error, 0);
        f->shown_until_ns = now_ns + READ_ERROR_SHOWN_S * CHASSIS_NS_PER_S;
    }
    if (directory_error != 0) {
        path_probe_poll(f->c, &f->probe);
        chassis_buf_printf(ret_why, "the directory cannot be read: %s",
                           chassis_status_text(directory_error));
    } else if (now_ns < f->shown_until_ns) {
        chassis_buf_printf(ret_why, "a file could not be read: %s",
                           chassis_status_text(f->read_error));
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

/* Registers the number that dctl deploy has given. Fuse then keeps a browser with one release while two
 * run, so that a page finds its scripts. */
static void register_deployment(struct chassis *c)
{
    static const char key[] = "draft.deployment";
    const char *number = getenv("CHASSIS_DEPLOYMENT");
    for (size_t i = 0; i < c->n_metadata; i++) {
        if (strcmp(c->metadata[i].key, key) == 0) {
            return;
        }
    }
    if (number != NULL) {
        chassis_runtime_add_metadata(c, key, number);
    }
}

void chassis_with_folder(struct chassis *c, const struct chassis_folder *folder)
{
    CHASSIS_ASSERT(folder->path != NULL && folder->directory != NULL);
    struct checked_folder *f = chassis_arena_zalloc(&c->route_memory, sizeof *f);
    size_t len = strlen(folder->path);
    *f = (struct checked_folder){.http.options = *folder, .c = c, .probe.look = look_at_directory};
    f->http.options.directory = http_locate_directory(folder->directory, &c->route_memory);
    if (len > 1 && folder->path[len - 1] == '/') {
        f->http.options.path = chassis_arena_strndup(&c->route_memory, folder->path, len - 1);
    }
    struct chassis_http_route route = http_folder_route(&f->http);
    chassis_with_http_route(c, &route);
    chassis_with_runner(
        c, &(struct chassis_runner){.prepare = require_directory, .data = &f->http.options});
    chassis_with_check(c, chassis_arena_printf(&c->route_memory, "folder:%s", route.path),
                       check_folder, f);
    register_deployment(c);
}

/* As for a folder. A full disk passes, because the rest of the service can work. */
static int require_upload_directory(struct chassis *c, void *data, struct chassis_error *err)
{
    struct chassis_form_route *route = data;
    struct spool spool = {0};
    struct spool_place place;
    int rc = c->in_memory ? 0 : spool_begin_upload(&spool, route->upload_directory, &place);
    spool_close(&spool);
    if (rc != 0 && rc != -ENOSPC && rc != -EDQUOT) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "write to the upload_directory '%s' of the route '%s': %s",
                                 route->upload_directory, route->path, chassis_status_text(rc));
    }
    route->upload_directory = path_pin(c, route->upload_directory);
    return 0;
}

static enum chassis_check_state check_uploads(void *data, struct chassis_buf *ret_why)
{
    int error = form_uploads_recent_error();
    if (error == 0) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_printf(ret_why, "an upload could not be written: %s", chassis_status_text(error));
    return CHASSIS_CHECK_DEGRADED;
}

/* All routes share one check. */
static void add_upload_check(struct chassis *c)
{
    for (unsigned i = 0; i < c->n_checks; i++) {
        if (c->checks[i].check == check_uploads) {
            return;
        }
    }
    chassis_with_check(c, "uploads", check_uploads, NULL);
}

void chassis_with_form_route(struct chassis *c, const struct chassis_form_route *route)
{
    struct chassis_http_route plain = http_form_route(route, &c->route_memory);
    chassis_with_http_route(c, &plain);
    if (route->upload_directory != NULL) {
        struct chassis_form_route *options = http_form_options(plain.path);
        options->path = plain.path;
        chassis_with_runner(
            c, &(struct chassis_runner){.prepare = require_upload_directory, .data = options});
        add_upload_check(c);
    }
}

struct declared_key {
    struct chassis_cookie_key key;
    const char *secret_name;
};

static int add_secret(struct chassis *c, const char *name, struct chassis_cookie_key *key,
                      struct chassis_error *err)
{
    struct chassis_buf secret = {0};
    int rc = chassis_secret(c, name, &secret, err);
    if (rc == 0) {
        rc = cookie_add_key(key, chassis_buf_view(&secret), err);
    }
    chassis_secret_wipe(&secret);
    if (rc != 0) {
        chassis_error_wrap(err,
                           "cookies need the secret '%s' in a store of secrets.NAME.url (make it "
                           "with `openssl rand -hex 32`)",
                           name);
    }
    return rc;
}

/* A missing secret fails the start. A random key in its place would log users out at each restart, and
 * at each other instance. */
static int load_cookie_key(struct chassis *c, void *data, struct chassis_error *err)
{
    struct declared_key *d = data;
    int rc = add_secret(c, d->secret_name, &d->key, err);
    if (rc == CHASSIS_NOT_FOUND && c->in_memory) {
        const char *made_up = chassis_arena_printf(
            &c->route_memory, "the test kit's stand-in for the secret %s", d->secret_name);
        rc = cookie_add_key(&d->key, chassis_view_str(made_up), err);
    }
    CHASSIS_TRY(rc);
    rc = add_secret(c, chassis_arena_printf(&c->route_memory, "%s-alternate", d->secret_name),
                    &d->key, err);
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

struct chassis_cookie_key *chassis_cookie_key(struct chassis *c, const char *secret_name)
{
    CHASSIS_ASSERT(secret_name != NULL);
    struct declared_key *d = chassis_arena_zalloc(&c->route_memory, sizeof *d);
    d->secret_name = secret_name;
    chassis_with_runner(c, &(struct chassis_runner){.prepare = load_cookie_key, .data = d});
    return &d->key;
}
