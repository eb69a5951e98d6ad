/* HAProxy's processes. The master runs until it is stopped. Each reload starts a new worker; old
 * workers exit when their connections have closed.
 *
 * Invariants: HAProxy is independent of Fuse and survives when Fuse is killed. It is found again
 * through the master socket in its directory.
 * Threads: call the functions marked as blocking on a worker, the others on the loop. */
#ifndef FUSE_HAPROXY_PROCESS_H
#define FUSE_HAPROXY_PROCESS_H

#include <sys/types.h>

#include "loop/loop.h"

enum { FUSE_MASTER_OLD_MAX = 128, FUSE_WORDS_MAX = 2048 };

struct fuse_master {
    pid_t pid;
    unsigned long reloads, failed; /* failed: in a row */
    pid_t worker;                  /* 0 = none */
    pid_t old[FUSE_MASTER_OLD_MAX];
    unsigned n_old;
    pid_t oldest; /* of those */
    char version[64];
};
/* Blocks. CHASSIS_UNAVAILABLE if no master runs. */
int fuse_master_look(const char *directory, struct fuse_master *ret_master,
                     struct chassis_error *err);
/* The same for a poll; it fails too if the worker is silent. Each of the two has 200 ms, because
 * Fuse's shutdown waits for it. */
int fuse_master_probe(const char *directory, struct fuse_master *ret_master);
/* Blocks until a master runs and its worker accepts connections, at most 10 s. */
int fuse_master_await(const char *directory, struct fuse_master *ret_master,
                      struct chassis_error *err);
/* Blocks until the new worker accepts connections, and the old one applies its routes to no new
 * request. CHASSIS_FAILED_PRECONDITION if HAProxy cannot use the checked configuration (a port is in use). The previous worker then continues. */
int fuse_master_reload(const char *directory, struct fuse_master *ret_master,
                       struct chassis_error *err);
/* Blocks until the master and its workers have exited, at most 5 s. */
void fuse_master_stop(pid_t pid);
/* Finds this directory's master by its pid file, even if its sockets do not answer. 0 = none. */
pid_t fuse_master_of_file(const char *directory);
/* True if the process lives and started at `*start_time`. If that is 0, it is filled in. */
bool fuse_process_lives(pid_t pid, unsigned long long *start_time);

/* A short-lived HAProxy process: a check, or the launch of a master that then detaches. */
struct fuse_run;
struct fuse_run_options {
    struct chassis_loop *loop;
    const char *program, *directory;
    const char *file; /* in the directory */
    bool check;       /* else start */
    /* `words` has HAProxy's alerts, without paths and pids, at most FUSE_WORDS_MAX bytes. Not
     * called after fuse_run_cancel. */
    void (*done)(bool fine, const char *words, void *data);
    void *data;
};
int fuse_run_start(const struct fuse_run_options *options, struct fuse_run **ret_run,
                   struct chassis_error *err);
void fuse_run_cancel(struct fuse_run *run);

#endif
