/* Marks become durable without a write for each request.
 *
 * A checkpoint writes the changed rows of devices. Behind them it writes the end of each stream.
 * After a start the streams are read from there, and their events raise the marks.
 * A checkpoint is also made before events are removed, so those events are always there.
 */
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/codec.h"
#include "catalyst/devices/internal.h"

static struct cat_catalog *catalog_of(const struct cat_devices *all)
{
    return cat_broker_catalog(all->options.broker);
}

struct writing {
    struct cat_commit commit;
    struct cat_devices *all;
    struct cat_device *device; /* may be NULL */
};

static void on_written(struct cat_commit *commit)
{
    struct writing *w = chassis_container_of(commit, struct writing, commit);
    w->all->lost = commit->status != 0 ? commit->status : w->all->lost;
    cat_devices_release(w->all, w->device);
    free(w);
}

static void ignore_outcome(void *data, int status, const struct chassis_error *err)
{
}

/* Answers who has changed the device. It still counts as being changed. */
static void on_blocked(struct cat_commit *commit, const struct chassis_error *err)
{
    struct cat_device *d = chassis_container_of(commit, struct writing, commit)->device;
    if (d != NULL && d->done != NULL) {
        cat_done_cb done = d->done;
        d->done = ignore_outcome;
        done(d->done_data, err->code, err);
    }
}

static int write_row(struct cat_devices *all, struct cat_device *d, struct cat_change change,
                     struct chassis_error *err)
{
    struct writing *w = chassis_base_zalloc(sizeof *w);
    *w = (struct writing){
        .commit = {.done = on_written, .blocked = on_blocked}, .all = all, .device = d};
    int rc = cat_catalog_commit(catalog_of(all), &change, 1, &w->commit, err);
    if (rc != 0) {
        free(w);
        return rc;
    }
    cat_devices_hold(all, d);
    return 0;
}

int cat_device_save(struct cat_device *d, struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    struct cat_device_row row = d->row;
    struct cat_device_mark marks[CAT_DEVICE_MARKS];
    memcpy(marks, d->marks, sizeof marks);
    row.stored += cat_device_stored_so_far(d, marks); /* one stream may be ahead of another */
    row.class_name = chassis_view_str(d->class_name);
    row.marks = (struct record_list){marks, d->n_marks};
    row.keys = chassis_buf_view(&d->keys);
    cat_row_encode(&cat_device_row_layout, &row, &bytes);
    int rc = write_row(
        d->all, d,
        (struct cat_change){CAT_ROW_DEVICE, chassis_view_str(d->name), chassis_buf_view(&bytes)},
        err);
    chassis_buf_fini(&bytes);
    if (rc == 0) {
        d->dirty = d->must_save = false;
    }
    return rc;
}

int cat_device_save_urgent(struct cat_device *d, struct chassis_error *err)
{
    cat_catalog_set_urgent(catalog_of(d->all), true);
    int rc = cat_device_save(d, err);
    cat_catalog_set_urgent(catalog_of(d->all), false);
    return rc;
}

/* Where the stream ended at the last checkpoint. Also notes the time of its newest event. */
static uint64_t visit(struct cat_devices *all, const struct cat_stream_info *stream)
{
    uint64_t end = 0; /* without a valid row the whole stream is read */
    if (stream->log.last_time_ns > all->newest_ns) {
        all->newest_ns = stream->log.last_time_ns;
    }
    cat_catalog_number(catalog_of(all), CAT_ROW_DEVICE_CHECKPOINT, stream->number, &end, NULL);
    return end;
}

static int write_end(void *data, const struct cat_stream_info *stream)
{
    struct cat_number_key key = cat_number_key(stream->number);
    struct cat_number_row row = cat_number_row(stream->log.readable);
    struct cat_change change = {CAT_ROW_DEVICE_CHECKPOINT, chassis_view(&key, sizeof key),
                                chassis_view(&row, sizeof row)};
    return visit(data, stream) != stream->log.readable ? write_row(data, NULL, change, NULL) : 0;
}

void cat_devices_checkpoint(void *devices)
{
    struct cat_devices *all = devices;
    for (size_t i = 0; i < all->n; i++) {
        struct cat_device *d = all->sorted[i];
        if ((d->dirty || d->publishing != NULL) && cat_device_save(d, NULL) != 0) {
            return; /* the last checkpoint stays valid */
        }
    }
    if (all->n != 0 && all->scans == 0) {
        cat_stream_list(all->options.broker, chassis_view(NULL, 0), chassis_view(NULL, 0),
                        write_end, all);
    }
}

/* ---- after a start ---- */

struct scan {
    struct cat_fetch fetch;
    struct cat_devices *all;
    char stream[CAT_NAME_MAX + 1];
};

static void end_scan(struct cat_devices *all)
{
    if (--all->scans == 0) {
        cat_devices_checkpoint(all); /* a stream that was not synced may end earlier now */
        cat_devices_wake(all);
    }
}

static void on_event(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    cat_devices_recover(chassis_container_of(fetch, struct scan, fetch)->all, stored);
}

static void on_scanned(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    struct scan *scan = chassis_container_of(fetch, struct scan, fetch);
    if (status != 0) {
        chassis_log_warn(scan->all->options.log,
                         "a stream cannot be read: devices may send its last events again",
                         chassis_f_str("stream", scan->stream), chassis_f_err(err));
    }
    end_scan(scan->all);
    cat_devices_release(scan->all, NULL);
    free(scan);
}

static int begin_scan(void *data, const struct cat_stream_info *stream)
{
    struct cat_devices *all = data;
    uint64_t end = visit(all, stream);
    if (end < stream->log.readable) {
        uint64_t n = stream->log.readable - end;
        struct scan *scan = chassis_base_zalloc(sizeof *scan);
        scan->all = all;
        snprintf(scan->stream, sizeof scan->stream, "%.*s", CHASSIS_VIEW_ARG(stream->config.name));
        scan->fetch = (struct cat_fetch){.stream = chassis_view_str(scan->stream),
                                         .from = end + 1,
                                         .events_max = n < UINT32_MAX ? (uint32_t)n : UINT32_MAX,
                                         .past_retention = true,
                                         .event = on_event,
                                         .done = on_scanned};
        all->scans++;
        cat_devices_hold(all, NULL);
        cat_fetch(all->options.broker, &scan->fetch);
    }
    return 0;
}

void cat_devices_scan(void *devices, struct chassis_view stream)
{
    struct cat_devices *all = devices;
    struct cat_stream_info info;
    if (all->n != 0 && cat_stream_get(all->options.broker, stream, &info, NULL) == 0) {
        all->scans++;
        begin_scan(all, &info);
        end_scan(all);
    }
}

struct loading {
    struct cat_devices *all;
    struct chassis_error *err;
    int rc;
};

static int load_device(void *data, struct chassis_view name, struct chassis_view bytes)
{
    struct loading *l = data;
    _Alignas(16) struct cat_device_mark marks[CAT_DEVICE_MARKS] = {0};
    struct cat_device *d = cat_device_new(l->all, name);
    l->rc = cat_row_decode(&cat_device_row_layout, bytes, marks, sizeof marks, &d->row, l->err);
    if (l->rc != 0) {
        chassis_error_wrap(l->err, "device '%s'", d->name);
        return l->rc;
    }
    snprintf(d->class_name, sizeof d->class_name, "%.*s", CHASSIS_VIEW_ARG(d->row.class_name));
    for (const struct cat_device_mark *m = d->row.marks.items; d->n_marks < d->row.marks.n; m++) {
        d->marks[d->n_marks++] = *m;
    }
    chassis_buf_append_view(&d->keys, d->row.keys);
    return 0;
}

int cat_devices_load(struct cat_devices *all, struct chassis_error *err)
{
    struct loading l = {all, err, 0};
    cat_catalog_each(catalog_of(all), CAT_ROW_DEVICE, load_device, &l);
    if (l.rc == 0 && all->n != 0) {
        all->scans = 1;
        cat_stream_list(all->options.broker, chassis_view(NULL, 0), chassis_view(NULL, 0),
                        begin_scan, all);
        end_scan(all);
    }
    return l.rc;
}
