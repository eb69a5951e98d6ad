#ifndef LEDGER_H
#define LEDGER_H

#include <chassis/chassis.h>

void ledger_setup(struct chassis *c);

#endif
