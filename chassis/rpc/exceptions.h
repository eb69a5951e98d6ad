/* Turns a C++ exception of a service's callback into a status.
 *
 * The library has no C++ of its own. The `try` comes from <chassis/cxx/exceptions.hpp>, which puts it
 * into each program that has a source in C++.
 * Threads: any.
 */
#ifndef CHASSIS_RPC_EXCEPTIONS_H
#define CHASSIS_RPC_EXCEPTIONS_H

#include <chassis/error.h>

typedef int (*rpc_step_fn)(void *data, struct chassis_error *err);

/* Returns the status of `step`. An exception is logged with the stack of its throw, and becomes
 * CHASSIS_INTERNAL. So `step` must only call the callback, and hold nothing. `err` may be NULL. */
int rpc_run_catching(rpc_step_fn step, void *data, struct chassis_error *err);
/* Returns `status`, the result of work for chassis_current(). In place of 0 it returns the failure of a
 * stream that the work has read and ignored. The end of a served call checks that by itself. */
int rpc_heed_readers(int status, struct chassis_error *err);

#endif
