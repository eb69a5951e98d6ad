/* The digest of an execution's inputs. It is stored, so the way it is made must not change. */
#include <errno.h>
#include <stdlib.h>

#include "auth/auth.h"
#include "base/assert.h"
#include "base/hex.h"
#include "draco.h"

enum { HASH_LEN = CHASSIS_AUTH_MAC_LEN, PIECE_BYTES = 1 << 20 };

/* The SHA-256 of the name is the first link of a chain. Each piece is hashed behind the last link. */
static int hash_file(const char *name, const char *path, uint8_t ret_hash[HASH_LEN],
                     struct chassis_error *err)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return chassis_error_code(err, -errno, "read '%s'", path);
    }
    uint8_t *room = chassis_base_alloc(HASH_LEN + PIECE_BYTES);
    size_t n = PIECE_BYTES;
    chassis_auth_sha256(chassis_view_str(name), ret_hash);
    while (n == PIECE_BYTES) {
        memcpy(room, ret_hash, HASH_LEN);
        n = fread(room + HASH_LEN, 1, PIECE_BYTES, file);
        chassis_auth_sha256(chassis_view(room, HASH_LEN + n), ret_hash);
    }
    int rc = ferror(file) ? chassis_error_code(err, -EIO, "read '%s'", path) : 0;
    free(room);
    fclose(file);
    return rc;
}

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, HASH_LEN);
}

int dctl_files_digest(struct dctl *d, char *const *names, const char *const *paths, size_t n,
                      char **ret_digest, struct chassis_error *err)
{
    uint8_t *all = chassis_arena_alloc(&d->arena, (n + 1) * HASH_LEN), whole[HASH_LEN];
    for (size_t i = 0; i < n; i++) {
        int rc = hash_file(names[i], paths[i], all + i * HASH_LEN, err);
        if (rc != 0) {
            return rc;
        }
    }
    qsort(all, n, HASH_LEN, compare);
    chassis_auth_sha256(chassis_view(all, n * HASH_LEN), whole);
    *ret_digest = chassis_arena_alloc(&d->arena, 2 * HASH_LEN + 1);
    hex_encode(whole, HASH_LEN, *ret_digest);
    return 0;
}
