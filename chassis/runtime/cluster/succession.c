#include "runtime/cluster/succession.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "log/file.h"
#include "runtime/internal.h"

enum { EXIT_NO_RESTART = 2 };

static const char *path_of(const struct chassis *c, const char *name, char ret_path[PATH_MAX])
{
    snprintf(ret_path, PATH_MAX, "%s/%s", c->settings.data_directory, name);
    return ret_path;
}

static int refuse(const char *mark, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_CONFIG,
                             "a restored platform has superseded this node's cluster: add this "
                             "machine to it with dctl machine add --force; or, to use the old "
                             "data, switch the restored machine off and delete '%s'",
                             mark);
}

/* A machine that is being added may still run what was once restored there. */
static bool has_been_member(struct chassis *c, const char *address)
{
    struct chassis_consensus_status status = {0};
    if (chassis_consensus(c) != NULL) {
        chassis_consensus_status(chassis_consensus(c), &status);
    }
    for (unsigned i = 0; i < status.n_members; i++) {
        if (strcmp(status.members[i].address, address) == 0) {
            return !status.members[i].unstarted;
        }
    }
    return false;
}

static void on_superseded(void *data, const char *address)
{
    struct chassis *c = data;
    struct chassis_error err = {0};
    char mark[PATH_MAX];
    if (!has_been_member(c, address)) {
        return;
    }
    if (chassis_disk_replace_file(chassis_disk_posix(), path_of(c, SUPERSEDED_MARK, mark),
                                  chassis_view_str(""), &err) != 0) {
        chassis_log_error(c->log, "cannot mark this node as superseded", chassis_f_err(&err));
    }
    (void)refuse(mark, &err);
    chassis_log_fatal(c->log, "this node ends", chassis_f_str("successor", address),
                      chassis_f_err(&err));
    /* A drain would go on answering from the old data, and acknowledging writes. */
    chassis_log_file_flush();
    _exit(EXIT_NO_RESTART);
}

int succession_read(struct chassis *c, struct transport_succession *ret_succession,
                    struct chassis_error *err)
{
    char path[PATH_MAX];
    if (access(path_of(c, SUPERSEDED_MARK, path), F_OK) == 0) {
        return refuse(path, err);
    }
    *ret_succession = (struct transport_succession){
        .is_successor = access(path_of(c, SUCCESSOR_MARK, path), F_OK) == 0,
        .superseded = on_superseded,
        .data = c};
    return 0;
}
