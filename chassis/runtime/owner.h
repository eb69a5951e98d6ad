/* Who owns the process: the chassis, or a program that embeds it (<chassis/embed.h>).
 *
 * Threads: any.
 */
#ifndef CHASSIS_RUNTIME_OWNER_H
#define CHASSIS_RUNTIME_OWNER_H

#include <stdbool.h>

/* Marks the chassis as embedded, or with NULL as the owner. `give_up` must not block. */
void runtime_set_embedded(void (*give_up)(void));
bool runtime_is_embedded(void);
/* Ends the process with 1, because a stop hangs. An embedded chassis reports that to its program
 * instead, and the function returns. */
void runtime_give_up(void);

#endif
