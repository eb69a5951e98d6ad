/* Firmware that prints the size of a device, its deepest stack, and that with callbacks that publish. */
#include <stdio.h>

#include "unit/device/canned.h"

enum { WORDS = 2048, PAINT = 0x5a5a5a5a };

void _start(void);
__attribute__((section(".vectors"), used)) static void (*const vectors[])(void) = {
    (void (*)(void))0x20400000, _start};

/* A command and a setting. */
static const char answer[] = "HTTP/1.1 200 OK\r\nContent-Length: 20\r\n\r\n"
                             "\x08\x01\x1a\x08\x08\x01\x12\x01t\x1a\x01x\x22\x06\x0a\x01k\x12\x01v";

__attribute__((noinline)) static int deepest(void)
{
    volatile uint32_t *top;
    __asm__ volatile("mov %0, sp" : "=r"(top));
    for (int i = 1; i <= WORDS; i++) {
        top[-i] = PAINT;
    }
    canned_open(answer, sizeof answer - 1);
    for (int i = 0; i < 100; i++) { /* so that every kind of record begins a sector */
        draft_publish(&canned.device, "t", answer, (size_t)i % 50);
        draft_exchange(&canned.device, 0);
    }
    int n = WORDS;
    while (top[-n] == PAINT) {
        n--;
    }
    return 4 * n;
}

int main(void)
{
    int alone = deepest();
    canned.callbacks_publish = true;
    printf("%d %d %d\n", (int)sizeof canned.device, alone, deepest());
    return canned.callbacks != 400;
}
