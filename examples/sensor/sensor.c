/* A thermometer with a lamp: measures every `interval` seconds, with or without a connection. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "board.h"
#include "draft_device.h"

static struct draft_device device;
static uint32_t interval_ms = 10000;

/* dctl kv set device/sensor-7/interval 60 */
static void setting(void *data, const char *key, const char *value)
{
    (void)data;
    if (strcmp(key, "interval") == 0) {
        long seconds = value != NULL ? strtol(value, NULL, 10) : 0;
        interval_ms = seconds > 0 && seconds <= 86400 ? (uint32_t)seconds * 1000 : 10000;
    }
}

/* dctl events produce --stream commands --type lamp --subject sensor-7 1 */
static int command(void *data, const struct draft_command *c)
{
    (void)data;
    if (strcmp(c->type, "lamp") != 0 || c->len == 0) {
        return -10; /* unknown: Catalyst makes it a dead letter */
    }
    board_led(c->data[0] == '1');
    return 0;
}

int main(void)
{
    struct draft_setup setup = {
        .silence_ms = 60000,
        .command = command,
        .setting = setting,
    };
    if (board_open(&setup) != 0 || draft_open(&device, &setup) != DRAFT_OK) {
        puts("sensor: the board or its memory cannot be opened");
        return 1;
    }
    for (uint64_t measured_ms = setup.uptime_ms() - interval_ms;;) {
        uint64_t now_ms = setup.uptime_ms();
        if (now_ms - measured_ms >= interval_ms) {
            char text[16];
            int len = snprintf(text, sizeof text, "%.1f", board_temperature());
            int result = draft_publish(&device, "temperature", text, (size_t)len);
            draft_set_trouble(&device, (uint32_t)-result);
            measured_ms = now_ms;
        }
        int result = draft_exchange(&device, (uint32_t)(measured_ms + interval_ms - now_ms));
        if (result == DRAFT_DENIED) {
            puts("sensor: Catalyst refuses this key: see dctl devices add");
        } else if (result < 0) {
            board_sleep(100); /* offline: continue measuring */
        }
    }
}
