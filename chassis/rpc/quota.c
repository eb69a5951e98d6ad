/* The default limit for requests that no handler has read yet. Beyond it streams are reset, so it is
 * set to act only where the process would otherwise be killed. */
#include "rpc/quota.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { SHARE = 3 }; /* a third of the available memory */

static uint64_t number_in(const char *path)
{
    char text[32] = "";
    FILE *f = fopen(path, "re");
    if (f != NULL) {
        if (fgets(text, sizeof text, f) == NULL) {
            text[0] = '\0';
        }
        fclose(f);
    }
    uint64_t n = strtoull(text, NULL, 10);
    return n != 0 ? n : UINT64_MAX; /* "max", or no such file */
}

/* The memory limit of this process's cgroup: "0::/path" (v2) or "N:memory:/path" (v1). */
static uint64_t group_limit(void)
{
    char line[512], path[600];
    uint64_t least = UINT64_MAX;
    FILE *f = fopen("/proc/self/cgroup", "re");
    while (f != NULL && fgets(line, sizeof line, f) != NULL) {
        line[strcspn(line, "\n")] = '\0';
        const char *v1 = strstr(line, ":memory:");
        const char *form = v1 != NULL ? "/sys/fs/cgroup/memory%s/memory.limit_in_bytes"
                                      : "/sys/fs/cgroup%s/memory.max";
        const char *group = v1 != NULL ? v1 + strlen(":memory:") : line + strlen("0::");
        if (v1 != NULL || strncmp(line, "0::", 3) == 0) {
            snprintf(path, sizeof path, form, strcmp(group, "/") != 0 ? group : "");
            uint64_t limit = number_in(path);
            least = limit < least ? limit : least;
        }
    }
    if (f != NULL) {
        fclose(f);
    }
    return least;
}

size_t rpc_quota_default(void)
{
    uint64_t machine = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t group = group_limit();
    return (size_t)((group < machine ? group : machine) / SHARE);
}
