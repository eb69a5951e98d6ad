/* libcurl's multi interface on a thread of its own. */
#include "fetch/internal.h"

#include <pthread.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/threads.h"

enum { POLL_MS = 60000, CONNECTIONS_MAX = 1024, KEPT_MAX = 64 };

struct chassis_fetcher {
    struct chassis_executor *executor;
    const char *user_agent;
    CURLM *multi;
    pthread_t thread;
    struct chassis_task stopped;
    void (*closed)(void *data);
    void *closed_data;
    /* The thread's own. */
    CURL *kept[KEPT_MAX]; /* easy handles to use again */
    unsigned n_kept;
    struct chassis_list transfers;

    pthread_mutex_t lock; /* guards what follows */
    struct chassis_fetch_request *inbox, **inbox_last;
    bool stop, any_cancelled;
};

/* ---- the thread ---- */

static void run_done(struct chassis_task *task)
{
    struct chassis_fetch_request *r =
        chassis_container_of(task, struct chassis_fetch_request, task);
    r->done(r);
}

static void end(struct chassis_fetcher *f, struct fetch_transfer *t, CURLcode code)
{
    fetch_curl.multi_remove_handle(f->multi, t->easy);
    fetch_transfer_end(t, code);
    if (f->n_kept < KEPT_MAX) {
        fetch_curl.easy_reset(t->easy);
        f->kept[f->n_kept++] = t->easy;
    } else {
        fetch_curl.easy_cleanup(t->easy);
    }
    chassis_list_remove(&t->link);
    t->request->task.run = run_done;
    chassis_post(f->executor, &t->request->task);
    free(t);
}

static void begin(struct chassis_fetcher *f, struct chassis_fetch_request *r)
{
    struct fetch_transfer *t = chassis_base_zalloc(sizeof *t);
    t->request = r;
    t->easy = f->n_kept != 0 ? f->kept[--f->n_kept] : fetch_curl.easy_init();
    chassis_list_append(&f->transfers, &t->link);
    if (fetch_transfer_begin(t, f->user_agent) != 0 ||
        fetch_curl.multi_add_handle(f->multi, t->easy) != CURLM_OK) {
        end(f, t, CURLE_FAILED_INIT);
    }
}

/* False: the client is closed. */
static bool take_inbox(struct chassis_fetcher *f)
{
    pthread_mutex_lock(&f->lock);
    struct chassis_fetch_request *all = f->inbox;
    bool stop = f->stop, any_cancelled = f->any_cancelled;
    f->inbox = NULL;
    f->inbox_last = &f->inbox;
    f->any_cancelled = false;
    pthread_mutex_unlock(&f->lock);
    while (all != NULL) {
        struct chassis_fetch_request *r = all;
        all = r->next;
        begin(f, r);
    }
    if (stop || any_cancelled) {
        chassis_list_foreach_safe (it, &f->transfers) {
            struct fetch_transfer *t = chassis_list_entry(it, struct fetch_transfer, link);
            if (stop || atomic_load(&t->request->cancelled)) {
                end(f, t, CURLE_ABORTED_BY_CALLBACK);
            }
        }
    }
    return !stop;
}

static void *thread_main(void *data)
{
    struct chassis_fetcher *f = data;
    while (take_inbox(f)) {
        int running, left;
        fetch_curl.multi_perform(f->multi, &running);
        for (CURLMsg *m; (m = fetch_curl.multi_info_read(f->multi, &left)) != NULL;) {
            char *transfer = NULL;
            if (m->msg == CURLMSG_DONE) {
                fetch_curl.easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &transfer);
                end(f, (void *)transfer, m->data.result);
            }
        }
        fetch_curl.multi_poll(f->multi, NULL, 0, POLL_MS, NULL);
    }
    for (unsigned i = 0; i < f->n_kept; i++) {
        fetch_curl.easy_cleanup(f->kept[i]);
    }
    chassis_post(f->executor, &f->stopped);
    return NULL;
}

/* ---- the interface ---- */

void chassis_fetch_send(struct chassis_fetcher *f, struct chassis_fetch_request *request)
{
    CHASSIS_ASSERT(!f->stop);
    request->next = NULL;
    atomic_init(&request->cancelled, false);
    pthread_mutex_lock(&f->lock);
    *f->inbox_last = request;
    f->inbox_last = &request->next;
    pthread_mutex_unlock(&f->lock);
    fetch_curl.multi_wakeup(f->multi);
}

static void raise_flag(struct chassis_fetcher *f, bool *flag)
{
    pthread_mutex_lock(&f->lock);
    *flag = true;
    pthread_mutex_unlock(&f->lock);
    fetch_curl.multi_wakeup(f->multi);
}

void chassis_fetch_cancel(struct chassis_fetcher *f, struct chassis_fetch_request *request)
{
    atomic_store(&request->cancelled, true);
    raise_flag(f, &f->any_cancelled);
}

static void fetch_free(struct chassis_fetcher *f)
{
    fetch_curl.multi_cleanup(f->multi);
    pthread_mutex_destroy(&f->lock);
    free(f);
}

static void run_stopped(struct chassis_task *task)
{
    struct chassis_fetcher *f = chassis_container_of(task, struct chassis_fetcher, stopped);
    void (*closed)(void *data) = f->closed;
    void *data = f->closed_data;
    pthread_join(f->thread, NULL);
    fetch_free(f);
    if (closed != NULL) {
        closed(data);
    }
}

void chassis_fetch_close(struct chassis_fetcher *f, void (*closed)(void *data), void *data)
{
    f->closed = closed;
    f->closed_data = data;
    raise_flag(f, &f->stop);
}

int chassis_fetch_open(struct chassis_executor *executor, const char *user_agent,
                       struct chassis_fetcher **ret_fetch, struct chassis_error *err)
{
    int rc = fetch_load(err);
    if (rc != 0) {
        return rc;
    }
    struct chassis_fetcher *f = chassis_base_zalloc(sizeof *f);
    f->executor = executor;
    f->user_agent = user_agent;
    f->inbox_last = &f->inbox;
    f->stopped.run = run_stopped;
    chassis_list_init(&f->transfers);
    pthread_mutex_init(&f->lock, NULL);
    f->multi = fetch_curl.multi_init();
    CHASSIS_ASSERT(f->multi != NULL);
    fetch_curl.multi_setopt(f->multi, CURLMOPT_MAX_TOTAL_CONNECTIONS, (long)CONNECTIONS_MAX);
    rc = chassis_thread_create(&f->thread, NULL, thread_main, f);
    if (rc != 0) {
        fetch_free(f);
        return chassis_error_code(err, -rc, "start the thread of the HTTP client");
    }
    pthread_setname_np(f->thread, "fetch");
    *ret_fetch = f;
    return 0;
}
