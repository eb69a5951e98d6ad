#include "rpc/client/denials.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include <chassis/error.h>

#include "os/os.h"

enum { DENIALS_MAX = 8, ATTEMPT_MS = 10000 };

struct denial {
    const void *owner;
    uint64_t until_ns;
    char text[256];
};

static struct {
    pthread_mutex_t lock;
    atomic_uint n; /* written under the lock */
    struct denial items[DENIALS_MAX];
} all = {.lock = PTHREAD_MUTEX_INITIALIZER};

bool rpc_is_denial(int code, const char *text)
{
    return code == CHASSIS_PERMISSION_DENIED && strstr(text, "has no right") != NULL;
}

/* Takes the lock, and drops the denials that are over and that of `owner`. */
static void lock_without(const void *owner)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    unsigned n = 0;
    pthread_mutex_lock(&all.lock);
    for (unsigned i = 0; i < all.n; i++) {
        if (all.items[i].owner != owner && all.items[i].until_ns > now_ns) {
            memmove(&all.items[n++], &all.items[i], sizeof all.items[i]);
        }
    }
    all.n = n;
}

void rpc_denial_note(const void *owner, const char *text, uint64_t pause_ns)
{
    lock_without(owner);
    if (all.n < DENIALS_MAX) {
        struct denial *d = &all.items[all.n++];
        d->owner = owner;
        d->until_ns = chassis_os_monotonic_ns() + pause_ns + ATTEMPT_MS * CHASSIS_NS_PER_MS;
        size_t len = strnlen(text, sizeof d->text - 1);
        while (len != 0 && ((uint8_t)text[len] & 0xc0) == 0x80) { /* no cut within a character */
            len--;
        }
        snprintf(d->text, sizeof d->text, "%.*s", (int)len, text);
    }
    pthread_mutex_unlock(&all.lock);
}

/* Sessions call this for every message. */
void rpc_denial_end(const void *owner)
{
    if (all.n != 0) {
        lock_without(owner);
        pthread_mutex_unlock(&all.lock);
    }
}

bool rpc_denial_lasts(const void *owner)
{
    bool found = false;
    lock_without(NULL);
    for (unsigned i = 0; i < all.n; i++) {
        found |= all.items[i].owner == owner;
    }
    pthread_mutex_unlock(&all.lock);
    return found;
}

void rpc_denials_describe(struct chassis_buf *out)
{
    lock_without(NULL);
    for (unsigned i = 0; i < all.n; i++) {
        unsigned first = 0;
        while (strcmp(all.items[first].text, all.items[i].text) != 0) {
            first++;
        }
        if (first == i) {
            chassis_buf_printf(out, "%s%s", i != 0 ? "; " : "", all.items[i].text);
        }
    }
    pthread_mutex_unlock(&all.lock);
}
