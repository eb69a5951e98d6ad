#include "runtime/background.h"

#include <sys/param.h>

#include "base/scope.h"
#include "proto/copy.h"
#include "rpc/context.h"
#include "runtime/drain.h"
#include "runtime/internal.h"
#include "runtime/owner.h"

enum { OVERDUE_MS = 5000 }; /* for work to end after it was cancelled */

struct work {
    struct chassis *c;
    struct chassis_list link;
    struct chassis_task task;
    struct chassis_call *call;
    int (*run)(void *data);
    void *data;
};

static void run_work(struct chassis_task *task)
{
    struct work *w = chassis_container_of(task, struct work, task);
    struct chassis *c = w->c;
    struct chassis_call *before = chassis_current_swap(w->call);
    struct scope scope;
    scope_begin(&scope, true);
    int rc = w->run(w->data);
    scope_end(&scope);
    chassis_current_swap(before);
    chassis_call_ref(w->call); /* for as long as the list has it */
    chassis_context_end(w->call, rc);
    pthread_mutex_lock(&c->mutex);
    chassis_list_remove(&w->link);
    c->background.n--;
    pthread_cond_broadcast(&c->background.ended);
    pthread_mutex_unlock(&c->mutex);
    chassis_call_unref(w->call);
    free(w);
}

/* Under the mutex. A long call may leave work behind after the time of earlier work has run out. */
static void begin_grace(struct chassis *c)
{
    uint64_t until_ns =
        chassis_os_monotonic_ns() + chassis_runtime_work_grace_ms(c) * CHASSIS_NS_PER_MS;
    c->background.until_ns = MIN(until_ns, c->background.latest_ns);
}

void background_start(struct chassis *c, struct chassis_call *context, int (*run)(void *data),
                      void *data)
{
    struct work *w = chassis_base_alloc(sizeof *w);
    *w = (struct work){c, .task = {.run = run_work}, .call = context, .run = run, .data = data};
    pthread_mutex_lock(&c->mutex);
    chassis_list_append(&c->background.works, &w->link);
    c->background.n++;
    bool drains = c->background.state != BACKGROUND_SERVING;
    bool cancelled = c->background.state == BACKGROUND_CANCELLED;
    if (drains && !cancelled) {
        begin_grace(c);
    }
    pthread_mutex_unlock(&c->mutex);
    if (drains) {
        chassis_context_drain(context);
    }
    if (cancelled) {
        chassis_call_cancel(context);
    }
    chassis_post(chassis_workers(c), &w->task);
}

/* ---- the author's work ---- */

struct authors { /* in the call's arena */
    struct chassis *c;
    void (*run)(void *data);
    void (*ready)(struct chassis *c, void *data); /* instead of `run` */
    void *data;
};

static int run_authors(void *data)
{
    const struct authors *a = data;
    if (a->run != NULL) {
        a->run(a->data);
    } else {
        a->ready(a->c, a->data);
    }
    return 0;
}

static void start_authors(struct authors a, struct chassis_context_options options)
{
    options.loop = chassis_loop(a.c);
    options.data = a.data;
    struct chassis_call *call = chassis_context_new(&options);
    struct authors *kept = chassis_arena_alloc(chassis_call_arena(call), sizeof *kept);
    *kept = a;
    background_start(a.c, call, run_authors, kept);
}

void chassis_background(struct chassis *c, const char *name, void (*run)(void *data), void *data)
{
    struct chassis_context_options options = {.kind = "background", .name = name};
    const struct chassis_call *from = chassis_current();
    CHASSIS_ASSERT(run != NULL && c->workers != NULL);
    if (from != NULL) {
        options.traceparent = chassis_view_str(chassis_call_traceparent(from));
        options.priority = chassis_call_priority(from);
    }
    start_authors((struct authors){c, .run = run, .data = data}, options);
}

struct with_message {
    void (*run)(const void *message);
    const void *message;
    struct chassis_arena arena;
};

static void run_with_message(void *data)
{
    struct with_message *w = data;
    w->run(w->message);
    chassis_arena_fini(&w->arena);
    free(w);
}

TAKES_DEAD_STACK void chassis_background_with(struct chassis *c, const char *name,
                                              void (*run)(const void *message), const void *message)
{
    CHASSIS_ASSERT(run != NULL);
    struct with_message *w = chassis_base_alloc(sizeof *w);
    chassis_arena_init(&w->arena, NULL, 0, 0);
    w->run = run;
    w->message = message_copy(message, DEAD_STACK(), &w->arena);
    chassis_background(c, name, run_with_message, w);
}

void background_announce_ready(struct chassis *c)
{
    for (unsigned i = 0; i < c->n_runners; i++) {
        const struct chassis_runner *r = &c->runners[i];
        if (r->ready != NULL) {
            start_authors((struct authors){c, .ready = r->ready, .data = r->data},
                          (struct chassis_context_options){.kind = "ready"});
        }
    }
}

/* ---- drain ---- */

/* Releases the mutex meanwhile: `notify` runs the author's callbacks. */
static void notify_all(struct chassis *c, void (*notify)(struct chassis_call *call))
{
    size_t n = 0;
    struct chassis_call **calls = chassis_base_alloc((c->background.n + 1) * sizeof(void *));
    chassis_list_foreach (it, &c->background.works) {
        calls[n] = chassis_list_entry(it, struct work, link)->call;
        chassis_call_ref(calls[n++]);
    }
    pthread_mutex_unlock(&c->mutex);
    for (size_t i = 0; i < n; i++) {
        notify(calls[i]);
        chassis_call_unref(calls[i]);
    }
    free(calls);
    pthread_mutex_lock(&c->mutex);
}

void background_drain(struct chassis *c)
{
    pthread_mutex_lock(&c->mutex);
    if (c->background.state == BACKGROUND_SERVING) {
        c->background.state = BACKGROUND_DRAINING;
        c->background.latest_ns =
            chassis_os_monotonic_ns() + c->settings.drain_grace_ms * CHASSIS_NS_PER_MS;
        begin_grace(c);
        notify_all(c, chassis_context_drain);
    }
    pthread_mutex_unlock(&c->mutex);
}

/* Under the mutex. The name of work that has not ended by then, or NULL. */
static const char *await_all(struct chassis *c, uint64_t until_ns)
{
    struct runtime_background *b = &c->background;
    while (b->n != 0 && chassis_os_cond_wait_until(&b->ended, &c->mutex, until_ns)) {
    }
    return b->n != 0
               ? chassis_call_method(chassis_list_entry(b->works.next, struct work, link)->call)
                     ->path
               : NULL;
}

void background_finish(struct chassis *c)
{
    background_drain(c);
    pthread_mutex_lock(&c->mutex);
    const char *late = await_all(c, c->background.until_ns);
    if (late != NULL && c->background.state == BACKGROUND_DRAINING) {
        chassis_log_warn(c->log, "did not end within the grace time: it is cancelled",
                         chassis_f_str("work", late), chassis_f_u64("all", c->background.n));
    }
    c->background.state = BACKGROUND_CANCELLED;
    notify_all(c, chassis_call_cancel);
    late = await_all(c, chassis_os_monotonic_ns() + OVERDUE_MS * CHASSIS_NS_PER_MS);
    if (late != NULL) {
        chassis_log_fatal(c->log, "work does not end although it was cancelled: ending without it",
                          chassis_f_str("work", late));
        runtime_give_up();
        while (c->background.n != 0) {
            pthread_cond_wait(&c->background.ended, &c->mutex);
        }
    }
    pthread_mutex_unlock(&c->mutex);
}
