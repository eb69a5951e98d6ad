/* Sessions and invitations.
 *
 * A session is kept by its browser, as text that the console has signed:
 *
 *     base64url("ROLE:END:NAME") "." base64url(HMAC-SHA-256(key, "draft-session-v1\n" what precedes the dot))
 *
 * An invitation is a random text. Only the process that made it knows it, so it works once even if
 * there are several consoles, or one is restarted.
 * Threads: any; a list of invitations needs a lock. Times are in seconds since 1970.
 */
#ifndef CONSOLE_SESSIONS_MODEL_H
#define CONSOLE_SESSIONS_MODEL_H

#include "auth/auth.h"
#include "rpc/access/actor.h"

enum console_role { CONSOLE_VIEWER, CONSOLE_OPERATOR };
const char *console_role_name(enum console_role role);
bool console_role_parse(struct chassis_view name, enum console_role *ret_role);

struct console_session {
    char name[CHASSIS_ACTOR_BYTES_MAX + 1];
    enum console_role role;
    int64_t expires_s;
};

/* Appends the text. */
void console_session_encode(struct chassis_view key, const struct console_session *session,
                            struct chassis_buf *out);
/* CHASSIS_UNAUTHENTICATED if another key has signed it, or if it has ended. */
int console_session_decode(struct chassis_view key, struct chassis_view text, int64_t now_s,
                           struct console_session *ret_session, struct chassis_error *err);

/* Browsers share cookies between the ports of a host. So each key has a cookie of its own. */
enum { CONSOLE_COOKIE_NAME_SIZE = 32 };
void console_cookie_name(struct chassis_view key, char ret_name[CONSOLE_COOKIE_NAME_SIZE]);

enum { CONSOLE_INVITATIONS_MAX = 100 };
struct console_invitations { /* zeroed = empty */
    struct console_invitation {
        uint8_t hash[CHASSIS_AUTH_MAC_LEN];
        struct console_session guest; /* `expires_s` is that of the invitation */
    } items[CONSOLE_INVITATIONS_MAX];
};

/* `secret` is what the guest will show. CHASSIS_INVALID_ARGUMENT, CHASSIS_RESOURCE_EXHAUSTED. */
int console_invitation_add(struct console_invitations *all, const char *secret, const char *name,
                           enum console_role role, int64_t now_s, int64_t life_s,
                           struct chassis_error *err);
/* Removes the invitation, and makes a session of `life_s`. CHASSIS_UNAUTHENTICATED. */
int console_invitation_use(struct console_invitations *all, const char *secret, int64_t now_s,
                           int64_t life_s, struct console_session *ret_session,
                           struct chassis_error *err);

#endif
