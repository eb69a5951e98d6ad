#ifndef TESTS_SERVING_SERVICE_H
#define TESTS_SERVING_SERVICE_H

#include <stdatomic.h>

#include <chassis/chassis.h>

extern atomic_uint begun, runs_of_slow, runs_of_nightly;
/* What interceptors and background work did since the last look. Lives until the next one. */
const char *notes(void);
void setup(struct chassis *c);

#endif
