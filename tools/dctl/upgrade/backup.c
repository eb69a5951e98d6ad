/* The backups before an upgrade: see rolling.h. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "cluster/cluster.h"
#include "deployment/progress.h"
#include "os/files.h"
#include "rolling.h"

enum { BACKUP_MS = 6 * 3600 * 1000 };

/* A node that is not upgraded yet writes what its release can restore. The leader is preferred,
 * because a follower may lack the last writes. */
static const machine_member *choose_node(const struct rolling *r, const machine_cluster *c)
{
    const machine_member *chosen = NULL;
    for (size_t i = 0; i < r->n_machines; i++) {
        const machine_member *m = machine_find(c, r->machines[i].at.name);
        if (m != NULL && r->machines[i].due &&
            (chosen == NULL || strcmp(m->name, c->leader) == 0)) {
            chosen = m;
        }
    }
    return chosen != NULL ? chosen : machine_find(c, c->leader);
}

static int save(struct rolling *r, enum machine_service service, const char *folder,
                uint64_t *bytes, struct chassis_error *err)
{
    struct dctl *d = r->d;
    struct dctl_cluster_saved saved = {0};
    const char *path = DEPLOY_TEXT(d, "%s/%s.backup", folder, machine_services[service]);
    const machine_member *node = choose_node(r, r->survey.clusters[service]);
    if (node == NULL) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "it has no leader");
    }
    if (dctl_client_at(d, node->address, err) != 0) {
        return dctl_code_of(err);
    }
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "create '%s'", path);
    }
    deploy_progress(d, "backing up %s", machine_services[service]);
    int rc = dctl_cluster_save(d, fd, UINT64_MAX, BACKUP_MS, &saved, err);
    if (rc == 0 && fsync(fd) != 0) {
        rc = chassis_error_code(err, -errno, "sync '%s'", path);
    }
    close(fd);
    *bytes += saved.bytes;
    return rc;
}

/* Each service is saved before those that it reads, as by dctl machine backup. */
static int save_all(struct rolling *r, const char *folder, uint64_t *bytes,
                    struct chassis_error *err)
{
    static const enum machine_service order[MACHINE_CLUSTERS] = {MACHINE_DRASI, MACHINE_CATALYST,
                                                                 MACHINE_DRACO, MACHINE_BLUEPRINT};
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        if (r->survey.clusters[order[i]] != NULL && save(r, order[i], folder, bytes, err) != 0) {
            return chassis_error_wrap(err, "back up %s", machine_services[order[i]]);
        }
    }
    return host_sync_folder(folder, err);
}

/* The folder gets its name when it is complete. */
int rolling_back_up(struct rolling *r, struct chassis_error *err)
{
    struct dctl *d = r->d;
    const char *parent = dctl_field_or(d, "backups", ".");
    char when[32];
    struct tm tm;
    time_t now = time(NULL);
    uint64_t bytes = 0;
    strftime(when, sizeof when, "%Y-%m-%dT%H%M%S", gmtime_r(&now, &tm));
    const char *folder = DEPLOY_TEXT(d, "%s/draft-backup-%s", parent, when);
    char *part = DEPLOY_TEXT(d, "%s.part.XXXXXX", folder);
    if (parent[0] == '\0' || host_make_folder(d, parent, 0700, err) != 0 || mkdtemp(part) == NULL) {
        return chassis_error_code(err, parent[0] == '\0' ? -ENOENT : -errno,
                                  "make a folder for the backups in '%s' (see --backups)", parent);
    }
    int rc = save_all(r, part, &bytes, err);
    if (rc == 0 && rename(part, folder) != 0) {
        rc = chassis_error_code(err, -errno, "name '%s'", folder);
    }
    if (rc != 0) {
        chassis_os_remove_tree(part);
        return rc;
    }
    rolling_say(r, "backups of %.1f MB are in %s\n", (double)bytes / 1e6, folder);
    return host_sync_folder(parent, err);
}
