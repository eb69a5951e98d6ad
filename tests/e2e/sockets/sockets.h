#ifndef TESTS_E2E_SOCKETS_H
#define TESTS_E2E_SOCKETS_H

#include <chassis/chassis.h>

void setup(struct chassis *c);

#endif
