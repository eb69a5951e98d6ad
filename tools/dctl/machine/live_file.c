#include "live_file.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "apps/restored.h"
#include "apps/unit.h"
#include "base/assert.h"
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
    if (fstat(c->file->fd, &st) != 0 ||
        (st.st_size < c->size && ftruncate(c->fd, st.st_size) != 0)) {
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
    CHASSIS_ASSERT(writer->freezer == NULL);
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
    dctl_printf(d->err, "paused %s for %.1f s to copy a file that it was writing\n",
                writer->service, (double)ms / 1000);
}

static void note_torn_copy(const struct copy *c, const char *why)
{
    const struct live_file *f = c->file;
    archive_note(
        c->d, c->archive, f->database ? ARCHIVE_GAP : ARCHIVE_LACKS, f->writer->service,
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

int live_file_save(struct dctl *d, struct archive *a, const struct live_file *file,
                   struct chassis_error *err)
{
    size_t index = archive_n_entries(a);
    time_t began_s = time(NULL);
    CHASSIS_TRY(archive_add_open_file(d, a, file->fd, file->st, file->path, true, err));
    if (is_settled(file, began_s)) {
        return 0;
    }
    struct copy c = {d, a, file, .size = (off_t)archive_entry(a, index)->bytes, .err = err};
    c.fd = open(MACHINE_TEXT(d, "%s/%s", a->tree, file->path), O_RDWR | O_CLOEXEC);
    if (c.fd < 0) {
        return chassis_error_code(err, -errno, "open the copy of '%s'", file->path);
    }
    int rc = prove_or_note(&c);
    if (rc == 0 && c.updated) {
        rc = archive_rehash_last(d, a, c.fd, err);
    }
    if (close(c.fd) != 0 && rc == 0) {
        rc = chassis_error_code(err, -errno, "copy '%s'", file->path);
    }
    if (rc != 0) {
        archive_truncate(d, a, index);
    }
    return rc;
}
