/* Stores files of any size in the working directory, and returns them.
 *
 *     url=http://127.0.0.1:8099/files
 *     id=$(curl -sT video.mp4 $url) && curl -so copy.mp4 $url/$id
 *
 * The handlers run on workers and may block. A slow disk slows the client down.
 */
#include <errno.h>
#include <stdio.h>

#include <chassis/chassis.h>
#include <chassis/files.h>
#include <chassis/web.h>

struct upload {
    char id[CHASSIS_UUID_SIZE];
    FILE *file; /* NULL once it is complete */
};

/* Also runs when the client goes away. */
static void discard(struct chassis_call *call, void *data)
{
    struct upload *upload = data;
    if (upload->file != NULL) {
        fclose(upload->file);
        remove(upload->id);
    }
}

static void put_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct upload *upload = chassis_call_state(call);
    chassis_uuid(upload->id);
    upload->file = fopen(upload->id, "wbx");
    chassis_call_on_end(call, discard, upload);
    if (upload->file == NULL) {
        chassis_call_fail(call, -errno, "create a file: %s", strerror(errno));
    }
}

static void put_piece(struct chassis_call *call, struct chassis_view piece)
{
    struct upload *upload = chassis_call_state(call);
    if (fwrite(piece.data, piece.len, 1, upload->file) != 1 || fflush(upload->file) != 0) {
        chassis_call_fail(call, -errno, "write the file: %s", strerror(errno));
    }
}

static void put_end(struct chassis_call *call)
{
    struct upload *upload = chassis_call_state(call);
    fclose(upload->file);
    upload->file = NULL;
    chassis_http_answer(call, 201, "text/plain", chassis_view_str(upload->id));
}

static int get(struct chassis_call *call, const struct chassis_http_request *request,
               struct chassis_error *err)
{
    const char *id = chassis_http_parameter(call, "id");
    size_t n = strspn(id, "0123456789abcdef-");
    if (n != CHASSIS_UUID_SIZE - 1 || id[n] != '\0') { /* the directory may have other files */
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no file has the id '%s'", id);
    }
    chassis_http_send_file(call, ".", id);
    return 0;
}

int main(int argc, char **argv)
{
    static const struct chassis_http_route routes[] = {
        {"PUT", "/files", .open = put_open, .piece = put_piece, .end = put_end,
         .state_bytes = sizeof(struct upload)},
        {"GET", "/files/{id}", .function = get},
    };
    struct chassis *c = chassis_new("files", argc, argv);
    chassis_with_http_route(c, &routes[0]);
    chassis_with_http_route(c, &routes[1]);
    return chassis_run(c);
}
