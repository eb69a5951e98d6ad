/* Answers that the services for operators share. Each ends the call.
 *
 * Threads: the loop. Ownership: messages are encoded at once.
 */
#ifndef CAT_RPC_REPLY_H
#define CAT_RPC_REPLY_H

#include "catalyst/rpc/convert.h"

/* A cat_done_cb: answers with an empty response, or with the error. */
void cat_reply_empty(void *call, int status, const struct chassis_error *err);
/* Answers with a response whose first field is `message`. The type is asserted. */
void cat_reply_with(struct chassis_call *call, const void *message);

/* The response of a List: messages in field 1, and the token of the next page in field 2. */
struct cat_page {
    struct chassis_call *call;
    struct chassis_buf out;
    uint32_t room;     /* for so many more messages */
    size_t bytes;      /* of the messages */
    const char *token; /* of the last message */
    bool more;
};
/* False if `limit` is too high: the call has failed. */
bool cat_page_begin(struct cat_page *page, struct chassis_call *call, uint32_t limit);
/* Non-zero if the page was full. `token` is borrowed until the reply. */
int cat_page_add(struct cat_page *page, const void *message, const char *token);
void cat_page_reply(struct cat_page *page);

#endif
