/* Where people open the console: the key service.console_url.
 *
 * Threads: any, after the boot has begun.
 */
#ifndef CHASSIS_RUNTIME_CONSOLE_URL_H
#define CHASSIS_RUNTIME_CONSOLE_URL_H

#include <chassis/buf.h>

/* NULL if it is not set. */
const char *runtime_console_url(void);
/* Appends a line if the value is wrong. */
void runtime_console_url_check(struct chassis_buf *problems);

#endif
