/* Comparing JSON texts by value. Threads: any. */
#ifndef DRACO_EXECUTIONS_SAME_JSON_H
#define DRACO_EXECUTIONS_SAME_JSON_H

#include <chassis/buf.h>

/* White space, escapes and the order of members do not count. Numbers are compared as written.
 * False if either text is not JSON. */
bool draco_same_json(struct chassis_view a, struct chassis_view b);

#endif
