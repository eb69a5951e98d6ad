#include "settings.h"

#include <errno.h>
#include <unistd.h>

#include "backup_record.h"
#include "base/base64.h"
#include "base/view.h"
#include "cli/output.h"
#include "host/ssh.h"
#include "member/gateway.h"
#include "restic.h"

/* Prints a line "NAME: BASE64" for each file. It also works on a machine of an earlier release. */
#define PRINT_SETTINGS                                                                             \
    "cd " MACHINE_ETC "; test -e machine.env; for f in backup.env notify.json; do "                \
    "if test -s $f; then v=$(base64 -w0 $f); echo $f: $v; fi; done"

enum { READ_MS = 60000 };

int settings_change_backups(struct dctl *d, struct chassis_error *err)
{
    bool copies = dctl_flag(d, "settings");
    if (copies) {
        CHASSIS_TRY(restic_read_settings(d, err));
        CHASSIS_TRY(restic_store_settings(d, err));
    } else if (unlink(RESTIC_SETTINGS) != 0 && errno != ENOENT) {
        return chassis_error_code(err, -errno, "remove '" RESTIC_SETTINGS "'");
    } else {
        CHASSIS_TRY(backup_forget_copies(d, err));
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_bool(&d->arena, map, "copies", copies);
    return dctl_print_or(d, map, "%s %s\n", machine_own_name(d),
                         copies ? "copies its archives by restic" : "copies no archives");
}

/* NULL after an error. */
static const char *fetch_by_ssh(struct dctl *d, const char *destination)
{
    struct host_ssh ssh = {
        .destination = destination, .command = "sh -ec '" PRINT_SETTINGS "'", .limit_ms = READ_MS};
    if (!host_is_destination(destination) || host_ssh(d, &ssh, &(struct chassis_error){0}) != 0) {
        return NULL;
    }
    return ssh.printed;
}

/* NULL unless we are root on a member. */
static const char *fetch_here(struct dctl *d, const machine_cluster *blueprint)
{
    const machine_member *own = machine_find(blueprint, machine_own_name(d));
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    struct host_run run = {.argv = (const char *[]){"sh", "-ec", PRINT_SETTINGS, NULL}};
    if (own == NULL || host == NULL || strcmp(machine_host_of(d, own->peer_address), host) != 0 ||
        host_run(d, &run, NULL) != 0) {
        return NULL;
    }
    return run.printed;
}

/* Calls the leader as the user calls the new machine: by its name, or by its address. */
static const char *fetch_from_leader(struct dctl *d, const machine_cluster *blueprint,
                                     const struct machine *new, const char *ssh)
{
    const machine_member *leader = machine_find(blueprint, blueprint->leader);
    const char *host = strchr(ssh, '@') != NULL ? strrchr(ssh, '@') + 1 : ssh;
    if (leader == NULL) {
        return NULL;
    }
    const char *other =
        strcmp(host, new->name) == 0 ? leader->name : machine_host_of(d, leader->peer_address);
    return fetch_by_ssh(d, DCTL_TEXT(d, "%.*s%s", (int)(host - ssh), ssh, other));
}

const char *settings_fetch(struct dctl *d, const machine_cluster *blueprint,
                           const struct machine *new, const char *ssh)
{
    const char *gateway = machine_gateway_destination();
    const char *lines = gateway != NULL ? fetch_by_ssh(d, gateway) : fetch_here(d, blueprint);
    if (lines == NULL && ssh != NULL) {
        lines = fetch_from_leader(d, blueprint, new, ssh);
    }
    if (lines == NULL) {
        dctl_printf(d->err,
                    "dctl: warning: %s gets no settings for backups and notifications, because no "
                    "member could be asked by ssh: give --env, or set them again afterwards\n",
                    new->name);
    }
    return lines != NULL && lines[0] != '\0' ? DCTL_TEXT(d, "%s\n", lines) : "";
}

static int install_file(struct dctl *d, const struct chassis_yaml_node *invitation,
                        const char *path, bool replaces, struct chassis_error *err)
{
    const char *encoded = chassis_yaml_text(invitation, strrchr(path, '/') + 1, NULL);
    struct chassis_buf bytes = {0};
    if (encoded == NULL || (!replaces && access(path, F_OK) == 0)) {
        return 0;
    }
    bool decoded = base64_decode(chassis_view_str(encoded), BASE64_LENIENT, &bytes);
    struct chassis_view text = chassis_arena_take(&d->arena, &bytes);
    if (!decoded) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the invitation's copy of '%s' is damaged", path);
    }
    const char *kept = DCTL_TEXT(d, "%s.before-join", path); /* it may open other backups */
    if (link(path, kept) != 0 && errno != EEXIST && errno != ENOENT) {
        return chassis_error_code(err, -errno, "keep '%s'", kept);
    }
    return host_write(path, text, 0600, false, err);
}

int settings_install(struct dctl *d, const struct chassis_yaml_node *invitation, bool replaces,
                     struct chassis_error *err)
{
    CHASSIS_TRY(install_file(d, invitation, RESTIC_SETTINGS, replaces, err));
    return install_file(d, invitation, MACHINE_NOTIFY, replaces, err);
}
