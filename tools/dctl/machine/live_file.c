#include "live_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "apps/restored.h"
#include "apps/unit.h"
#include "base/assert.h"
#include "databases.h"
#include "host/stop.h"
#include "host/systemd.h"
#include "os/os.h"

enum {
    BLOCK_BYTES = 64 << 10,
    PASSES = 3,
    FREEZE_S = 5,
    FROZEN_MS_MAX = 15000, /* for all files of a service */
    /* A write through mmap changes a file's times only if the page was written back before. The
     * kernel does that twice a minute. */
    SETTLED_S = 3600,
};

enum change { UNCHANGED, APPENDED, REWRITTEN };

struct copy {
    struct dctl *d;
    struct archive *archive;
    const struct live_file *file;
    int fd;
    off_t size;
    bool updated; /* since its hash was taken */
    bool proved;
    struct chassis_error *err;
};

static off_t size_to_copy(const struct live_file *file, const struct stat *st)
{
    return file->database ? database_size_in_use(file->fd, st) : st->st_size;
}

/* Makes one block of the copy equal to the file's. Returns an enum change, or -errno. */
static int update_block(const struct copy *c, off_t at, size_t len)
{
    uint8_t present[BLOCK_BYTES], saved[BLOCK_BYTES];
    ssize_t n = pread(c->file->fd, present, len, at), n_saved = pread(c->fd, saved, len, at);
    if (n < 0 || n_saved < 0) {
        return -errno;
    }
    bool rewritten = (size_t)n != len || memcmp(present, saved, (size_t)n_saved) != 0;
    if (!rewritten && n_saved == n) {
        return UNCHANGED;
    }
    ssize_t written = pwrite(c->fd, present, (size_t)n, at);
    if (written != n) {
        return written < 0 ? -errno : -ENOSPC;
    }
    return rewritten ? REWRITTEN : APPENDED;
}

/* Makes one pass over the file. Returns the greatest enum change, or an error. */
static int update_copy(struct copy *c)
{
    struct stat st;
    if (fstat(c->file->fd, &st) != 0) {
        return chassis_error_code(c->err, -errno, "look at '%s'", c->file->path);
    }
    st.st_size = size_to_copy(c->file, &st);
    if (st.st_size < c->size && ftruncate(c->fd, st.st_size) != 0) {
        return chassis_error_code(c->err, -errno, "copy '%s'", c->file->path);
    }
    if (st.st_size > c->size) {
        CHASSIS_TRY(archive_need_room(c->d, c->archive, (uint64_t)(st.st_size - c->size), c->err));
    }
    int change = st.st_size < c->size ? REWRITTEN : UNCHANGED;
    c->size = st.st_size;
    for (off_t at = 0; at < c->size; at += BLOCK_BYTES) {
        size_t len = (size_t)MIN(c->size - at, BLOCK_BYTES);
        int rc = dctl_stop_asked() ? -EINTR : update_block(c, at, len);
        if (rc < 0) {
            return chassis_error_code(c->err, rc, "copy '%s'", c->file->path);
        }
        change = MAX(change, rc);
    }
    return change;
}

/* Repeats passes until one proves the copy. A file that has only grown in all of them is a log, and
 * any beginning of a log is a state that it has had. */
static int converge_copy(struct copy *c)
{
    bool is_log = !c->file->database && !c->updated;
    for (unsigned pass = 0; pass < PASSES; pass++) {
        int change = update_copy(c);
        if (change < 0) {
            return change;
        }
        if (change == UNCHANGED) {
            c->proved = true;
            return 0;
        }
        c->updated = true;
        is_log = is_log && change == APPENDED;
    }
    c->proved = is_log;
    return 0;
}

int live_writer_freeze(struct dctl *d, struct live_writer *writer, struct chassis_error *err)
{
    if (writer->freezer != NULL) { /* for the store around this file */
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "it is paused already");
    }
    const deploy_instance *good = app_good_instance(d, writer->service);
    if (good == NULL || good->replicated) { /* a pause would cost its cluster an election */
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "it is stopped or replicated");
    }
    if (writer->frozen_ms >= FROZEN_MS_MAX) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "earlier pauses have used up the time");
    }
    writer->freezer =
        host_unit_freeze(d, app_unit_name(d, good->deployment, APP_UNIT_SERVE), FREEZE_S, err);
    writer->frozen_at_ns = chassis_os_monotonic_ns();
    return writer->freezer != NULL ? 0 : dctl_code_of(err);
}

void live_writer_thaw(struct dctl *d, struct live_writer *writer)
{
    CHASSIS_ASSERT(writer->freezer != NULL);
    (void)host_systemctl(d, "stop", writer->freezer, NULL); /* it may have ended by itself */
    writer->freezer = NULL;
    uint64_t ms = (chassis_os_monotonic_ns() - writer->frozen_at_ns) / CHASSIS_NS_PER_MS;
    ms = MIN(ms, FREEZE_S * UINT64_C(1000));
    writer->frozen_ms += ms;
    dctl_printf(d->err, "paused %s for %.1f s to copy what it was writing\n", writer->service,
                (double)ms / 1000);
}

static void note_torn_copy(const struct copy *c, const char *why)
{
    const struct live_file *f = c->file;
    archive_note(
        c->d, c->archive, f->database ? ARCHIVE_GAP : ARCHIVE_WARNING, f->writer->service,
        MACHINE_TEXT(c->d, "a consistent copy of '%s': it kept changing, and %s", f->path, why));
}

static int prove_or_note(struct copy *c)
{
    struct dctl *d = c->d;
    struct live_writer *writer = c->file->writer;
    struct chassis_error why = {0};
    CHASSIS_TRY(converge_copy(c));
    if (c->proved) {
        return 0;
    }
    if (live_writer_freeze(d, writer, &why) != 0) {
        note_torn_copy(c, MACHINE_TEXT(d, "%s cannot be paused: %s", writer->service, why.text));
        return 0;
    }
    int rc = converge_copy(c);
    live_writer_thaw(d, writer);
    if (rc == 0 && !c->proved) {
        note_torn_copy(c, MACHINE_TEXT(d, "a pause of up to %d s was not enough", FREEZE_S));
    }
    return rc;
}

/* Whether the file's times prove that nobody has written it, which saves a second reading. */
static bool is_settled(const struct live_file *file, time_t began_s)
{
    struct stat now;
    return !file->database && fstat(file->fd, &now) == 0 && now.st_ctime == file->st->st_ctime &&
           now.st_ctime + SETTLED_S < began_s;
}

/* Brings the copy of the previous pass up to date. Its time of modification is the file's time of
 * change in that pass. */
static int update_in_store(struct copy *c, time_t began_s)
{
    const struct live_file *f = c->file;
    const struct timespec changed_at = f->st->st_ctim;
    struct stat saved;
    if (fstat(c->fd, &saved) != 0) {
        return chassis_error_code(c->err, -errno, "look at the copy of '%s'", f->path);
    }
    c->size = saved.st_size;
    bool same_time =
        saved.st_mtime == changed_at.tv_sec && saved.st_mtim.tv_nsec == changed_at.tv_nsec;
    if (same_time && c->size == f->st->st_size && is_settled(f, began_s)) {
        return 0;
    }
    int change = update_copy(c);
    if (change < 0) {
        return change;
    }
    if (change != UNCHANGED && !is_settled(f, began_s)) {
        CHASSIS_TRY(converge_copy(c));
        f->store->changed |= c->updated || same_time; /* the latter shows a write through mmap */
        if (!c->proved && f->database) {
            note_torn_copy(c, "so did the files beside it");
        }
    }
    (void)futimens(c->fd, (struct timespec[]){changed_at, changed_at});
    return 0;
}

/* Makes the entry and the first copy, or takes over the copy of the store's previous pass. */
static int begin_copy(struct dctl *d, struct archive *a, const struct live_file *file,
                      const char *copy, struct chassis_error *err)
{
    struct stat st = *file->st;
    if (file->store == NULL) {
        st.st_size = size_to_copy(file, &st);
        return archive_add_open_file(d, a, file->fd, &st, file->path, true, err);
    }
    const char *earlier =
        MACHINE_TEXT(d, "%s%s", file->store->earlier, file->path + strlen(file->store->path));
    if (lstat(earlier, &st) == 0 && S_ISREG(st.st_mode)) {
        (void)rename(earlier, copy);
    }
    archive_add_unhashed(d, a, file->st, file->path);
    return 0;
}

static int finish_copy(struct copy *c, size_t index, const char *copy, time_t began_s)
{
    bool in_store = c->file->store != NULL;
    if (!in_store && is_settled(c->file, began_s)) {
        return 0;
    }
    c->size = (off_t)archive_entry(c->archive, index)->bytes;
    c->fd = open(copy, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (c->fd < 0) {
        return chassis_error_code(c->err, -errno, "open the copy of '%s'", c->file->path);
    }
    int rc = in_store ? update_in_store(c, began_s) : prove_or_note(c);
    if (close(c->fd) != 0 && rc == 0) {
        return chassis_error_code(c->err, -errno, "copy '%s'", c->file->path);
    }
    CHASSIS_TRY(rc);
    return c->updated && !in_store ? archive_hash_entry(c->d, c->archive, index, c->err) : 0;
}

int live_file_save(struct dctl *d, struct archive *a, const struct live_file *file,
                   struct chassis_error *err)
{
    size_t index = archive_n_entries(a);
    time_t began_s = time(NULL);
    const char *copy = MACHINE_TEXT(d, "%s/%s", a->tree, file->path);
    CHASSIS_TRY(begin_copy(d, a, file, copy, err));
    int rc = finish_copy(&(struct copy){d, a, file, .err = err}, index, copy, began_s);
    if (rc != 0) {
        archive_truncate(d, a, index);
    }
    return rc;
}
