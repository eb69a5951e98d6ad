/* Whether NAME.gz holds NAME. Their times cannot tell: a rollback brings an older NAME, and checkouts
 * copy in any order. Nor can the checksum at its end, which a user's upload may have copied. So NAME.gz
 * is unpacked and compared, once for each version. */
#include <endian.h>
#include <unistd.h>

#include "http/files/files.h"
#include "http/protocols/gzip.h"

enum {
    GZIP_BYTES_MIN = 20,
    CHECKED_BYTES_MAX = 32 << 20, /* to read more would hold up the answer */
    VERDICTS = 4093,
};

/* Each is the hash of a pair of versions. Its lowest bit says whether they match. */
static _Atomic uint64_t verdicts[VERDICTS];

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
    return packed->st.st_size <= 2 * CHECKED_BYTES_MAX &&
           http_gzip_file_holds(packed->fd, plain->fd);
}

bool http_is_gzip_of(const struct http_open_file *packed, const struct http_open_file *plain)
{
    uint64_t pair = http_hash_version(&packed->st, http_hash_version(&plain->st, 0)) >> 1;
    uint64_t known = verdicts[pair % VERDICTS];
    if (known >> 1 == pair) {
        return (known & 1) != 0;
    }
    bool lasts = http_has_settled(&packed->st) && http_has_settled(&plain->st);
    bool matches = compare_files(packed, plain);
    if (lasts) {
        verdicts[pair % VERDICTS] = pair << 1 | matches;
    }
    return matches;
}
