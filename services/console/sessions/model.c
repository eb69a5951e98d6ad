#include "console/sessions/model.h"

#include <stdio.h>

#include "base/base64.h"
#include "base/view.h"

const char *console_role_name(enum console_role role)
{
    return role == CONSOLE_OPERATOR ? "operator" : "viewer";
}

bool console_role_parse(struct chassis_view name, enum console_role *ret_role)
{
    *ret_role = chassis_view_is(name, "operator") ? CONSOLE_OPERATOR : CONSOLE_VIEWER;
    return chassis_view_is(name, console_role_name(*ret_role));
}

/* ---- sessions ---- */

/* Appends `claims`, a dot and their signature. */
static void sign(struct chassis_view key, struct chassis_view claims, struct chassis_buf *out)
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "draft-session-v1\n%.*s", CHASSIS_VIEW_ARG(claims));
    chassis_auth_mac(key, chassis_buf_view(&text), mac);
    chassis_buf_fini(&text);
    chassis_buf_printf(out, "%.*s.", CHASSIS_VIEW_ARG(claims));
    base64_encode(chassis_view(mac, sizeof mac), BASE64_URL, out);
}

void console_session_encode(struct chassis_view key, const struct console_session *session,
                            struct chassis_buf *out)
{
    struct chassis_buf plain = {0}, claims = {0};
    chassis_buf_printf(&plain, "%s:%lld:%s", console_role_name(session->role),
                       (long long)session->expires_s, session->name);
    base64_encode(chassis_buf_view(&plain), BASE64_URL, &claims);
    sign(key, chassis_buf_view(&claims), out);
    chassis_buf_fini(&plain);
    chassis_buf_fini(&claims);
}

/* Returns what precedes the first `separator`, and leaves what follows it in `text`. */
static struct chassis_view cut(struct chassis_view *text, char separator)
{
    const uint8_t *at = text->len != 0 ? memchr(text->data, separator, text->len) : NULL;
    struct chassis_view before =
        chassis_view(text->data, at != NULL ? (size_t)(at - text->data) : 0);
    *text = at != NULL ? chassis_view(at + 1, text->len - before.len - 1) : chassis_view(NULL, 0);
    return before;
}

static bool read_claims(struct chassis_view plain, struct console_session *ret_session)
{
    uint64_t expires_s;
    if (!console_role_parse(cut(&plain, ':'), &ret_session->role) ||
        !chassis_view_decimal(cut(&plain, ':'), INT64_MAX, &expires_s) || !rpc_actor_valid(plain)) {
        return false;
    }
    ret_session->expires_s = (int64_t)expires_s;
    snprintf(ret_session->name, sizeof ret_session->name, "%.*s", CHASSIS_VIEW_ARG(plain));
    return true;
}

int console_session_decode(struct chassis_view key, struct chassis_view text, int64_t now_s,
                           struct console_session *ret_session, struct chassis_error *err)
{
    struct chassis_buf expected = {0}, plain = {0};
    struct console_session session;
    struct chassis_view rest = text, claims = cut(&rest, '.');
    sign(key, claims, &expected);
    bool valid = chassis_auth_equal(chassis_buf_view(&expected), text) &&
                 base64_decode(claims, BASE64_STRICT_URL, &plain) &&
                 read_claims(chassis_buf_view(&plain), &session);
    chassis_buf_fini(&expected);
    chassis_buf_fini(&plain);
    if (!valid || now_s >= session.expires_s) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "%s",
                                 valid ? "the session has ended"
                                       : "the session was not made by this console");
    }
    *ret_session = session;
    return 0;
}

void console_cookie_name(struct chassis_view key, char ret_name[CONSOLE_COOKIE_NAME_SIZE])
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_mac(key, chassis_view_str("draft-cookie-v1"), mac);
    snprintf(ret_name, CONSOLE_COOKIE_NAME_SIZE, "draft-session-%02x%02x%02x%02x", mac[0], mac[1],
             mac[2], mac[3]);
}

/* ---- invitations ---- */

int console_invitation_add(struct console_invitations *all, const char *secret, const char *name,
                           enum console_role role, int64_t now_s, int64_t life_s,
                           struct chassis_error *err)
{
    if (!rpc_actor_valid(chassis_view_str(name))) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a name has 1 to %d bytes of UTF-8, without control characters",
                                 CHASSIS_ACTOR_BYTES_MAX);
    }
    for (struct console_invitation *in = all->items; in < all->items + CONSOLE_INVITATIONS_MAX;
         in++) {
        if (now_s >= in->guest.expires_s) {
            in->guest = (struct console_session){.role = role, .expires_s = now_s + life_s};
            snprintf(in->guest.name, sizeof in->guest.name, "%s", name);
            chassis_auth_sha256(chassis_view_str(secret), in->hash);
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "%d invitations are open: wait until one is used or ends",
                             CONSOLE_INVITATIONS_MAX);
}

int console_invitation_use(struct console_invitations *all, const char *secret, int64_t now_s,
                           int64_t life_s, struct console_session *ret_session,
                           struct chassis_error *err)
{
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_sha256(chassis_view_str(secret), hash);
    for (struct console_invitation *in = all->items; in < all->items + CONSOLE_INVITATIONS_MAX;
         in++) {
        if (now_s < in->guest.expires_s && memcmp(in->hash, hash, sizeof hash) == 0) {
            *ret_session = in->guest;
            ret_session->expires_s = now_s + life_s;
            *in = (struct console_invitation){0};
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                             "this link was used, is too old, or the console was restarted: ask "
                             "for another one (dctl console invite)");
}
