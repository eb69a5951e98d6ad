/* Keeps a browser with one release of a deployed program while two run, because a page's bundles
 * exist only in its own release.
 *
 * Only pages set the cookie, and its value names the deployment. So each deployment divides the
 * browsers anew, other clients are balanced as usual, and the gate sees both releases at work.
 *
 * The rules name servers, so a server that joins an overlap needs a new configuration. One that
 * leaves needs none: with only one release up, the rules just delete the cookie. Like the servers,
 * they are no part of a plan's structure.
 *
 * Pure. Threads: any. */
#ifndef FUSE_HAPROXY_RELEASES_H
#define FUSE_HAPROXY_RELEASES_H

#include "fuse/haproxy/render.h"

/* Whether the servers are of a deployed program, and run more than one release. */
bool fuse_releases_overlap(const struct fuse_plan_servers *servers);
/* Whether the rules that were written for `planned` are wrong for `wanted`. */
bool fuse_releases_need_rules(const struct fuse_plan_servers *planned,
                              const struct fuse_plan_servers *wanted);
/* Appends lines of the backend's section, if its releases overlap. */
void fuse_releases_write_rules(const struct fuse_backend *backend,
                               const struct fuse_plan_servers *servers, struct chassis_buf *out);

#endif
