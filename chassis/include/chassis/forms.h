/* HTML forms and uploads: application/x-www-form-urlencoded and multipart/form-data.
 *
 *     static int greet(struct chassis_call *call, const struct chassis_form *form, struct chassis_error *err)
 *     {
 *         const char *name = chassis_form_value(form, "name");
 *         return chassis_http_text(call, name != NULL ? name : "you");
 *     }
 *     chassis_with_form_route(c, &(struct chassis_form_route){"/greet", .function = greet});
 *
 * Give a route that takes files an `upload_directory`, and keep them with chassis_form_save. With
 * `file_piece` they come in pieces instead. Both slow the client down to the speed of the service.
 * Otherwise the whole form is kept in memory.
 * docs/reference/http.md has the rules and limits.
 *
 * Invariants: `function` or `handle` runs only for a complete and valid form. The chassis answers any other with a
 * 4xx. So with `file_piece`, keep files only in `handle`, and remove the others in chassis_call_on_end.
 * Threads: the handlers of a call run on workers, one at a time, and may block.
 * Ownership: a route is copied, its texts are borrowed. The form that `handle` gets and all texts live
 * until the call ends.
 */
#ifndef CHASSIS_FORMS_H
#define CHASSIS_FORMS_H

#include <chassis/http_route.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

/* A field or a file. Its three texts are UTF-8, and are whatever the client says. */
struct chassis_form_part {
    const char *name;
    const char *filename;      /* NULL for a field. It may be "../x": never use it as a path. */
    const char *content_type;  /* "" if the client names none */
    struct chassis_view value; /* a NUL follows it; empty for a file on disk or in pieces */
    uint64_t bytes;            /* of the content */
};

struct chassis_form {
    const struct chassis_form_part *parts; /* in the order sent; a name may repeat */
    size_t n_parts;
    const struct chassis_http_request *request;
};
/* The text of the first field with this name; NULL if there is none. */
const char *chassis_form_value(const struct chassis_form *form, const char *name);
/* The first file with this name; NULL if there is none, as when the user has chosen no file. */
const struct chassis_form_part *chassis_form_file(const struct chassis_form *form,
                                                  const char *name);

/* Saves a file of the call's form as `name` in `directory`, and replaces a file of that name. It appears
 * whole or not at all, and is durable on return. It may block. CHASSIS_INVALID_ARGUMENT: `file` is NULL,
 * or `name` is empty, is too long, has a slash or begins with a dot. -ENOSPC: the disk is full. */
int chassis_form_save(struct chassis_call *call, const struct chassis_form_part *file,
                      const char *directory, const char *name, struct chassis_error *err);

struct chassis_form_route {
    const char *path; /* it may have parameters: <chassis/web.h> */
    /* Answers as the handler of any HTTP route does, now or later. */
    void (*handle)(struct chassis_call *call, const struct chassis_form *form);
    /* For files in pieces. `form` has the parts so far, of which `file` is the last; both are valid
     * until the function returns. Each may end the call. `file_begin` and `file_end` may be NULL. */
    void (*file_begin)(struct chassis_call *call, const struct chassis_form *form,
                       const struct chassis_form_part *file);
    void (*file_piece)(struct chassis_call *call, struct chassis_view piece);
    void (*file_end)(struct chassis_call *call);
    uint64_t body_bytes_max; /* of the request; 0 = 100 MiB */
    size_t memory_bytes_max; /* of all that is in memory; 0 = the server's limit of a message */
    uint32_t parts_max;      /* 0 = 1,000 */
    bool binary_fields;      /* accept fields that are not UTF-8, or have a NUL */
    bool any_origin;         /* accept forms of all sites, not only of service.network.origins */
    const char *method;      /* NULL = "POST" */
    /* As in struct chassis_http_route. */
    enum chassis_access access;
    const char *scope;
    void *data;
    size_t state_bytes;
    uint32_t bytes_per_s_min;
    /* Files wait here instead of in memory. Those that are not saved vanish with the call, also after
     * a crash. The service does not start unless it can write here. Not with `file_piece`. */
    const char *upload_directory;
    /* Instead of `handle`. Both are as in struct chassis_http_route. */
    int (*function)(struct chassis_call *call, const struct chassis_form *form,
                    struct chassis_error *err);
    enum chassis_reach reach;
};
/* Adds an HTTP route that reads a form. It has no deadline. */
void chassis_with_form_route(struct chassis *c, const struct chassis_form_route *route);

/* Reads the body of an ordinary HTTP route as a form, with the defaults above. It is for a handler that
 * also needs the bytes, as to verify a signature. NULL: the call has been ended with an error. */
const struct chassis_form *chassis_form_read(struct chassis_call *call);

/* The rest serves <chassis/strict.h>. */
#ifdef CHASSIS_STRICT
CHASSIS_HEED_(chassis_form_save)
#endif

#ifdef __cplusplus
}
#endif

#endif
