/* A small service with one of everything, and with planted mistakes. */
#ifndef TESTS_UNIT_KIT_BANK_H
#define TESTS_UNIT_KIT_BANK_H

#include <chassis/chassis.h>

#include "kit/v1/bank.chassis.h"

typedef Kit__V1__Order order;
typedef Kit__V1__Account account;

extern struct bank {
    struct chassis *c;
    int64_t cents, limit;
    uint64_t fee_cents;
    unsigned ticks, deliveries, notices;
} bank;

void setup(struct chassis *c);

#endif
