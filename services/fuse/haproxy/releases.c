#include "fuse/haproxy/releases.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/hash.h"

enum { COOKIE_S = 3600 };

/* A bundle without the cookie is for a page that was loaded before the overlap. A browser takes an
 * answer without a type for a page too. */
static const char conditions[] =
    "    acl bundle path_end .js .mjs .css .wasm\n"
    "    acl bundle req.hdr(sec-fetch-dest) -m str script style worker font\n"
    "    acl pinned var(txn.release) -m found\n"
    "    http-request set-var(txn.release) str(old) if bundle !pinned\n"
    "    http-request set-var(txn.wants_page) int(1) if { req.hdr(accept) -m beg text/html }\n"
    "    acl html res.fhdr(content-type) -i -m beg text/html\n"
    "    acl html res.fhdr_cnt(content-type) eq 0\n"
    "    http-response set-var(txn.page) int(1)"
    " if { status 200 } html || { var(txn.wants_page) -m found } html\n"
    "    acl page var(txn.page) -m found\n"
    "    acl has_cookie var(txn.release_cookie) -m found\n";

/* Returns the server with the highest deployment, or NULL if none has one. */
static const struct fuse_server *find_newest(const struct fuse_plan_servers *servers)
{
    const struct fuse_server *newest = NULL;
    for (unsigned i = 0; i < servers->n; i++) {
        if (servers->items[i].release.deployment >
            (newest != NULL ? newest->release.deployment : 0)) {
            newest = &servers->items[i];
        }
    }
    return newest;
}

bool fuse_releases_overlap(const struct fuse_plan_servers *servers)
{
    const struct fuse_server *newest = find_newest(servers);
    for (unsigned i = 0; newest != NULL && i < servers->n; i++) {
        if (servers->items[i].release.hash != newest->release.hash) {
            return true;
        }
    }
    return false;
}

static bool has_server(const struct fuse_plan_servers *servers, const struct fuse_server *server)
{
    for (unsigned i = 0; i < servers->n; i++) {
        if (strcmp(servers->items[i].name, server->name) == 0) {
            return fuse_release_equal(servers->items[i].release, server->release);
        }
    }
    return false;
}

bool fuse_releases_need_rules(const struct fuse_plan_servers *planned,
                              const struct fuse_plan_servers *wanted)
{
    if (!fuse_releases_overlap(planned)) {
        return fuse_releases_overlap(wanted);
    }
    for (unsigned i = 0; i < wanted->n; i++) {
        if (!has_server(planned, &wanted->items[i])) {
            return true;
        }
    }
    return false;
}

static const char *side_of(const struct fuse_server *server, const struct fuse_server *newest)
{
    return server->release.hash == newest->release.hash ? "new" : "old";
}

/* Draws one of the servers of the request's release. HAProxy skips a rule whose server is down, so
 * the second round takes any that is up. */
static void write_choice(const struct fuse_plan_servers *servers, const struct fuse_server *newest,
                         struct chassis_buf *out)
{
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < servers->n; i++) {
            if (servers->items[i].backup) {
                continue;
            }
            const char *side = side_of(&servers->items[i], newest);
            unsigned left = 1;
            for (unsigned k = i + 1; round == 0 && k < servers->n; k++) {
                left += !servers->items[k].backup &&
                        strcmp(side_of(&servers->items[k], newest), side) == 0;
            }
            chassis_buf_printf(out,
                               "    use-server %s if { var(txn.release) -m str %s } old_up new_up"
                               " { rand(%u) eq 0 }\n",
                               servers->items[i].name, side, left);
        }
    }
}

void fuse_releases_write_rules(const struct fuse_backend *backend,
                               const struct fuse_plan_servers *servers, struct chassis_buf *out)
{
    static const char *const sides[] = {"old", "new"};
    const struct fuse_server *newest = find_newest(servers);
    if (newest == NULL || !fuse_releases_overlap(servers)) {
        return;
    }
    const char *service = backend->targets[0].service;
    char cookie[32];
    snprintf(cookie, sizeof cookie, "draft-release-%08x",
             (unsigned)chassis_fnv1a(service, strlen(service)));
    for (unsigned i = 0; i < servers->n; i++) {
        const char *side = side_of(&servers->items[i], newest), *name = servers->items[i].name;
        if (!servers->items[i].backup) {
            chassis_buf_printf(out, "    acl %s_up srv_is_up(%s)\n", side, name);
            chassis_buf_printf(out, "    acl from_%s srv_name -m str %s\n", side, name);
        }
    }
    chassis_buf_printf(out, "    http-request set-var(txn.release_cookie) req.cook(%s)\n", cookie);
    for (unsigned i = 0; i < 2; i++) {
        chassis_buf_printf(out,
                           "    http-request set-var(txn.release) str(%s)"
                           " if { var(txn.release_cookie) -m str %" PRIu64 ".%s }\n",
                           sides[i], newest->release.deployment, sides[i]);
    }
    chassis_buf_append_str(out, conditions);
    for (unsigned i = 0; i < 2; i++) {
        chassis_buf_printf(out,
                           "    http-response add-header set-cookie '%s=%" PRIu64 ".%s; Path=/;"
                           " Max-Age=%d; HttpOnly; SameSite=Lax' if page old_up new_up from_%s\n",
                           cookie, newest->release.deployment, sides[i], COOKIE_S, sides[i]);
    }
    chassis_buf_printf(out,
                       "    http-response add-header set-cookie '%s=; Path=/; Max-Age=0'"
                       " if page has_cookie !old_up || page has_cookie !new_up\n"
                       "    http-response add-header cache-control private"
                       " if page old_up new_up || page has_cookie\n",
                       cookie);
    write_choice(servers, newest, out);
}
