/* Room on the disk of the objects, and the check of that disk. */
#include <stdatomic.h>
#include <sys/statvfs.h>

#include <chassis/metrics.h>

#include "draco/objects/keeper.h"
#include "runtime/runtime.h"

enum {
    RESERVE_BYTES_MAX = 512 << 20,
    OUTPUT_RESERVE_BYTES_MAX = 1 << 30,
    FULL_BYTES = 1 << 20, /* uploads that do not fit are refused, so the last bytes stay free */
    PROBE_MS = 1000,
    OBJECT_INODES = 4, /* a file and its folders */
    SILENT_MS = 10000, /* a probe may have to wait behind uploads */
    STALLS = 5,        /* times service.stall_timeout: an upload syncs more than the journal does */
};

struct space {
    bool known;
    uint64_t free_bytes;
    uint64_t for_outputs, for_inputs; /* what each must leave free */
};

static uint64_t reserve_of(uint64_t configured, uint64_t tenth, uint64_t most)
{
    return configured != 0 ? configured : tenth < most ? tenth : most;
}

/* The journal may be on the same disk, and must not find it full. Nor must outputs, or the jobs
 * whose inputs have filled it could not end. */
static struct space measure(const char *root)
{
    struct statvfs fs;
    if (statvfs(root, &fs) != 0 || fs.f_blocks == 0) {
        return (struct space){0}; /* a write will tell */
    }
    uint64_t tenth = (uint64_t)fs.f_blocks * fs.f_frsize / 10;
    uint64_t reserve = reserve_of(draco_objects.reserve_bytes, tenth, RESERVE_BYTES_MAX);
    bool inodes = fs.f_files == 0 || fs.f_favail >= OBJECT_INODES; /* 0: it does not count them */
    return (struct space){
        true, inodes ? (uint64_t)fs.f_bavail * fs.f_frsize : 0, reserve,
        reserve + reserve_of(draco_objects.output_reserve_bytes, tenth, OUTPUT_RESERVE_BYTES_MAX)};
}

int objects_check_space(const char *root, bool output, uint64_t bytes)
{
    struct space s = measure(root);
    uint64_t reserve = output ? s.for_outputs : s.for_inputs;
    return s.known && (s.free_bytes < reserve || s.free_bytes - reserve < bytes) ? -ENOSPC : 0;
}

/* ---- the check; a disk may hang, so it is not asked on the loop ---- */

struct probe {
    struct draco_io io;
    struct space space;
};

static struct {
    struct chassis_timer timer;
    struct space space;
    uint64_t asked_ns; /* 0: no probe is under way */
    bool stopped;
    atomic_uint writes_begun, writes_ended;
    unsigned ended_seen;
    uint64_t progress_ns; /* when last no write was under way, or one had ended */
} watch;

static uint64_t now_ns(void)
{
    return chassis_now_ns(chassis_loop(draco_objects.chassis));
}

static void probe(void *op)
{
    ((struct probe *)op)->space = measure(draco_objects.root);
}

static void on_probed(void *op, const struct chassis_error *err)
{
    if (watch.stopped || err != NULL) {
        return;
    }
    watch.space = ((struct probe *)op)->space;
    watch.asked_ns = 0;
    if (watch.space.known) {
        chassis_gauge_set(chassis_gauge("draco_objects_free_bytes",
                                        "Free space on the disk of the objects.", NULL, 0),
                          (int64_t)watch.space.free_bytes);
        chassis_gauge_set(chassis_gauge("draco_objects_reserve_bytes",
                                        "Free space below which inputs are refused.", NULL, 0),
                          (int64_t)watch.space.for_inputs);
    }
    chassis_post_after(chassis_loop(draco_objects.chassis), &watch.timer,
                       PROBE_MS * CHASSIS_NS_PER_MS);
}

static void on_timer(struct chassis_timer *timer)
{
    watch.asked_ns = now_ns();
    draco_io_start_work(draco_io_new(sizeof(struct probe), on_probed, NULL), probe,
                        draco_io_finish);
}

void objects_write_begin(void)
{
    atomic_fetch_add(&watch.writes_begun, 1);
}

void objects_write_end(void)
{
    atomic_fetch_add(&watch.writes_ended, 1);
}

/* The probe does not show this: a local file system tells its free space from memory. */
static bool writes_hang(void)
{
    unsigned ended = atomic_load(&watch.writes_ended);
    if (ended != watch.ended_seen || ended == atomic_load(&watch.writes_begun)) {
        watch.ended_seen = ended;
        watch.progress_ns = now_ns();
    }
    uint64_t limit_ms = STALLS * chassis_runtime_settings(draco_objects.chassis)->stall_ms;
    return now_ns() - watch.progress_ns > limit_ms * CHASSIS_NS_PER_MS;
}

/* Callers should still come: agents take work here, and Delete makes room. */
static enum chassis_check_state check(void *unused, struct chassis_buf *ret_why)
{
    const struct space *s = &watch.space;
    if (writes_hang() ||
        (watch.asked_ns != 0 && now_ns() - watch.asked_ns > SILENT_MS * CHASSIS_NS_PER_MS)) {
        chassis_buf_append_str(ret_why, "the disk of the objects does not answer");
    } else if (s->known && s->free_bytes <= s->for_inputs + FULL_BYTES) {
        chassis_buf_printf(ret_why, "the disk of the objects has no room for %s: delete executions",
                           s->free_bytes <= s->for_outputs + FULL_BYTES ? "inputs and outputs"
                                                                        : "inputs");
    } else {
        objects_keeper_problem(ret_why);
    }
    return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

void objects_space_start(void)
{
    watch.timer.run = on_timer;
    watch.progress_ns = now_ns();
    chassis_with_check(draco_objects.chassis, "objects", check, NULL);
    chassis_post_after(chassis_loop(draco_objects.chassis), &watch.timer, 0);
}

void objects_space_stop(void)
{
    watch.stopped = true;
    chassis_cancel(chassis_loop(draco_objects.chassis), &watch.timer);
}
