/* What the files of this folder share.
 *
 * Code that changes a device wakes it. Its exchanges continue at the end of the loop iteration.
 * A device is held while a write for it is pending. Its exchanges wait meanwhile.
 * Devices are freed only at the close: a removed one keeps its generation and its marks. */
#ifndef CAT_DEVICES_INTERNAL_H
#define CAT_DEVICES_INTERNAL_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/metrics.h>

#include "base/assert.h"
#include "catalyst/devices/devices.h"
#include "catalyst/devices/mark.h"

enum { CAT_DEVICE_MARKS = 4 };

/* The key is the device's name. Class, marks and keys are set only to encode or decode the row. */
#define CAT_DEVICE_ROW(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(generation, U32, 1, 0)                                                                   \
    FIELD(removed, BOOL, 1, 0)                                                                     \
    FIELD(class_name, TEXT, 1, CAT_DEVICE_NAME_MAX)                                                \
    LIST(marks, cat_device_mark, 1, CAT_DEVICE_MARKS)                                              \
    FIELD(keys, BYTES, 1, 0)                                                                       \
    FIELD(command_stream, U32, 1, 0) /* number of the last stream "commands" it knew */            \
    FIELD(stored, U64, 1, 0)                                                                       \
    FIELD(lost, U64, 1, 0)                                                                         \
    FIELD(seen_ms, U64, 1, 0)                                                                      \
    FIELD(silence_ms, U32, 1, 0)                                                                   \
    FIELD(silent, BOOL, 1, 0)                                                                      \
    FIELD(trouble, U32, 1, 0)
RECORD_DEFINE(cat_device_row, 0, "the row of a device", CAT_DEVICE_ROW);

struct cat_device {
    struct cat_devices *all;
    char name[CAT_DEVICE_NAME_MAX + 1], class_name[CAT_DEVICE_NAME_MAX + 1];
    struct cat_device_row row;
    struct cat_device_mark marks[CAT_DEVICE_MARKS]; /* the one used last is first */
    size_t n_marks;
    struct chassis_buf keys; /* of the settings it was sent, each with a NUL */
    bool dirty;              /* the row has changed */
    bool must_save;          /* the change cannot be recovered from stored events */
    bool check_group;
    bool answers_unsaved;
    struct cat_publish *publishing; /* its events that are under way, or NULL */
    uint32_t holds;
    uint64_t heard_ns, warn_again_ns; /* monotonic */
    struct chassis_list woken, exchanges, commands;
    struct cat_member *member;
    cat_done_cb done; /* of a pending add or remove */
    void *done_data;
};

struct cat_devices {
    struct cat_devices_options options;
    struct cat_device **sorted; /* by name */
    size_t n;
    struct chassis_list woken;
    struct chassis_task task;
    struct chassis_timer timer;
    uint32_t ticks, holds;
    uint32_t scans;                /* streams that are still read after the start */
    int64_t newest_ns;             /* wall time of the newest event */
    struct cat_setting **settings; /* by name of the record */
    size_t n_settings;
    int lost; /* not 0: the outcome of a write is unknown, so nothing is confirmed any more */
    bool settings_known, settings_changed;
    struct {
        struct chassis_gauge *healthy, *trouble, *silent, *unseen, *waiting;
        struct chassis_counter *stored, *repeated, *lost, *done, *refused;
    } metrics;
    void (*closed)(void *data); /* not NULL = closing */
    void *closed_data;
};

/* controller.c */
struct cat_device *cat_device_find(struct cat_devices *all,
                                   const char *name); /* removed ones too */
struct cat_device *cat_device_new(struct cat_devices *all, struct chassis_view name);
void cat_device_wake(struct cat_device *d);
void cat_devices_wake(struct cat_devices *all);
/* `d` may be NULL: only the close waits then. */
void cat_devices_hold(struct cat_devices *all, struct cat_device *d);
void cat_devices_release(struct cat_devices *all, struct cat_device *d);
/* Logs at most one warning a minute for each device. */
void cat_device_warn(struct cat_device *d, const char *what, const char *why);

/* save.c */
/* Reads the rows, and begins to raise the marks from the events stored since. */
int cat_devices_load(struct cat_devices *all, struct chassis_error *err);
/* Raises the marks from a stream that opens later. */
void cat_devices_scan(void *devices, struct chassis_view stream);
/* Holds the device until its row is durable. */
int cat_device_save(struct cat_device *d, struct chassis_error *err);
/* On a nearly full disk too: for changes that revoke a key. */
int cat_device_save_urgent(struct cat_device *d, struct chassis_error *err);
/* Saves all dirty rows, then the position in each stream that those rows cover. */
void cat_devices_checkpoint(void *devices);

/* events.c */
struct cat_device_mark *cat_device_mark(struct cat_device *d, uint64_t store); /* or NULL */
void cat_device_publish(struct cat_device *d, const struct cat_exchange *x);
/* Adds the events that d->publishing has stored so far to a copy of the marks. Returns their
 * count. */
uint64_t cat_device_stored_so_far(const struct cat_device *d, struct cat_device_mark *marks);
/* Counts a stored event, if it is a device's. */
void cat_devices_recover(struct cat_devices *all, const struct cat_log_event *stored);
/* Publishes draft.device.WHAT with the data {"WHAT": value}. */
void cat_device_announce(struct cat_device *d, const char *what, uint64_t value);
void cat_device_lose(struct cat_device *d, uint64_t n);

/* exchange.c */
void cat_exchanges_advance(struct cat_device *d);
/* Ends the exchanges whose key is no longer valid. */
void cat_exchanges_revoke(struct cat_device *d);

/* commands.c */
/* Call before adding a device. Fails if a different consumer group has its name. */
int cat_commands_admit(struct cat_devices *all, const char *name, uint32_t *ret_stream,
                       struct chassis_error *err);
/* Creates, joins or deletes its consumer group, as needed. */
void cat_commands_reconcile(struct cat_device *d);
/* Drops expired, removed and oversized commands. Extends the ack wait of the others. */
void cat_commands_renew(struct cat_device *d);
void cat_commands_answer(struct cat_device *d, const struct cat_exchange *x);
/* Acknowledges the commands that the device has already executed. May hold the device. */
void cat_commands_skip_done(struct cat_device *d, const struct cat_exchange *x);
void cat_commands_fill(struct cat_device *d, uint32_t max, struct cat_device_reply *reply);
uint32_t cat_commands_count(const struct cat_device *d);
void cat_commands_leave(struct cat_device *d);

/* settings.c. May hold the device: the reply must wait then. */
void cat_settings_fill(struct cat_device *d, uint64_t revision, struct cat_device_reply *reply);

#endif
