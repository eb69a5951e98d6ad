#include "gateway.h"

#include <errno.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "config/yaml.h"
#include "host/ssh.h"
#include "host/tunnel.h"
#include "member.h"

#define COPIES "/proc/%d/fd/"

enum { READ_MS = 60000 };

static const char *gateway;

const char *machine_gateway_destination(void)
{
    return gateway;
}

/* NULL after an error. The first command opens the connection that all later ones share. It is
 * shielded, because Ctrl-C would otherwise end the ssh of a ProxyJump, and so that connection. */
static const char *read_there(struct dctl *d, const char *to, const char *name,
                              struct chassis_error *err)
{
    if (!host_is_destination(name) || strpbrk(name, "/[]%") != NULL) {
        chassis_error_set(err, CHASSIS_CONFIG, "it needs its three TLS files beside it");
        return NULL;
    }
    struct host_ssh ssh = {.destination = to,
                           .command = MACHINE_TEXT(d, "cat " MACHINE_OPERATOR "/%s", name),
                           .limit_ms = READ_MS,
                           .shielded = true};
    return host_ssh(d, &ssh, err) == 0 ? ssh.printed : NULL;
}

/* Into memory, so that no key is left on this computer. The file stays open, for children too. */
static int copy(struct dctl *d, const char *to, const char *name, const char **ret_path,
                struct chassis_error *err)
{
    const char *text = read_there(d, to, name, err);
    if (text == NULL) {
        return dctl_code_of(err);
    }
    int fd = memfd_create("context", MFD_CLOEXEC);
    int rc = fd < 0 || fchmod(fd, 0600) != 0
                 ? -errno
                 : host_write_all(fd, chassis_view_str(MACHINE_TEXT(d, "%s\n", text)));
    if (rc != 0) {
        return chassis_error_code(err, rc, "copy '%s'", name);
    }
    *ret_path = MACHINE_TEXT(d, COPIES "%d", (int)getpid(), fd);
    return 0;
}

static int read_context(struct dctl *d, const char *to, struct dctl_context *c,
                        struct chassis_error *err)
{
    struct chassis_yaml *yaml;
    const char *text = read_there(d, to, "draft.yaml", err);
    if (text == NULL || chassis_yaml_parse(chassis_view_str(text), "draft.yaml", &yaml, err) != 0) {
        return dctl_code_of(err);
    }
    const struct chassis_yaml_node *root = chassis_yaml_root(yaml),
                                   *tls = chassis_yaml_get(root, "tls");
    c->endpoint = MACHINE_TEXT(d, "%s", chassis_yaml_text(root, "endpoint", ""));
    const struct chassis_yaml_node *list = chassis_yaml_get(root, "endpoint");
    for (const struct chassis_yaml_node *n = list != NULL ? list->first : NULL;
         n != NULL && n->text != NULL; n = n->next) {
        c->endpoint = MACHINE_TEXT(d, "%s%s%s", c->endpoint, n != list->first ? "," : "", n->text);
    }
    bool copied =
        copy(d, to, chassis_yaml_text(tls, "ca", ""), &c->ca, err) == 0 &&
        copy(d, to, chassis_yaml_text(tls, "certificate", ""), &c->certificate, err) == 0 &&
        copy(d, to, chassis_yaml_text(tls, "key", ""), &c->key, err) == 0;
    chassis_yaml_free(yaml);
    return copied ? 0 : dctl_code_of(err);
}

int machine_gateway_open(struct dctl *d, const char *destination, struct chassis_error *err)
{
    struct dctl_context *context = chassis_arena_zalloc(&d->arena, sizeof *context);
    if (!host_is_destination(destination)) {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%.80s' must be ssh://[USER@]HOST[:PORT]",
                                 destination);
    }
    if (read_context(d, destination, context, err) != 0) {
        return chassis_error_wrap(err, "read root's context on %s", destination);
    }
    d->context = context;
    gateway = destination;
    return host_tunnel_open(d, destination, err);
}

int machine_gateway_check(struct dctl *d, const char *destination, struct chassis_error *err)
{
    struct host_ssh ssh = {.destination = destination,
                           .command = "env -C " MACHINE_OPERATOR
                                      " dctl services list --name=fuse --timeout=3s",
                           .limit_ms = READ_MS,
                           .shielded = true};
    int rc = host_ssh(d, &ssh, err);
    if (rc == 0 || rc == CHASSIS_UNAVAILABLE) {
        return rc;
    }
    if (strstr(err->text, "revoked") != NULL) {
        return chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "the context of %s is revoked: if the machine was removed, take it "
            "out of `hosts`, or add it again with dctl setup ENVIRONMENT %s",
            destination, destination);
    }
    chassis_error_clear(err);
    return 0;
}

bool machine_gateway_is_in_use(void)
{
    char folder[32];
    const char *key = dctl_tls().key;
    int len = snprintf(folder, sizeof folder, COPIES, (int)getpid());
    return key != NULL && strncmp(key, folder, (size_t)len) == 0;
}
