#include "fuse/control_plane/ambiguous.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

static bool is_ambiguous_escape(const char *at)
{
    if (at[0] != '%' || !isxdigit((unsigned char)at[1]) || !isxdigit((unsigned char)at[2])) {
        return false;
    }
    int c = (int)strtol((const char[]){at[1], at[2], '\0'}, NULL, 16);
    return c != 0 && c < 0x80 && (isalnum(c) || strchr("-._~/\\", c) != NULL);
}

bool fuse_ambiguous_path(const char *path)
{
    for (const char *at = path; *at != '\0' && *at != '?'; at++) {
        if (strchr("\\;#", *at) != NULL || (at[0] == '/' && at[1] == '/') ||
            is_ambiguous_escape(at)) {
            return true;
        }
    }
    return false;
}

static bool find_server(const struct fuse_entry *entry, void *data)
{
    bool *found = data;
    *found = entry->route->closed != NULL;
    return !*found;
}

bool fuse_ambiguous_is_refused(const struct fuse_snapshot *snapshot, const char *host,
                               const char *listener)
{
    bool found = false;
    fuse_snapshot_each_candidate(snapshot, host, listener, find_server, &found);
    return found;
}
