#include "net/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/threads.h"
#include "os/os.h"

struct net_lookup {
    struct host_port name;
    struct net_answer answer;
    enum {
        RUNNING,
        ANSWERED,  /* the thread has let go of it */
        CANCELLED, /* freed by the thread, or by the task if that was posted */
    } state;
    pthread_cond_t *answered; /* of the thread that waits; NULL = `done` is called instead */
    struct chassis_task task;
    struct chassis_executor *executor;
    net_lookup_done done;
    void *data;
};

/* Guards the state of all lookups. After a cancel the executor or the waiting thread may be gone. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* ---- answers ---- */

static struct net_answer failure(int code)
{
    bool absent = code == EAI_NONAME || code == EAI_NODATA;
    return (struct net_answer){.outcome = absent ? NET_NO_SUCH_NAME : NET_LOOKUP_FAILED,
                               .why = gai_strerror(code)};
}

static struct net_answer resolve(const struct host_port *name, int flags)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)name->port);
    int code = getaddrinfo(name->host, port, &hints, &list);
    if (code != 0) {
        return failure(code);
    }
    struct net_answer answer = {.outcome = NET_FOUND};
    for (const struct addrinfo *it = list; it != NULL; it = it->ai_next) {
        if (it->ai_family == AF_INET || it->ai_family == AF_INET6) {
            answer.list = chassis_base_realloc(answer.list, (answer.n + 1) * sizeof *answer.list);
            union net_address *address = &answer.list[answer.n++];
            memset(address, 0, sizeof *address);
            memcpy(address, it->ai_addr, it->ai_addrlen);
        }
    }
    freeaddrinfo(list);
    return answer.n != 0 ? answer : failure(EAI_NONAME);
}

void net_answer_fini(struct net_answer *answer)
{
    free(answer->list);
}

struct net_addresses net_answer_first(const struct net_answer *answer)
{
    struct net_addresses first;
    memset(&first, 0, sizeof first);
    for (; first.n < answer->n && first.n < NET_ADDRESSES_MAX; first.n++) {
        memcpy(&first.list[first.n], &answer->list[first.n], sizeof first.list[0]);
    }
    return first;
}

bool net_lookup_numeric(const struct host_port *name, struct net_addresses *ret_found)
{
    struct net_answer answer = resolve(name, AI_NUMERICHOST);
    if (answer.outcome != NET_FOUND) {
        return false;
    }
    *ret_found = net_answer_first(&answer);
    net_answer_fini(&answer);
    return true;
}

/* ---- the thread of a lookup ---- */

static void lookup_free(struct net_lookup *lookup)
{
    net_answer_fini(&lookup->answer);
    free(lookup);
}

static void deliver(struct net_lookup *lookup, struct net_answer answer)
{
    pthread_mutex_lock(&lock);
    lookup->answer = answer;
    if (lookup->state == CANCELLED) {
        lookup_free(lookup);
    } else if (lookup->answered != NULL) {
        lookup->state = ANSWERED;
        pthread_cond_signal(lookup->answered);
    } else {
        lookup->state = ANSWERED;
        chassis_post(lookup->executor, &lookup->task);
    }
    pthread_mutex_unlock(&lock);
}

static void *lookup_main(void *data)
{
    struct net_lookup *lookup = data;
    pthread_setname_np(pthread_self(), "lookup");
    deliver(lookup, resolve(&lookup->name, 0));
    return NULL;
}

static void start_thread(struct net_lookup *lookup)
{
    pthread_t thread;
    int rc = chassis_thread_create(&thread, NULL, lookup_main, lookup);
    if (rc == 0) {
        pthread_detach(thread);
    } else {
        deliver(lookup, failure(EAI_AGAIN));
    }
}

/* ---- with a callback ---- */

static void on_answer(struct chassis_task *task)
{
    struct net_lookup *lookup = chassis_container_of(task, struct net_lookup, task);
    if (lookup->state == ANSWERED) {
        lookup->done(lookup->data, &lookup->answer);
    }
    lookup_free(lookup);
}

struct net_lookup *net_lookup_start(struct chassis_executor *executor, const struct host_port *name,
                                    net_lookup_done done, void *data)
{
    struct net_lookup *lookup = chassis_base_alloc(sizeof *lookup);
    *lookup = (struct net_lookup){
        .task.run = on_answer, .executor = executor, .name = *name, .done = done, .data = data};
    start_thread(lookup);
    return lookup;
}

void net_lookup_cancel(struct net_lookup *lookup)
{
    if (lookup != NULL) {
        pthread_mutex_lock(&lock);
        lookup->state = CANCELLED;
        pthread_mutex_unlock(&lock);
    }
}

/* ---- blocking ---- */

/* False if the time is over first. */
static bool await_answer(const struct host_port *name, uint64_t until_ns,
                         struct net_answer *ret_answer)
{
    pthread_cond_t answered = PTHREAD_COND_INITIALIZER;
    struct net_lookup *lookup = chassis_base_alloc(sizeof *lookup);
    *lookup = (struct net_lookup){.name = *name, .answered = &answered};
    start_thread(lookup);
    pthread_mutex_lock(&lock);
    while (lookup->state == RUNNING && chassis_os_cond_wait_until(&answered, &lock, until_ns)) {
    }
    bool in_time = lookup->state == ANSWERED;
    if (in_time) {
        *ret_answer = lookup->answer;
        free(lookup);
    } else {
        lookup->state = CANCELLED;
        lookup->answered = NULL;
    }
    pthread_mutex_unlock(&lock);
    pthread_cond_destroy(&answered);
    return in_time;
}

int net_lookup_wait(const struct host_port *name, uint64_t until_ns, struct net_answer *ret_answer,
                    struct chassis_error *err)
{
    struct net_answer answer = resolve(name, AI_NUMERICHOST);
    if (answer.outcome != NET_FOUND && !await_answer(name, until_ns, &answer)) {
        return chassis_error_set(err, CHASSIS_DEADLINE_EXCEEDED, "not resolved in time");
    }
    if (answer.outcome != NET_FOUND) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", answer.why);
    }
    *ret_answer = answer;
    return 0;
}
