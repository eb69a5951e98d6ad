/* Reading options from argv. Commands ask for their values with the functions of dctl.h.
 *
 * Threads: the main thread. Ownership: values point into argv.
 */
#ifndef DCTL_CLI_OPTIONS_H
#define DCTL_CLI_OPTIONS_H

#include "dctl.h"

/* argv[*at] is an option: take it with its value, moving *at to the last word used. */
int dctl_parse_option(struct dctl *d, int argc, char **argv, int *at);
/* True if this option, given before the command, has its value in the next word. */
bool dctl_value_follows(const char *word);

#endif
