/* SQLite's clock and random numbers. It is a shared library, which the wrappers do not reach, so
 * CURRENT_TIMESTAMP would disagree with the service's time, and random() with the seed. */
#include <dlfcn.h>

#include "testing/kit/kit.h"

#ifdef KIT_HAS_SQLITE
#include <sqlite3.h>

static int now(sqlite3_vfs *vfs, sqlite3_int64 *ret_julian_ms)
{
    const sqlite3_int64 epoch_ms = 210866760000000; /* 1970 as a Julian day */
    *ret_julian_ms = epoch_ms + threads_wall_ns() / (int64_t)CHASSIS_NS_PER_MS;
    return SQLITE_OK;
}

static int randomness(sqlite3_vfs *vfs, int len, char *out)
{
    chassis_base_random_bytes(out, (size_t)len);
    return len;
}

/* Without the library the engine does not load either, and says so. */
void sqlite_take_over(void)
{
    void *library = dlopen("libsqlite3.so.0", RTLD_LAZY | RTLD_NODELETE);
    void *found = library != NULL ? dlsym(library, "sqlite3_vfs_find") : NULL;
    sqlite3_vfs *(*find)(const char *name);
    memcpy(&find, &found, sizeof find);
    sqlite3_vfs *vfs = find != NULL ? find(NULL) : NULL;
    if (vfs != NULL) {
        vfs->xCurrentTimeInt64 = now;
        vfs->xRandomness = randomness;
    }
    if (library != NULL) {
        dlclose(library);
    }
}
#else
/* The engine is not built either. */
void sqlite_take_over(void)
{
}
#endif
