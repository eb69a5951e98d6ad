/* Checks the hash of every file that has a row, so that damage is repaired while other members have
 * sound copies. A round works in slices, for a tenth of the time. */
#include "draco/objects/keeper.h"
#include "os/os.h"

enum { FIRST_ROUND_MS = 60000, SLICE_MS = 100, PAUSE_FACTOR = 9 };

struct slice {
    struct draco_io io;
    struct objects_file file; /* the last one that was checked */
    bool round_ended;
    uint64_t took_ns;
};

static struct {
    struct chassis_timer timer;
    uint64_t checked; /* the number of a file */
    bool stopped;
} self;

static int read_next(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct objects_file *file = data;
    struct draco_file row;
    int r = draco_read_file_from(txn, file->number + 1, &row, err);
    if (r == 0) {
        objects_file_of(&row, file);
    }
    return r;
}

/* An absent file is the keeper's matter. One that is deleted meanwhile is absent afterwards. */
static bool is_damaged(const struct slice *s)
{
    const char *root = draco_objects.root;
    return objects_file_present(root, &s->file) &&
           !objects_file_intact(root, &s->file, &s->io.abandoned) && !s->io.abandoned &&
           objects_file_present(root, &s->file);
}

static void check_some(void *op)
{
    struct slice *s = op;
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (!s->round_ended && !s->io.abandoned && s->took_ns < SLICE_MS * CHASSIS_NS_PER_MS) {
        s->round_ended =
            replica_store_read(draco_objects.replica->consensus, read_next, &s->file, NULL) != 0;
        if (!s->round_ended && is_damaged(s)) {
            objects_keeper_damaged(&s->file);
        }
        s->took_ns = chassis_os_monotonic_ns() - began_ns;
    }
}

static void go_on_after(uint64_t ns)
{
    chassis_post_after(chassis_loop(draco_objects.chassis), &self.timer, ns);
}

static void on_checked(void *op, const struct chassis_error *err)
{
    const struct slice *s = op;
    if (self.stopped || err != NULL) {
        return;
    }
    self.checked = s->round_ended ? 0 : s->file.number;
    go_on_after(s->round_ended ? draco_objects.scrub_ms * CHASSIS_NS_PER_MS
                               : s->took_ns * PAUSE_FACTOR);
}

static void await_first_round(void)
{
    uint64_t ms = draco_objects.scrub_ms < FIRST_ROUND_MS ? draco_objects.scrub_ms : FIRST_ROUND_MS;
    go_on_after(ms * CHASSIS_NS_PER_MS);
}

static void on_timer(struct chassis_timer *timer)
{
    if (draco_objects.replica->consensus == NULL || !objects_are_replicated(NULL)) {
        await_first_round();
        return;
    }
    struct slice *s = draco_io_new(sizeof *s, on_checked, NULL);
    s->file.number = self.checked;
    draco_io_start_work(&s->io, check_some, draco_io_finish);
}

/* The first round comes soon, or an instance that restarts often would never have one. */
void objects_scrub_start(void)
{
    self.timer.run = on_timer;
    await_first_round();
}

void objects_scrub_stop(void)
{
    self.stopped = true;
    chassis_cancel(chassis_loop(draco_objects.chassis), &self.timer);
}
