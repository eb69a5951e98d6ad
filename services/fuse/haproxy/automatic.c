#include "fuse/haproxy/automatic.h"

#include "base/hash.h"
#include "fuse/haproxy/files.h"

struct listing {
    struct fuse_plan *plan;
    const struct fuse_plan_options *options;
    const char *listener; /* NULL = all */
    struct chassis_buf *lines;
};

static bool find_asking(const struct fuse_entry *entry, void *found)
{
    *(bool *)found = entry->route->automatic_certificate;
    return !entry->route->automatic_certificate;
}

static bool asks(const struct listing *l, const char *listener, const char *host)
{
    bool found = false;
    fuse_snapshot_each_entry(l->options->snapshot, host, listener, find_asking, &found);
    return found;
}

/* If only routes of listeners without TLS ask for it, such as a redirect, all listeners serve it. */
static bool serves(const struct listing *l, const char *host)
{
    const struct fuse_statics *statics = l->options->statics;
    bool plain_asks = false;
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        if (!asks(l, statics->listeners[i].name, host)) {
            continue;
        }
        if (fuse_listener_has_tls(&statics->listeners[i])) {
            return asks(l, l->listener, host);
        }
        plain_asks = true;
    }
    return plain_asks;
}

static bool list_certificate(const char *host, void *data)
{
    const struct listing *l = data;
    const struct fuse_automatic *automatic = l->options->statics->automatic;
    struct chassis_view pem = automatic->pem(automatic, host);
    if (pem.len != 0 && serves(l, host)) {
        chassis_buf_printf(l->lines, "%s %s\n", fuse_files_add(l->plan, "tls", "pem", pem), host);
    }
    return true;
}

void fuse_automatic_list(struct fuse_plan *plan, const struct fuse_plan_options *options,
                         const char *listener, struct chassis_buf *list)
{
    if (options->statics->automatic != NULL) {
        fuse_snapshot_each_host(options->snapshot, NULL, list_certificate,
                                &(struct listing){plan, options, listener, list});
    }
}

static bool list_host(const char *host, void *data)
{
    const struct listing *l = data;
    if (asks(l, NULL, host)) {
        chassis_buf_printf(l->lines, "%s 1\n", host);
    }
    return true;
}

/* The answer is the token and the account's thumbprint (RFC 8555, 8.3). Only base64url is repeated, so
 * the answer is no way to put text on the site. Other requests cost one comparison. */
void fuse_automatic_write_challenges(struct fuse_plan *plan,
                                     const struct fuse_plan_options *options,
                                     struct chassis_buf *out)
{
    const struct fuse_automatic *automatic = options->statics->automatic;
    struct chassis_buf hosts = {0};
    if (automatic == NULL || automatic->thumbprint[0] == '\0') {
        return;
    }
    fuse_snapshot_each_host(options->snapshot, NULL, list_host,
                            &(struct listing){plan, options, NULL, &hosts});
    if (hosts.len != 0) {
        chassis_buf_printf(
            out,
            "    http-request return status 200 content-type text/plain"
            " lf-string '%%[path,field(4,/)].%s' if { path -m beg " FUSE_CHALLENGE_PATH "/ }"
            " { path -m reg '^(?:/[^/]+){2}/[-_A-Za-z0-9]{1,%d}$' }"
            " { 'req.fhdr(host),host_only,regsub(\\.$,),map_str(%s)' -m found }\n",
            automatic->thumbprint, FUSE_CHALLENGE_TOKEN_MAX,
            fuse_files_add(plan, "challenges", "map", chassis_buf_view(&hosts)));
    }
    chassis_buf_fini(&hosts);
}

void fuse_automatic_write_listeners(const struct fuse_statics *statics, const char *group,
                                    struct chassis_buf *out)
{
    struct chassis_buf text = {0};
    if (statics->automatic == NULL) {
        return;
    }
    for (unsigned i = 0; i < statics->n_listeners; i++) {
        const struct fuse_socket_listener *l = &statics->listeners[i];
        const struct fuse_secret_files *verifier = fuse_listener_ca(statics, l);
        chassis_buf_printf(&text, "\n%s %s %u %d %d %d %u", l->name, l->address, l->port,
                           fuse_listener_in_group(l, group), fuse_listener_has_tls(l),
                           l->closed && !l->only_automatic, l->https_port);
        chassis_buf_append_view(&text, verifier != NULL ? verifier->ca : chassis_view(NULL, 0));
        chassis_buf_append_str(&text, l->trusts_script_name ? " script_name" : "");
        for (unsigned k = 0; k < l->n_trusted; k++) {
            chassis_buf_printf(&text, " %s/%u", l->trusted[k].address, l->trusted[k].bits);
        }
    }
    chassis_buf_printf(out, "# listeners %016llx\n",
                       (unsigned long long)chassis_fnv1a(text.data, text.len));
    chassis_buf_fini(&text);
}
