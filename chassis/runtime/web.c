/* Folders and forms as routes. Only a service that has one links their code. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "http/files/files.h"
#include "http/forms/form.h"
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

void chassis_with_form_route(struct chassis *c, const struct chassis_form_route *route)
{
    struct chassis_http_route plain = http_form_route(route, &c->route_memory);
    chassis_with_http_route(c, &plain);
}
