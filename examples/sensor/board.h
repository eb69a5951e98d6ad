/* What the sensor needs of a board: linux.c, mps2/board.c. */
#ifndef BOARD_H
#define BOARD_H

#include "draft_device.h"

/* Fills in link, memory, host, token, seed and clock. Returns 0 or a negative number. */
int board_open(struct draft_setup *setup);
void board_led(bool on);
double board_temperature(void);
void board_sleep(uint32_t ms);

#endif
