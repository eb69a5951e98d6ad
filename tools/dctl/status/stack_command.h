/* dctl stack. */
#ifndef DCTL_STATUS_STACK_COMMAND_H
#define DCTL_STATUS_STACK_COMMAND_H

#include "dctl.h"

extern const struct dctl_command dctl_stack_commands[];

#endif
