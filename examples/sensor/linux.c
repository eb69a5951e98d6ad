/* Linux as a board. The environment says who it is: see docs/guide/devices.md. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "board.h"
#include "ports/draft_mbedtls.h"
#include "ports/draft_posix.h"

static const char *variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);
    return value != NULL ? value : otherwise;
}

static int entropy(void *data, unsigned char *room, size_t len)
{
    return getentropy(room, len);
}

static int add_tls(struct draft_setup *setup)
{
    static struct draft_tls tls;
    const struct draft_link *tcp = setup->link;
    const char *identity = getenv("DRAFT_IDENTITY"), *hex = variable("DRAFT_KEY", "");
    uint8_t key[32];
    if (identity == NULL || strspn(hex, "0123456789abcdef") != 2 * sizeof key) {
        fputs("sensor: set DRAFT_IDENTITY and DRAFT_KEY, or DRAFT_TOKEN, as `dctl devices add` "
              "prints them\n",
              stderr);
        return -1;
    }
    for (size_t i = 0; i < sizeof key; i++) {
        sscanf(hex + 2 * i, "%2hhx", &key[i]);
    }
    setup->link = &tls.link;
    return draft_tls_open(&tls, tcp, identity, key, entropy);
}

int board_open(struct draft_setup *setup)
{
    static struct draft_socket tcp;
    static struct draft_file file;
    const char *path = variable("DRAFT_MEMORY", "memory.bin");
    setvbuf(stdout, NULL, _IOLBF, 0);
    setup->link = &tcp.link;
    setup->memory = &file.memory;
    setup->host = variable("DRAFT_HOST", "127.0.0.1");
    setup->token = getenv("DRAFT_TOKEN");
    setup->uptime_ms = draft_posix_uptime_ms;
    draft_socket_init(&tcp, setup->host, variable("DRAFT_PORT", "2520"));
    if (setup->token == NULL && add_tls(setup) != 0) {
        return -1;
    }
    if (draft_file_open(&file, path, 16) != 0) {
        perror(path);
        return -1;
    }
    return getentropy(&setup->seed, sizeof setup->seed);
}

void board_led(bool on)
{
    printf("lamp %s\n", on ? "on" : "off");
}

double board_temperature(void)
{
    return 20 + (double)(draft_posix_uptime_ms() % 50) / 10;
}

void board_sleep(uint32_t ms)
{
    poll(NULL, 0, (int)ms);
}
