/* URLs of other systems, as logs and viewers get them, where chassis_config_redact does not hide enough.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONFIG_REDACT_H
#define CHASSIS_CONFIG_REDACT_H

#include <chassis/buf.h>

/* As chassis_config_redact, for the whole value of a key. There a password may have spaces. */
void config_redact_value(struct chassis_view value, struct chassis_buf *out);
struct config_quote {
    char text[200];
};
/* The same, cut to fit a message. Once a message is cut, the end of a password cannot be found. */
struct config_quote config_quote_value(const char *value);
/* Whether a URL in the list has one. Each of its halves would be an item that hides nothing. */
bool config_has_comma_in_password(const char *list);
/* Appends the scheme, host and port of `url`. Three stars stand for a path or query that it has, since
 * many receivers of webhooks have their key there. Text that is no URL is appended as three stars. */
void config_redact_to_origin(struct chassis_view url, struct chassis_buf *out);
/* True for what that function makes of a URL with a path or a query. */
bool config_redact_hides_path(struct chassis_view url);

#endif
