/* JSON values as event data, kept verbatim. They may nest to any depth and contain \u0000. The
 * reader of messages (base/json_lex.h) refuses both.
 *
 * Threads: any. */
#ifndef CAT_EVENT_JSON_VALUE_H
#define CAT_EVENT_JSON_VALUE_H

#include "base/json_lex.h"

/* Skips one value. The lexer needs no arena. */
int cat_json_pass(struct lexer *lexer);

#endif
