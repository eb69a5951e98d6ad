/* Whether NAME.gz holds NAME. Their times cannot tell: a rollback brings an older NAME, and checkouts
 * copy in any order. But a gzip file ends with the checksum and the size of its content (RFC 1952). */
#include <endian.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "http/files/files.h"
#include "http/protocols/gzip.h"

enum {
    GZIP_BYTES_MIN = 20,
    CHECKED_BYTES_MAX = 32 << 20, /* to read more would hold up the answer */
    VERDICTS = 4093,
    SETTLE_S = 2, /* the coarsest step of a file's times */
};

/* Each is the hash of a pair of versions. Its lowest bit says whether they match. */
static _Atomic uint64_t verdicts[VERDICTS];

static bool has_checksum(const struct http_open_file *file, uint32_t expected)
{
    uint8_t piece[16 << 10];
    uint32_t crc = 0;
    for (off_t at = 0; at < file->st.st_size;) {
        ssize_t n = pread(file->fd, piece, sizeof piece, at);
        if (n <= 0) {
            return false;
        }
        crc = http_gzip_crc(crc, chassis_view(piece, (size_t)n));
        at += n;
    }
    return crc == expected;
}

static bool compare_files(const struct http_open_file *packed, const struct http_open_file *plain)
{
    struct {
        uint32_t crc, size;
    } trailer;
    const ssize_t len = sizeof trailer;
    if (packed->st.st_size < GZIP_BYTES_MIN ||
        pread(packed->fd, &trailer, sizeof trailer, packed->st.st_size - len) != len ||
        le32toh(trailer.size) != (uint32_t)plain->st.st_size) {
        return false;
    }
    if (plain->st.st_size > CHECKED_BYTES_MAX) {
        return plain->st.st_mtime > HTTP_FIXED_TIME_MAX_S &&
               http_is_same_time(packed->st.st_mtim, plain->st.st_mtim);
    }
    return has_checksum(plain, le32toh(trailer.crc));
}

static uint64_t hash_version(const struct stat *st, uint64_t seed)
{
    const uint64_t version[] = {seed,
                                st->st_dev,
                                st->st_ino,
                                (uint64_t)st->st_size,
                                (uint64_t)st->st_ctime,
                                (uint64_t)st->st_ctim.tv_nsec};
    return chassis_fnv1a(version, sizeof version);
}

/* Whether another change would give the file another ctime. */
static bool has_settled(const struct stat *st)
{
    return llabs((long long)time(NULL) - st->st_ctime) > SETTLE_S;
}

bool http_is_gzip_of(const struct http_open_file *packed, const struct http_open_file *plain)
{
    uint64_t pair = hash_version(&packed->st, hash_version(&plain->st, 0)) >> 1;
    uint64_t known = verdicts[pair % VERDICTS];
    if (known >> 1 == pair) {
        return (known & 1) != 0;
    }
    bool lasts = has_settled(&packed->st) && has_settled(&plain->st);
    bool matches = compare_files(packed, plain);
    if (lasts) {
        verdicts[pair % VERDICTS] = pair << 1 | matches;
    }
    return matches;
}
