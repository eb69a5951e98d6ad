/* JSON values as data of an event: text that is kept as it was written. So it may be nested as deep as
 * its size allows and hold \u0000, which the reader of messages (base/json_lex.h) refuses.
 *
 * Threads: any.
 */
#ifndef CAT_EVENT_JSON_VALUE_H
#define CAT_EVENT_JSON_VALUE_H

#include "base/json_lex.h"

/* Pass one value. */
int cat_json_pass(struct lexer *lexer);
/* The content of a string, appended. */
int cat_json_content(struct lexer *lexer, struct chassis_buf *out);

#endif
