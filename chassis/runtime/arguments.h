/* Takes the flags of a command that does not serve out of the arguments. Threads: the main one. */
#ifndef CHASSIS_RUNTIME_ARGUMENTS_H
#define CHASSIS_RUNTIME_ARGUMENTS_H

#include <stdbool.h>

/* Removes `word` from argv. True if it was there. */
bool chassis_runtime_take_flag(int *argc, char **argv, const char *word);
/* Removes `word VALUE` or `word=VALUE` from argv and returns the value. NULL if `word` is absent;
 * "" if the value is missing. */
const char *chassis_runtime_take_value(int *argc, char **argv, const char *word);

#endif
