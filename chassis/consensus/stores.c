#include "consensus/stores.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/fault.h"
#include "store/checked.h"

/* A replaced store that still has readers. */
struct old_store {
    struct old_store *next;
    struct chassis_store *store;
    unsigned users;
};

/* --- files: always on the real disk, even if the node uses another --- */

static int remove_file(const char *name, void *data)
{
    char path[1024];
    struct chassis_disk *disk = chassis_disk_posix();
    snprintf(path, sizeof path, "%s/%s", (const char *)data, name);
    return disk->ops->unlink(disk, path);
}

static int remove_files(char *directory)
{
    struct chassis_disk *disk = chassis_disk_posix();
    int rc = disk->ops->list(disk, directory, remove_file, directory);
    return rc == -ENOENT ? 0 : rc;
}

static void fresh_directory(const struct chassis_consensus *n, char out[420])
{
    snprintf(out, 420, "%s.new", n->store_directory);
}

void store_drop(struct chassis_consensus *n)
{
    char fresh[420];
    fresh_directory(n, fresh);
    (void)remove_files(n->store_directory);
    (void)remove_files(fresh);
}

/* Admission enforces the store's limit. The file may grow larger: one transaction may copy every
 * page, and pages are reused only two transactions later. */
static uint64_t file_bytes_max(const struct chassis_consensus *n)
{
    return 4 * n->o.store_bytes_max + (UINT64_C(256) << 20);
}

static int explain(const struct chassis_consensus *n, int rc, struct chassis_error *err)
{
    if (rc != -ENOMEM) {
        return rc;
    }
    return chassis_error_set(
        err, rc,
        "open store '%s': cannot map %lluMiB of address space, over four times "
        "raft.store_size: lower that key, or raise the limit (ulimit -v, "
        "LimitAS)",
        n->store_directory, (unsigned long long)(file_bytes_max(n) >> 20));
}

static void on_damage(void *data, const char *text)
{
    chassis_consensus_mark_damaged(data, text);
}

static int open_checked(struct chassis_consensus *n, const char *directory,
                        struct chassis_store **ret_store, struct chassis_error *err)
{
    struct chassis_repository_options o = {.path = directory,
                                           .size_max_bytes = file_bytes_max(n),
                                           .tables = n->tables,
                                           .n_tables = n->n_tables};
    struct chassis_checked_options checks = {
        .n_sealed = machine_sealed_tables(n->o.machine),
        .adds_seals = n->o.repository == &chassis_repository_memory,
        .damaged = on_damage,
        .data = n,
        .stopped = &n->store_damaged,
        .trusts_misses = (n->o.injected & CHASSIS_INJECTED_TRUSTED_MISS) != 0,
        .trusts_walks = (n->o.injected & CHASSIS_INJECTED_TRUSTED_COPY) != 0,
    };
    struct chassis_store *engine;
    int rc = n->o.repository->open(&o, &engine, err);
    return rc != 0 ? explain(n, rc, err) : chassis_checked_open(engine, &checks, ret_store, err);
}

int store_open(struct chassis_consensus *n, struct chassis_error *err)
{
    return open_checked(n, n->store_directory, &n->store, err);
}

int store_open_fresh(struct chassis_consensus *n, struct chassis_store **ret_store,
                     struct chassis_error *err)
{
    char directory[420];
    fresh_directory(n, directory);
    int rc = remove_files(directory);
    return rc != 0 ? chassis_error_code(err, rc, "remove what is left in '%s'", directory)
                   : open_checked(n, directory, ret_store, err);
}

void store_close_fresh(struct chassis_consensus *n, struct chassis_store *store)
{
    char directory[420];
    fresh_directory(n, directory);
    chassis_store_close(store);
    (void)remove_files(directory);
}

bool store_waits_for_room(const struct chassis_consensus *n, int status)
{
    enum { SMALL_STORE_BYTES = 1 << 20 }; /* its room is not worth a restart */
    return status == CHASSIS_NO_SPACE ? n->space.file_bytes <= SMALL_STORE_BYTES
                                      : status == -ENOSPC || status == -EDQUOT;
}

/* --- users --------------------------------------------------------------------------------------- */

int store_replace(struct chassis_consensus *n, struct chassis_store *fresh,
                  struct chassis_error *err)
{
    char directory[420];
    struct chassis_disk *disk = chassis_disk_posix();
    fresh_directory(n, directory);
    int rc = remove_files(n->store_directory);
    rc = rc != 0 ? rc
         : CHASSIS_FAULT("consensus.store.replace")
             ? -EIO
             : disk->ops->rename(disk, directory, n->store_directory);
    if (rc != 0 && rc != -ENOENT) { /* a store in memory has no files */
        return chassis_error_code(err, rc, "rename '%s'", directory);
    }
    struct old_store *old = chassis_base_zalloc(sizeof *old);
    pthread_mutex_lock(&n->stores.lock);
    *old = (struct old_store){n->stores.old, n->store, n->stores.users};
    n->store = fresh;
    n->stores.users = 0;
    bool in_use = old->users != 0; /* then its last reader frees it, at any moment */
    n->stores.old = in_use ? old : old->next;
    pthread_mutex_unlock(&n->stores.lock);
    if (!in_use) {
        chassis_store_close(old->store);
        free(old);
    }
    return 0;
}

struct chassis_store *chassis_consensus_store_acquire(struct chassis_consensus *n)
{
    pthread_mutex_lock(&n->stores.lock);
    struct chassis_store *store = n->store;
    n->stores.users++;
    pthread_mutex_unlock(&n->stores.lock);
    return store;
}

void chassis_consensus_store_release(struct chassis_consensus *n, struct chassis_store *store)
{
    struct old_store *ended = NULL;
    pthread_mutex_lock(&n->stores.lock);
    if (store == n->store) {
        CHASSIS_ASSERT(n->stores.users-- > 0);
    } else {
        struct old_store **at = &n->stores.old;
        while ((*at)->store != store) {
            at = &(*at)->next;
        }
        if (--(*at)->users == 0) {
            ended = *at;
            *at = ended->next;
        }
    }
    pthread_mutex_unlock(&n->stores.lock);
    if (ended != NULL) {
        chassis_store_close(ended->store);
        free(ended);
    }
}

bool store_has_readers(struct chassis_consensus *n)
{
    pthread_mutex_lock(&n->stores.lock);
    bool any = n->stores.users != 0 || n->stores.old != NULL;
    pthread_mutex_unlock(&n->stores.lock);
    return any;
}

void store_fini(struct chassis_consensus *n)
{
    while (n->stores.old != NULL) { /* only after a crash: their readers are gone */
        struct old_store *old = n->stores.old;
        n->stores.old = old->next;
        chassis_store_close(old->store);
        free(old);
    }
    pthread_mutex_destroy(&n->stores.lock);
}
