/* Threads: any. */
#ifndef CHASSIS_LOG_WRITING_H
#define CHASSIS_LOG_WRITING_H

#include <stdbool.h>

/* Whether this thread is inside a sink, and so holds the lock that every record needs. */
bool log_is_writing(void);

#endif
