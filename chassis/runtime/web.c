/* Folders and forms as routes. Only a service that has one links their code. */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "base/assert.h"
#include "http/files/files.h"
#include "http/forms/form.h"
#include "runtime/internal.h"

/* Fails the start, as a wrong working directory would otherwise show only when a user comes. */
static int check_folder(struct chassis *c, void *data, struct chassis_error *err)
{
    const struct chassis_folder *folder = data;
    int fd = open(folder->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "open the directory '%s' of the route '%s': %s", folder->directory,
                                 folder->path, chassis_status_text(-errno));
    }
    close(fd);
    return 0;
}

void chassis_with_folder(struct chassis *c, const struct chassis_folder *folder)
{
    CHASSIS_ASSERT(folder->path != NULL && folder->directory != NULL);
    struct chassis_folder *copy = chassis_arena_alloc(&c->route_memory, sizeof *copy);
    size_t len = strlen(folder->path);
    *copy = *folder;
    if (len > 1 && folder->path[len - 1] == '/') {
        copy->path = chassis_arena_strndup(&c->route_memory, folder->path, len - 1);
    }
    chassis_with_runner(c, &(struct chassis_runner){.prepare = check_folder, .data = copy});
    chassis_with_http_route(c, &(struct chassis_http_route){.method = "GET",
                                                            .path = copy->path,
                                                            .access = copy->access,
                                                            .scope = copy->scope,
                                                            .handle = http_serve_folder,
                                                            .data = copy});
}

void chassis_with_form_route(struct chassis *c, const struct chassis_form_route *route)
{
    struct chassis_http_route plain = http_form_route(route, &c->route_memory);
    chassis_with_http_route(c, &plain);
}
