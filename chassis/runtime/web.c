/* Folders and forms as routes. Only a service that has one links their code. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/assert.h"
#include "http/files/files.h"
#include "http/forms/form.h"
#include "runtime/internal.h"

/* Fails the start, as a wrong working directory would otherwise show only when a user comes. The test
 * kit runs in another directory, and most tests need no files. */
static int require_directory(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_folder *folder = data;
    if (c->in_memory) {
        return 0;
    }
    int fd = open(folder->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "open the directory '%s' of the route '%s': %s", folder->directory,
                                 folder->path, chassis_status_text(-errno));
    }
    close(fd);
    return 0;
}

static enum chassis_check_state check_folder(void *data, struct chassis_buf *ret_why)
{
    struct http_folder *folder = data;
    if (!folder->is_missing) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why, "the last request has not found the directory");
    return CHASSIS_CHECK_DEGRADED;
}

void chassis_with_folder(struct chassis *c, const struct chassis_folder *folder)
{
    CHASSIS_ASSERT(folder->path != NULL && folder->directory != NULL);
    struct http_folder *f = chassis_arena_zalloc(&c->route_memory, sizeof *f);
    size_t len = strlen(folder->path);
    f->options = *folder;
    if (len > 1 && folder->path[len - 1] == '/') {
        f->options.path = chassis_arena_strndup(&c->route_memory, folder->path, len - 1);
    }
    struct chassis_http_route route = http_folder_route(f);
    chassis_with_http_route(c, &route);
    chassis_with_runner(
        c, &(struct chassis_runner){.prepare = require_directory, .data = &f->options});
    chassis_with_check(c, chassis_arena_printf(&c->route_memory, "folder:%s", route.path),
                       check_folder, f);
}

void chassis_with_form_route(struct chassis *c, const struct chassis_form_route *route)
{
    struct chassis_http_route plain = http_form_route(route, &c->route_memory);
    chassis_with_http_route(c, &plain);
}
