/* A device whose flash is RAM and whose link answers every request with the same bytes. */
#ifndef TESTS_DEVICE_CANNED_H
#define TESTS_DEVICE_CANNED_H

#include <string.h>

#include "draft_device.h"

static struct {
    struct draft_device device;
    uint8_t flash[2 * 512];
    const uint8_t *answer;
    size_t len, at;
    uint64_t now_ms;
    unsigned callbacks;
    bool callbacks_publish;
} canned;

static int canned_connect(void *data)
{
    return 0;
}

static int canned_send(void *data, const void *bytes, size_t len)
{
    canned.at = 0;
    return (int)len;
}

static int canned_receive(void *data, void *room, size_t size, uint32_t wait_ms)
{
    size_t n = 0;
    while (n < size && canned.at < canned.len) {
        ((uint8_t *)room)[n++] = canned.answer[canned.at++];
    }
    return (int)n;
}

static void canned_close(void *data)
{
}

static int canned_write(void *data, uint32_t offset, const void *bytes, uint32_t len)
{
    memset(canned.flash + offset, 0xff, offset % 512 == 0 ? 512 : 0);
    memcpy(canned.flash + offset, bytes, len);
    return 0;
}

static int canned_read(void *data, uint32_t offset, void *room, uint32_t len)
{
    memcpy(room, canned.flash + offset, len);
    return 0;
}

static uint64_t canned_uptime_ms(void)
{
    return canned.now_ms += 1000000; /* every pause is over */
}

static int canned_command(void *data, const struct draft_command *c)
{
    canned.callbacks++;
    return canned.callbacks_publish ? draft_publish(&canned.device, c->type, c->data, c->len) : 0;
}

static void canned_setting(void *data, const char *key, const char *value)
{
    canned_command(data, &(struct draft_command){key, (const uint8_t *)value,
                                                 value != NULL ? strlen(value) : 0});
}

static int canned_open(const void *answer, size_t len)
{
    static const struct draft_link link = {canned_connect, canned_send, canned_receive,
                                           canned_close, NULL};
    static const struct draft_memory memory = {canned_write, canned_read, 512, 2, NULL};
    static const struct draft_setup setup = {.link = &link,
                                             .memory = &memory,
                                             .host = "h",
                                             .uptime_ms = canned_uptime_ms,
                                             .command = canned_command,
                                             .setting = canned_setting};
    canned.answer = answer;
    canned.len = len;
    return draft_open(&canned.device, &setup);
}

#endif
