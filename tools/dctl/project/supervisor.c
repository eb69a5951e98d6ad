/* The supervisor of dctl run decides which instance starts or stops next: see supervisor.h. */
#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/array.h"
#include "os/future.h"
#include "supervisor_internal.h"

enum { ONE_SIGNAL_MS = 1000 }; /* signals within this time count as one */

static bool is_well(const struct instance *in)
{
    return in->state == INSTANCE_HEALTHY || (in->state == INSTANCE_ENDED && !in->failed);
}

/* Keeps the ready file true, and says when the project has become ready. */
static void announce(struct supervisor *s)
{
    const char *file = s->options->ready_file;
    bool ready = true;
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        ready = ready && is_well(in) && in->fate != FATE_REPLACE;
    }
    if (ready == s->announced) {
        return;
    }
    s->announced = ready;
    if (!ready) {
        if (file != NULL) {
            unlink(file);
        }
        return;
    }
    unsigned n = s->project->n_services;
    fprintf(s->d->out, "%s%u service%s healthy; Ctrl-C stops%s\n", s->d->colour ? "\033[1m" : "", n,
            n == 1 ? " is" : "s are", s->d->colour ? "\033[0m" : "");
    fflush(s->d->out);
    if (file != NULL) {
        FILE *f = fopen(file, "we");
        if (f == NULL || fprintf(f, "%d\n", (int)getpid()) < 0 || fclose(f) != 0) {
            fprintf(s->d->err, "dctl: cannot write '%s': %s\n", file, strerror(errno));
        }
    }
}

/* Stops the running instances in reverse order, one at a time. */
static void drain_step(struct supervisor *s)
{
    struct instance *last = NULL;
    bool busy = s->builder.child != NULL;
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        busy = busy || in->probing;
        last = in->child != NULL ? in : last;
    }
    if (last != NULL) {
        instance_stop(last);
    } else if (!busy && !s->done) {
        s->done = true;
        chassis_future_done(s->ended);
    }
}

void supervisor_drain(struct supervisor *s)
{
    s->draining = true;
    builder_stop(&s->builder);
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        if (in->state != INSTANCE_STOPPING) {
            chassis_cancel(s->executor, &in->timer);
        }
    }
}

/* A step that is to run again holds back all behind it, also through other services. */
static bool has_its_dependencies(const struct supervisor *s, const struct instance *in)
{
    uint64_t missing = 0, behind_a_step = 0;
    for (const struct instance *other = s->instances; other != in; other = other->next) {
        uint64_t bit = UINT64_C(1) << (other->service - s->project->services);
        missing |= other->was_healthy ? 0 : bit;
        if ((other->service->once && !other->was_healthy) ||
            (other->service->after & behind_a_step) != 0) {
            behind_a_step |= bit;
        }
    }
    return (in->service->after & (missing | behind_a_step)) == 0;
}

/* A healthy instance gives way only while the others of its service are well. So a program that
 * does not start takes down one of them at most. */
static bool may_give_way(const struct supervisor *s, const struct instance *in)
{
    for (struct instance *other = s->instances; other != NULL; other = other->next) {
        if (other->service == in->service && !is_well(other)) {
            return false;
        }
    }
    return s->in_turn == NULL && has_its_dependencies(s, in);
}

static void replace(struct supervisor *s, struct instance *in)
{
    if (in->is_without_data) {
        voice_say(&in->voice, "stays down until the next dctl run, because its data have gone");
        in->fate = FATE_KEEP;
        in->failed = true;
        return;
    }
    if (in->state == INSTANCE_HEALTHY) {
        if (!may_give_way(s, in)) {
            return;
        }
        s->in_turn = in;
    }
    in->restarts = 0;
    in->failed = false;
    in->was_healthy = in->was_healthy && !in->service->once;
    if (in->child != NULL) {
        instance_stop(in);
    } else {
        chassis_cancel(s->executor, &in->timer);
        in->state = INSTANCE_WAITING;
    }
}

/* Whether one is left. It may hold a port that its successor needs. */
static bool stop_removed(struct supervisor *s)
{
    bool left = false;
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        if (in->fate != FATE_REMOVE) {
            continue;
        }
        s->in_turn = s->in_turn != in ? s->in_turn : NULL;
        in->failed = in->was_healthy = false;
        if (in->child != NULL) {
            instance_stop(in);
            left = true;
        } else {
            chassis_cancel(s->executor, &in->timer);
            in->state = INSTANCE_ENDED;
        }
    }
    return left;
}

static void run_step(struct supervisor *s)
{
    bool may_start = !stop_removed(s) && s->builder.state != BUILDER_BUSY;
    unsigned alive = 0;
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        if (in->fate == FATE_REPLACE && s->builder.state == BUILDER_DONE && !s->draining) {
            replace(s, in);
        }
        if (in->state == INSTANCE_WAITING && may_start && !in->probing && !s->draining &&
            has_its_dependencies(s, in)) {
            instance_start(in);
        }
        alive += in->probing || (in->state != INSTANCE_ENDED && in->state != INSTANCE_WAITING);
    }
    announce(s);
    if (alive == 0 && s->options->reload == NULL) { /* all are done, or wait for one that failed */
        supervisor_drain(s);
    }
}

void supervisor_step(struct supervisor *s)
{
    if (!s->draining && s->project != NULL) {
        run_step(s);
    }
    if (s->draining) {
        drain_step(s);
    }
}

/* Takes the instance out of the list, or makes a new one. */
static struct instance *take_instance(struct supervisor *s, struct instance **list,
                                      const char *name, unsigned number)
{
    while (*list != NULL &&
           ((*list)->number != number || strcmp((*list)->service->name, name) != 0)) {
        list = &(*list)->next;
    }
    struct instance *in = *list;
    if (in != NULL) {
        *list = in->next;
    } else {
        in = chassis_arena_alloc(&s->d->arena, sizeof *in);
        *in = (struct instance){.s = s, .number = number};
    }
    return in;
}

void supervisor_apply(struct supervisor *s, const struct dctl_project *project,
                      const uint64_t *fingerprints)
{
    struct instance *old = s->instances, **end = &s->instances;
    for (unsigned i = 0; i < project->n_services; i++) {
        const struct dctl_service *service = &project->services[i];
        for (unsigned number = 1; number <= service->instances; number++) {
            struct instance *in = take_instance(s, &old, service->name, number);
            if (in->fingerprint != fingerprints[i] || in->fate == FATE_REMOVE || in->failed) {
                in->fate = FATE_REPLACE;
            }
            in->fingerprint = fingerprints[i];
            in->service = service;
            voice_init(&in->voice, s,
                       service->instances == 1
                           ? service->name
                           : chassis_arena_printf(&s->d->arena, "%s.%u", service->name, number),
                       i);
            *end = in;
            end = &in->next;
        }
    }
    for (*end = old; old != NULL; old = old->next) {
        old->fate = FATE_REMOVE;
    }
    s->project = project;
    s->n_projects++;
}

const char *const *supervisor_environment(const struct supervisor *s, struct chassis_arena *arena,
                                          const char *const *own)
{
    const char *old = getenv("PATH");
    const char *path[] = {chassis_arena_printf(arena, "PATH=%s:%s", s->options->path,
                                               old != NULL ? old : "/usr/local/bin:/usr/bin:/bin"),
                          NULL};
    return dctl_environment_merge(arena, (const char *const *)environ,
                                  dctl_environment_merge(arena, path, own));
}

static void on_signal(int signal, void *data)
{
    struct supervisor *s = data;
    s->signal_ns = s->signal_ns != 0 ? s->signal_ns : chassis_now_ns(s->executor);
    if (!s->draining) {
        supervisor_drain(s);
        drain_step(s);
        return;
    }
    if (supervisor_ms_since(s, s->signal_ns) < ONE_SIGNAL_MS) {
        return; /* timeout(1) signals both the process and its group */
    }
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        if (in->child != NULL) {
            chassis_child_kill(in->child, SIGKILL);
        }
    }
    if (s->builder.child != NULL) {
        chassis_child_kill(s->builder.child, SIGKILL);
    }
}

static const int stop_signals[] = {SIGINT, SIGTERM, SIGHUP};

/* A SIGHUP that nohup(1) ignores stays ignored. SIGINT is handled even in background jobs. */
static bool is_to_be_ignored(int signal)
{
    struct sigaction now;
    return signal == SIGHUP && sigaction(signal, NULL, &now) == 0 && now.sa_handler == SIG_IGN;
}

int dctl_on_stop(struct chassis_loop *loop, void (*stop)(int signal, void *data), void *data,
                 struct chassis_error *err)
{
    int rc = 0;
    signal(SIGPIPE, SIG_IGN); /* dying of a closed output would orphan the children */
    for (size_t i = 0; rc == 0 && i < ARRAY_LEN(stop_signals); i++) {
        if (!is_to_be_ignored(stop_signals[i])) {
            rc = chassis_loop_on_signal(loop, stop_signals[i], stop, data, err);
        }
    }
    return rc;
}

/* On the loop. */
static int begin(void *data)
{
    struct supervisor *s = data;
    struct chassis_error err = {0};
    if (dctl_on_stop(s->loop, on_signal, s, &err) != 0) {
        return dctl_fail(s->d, &err);
    }
    s->ended = chassis_future_new();
    builder_start(s);
    return 0;
}

int dctl_supervise(struct dctl *d, const struct dctl_supervisor_options *options)
{
    struct chassis_error err = {0};
    struct supervisor *s = chassis_arena_alloc(&d->arena, sizeof *s);
    *s = (struct supervisor){.d = d, .options = options};
    for (unsigned i = 0; i < options->project->n_services; i++) {
        int width = (int)strlen(options->project->services[i].name);
        width += options->project->services[i].instances > 1 ? 2 : 0;
        s->name_width = width > s->name_width ? width : s->name_width;
    }
    sigset_t ours;
    sigemptyset(&ours);
    for (size_t i = 0; i < ARRAY_LEN(stop_signals); i++) {
        sigaddset(&ours, stop_signals[i]);
    }
    pthread_sigmask(SIG_BLOCK, &ours, NULL);
    if (orphans_start(&s->orphans, options->ready_file, &err) != 0) {
        return dctl_fail(d, &err);
    }
    if (health_prober_open(&s->prober, &err) != 0 ||
        chassis_loop_start("supervisor", &s->loop, &err) != 0) {
        health_prober_close(s->prober);
        orphans_stop(&s->orphans);
        return dctl_fail(d, &err);
    }
    s->executor = chassis_loop_executor(s->loop);
    int exit_code = chassis_loop_call(s->loop, begin, s);
    if (exit_code == DCTL_OK) {
        chassis_future_wait(s->ended);
        exit_code = s->builder.state == BUILDER_BROKEN ? DCTL_FAILED : DCTL_OK;
    }
    for (struct instance *in = s->instances; in != NULL; in = in->next) {
        exit_code = in->failed ? DCTL_FAILED : exit_code;
    }
    health_prober_close(s->prober);
    chassis_loop_stop(s->loop);
    orphans_stop(&s->orphans);
    if (s->announced && options->ready_file != NULL) {
        unlink(options->ready_file);
    }
    return exit_code;
}
