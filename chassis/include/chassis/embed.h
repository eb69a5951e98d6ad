/* The chassis inside a program that has its own main loop, flags and signals.
 *
 *     struct chassis *c = chassis_new("meter", 2, (char *[]){"meter", "--config=rpc.yaml", NULL});
 *     chassis_with_rpc_handler(c, meter_service(&handlers, NULL));
 *     if (chassis_embed_start(c, 30000, &err) == 0) {
 *         run_own_loop();
 *         chassis_embed_stop(c, &err);
 *     }
 *
 * Unlike chassis_run, it handles and ignores no signal, and leaves the caller's signal mask alone. So it
 * records no crash, and logs no stack of a blocked handler. It sends nothing to systemd, changes neither
 * the limit of open files nor the settings of malloc, and does not look for ./config.yaml. It never
 * calls exit. A service with consensus or streams may have to, so it cannot be embedded.
 *
 * It still does the following to the whole process.
 *
 * It starts threads, which block all signals but SIGPROF and those of faults. So fork into the
 * background before the start. After it, the child of a fork may only exec or _exit.
 *
 * It reads the DRAFT_ and OTEL_ variables. It sets the sink and the levels of <chassis/log.h>, which
 * writes to standard error unless you call chassis_with_log_sink, and may flush that in a handler of
 * atexit. When the chassis has ended, your sink is replaced by the default one, as by
 * chassis_log_set_sink(NULL). Metrics outlive the chassis.
 *
 * It calls malloc_trim now and then. It aborts when memory runs out, or when an assertion fails.
 * A start needs 32 free file descriptors, and opens /dev/null on each of 0 to 2 that is closed.
 *
 * Its first client initialises the gRPC library, takes over that library's log, and turns off Abseil's
 * detection of deadlocks. The library's threads get the signal mask of the thread that makes this
 * client. It also sets GRPC_DNS_RESOLVER, and from gRPC 1.65 on GRPC_VERBOSITY, unless they are set.
 *
 * Invariants: a process has one chassis at a time. A new one may follow one that has ended.
 * Threads: start and stop on one of the program's own, and not in a signal handler. A runner's
 * `prepare` runs on a thread of the chassis.
 * Ownership: a failed start and chassis_embed_stop free the chassis. The arguments of chassis_new, and
 * what chassis_with_* was given, must outlive it.
 */
#ifndef CHASSIS_EMBED_H
#define CHASSIS_EMBED_H

#include <chassis/chassis.h>

#ifdef __cplusplus
extern "C" {
#endif

/* In place of chassis_run: boots on a new thread, and returns when the service listens. A wrong
 * configuration gives CHASSIS_CONFIG, and an argument such as --help CHASSIS_CANCELLED. After
 * `timeout_ms` (0 = 60,000) the chassis is abandoned, as by chassis_embed_stop. */
int chassis_embed_start(struct chassis *c, uint64_t timeout_ms, struct chassis_error *err);
/* False once the service has ended by itself, after a failure or chassis_stop. chassis_embed_stop is
 * still needed then. From any thread. */
bool chassis_embed_is_running(struct chassis *c);
/* Drains as SIGTERM does under chassis_run, and waits for the end. CHASSIS_INTERNAL if the service has
 * failed. If a handler or the disk hangs beyond service.drain_grace and some seconds more, the chassis is
 * abandoned with CHASSIS_DEADLINE_EXCEEDED: it ends when it can, so keep what its handlers use. */
int chassis_embed_stop(struct chassis *c, struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
