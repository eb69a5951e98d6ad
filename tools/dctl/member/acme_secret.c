/* The secret with which Fuse encrypts the keys of automatic certificates in Blueprint. It follows from
 * Blueprint's cluster secret, so each machine makes the same one, and nothing more is sent at a join. */
#include <unistd.h>

#include <chassis/plugin/secret_store.h>

#include "auth/auth.h"
#include "base/hex.h"
#include "member.h"

#define ACME_SECRET MACHINE_ETC "/acme-secret"

enum { LINE_LEN = 2 * CHASSIS_AUTH_MAC_LEN + 1 };

static const char *line_of(struct dctl *d, struct chassis_view cluster_secret)
{
    uint8_t derived[CHASSIS_AUTH_MAC_LEN];
    char *line = chassis_arena_zalloc(&d->arena, LINE_LEN + 1);
    chassis_auth_mac(cluster_secret, chassis_view_str("fuse acme secret 1"), derived);
    *hex_encode(derived, sizeof derived, line) = '\n';
    explicit_bzero(derived, sizeof derived);
    return line;
}

/* The lines of the file, each with its end. */
static const char *read_lines(struct dctl *d, struct chassis_error *err)
{
    const char *text = access(ACME_SECRET, F_OK) == 0 ? host_read(d, ACME_SECRET, err) : "";
    return text == NULL || text[0] == '\0' || text[strlen(text) - 1] == '\n'
               ? text
               : MACHINE_TEXT(d, "%s\n", text);
}

static int write_lines(const char *text, struct chassis_error *err)
{
    return host_write(ACME_SECRET, chassis_view_str(text), 0640, true, err);
}

/* Former secrets stay below the new one. Fuse needs them to read the keys that it then replaces. */
int machine_acme_secret(struct dctl *d, const char *cluster_secret_file, struct chassis_error *err)
{
    struct chassis_buf secret = {0};
    const char *text = read_lines(d, err);
    const char *pinned = text != NULL ? machine_secret_pin(d, cluster_secret_file, err) : NULL;
    if (pinned == NULL || chassis_auth_secret_open(pinned, false, &secret, err) != 0) {
        return dctl_code_of(err);
    }
    const char *line = line_of(d, chassis_buf_view(&secret)), *found = strstr(text, line);
    chassis_secret_wipe(&secret);
    if (found == text) {
        return 0;
    }
    if (found != NULL) {
        text = MACHINE_TEXT(d, "%.*s%s", (int)(found - text), text, found + LINE_LEN);
    }
    return write_lines(MACHINE_TEXT(d, "%s%s", line, text), err);
}

/* The first Fuse that has the new secret on top encrypts all keys with it. One that lacked it then
 * would start without certificates. */
int machine_acme_secret_accept(struct dctl *d, struct chassis_view cluster_secret,
                               struct chassis_error *err)
{
    const char *text = read_lines(d, err), *line = line_of(d, cluster_secret);
    if (text == NULL) {
        return dctl_code_of(err);
    }
    return text[0] == '\0' || strstr(text, line) != NULL
               ? 0
               : write_lines(MACHINE_TEXT(d, "%s%s", text, line), err);
}
