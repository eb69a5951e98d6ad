/* What the console serves: its files, /call/ and ConsoleService.
 *
 * Threads: `struct console` is constant after the start, except where it says otherwise.
 */
#ifndef CONSOLE_RPC_RPC_H
#define CONSOLE_RPC_RPC_H

#include <pthread.h>

#include "console/sessions/model.h"
#include "console/targets/targets.h"

struct console {
    struct chassis *chassis;
    struct console_targets *targets;
    struct survey *survey;
    const char *files;   /* a directory in place of the embedded files; may be NULL */
    const char *context; /* "" = none */
    struct chassis_buf key;
    char cookie[CONSOLE_COOKIE_NAME_SIZE];
    int64_t session_life_s, invitation_life_s;
    atomic_bool refused; /* Blueprint did not accept it as an operator when it was last asked */
    atomic_bool has_registered; /* at least once */

    pthread_mutex_t lock; /* guards what follows */
    struct console_invitations invitations;
};

/* files.c, relay.c and service.c */
struct chassis_http_route console_files_route(struct console *console);
struct chassis_http_route console_call_route(struct console *console);
struct chassis_service console_rpc_service(struct console *console);

/* caller.c: a process learns whether access rules are on when it registers, and then remembers it. */
bool console_knows_rules(struct console *console);

/* service.c */
/* Appends the console's URL without a final slash, as the caller of `call` (may be NULL) would open it. */
void console_address(struct console *console, struct chassis_call *call, struct chassis_buf *out);
/* Appends the rest of an invitation's link. */
int console_make_invitation(struct console *console, const char *name, enum console_role role,
                            struct chassis_buf *out, struct chassis_error *err);
/* Asks Blueprint, and sets `refused`. It blocks. */
void console_ask_for_rights(struct console *console);
#define CONSOLE_REFUSED                                                                            \
    "Blueprint does not accept the console as an operator, so only public methods work: add the "  \
    "name of its certificate to service.network.operators, or set console.secret_file"

#endif
