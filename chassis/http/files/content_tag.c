/* Hashes the content of a release's files. Their times differ from machine to machine, so a tag made of
 * those would have a browser fetch a file again from each instance. */
#include <pthread.h>
#include <search.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "http/files/files.h"

enum { SETTLE_S = 2 }; /* the coarsest step of a file's times */

struct known_file {
    dev_t device;
    ino_t inode;
    uint64_t version, hash;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static void *known_files; /* a tree with at most one entry for each file of the release */

uint64_t http_hash_version(const struct stat *st, uint64_t seed)
{
    const uint64_t version[] = {seed,
                                st->st_dev,
                                st->st_ino,
                                (uint64_t)st->st_size,
                                (uint64_t)st->st_ctime,
                                (uint64_t)st->st_ctim.tv_nsec};
    return chassis_fnv1a(version, sizeof version);
}

bool http_has_settled(const struct stat *st)
{
    return llabs((long long)time(NULL) - st->st_ctime) > SETTLE_S;
}

static int compare_files(const void *first, const void *second)
{
    const struct known_file *a = first, *b = second;
    if (a->device != b->device) {
        return a->device < b->device ? -1 : 1;
    }
    return (a->inode > b->inode) - (a->inode < b->inode);
}

/* Fills in the hash, if this version of the file is known. */
static bool recall_hash(struct known_file *file)
{
    pthread_mutex_lock(&lock);
    struct known_file **node = (struct known_file **)tfind(file, &known_files, compare_files);
    bool is_known = node != NULL && (*node)->version == file->version;
    if (is_known) {
        file->hash = (*node)->hash;
    }
    pthread_mutex_unlock(&lock);
    return is_known;
}

static void remember_hash(const struct known_file *file)
{
    struct known_file *copy = memcpy(chassis_base_alloc(sizeof *file), file, sizeof *file);
    pthread_mutex_lock(&lock);
    struct known_file **node = (struct known_file **)tsearch(copy, &known_files, compare_files);
    CHASSIS_ASSERT(node != NULL);
    if (*node != copy) {
        **node = *file;
        free(copy);
    }
    pthread_mutex_unlock(&lock);
}

static bool hash_bytes(const struct http_open_file *file, uint64_t *ret_hash)
{
    uint8_t piece[16 << 10];
    uint64_t chain[2] = {0};
    for (off_t at = 0; at < file->st.st_size;) {
        ssize_t n = pread(file->fd, piece, sizeof piece, at);
        if (n <= 0) {
            return false;
        }
        chain[1] = chassis_fnv1a(piece, (size_t)n);
        chain[0] = chassis_fnv1a(chain, sizeof chain);
        at += n;
    }
    *ret_hash = chain[0];
    return true;
}

bool http_hash_content(const struct http_open_file *file, uint64_t *ret_hash)
{
    const struct stat *st = &file->st;
    struct known_file known = {st->st_dev, st->st_ino, http_hash_version(st, 0), 0};
    if (!recall_hash(&known)) {
        bool lasts = http_has_settled(st);
        if (!hash_bytes(file, &known.hash)) {
            return false;
        }
        if (lasts) {
            remember_hash(&known);
        }
    }
    *ret_hash = known.hash;
    return true;
}
