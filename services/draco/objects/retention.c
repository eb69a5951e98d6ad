/* The leader deletes the objects of removed executions in a store, a batch at a time:
 *
 *     read what is due → delete → propose the outcomes → the next batch
 *
 * Deleting twice does no harm, so a change of the leader needs no care.
 */
#include <chassis/metrics.h>

#include "base/view.h"
#include "draco/objects/storage.h"
#include "os/os.h"

struct item {
    struct batch *batch;
    struct draco_removal_outcome *outcome;
};

struct batch {
    struct draco_io io;
    const struct objects_store *store;
    objects_done_fn done;
    void *data;
    uint64_t began_ms;
    size_t n, n_open, n_deleted;
    struct chassis_error failure; /* the last one, also of earlier batches */
    struct draco_due_removal due[DRACO_REMOVALS_MAX];
    struct draco_removal_outcome outcomes[DRACO_REMOVALS_MAX];
    struct item items[DRACO_REMOVALS_MAX];
    struct chassis_work work;
    struct chassis_proposal proposal;
};

static void on_noted(struct chassis_proposal *p)
{
    struct batch *b = chassis_container_of(p, struct batch, proposal);
    chassis_buf_fini(&p->result);
    if (p->status != 0) {
        b->n_deleted = 0; /* the next round finds them again */
    }
    draco_io_finish(b);
}

static void note(void *op)
{
    struct batch *b = op;
    if (b->io.abandoned) {
        draco_io_finish(b);
        return;
    }
    for (size_t i = 0; i < b->n; i++) {
        b->n_deleted += !b->outcomes[i].failed;
    }
    replica_propose(chassis_consensus(draco_objects.chassis), &b->proposal, &draco_removed_layout,
                    &(struct draco_removed){{b->outcomes, b->n}, b->began_ms},
                    chassis_loop(draco_objects.chassis), on_noted);
}

static const char *id_of(struct batch *b, size_t i)
{
    return chassis_arena_text(&b->io.arena, b->due[i].removal.execution_id);
}

static void fail(struct item *item, const struct chassis_error *err)
{
    struct batch *b = item->batch;
    item->outcome->failed = true;
    chassis_error_set(&b->failure, err->code, "execution '%s': %s",
                      id_of(b, (size_t)(item - b->items)), err->text);
}

static void remove_folders(void *op)
{
    struct batch *b = op;
    struct chassis_error err;
    for (size_t i = 0; i < b->n && !b->io.abandoned; i++) {
        if (objects_directory_remove(b->store, id_of(b, i), &err) != 0) {
            fail(&b->items[i], &err);
        }
    }
}

static void on_removed_remote(void *data, const struct chassis_error *err)
{
    struct item *item = data;
    if (err != NULL) {
        fail(item, err);
    }
    if (--item->batch->n_open == 0) {
        note(item->batch);
    }
}

static void remove_remote(struct batch *b, size_t i)
{
    const struct draco_definition *d = &b->due[i].definition;
    const struct draco_object *inputs = d->inputs.items, *outputs = d->outputs.items;
    size_t n = d->inputs.n + d->outputs.n;
    struct objects_doomed doomed = {id_of(b, i),
                                    chassis_arena_alloc(&b->io.arena, n * sizeof(char *)),
                                    d->inputs.n, d->outputs.n, b->due[i].removal.attempt};
    for (size_t k = 0; k < n; k++) {
        doomed.names[k] = chassis_arena_text(
            &b->io.arena, k < d->inputs.n ? inputs[k].name : outputs[k - d->inputs.n].name);
    }
    objects_remove_remote(b->store, &doomed, on_removed_remote, &b->items[i]);
}

static int read_due(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct batch *b = data;
    struct draco_totals totals;
    struct chassis_error why; /* it is also set while there are no totals */
    int r = draco_read_totals(txn, &totals, &why);
    if (r != 0) {
        return chassis_error_set(err, r, "%s", why.text);
    }
    uint64_t clock_ms =
        (uint64_t)chassis_consensus_time_ns(chassis_consensus(draco_objects.chassis)) /
        CHASSIS_NS_PER_MS;
    b->began_ms = clock_ms > totals.time_ms ? clock_ms : totals.time_ms;
    return draco_read_due_removals(txn, chassis_view_str(b->store->name), b->began_ms, &b->io.arena,
                                   b->due, &b->n, err);
}

static void start(void *op)
{
    struct batch *b = op;
    if (replica_store_read(chassis_consensus(draco_objects.chassis), read_due, b, &b->io.error) !=
            0 ||
        b->n == 0) {
        draco_io_finish(b);
        return;
    }
    for (size_t i = 0; i < b->n; i++) {
        b->outcomes[i].row = b->due[i].row;
        b->items[i] = (struct item){b, &b->outcomes[i]};
    }
    if (b->store->keep) {
        note(b);
    } else if (objects_store_is_remote(b->store)) {
        b->n_open = b->n;
        for (size_t i = 0; i < b->n; i++) {
            remove_remote(b, i);
        }
    } else {
        b->work = (struct chassis_work){remove_folders, note, .data = b};
        chassis_work_post(&b->work, b->store->threads, chassis_loop(draco_objects.chassis));
    }
}

static void on_batch(void *op, const struct chassis_error *err);

static void begin(const struct objects_store *store, objects_done_fn done, void *data,
                  const struct chassis_error *failure)
{
    struct batch *b = draco_io_new(sizeof *b, on_batch, NULL);
    b->store = store;
    b->done = done;
    b->data = data;
    b->failure = *failure;
    draco_io_start(&b->io, start);
}

static void on_batch(void *op, const struct chassis_error *err)
{
    struct batch *b = op;
    if (err != NULL) {
        b->done(b->data, err);
        return;
    }
    chassis_counter_add(chassis_counter("draco_store_removals_total",
                                        "Times that the objects of an execution were deleted.",
                                        &(struct chassis_label){"store", b->store->name}, 1),
                        b->store->keep ? 0 : b->n_deleted);
    if (b->n == DRACO_REMOVALS_MAX && b->n_deleted != 0 && draco_objects.replica->leader) {
        begin(b->store, b->done, b->data, &b->failure);
    } else {
        b->done(b->data, b->failure.code != 0 ? &b->failure : NULL);
    }
}

void objects_retention_run(const struct objects_store *store, objects_done_fn done, void *data)
{
    begin(store, done, data, &(struct chassis_error){0});
}
