/* Files over HTTP: a folder as a route, and a file as the answer of a route.
 *
 *     chassis_with_folder(c, &(struct chassis_folder){.path = "/", .directory = "web"});
 *
 * Both set the type and an ETag, and handle HEAD, conditional requests and one range (RFC 9110).
 * A client that accepts gzip gets NAME.gz, if that exists and has the content of NAME, and unless
 * the folder is `untrusted`.
 * docs/reference/http.md has the rules and limits.
 *
 * Invariants: no name or symbolic link leads out of the directory, and names that begin with a dot are
 * not found. A slow client holds no thread. If the file shrinks, the answer is broken off.
 * Threads: the file is opened by the handler, which may block. The connection's thread sends it.
 * Ownership: a folder is copied, its texts are borrowed.
 */
#ifndef CHASSIS_FILES_H
#define CHASSIS_FILES_H

#include <chassis/call.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;

struct chassis_folder {
    const char *path;      /* of the route: "/", "/pictures" */
    const char *directory; /* the service does not start without it */
    /* For a single-page application: the file, such as "index.html", for pages that do not exist. */
    const char *fallback;
    const char *cache_control; /* NULL = "no-cache": a browser asks whether its copy is current */
    bool untrusted;            /* users wrote the files, so a browser must run no script in them */
    enum chassis_access access;
    const char *scope; /* as in struct chassis_method_options */
};
/* Adds a route for GET and HEAD. A folder is answered with its index.html, and is never listed. */
void chassis_with_folder(struct chassis *c, const struct chassis_folder *folder);

/* Answers the call of an HTTP route with the file `name` below `directory`, or with 404, and ends it.
 * `name` may come from the client, and may have slashes. If the handler has set content-type,
 * cache-control or etag, that header is used. */
void chassis_http_send_file(struct chassis_call *call, const char *directory, const char *name);

/* Makes a browser save the answer as `name` instead of showing it (Content-Disposition, RFC 6266).
 * Call it once, before the answer of a route or a REST method. `name` may be any text of a user: what
 * is unsafe in a file name becomes '_'. NULL leaves the name to the browser. */
void chassis_http_set_download_name(struct chassis_call *call, const char *name);

#ifdef __cplusplus
}
#endif

#endif
