/* Client of Draft for devices without a heap: events, commands and settings over one connection.
 *
 * Guarantee: an event for which draft_publish returned DRAFT_OK is stored by Catalyst exactly once,
 * even if power or connection fail at any moment. If the memory is full, the oldest events are
 * overwritten, and Catalyst counts them as lost.
 * Threads: one at a time. Callbacks run inside draft_exchange and may publish.
 * Ownership: the setup is copied. What it points to must outlive the device.
 */
#ifndef DRAFT_DEVICE_H
#define DRAFT_DEVICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Fixed at compile time, for example with -DDRAFT_UNIT=4. */
#ifndef DRAFT_UNIT
#define DRAFT_UNIT 8 /* bytes the flash programs at once: nRF52 4, STM32L4 8, STM32H7 32 */
#endif
#ifndef DRAFT_BATCH
#define DRAFT_BATCH 1024 /* approximate bytes of events in one request */
#endif

enum draft_result {
    DRAFT_OK = 0,
    DRAFT_TOO_LARGE = -1, /* type longer than 31 bytes or data longer than 128 */
    DRAFT_MEMORY = -2,    /* the flash cannot be read or written */
    DRAFT_OFFLINE = -3,   /* no connection, no room at Catalyst, or the pause after either */
    DRAFT_DENIED = -4,    /* Catalyst does not accept this device's key or token */
    DRAFT_INVALID = -5    /* the setup is incomplete, or a type is empty or not printable ASCII */
};

/* The connection to Catalyst: POSIX sockets, lwIP, Zephyr sockets, a modem, or TLS over one of them. */
struct draft_link {
    int (*connect)(void *data); /* 0, DRAFT_DENIED or another negative number */
    int (*send)(void *data, const void *bytes,
                size_t len); /* bytes taken (1 or more) or negative */
    /* Bytes received; 0 = the other side closed; negative = nothing came within wait_ms. */
    int (*receive)(void *data, void *room, size_t size, uint32_t wait_ms);
    void (*close)(void *data);
    void *data; /* passed to the four functions */
};

/* Flash, EEPROM or a file. Both functions return 0 or a negative number. */
struct draft_memory {
    /* A write to the first byte of a sector must erase the sector first; erased bytes read as 0xFF.
     * Offsets and lengths of writes are multiples of DRAFT_UNIT. `bytes` may be unaligned.
     * No byte that reads as programmed is written again before its sector is erased. */
    int (*write)(void *data, uint32_t offset, const void *bytes, uint32_t len);
    int (*read)(void *data, uint32_t offset, void *room, uint32_t len);
    uint32_t sector, sectors; /* size of a sector (512 or more) and their number (2 or more) */
    void *data;
};

/* A command for the device, as the callback `command` receives it. */
struct draft_command {
    const char *type;
    const uint8_t *data;
    size_t len;
};

struct draft_setup {
    const struct draft_link *link;
    const struct draft_memory *memory;
    const char *host;            /* for the HTTP header "Host" */
    const char *token;           /* NULL if the link authenticates the device (TLS with its key) */
    uint32_t seed;               /* a random number, different for each device and each start */
    uint32_t silence_ms;         /* the device promises to call at least this often */
    uint64_t (*uptime_ms)(void); /* counts during sleep, too; extend a counter of 32 bits */
    /* Return 0 when the command is done, or a negative number if it can never be done. */
    int (*command)(void *data, const struct draft_command *command);
    void (*setting)(void *data, const char *key, const char *value); /* value NULL = removed */
    void *data; /* passed to the two callbacks above */
};

#include "draft_device_private.h" /* struct draft_device */

/* Reads the memory to find the events that are waiting, or formats it. */
int draft_open(struct draft_device *device, const struct draft_setup *setup);
/* `data` is JSON; a plain number such as 21.5 is JSON, too. */
int draft_publish(struct draft_device *device, const char *type, const void *data, size_t len);
int draft_publish_binary(struct draft_device *device, const char *type, const void *data,
                         size_t len);
/* The health that requests report from now on: 0 = healthy, other numbers are the device's own. */
void draft_set_trouble(struct draft_device *device, uint32_t trouble);
/* One request to Catalyst. If there is nothing to send, it waits up to wait_ms (at most 25 s) for a
 * command. Returns how many events and answers to commands still wait, or a negative draft_result.
 * After a failure it returns at once until a pause is over, which grows from 1 s to 5 min. */
int draft_exchange(struct draft_device *device, uint32_t wait_ms);
/* Unix time by Catalyst's clock, or 0 if it is not known. */
uint64_t draft_time_ms(const struct draft_device *device);

#ifdef __cplusplus
}
#endif
#endif
