/* Simulated machines. One thread runs all executors of all nodes in virtual time. Equal seeds give
 * equal runs. A task costs 100 ns, so time advances in a busy world.
 *
 * A world has hosts. A host has executors, a disk and a wall clock. A crash drops the host's tasks
 * and timers, and tasks posted later. Its open files fail with -EIO until they are closed. The test
 * must free the memory of the host's objects.
 *
 * After a power loss, a random prefix of the unsynced writes survives. So does a random set of the
 * 512-byte sectors of the next write: sectors are atomic, writes are not. A prefix of the
 * creations, renames and unlinks since the last dir_sync survives, too.
 *
 * Threads: one. Ownership: the world owns hosts, executors and disks. */
#ifndef CHASSIS_TESTING_SIM_H
#define CHASSIS_TESTING_SIM_H

#include <chassis/executor.h>

#include "base/prng.h"
#include "os/disk.h"
#include "os/os.h"

struct chassis_sim;      /* a world */
struct chassis_sim_host; /* a machine in it */

struct chassis_sim *chassis_sim_new(uint64_t seed);
void chassis_sim_free(struct chassis_sim *sim);
struct chassis_prng *chassis_sim_prng(struct chassis_sim *sim);
uint64_t chassis_sim_now_ns(struct chassis_sim *sim);

struct chassis_sim_host *chassis_sim_host_new(struct chassis_sim *sim, const char *name);
/* A new executor on the host; gone at its next crash. `delay_max_ns`: each task starts after a
 * random delay up to this (a slow disk, a busy CPU). */
struct chassis_executor *chassis_sim_executor(struct chassis_sim_host *host, const char *name,
                                              uint64_t delay_max_ns);
/* Changes the delay for later tasks. */
void chassis_sim_executor_delay(struct chassis_executor *executor, uint64_t delay_max_ns);
/* Suspends tasks and timers for `for_ns`, like a stopped process or a swapping machine. */
void chassis_sim_executor_freeze(struct chassis_executor *executor, uint64_t for_ns);
/* Runs `fn` now as one iteration of the executor, including the tasks it defers. Tests use this for
 * code that must run on its owner. Do not call it from a task. */
void chassis_sim_call(struct chassis_executor *executor, void (*fn)(void *data), void *data);
/* The same for the code between these two calls. */
void chassis_sim_enter(struct chassis_executor *executor);
void chassis_sim_leave(struct chassis_executor *executor);
/* Call after a longjmp out of a task, and then crash the task's host. */
void chassis_sim_unwind(struct chassis_sim *sim);
struct chassis_disk *chassis_sim_disk(struct chassis_sim_host *host);
struct chassis_clock *chassis_sim_clock(struct chassis_sim_host *host);
/* Tasks and timers of the host are dropped without running, open files are closed, unsynced writes
 * are kept or lost at random. `power` false: a killed process, every write survives. */
void chassis_sim_host_crash(struct chassis_sim_host *host, bool power);
/* Simulates failed writeback on Linux: all unsynced pages are marked clean. Reads still return the
 * new data, but a crash may evict a page. Later syncs succeed without writing these pages, so a
 * power loss loses them unless they are written again. Call it before a crash to simulate a process
 * that ends after a failed sync. */
void chassis_sim_disk_fail_writes(struct chassis_sim_host *host);
/* The n-th sync from now fails (-EIO), for its file as above; 0 = none. */
void chassis_sim_disk_fail_sync(struct chassis_sim_host *host, unsigned n);
/* Bytes the disk may hold (0 = no limit): writes beyond it fail with -ENOSPC. */
void chassis_sim_disk_limit(struct chassis_sim_host *host, uint64_t bytes);
/* Flip one bit of a file, for damage tests. -ENOENT, -EINVAL (beyond the end). */
int chassis_sim_disk_flip(struct chassis_sim_host *host, const char *path, uint64_t bit);
/* How often a file was synced on this disk, and bytes it holds now. */
uint64_t chassis_sim_disk_syncs(struct chassis_sim_host *host);
uint64_t chassis_sim_disk_used(struct chassis_sim_host *host);

/* Runs `fn` after `delay_ns` of virtual time. For the test's events: faults, deliveries. */
void chassis_sim_at(struct chassis_sim *sim, uint64_t delay_ns, void (*fn)(void *data), void *data);
/* Run the next task or timer; false if nothing is left. */
bool chassis_sim_step(struct chassis_sim *sim);
/* Run until virtual time has passed `for_ns` or `done(data)` is true; true if it became true. */
bool chassis_sim_run(struct chassis_sim *sim, uint64_t for_ns, bool (*done)(void *data),
                     void *data);

#endif
