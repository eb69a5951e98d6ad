/* Devices: their events, commands, settings and health. draft/device/v1/device.proto is the contract.
 *
 * Invariants:
 *  - An event is stored once, however often it is sent.
 *  - An exchange is done when its events and answers are durable.
 *  - A name never gets the same generation twice.
 * Threads: the loop. Ownership: an exchange is the caller's memory until its `done`.
 */
#ifndef CAT_DEVICES_DEVICES_H
#define CAT_DEVICES_DEVICES_H

#include "catalyst/devices/keys.h"
#include "catalyst/groups/groups.h"

enum {                           /* the sizes are those of device.options */
       CAT_DEVICE_WORD_MAX = 31, /* bytes of a type, or of the key of a setting */
       CAT_DEVICE_VALUE_MAX = 63,
       CAT_DEVICE_EVENT_MAX = 128,
       CAT_DEVICE_COMMAND_MAX = 64,
       CAT_DEVICE_COMMANDS = 4,  /* of one exchange */
       CAT_DEVICE_SETTINGS = 32, /* of one device */
       CAT_DEVICE_WAIT_MAX_MS = 25000,
       CAT_DEVICES_MAX = 10000,
};

struct cat_devices;
struct cat_devices_options {
    struct cat_broker *broker;
    struct cat_groups *groups;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    /* Appends the stored form of a consumer group's filter for one subject. */
    void (*subject_filter)(const char *subject, struct chassis_buf *out);
    bool (*has_rules)(void *data);        /* whether access rules are enforced; may be NULL */
    bool (*has_strict_rules)(void *data); /* whether strict ones are; may be NULL */
    void *rules_data;
};
int cat_devices_open(const struct cat_devices_options *options, struct cat_devices **ret_devices,
                     struct chassis_error *err);
/* After the last exchange, and before the consumer groups close. */
void cat_devices_close(struct cat_devices *all, void (*closed)(void *data), void *data);

/* ---- for operators ---- */

struct cat_device_info {
    struct cat_identity identity;
    char class_name[CAT_DEVICE_NAME_MAX + 1];
    uint64_t seen_ms, stored, lost;
    uint32_t trouble, commands;
    bool silent;
};
/* A device that exists gets the next generation. `done` runs when it is durable, or at once. */
void cat_device_add(struct cat_devices *all, const char *name, const char *class_name,
                    cat_done_cb done, void *data);
void cat_device_remove(struct cat_devices *all, const char *name, cat_done_cb done, void *data);
/* The first device whose name is `from` or follows it. */
bool cat_device_first(struct cat_devices *all, const char *from, struct cat_device_info *ret_info);

/* ---- records of Blueprint ---- */

/* Records not put between begin and end are deleted. Devices see the changes only at the end. */
void cat_settings_begin(struct cat_devices *all);
/* `value` NULL deletes the record. */
void cat_settings_put(struct cat_devices *all, const char *record, const char *value);
void cat_settings_end(struct cat_devices *all);

/* ---- the exchange ---- */

struct cat_device_event {
    uint64_t sequence, time_ms, uptime_ms;
    uint32_t boot;
    struct chassis_view type, data;
    bool binary;
};
struct cat_device_answer {
    uint64_t sequence;
    int32_t result;
};
struct cat_device_command {
    uint64_t sequence;
    uint32_t fingerprint, len;
    char type[CAT_DEVICE_WORD_MAX + 1];
    uint8_t data[CAT_DEVICE_COMMAND_MAX];
};
struct cat_device_setting {
    char *key, *value; /* value NULL = removed */
};
struct cat_device_reply { /* borrowed during `done` */
    uint64_t time_ms, stored, settings_revision;
    size_t n_commands, n_settings;
    struct cat_device_command *commands[CAT_DEVICE_COMMANDS];
    struct cat_device_setting settings[2 * CAT_DEVICE_SETTINGS];
};

struct cat_exchange {
    struct cat_identity identity; /* authenticated by the caller */
    uint64_t store, oldest, uptime_ms, settings_revision;
    uint32_t boot, silence_ms, wait_ms, commands_max, trouble;
    size_t n_answers, n_events;
    struct cat_device_answer answers[CAT_DEVICE_COMMANDS];
    uint32_t fingerprints[CAT_DEVICE_COMMANDS]; /* of the last executed commands; 0 = none */
    struct cat_device_event *events;
    /* Runs once, with a reply or an error. */
    void (*done)(struct cat_exchange *x, const struct cat_device_reply *reply,
                 const struct chassis_error *err);
    /* Private; zero at first. */
    struct cat_device *device;
    struct chassis_list link;
    struct chassis_timer timer;
    uint64_t came_ms; /* Unix time; 0 = not known */
    enum { CAT_EXCHANGE_NEW, CAT_EXCHANGE_REPORTED, CAT_EXCHANGE_PUBLISHED } stage;
};
/* `done` may run at once. */
void cat_exchange_start(struct cat_devices *all, struct cat_exchange *x);
/* `done` runs at once with this error. A publish that has started is not cancelled. */
void cat_exchange_fail(struct cat_exchange *x, int code, const char *text);

#endif
