/* Routes that read a form (<chassis/forms.h>).
 *
 * Threads: any.
 */
#ifndef CHASSIS_HTTP_FORMS_FORM_H
#define CHASSIS_HTTP_FORMS_FORM_H

#include <chassis/forms.h>

/* The HTTP route that does what `route` says. `arena` has no limit, and outlives the server. */
struct chassis_http_route http_form_route(const struct chassis_form_route *route,
                                          struct chassis_arena *arena);
/* The options of such a route, by the very pointer of its `path`. Only the boot may change them. */
struct chassis_form_route *http_form_options(const char *path);

#endif
