#include "net/resolver.h"

#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

struct net_lookup {
    struct chassis_task task;
    struct chassis_executor *executor;
    struct host_port name;
    struct net_addresses found;
    int code;             /* of getaddrinfo */
    net_lookup_done done; /* NULL = cancelled */
    void *data;
};

/* Orders a cancel and the post of the result: after a cancel the executor may be gone. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int resolve(const struct host_port *name, int flags, struct net_addresses *ret_found)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = flags | AI_NUMERICSERV};
    struct addrinfo *list = NULL;
    char port[8];
    snprintf(port, sizeof port, "%u", (unsigned)name->port);
    int code = getaddrinfo(name->host, port, &hints, &list);
    if (code != 0) {
        return code;
    }
    memset(ret_found, 0, sizeof *ret_found);
    for (const struct addrinfo *it = list; it != NULL; it = it->ai_next) {
        if (ret_found->n < NET_ADDRESSES_MAX && it->ai_addrlen <= sizeof ret_found->list[0]) {
            memcpy(&ret_found->list[ret_found->n++], it->ai_addr, it->ai_addrlen);
        }
    }
    freeaddrinfo(list);
    return 0;
}

bool net_lookup_numeric(const struct host_port *name, struct net_addresses *ret_found)
{
    return resolve(name, AI_NUMERICHOST, ret_found) == 0;
}

static void on_result(struct chassis_task *task)
{
    struct net_lookup *lookup = chassis_container_of(task, struct net_lookup, task);
    if (lookup->done != NULL) {
        lookup->done(lookup->data, &lookup->found, gai_strerror(lookup->code));
    }
    free(lookup);
}

static void *lookup_main(void *data)
{
    struct net_lookup *lookup = data;
    pthread_setname_np(pthread_self(), "lookup");
    lookup->code = resolve(&lookup->name, 0, &lookup->found);
    pthread_mutex_lock(&lock);
    if (lookup->done != NULL) {
        chassis_post(lookup->executor, &lookup->task);
    } else {
        free(lookup);
    }
    pthread_mutex_unlock(&lock);
    return NULL;
}

struct net_lookup *net_lookup_start(struct chassis_executor *executor, const struct host_port *name,
                                    net_lookup_done done, void *data)
{
    struct net_lookup *lookup = chassis_base_alloc(sizeof *lookup);
    *lookup = (struct net_lookup){
        .task.run = on_result, .executor = executor, .name = *name, .done = done, .data = data};
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int rc = pthread_create(&thread, NULL, lookup_main, lookup);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0) {
        pthread_detach(thread);
    } else {
        lookup->code = EAI_AGAIN;
        chassis_post(executor, &lookup->task);
    }
    return lookup;
}

void net_lookup_cancel(struct net_lookup *lookup)
{
    if (lookup != NULL) {
        pthread_mutex_lock(&lock);
        lookup->done = NULL;
        pthread_mutex_unlock(&lock);
    }
}
