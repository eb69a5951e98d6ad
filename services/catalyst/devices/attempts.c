#include "catalyst/devices/attempts.h"

#include <pthread.h>
#include <stdio.h>

#include "os/os.h"

#define RECENT_NS (3600 * CHASSIS_NS_PER_S)

enum { NAMES_MAX = 16, REFUSED_AFTER = 3 };

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct attempts {
    char name[CAT_DEVICE_NAME_MAX + 1];
    unsigned count;
    uint64_t last_ns;
} table[NAMES_MAX];

static bool is_recent(const struct attempts *a)
{
    return a->count != 0 && chassis_os_monotonic_ns() - a->last_ns < RECENT_NS;
}

/* Its own place, or else the one that was used longest ago. */
static struct attempts *place_of(const char *name)
{
    struct attempts *oldest = &table[0];
    for (struct attempts *a = table; a < table + NAMES_MAX; a++) {
        if (strcmp(a->name, name) == 0) {
            return a;
        }
        oldest = a->last_ns < oldest->last_ns ? a : oldest;
    }
    return oldest;
}

/* A recent name keeps its place, or many refused devices would push one another out. */
void cat_attempts_add(const char *name)
{
    pthread_mutex_lock(&mutex);
    struct attempts *a = place_of(name);
    if (strcmp(a->name, name) != 0 && !is_recent(a)) {
        snprintf(a->name, sizeof a->name, "%s", name);
        a->count = 0;
    }
    if (strcmp(a->name, name) == 0) {
        a->count++;
        a->last_ns = chassis_os_monotonic_ns();
    }
    pthread_mutex_unlock(&mutex);
}

void cat_attempts_clear(const char *name)
{
    pthread_mutex_lock(&mutex);
    struct attempts *a = place_of(name);
    if (strcmp(a->name, name) == 0) {
        *a = (struct attempts){0};
    }
    pthread_mutex_unlock(&mutex);
}

bool cat_attempts_find_refused(char ret_name[CAT_DEVICE_NAME_MAX + 1])
{
    bool found = false;
    pthread_mutex_lock(&mutex);
    for (const struct attempts *a = table; !found && a < table + NAMES_MAX; a++) {
        found = a->count >= REFUSED_AFTER && is_recent(a);
        if (found) {
            memcpy(ret_name, a->name, sizeof a->name);
        }
    }
    pthread_mutex_unlock(&mutex);
    return found;
}
