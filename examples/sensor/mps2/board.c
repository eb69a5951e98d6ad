/* QEMU's board mps2-an385, a Cortex-M3. Flash and entropy are files of the host, by semihosting.
 * The second serial line leads to modem.py, which describes its frames. */
#include "board.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "identity.h" /* dctl devices add NAME --output c */
#include "ports/draft_mbedtls.h"

enum { SECTOR = 4096, SECTORS = 16 };
enum { HANG_UP = 0, FRAME_MAX = 254, DIAL = 255, MODEM_MS = 10000 };
enum {
    TX_FULL = 1,
    RX_FULL = 2,
    TX_RX_AND_INTERRUPT = 11,
    UART_IRQ = 2,
    CYCLES_PER_MS = 25000,
    TICK_MS = 10
};

static volatile struct {
    uint32_t data, state, control, interrupt, divider;
} *const uart = (void *)0x40005000;
static volatile struct {
    uint32_t control, reload;
} *const systick = (void *)0xe000e010;
static volatile uint32_t *const interrupt_enable = (void *)0xe000e100;

static volatile uint32_t ticks;
static int flash, noise;
static int frame_left;

static void on_tick(void)
{
    ticks++;
}

static void on_byte(void)
{
    uart->interrupt = RX_FULL; /* it only ends a wfi */
}

void _start(void);
__attribute__((section(".vectors"), used)) static void (*const vectors[])(void) = {
    (void (*)(void))0x20400000, _start, [15] = on_tick, [16 + UART_IRQ] = on_byte};

static uint64_t uptime_ms(void)
{
    static uint64_t all; /* `ticks` wraps after 497 days */
    all += ticks - (uint32_t)all;
    return all * TICK_MS;
}

static void put_byte(uint8_t byte)
{
    while (uart->state & TX_FULL) {
    }
    uart->data = byte;
}

static int get_byte(uint32_t wait_ms)
{
    for (uint64_t end_ms = uptime_ms() + wait_ms; !(uart->state & RX_FULL);) {
        if (uptime_ms() >= end_ms) {
            return -1;
        }
        __asm__("wfi");
    }
    return (int)uart->data;
}

static int modem_connect(void *data)
{
    put_byte(DIAL);
    for (int c; (c = get_byte(MODEM_MS)) >= 0;) { /* drops what is left of the last connection */
        if (frame_left == 0 && c == DIAL) {
            return 0;
        }
        frame_left = frame_left == 0 ? c : frame_left - 1;
    }
    return DRAFT_OFFLINE;
}

static int modem_send(void *data, const void *bytes, size_t len)
{
    uint8_t n = len < FRAME_MAX ? (uint8_t)len : FRAME_MAX;
    put_byte(n);
    for (uint8_t i = 0; i < n; i++) {
        put_byte(((const uint8_t *)bytes)[i]);
    }
    return n;
}

static int modem_receive(void *data, void *room, size_t size, uint32_t wait_ms)
{
    int c = get_byte(wait_ms);
    if (frame_left == 0 && (c == HANG_UP || c == DIAL)) {
        return 0;
    }
    if (frame_left == 0 && c > 0) {
        frame_left = c;
        c = get_byte(MODEM_MS);
    }
    if (c < 0) {
        return -1;
    }
    frame_left--;
    *(uint8_t *)room = (uint8_t)c;
    return 1;
}

static void modem_close(void *data)
{
    put_byte(HANG_UP);
}

static int flash_write(void *data, uint32_t offset, const void *bytes, uint32_t len)
{
    static uint8_t erased[SECTOR];
    memset(erased, 0xff, SECTOR);
    if (offset % SECTOR == 0 &&
        (lseek(flash, offset, SEEK_SET) < 0 || write(flash, erased, SECTOR) != SECTOR)) {
        return -1;
    }
    return lseek(flash, offset, SEEK_SET) >= 0 && write(flash, bytes, len) == (int)len ? 0 : -1;
}

static int flash_read(void *data, uint32_t offset, void *room, uint32_t len)
{
    memset(room, 0xff, len);
    return lseek(flash, offset, SEEK_SET) >= 0 && read(flash, room, len) >= 0 ? 0 : -1;
}

static int entropy(void *data, unsigned char *room, size_t len)
{
    return read(noise, room, len) == (int)len ? 0 : -1;
}

int board_open(struct draft_setup *setup)
{
    static const struct draft_link modem = {modem_connect, modem_send, modem_receive, modem_close,
                                            NULL};
    static const struct draft_memory memory = {flash_write, flash_read, SECTOR, SECTORS, NULL};
    static struct draft_tls tls;
    setvbuf(stdout, NULL, _IONBF, 0);
    systick->reload = CYCLES_PER_MS * TICK_MS - 1;
    systick->control = 7; /* on, with an interrupt, by the processor's clock */
    uart->divider = 16;
    uart->control = TX_RX_AND_INTERRUPT;
    *interrupt_enable = 1 << UART_IRQ;
    noise = open("/dev/urandom", O_RDONLY);
    flash = open("memory.bin", O_RDWR);
    flash = flash >= 0 ? flash : open("memory.bin", O_RDWR | O_CREAT, 0600);
    setup->link = &tls.link;
    setup->memory = &memory;
    setup->host = "catalyst";
    setup->uptime_ms = uptime_ms;
    if (flash < 0 || entropy(NULL, (unsigned char *)&setup->seed, sizeof setup->seed) != 0) {
        return -1;
    }
    return draft_tls_open(&tls, &modem, DRAFT_IDENTITY, DRAFT_KEY, entropy);
}

void board_led(bool on)
{
    puts(on ? "lamp on" : "lamp off");
}

double board_temperature(void)
{
    return 20 + ticks % 47 / 10.0;
}

void board_sleep(uint32_t ms)
{
    for (uint64_t end_ms = uptime_ms() + ms; uptime_ms() < end_ms;) {
        __asm__("wfi");
    }
}
