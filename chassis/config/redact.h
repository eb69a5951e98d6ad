/* URLs of other systems, as logs and viewers get them. Many receivers of webhooks have their key in
 * the path or the query, so chassis_config_redact does not hide enough of those.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONFIG_REDACT_H
#define CHASSIS_CONFIG_REDACT_H

#include <chassis/buf.h>

/* Appends the scheme, host and port of `url`. Three stars stand for a path or query that it has. Text
 * that is no URL is appended as three stars. */
void config_redact_to_origin(struct chassis_view url, struct chassis_buf *out);
/* True for what that function makes of a URL with a path or a query. */
bool config_redact_hides_path(struct chassis_view url);

#endif
