/* Topics: named sets of sockets. A socket leaves them before its connection releases the call, so a
 * publisher needs only the lock. */
#include <search.h>

#include "websocket/internal.h"
#include "proto/check.h"

enum { TOPICS_MAX = 256, NAME_BYTES_MAX = 255 }; /* of one socket */

struct topic {
    const char *name; /* follows the struct */
    struct chassis_list subscriptions;
    size_t n_subscriptions;
};

struct subscription {
    struct chassis_list in_topic, in_socket;
    struct topic *topic;
    struct websocket *ws;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static void *topics; /* a tree of those with subscribers */

static int compare_names(const void *a, const void *b)
{
    return strcmp(((const struct topic *)a)->name, ((const struct topic *)b)->name);
}

static struct topic *find_topic(const char *name)
{
    struct topic **node = tfind(&(struct topic){.name = name}, &topics, compare_names);
    return node != NULL ? *node : NULL;
}

static struct topic *add_topic(const char *name)
{
    size_t size = strlen(name) + 1;
    struct topic *topic = chassis_base_zalloc(sizeof *topic + size);
    topic->name = memcpy(topic + 1, name, size);
    chassis_list_init(&topic->subscriptions);
    if (tsearch(topic, &topics, compare_names) == NULL) {
        CHASSIS_PANIC("out of memory");
    }
    return topic;
}

static int add_subscription(struct websocket *ws, const char *name)
{
    struct topic *topic = find_topic(name);
    unsigned n = 0;
    chassis_list_foreach (it, &ws->subscriptions) {
        if (chassis_list_entry(it, struct subscription, in_socket)->topic == topic) {
            return 0;
        }
        n++;
    }
    if (n == TOPICS_MAX || strlen(name) > NAME_BYTES_MAX) {
        ws_queue_close(ws, WS_POLICY_VIOLATION, "a socket has up to 256 topics of 255 bytes");
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    struct subscription *s = chassis_base_alloc(sizeof *s);
    *s = (struct subscription){.topic = topic != NULL ? topic : add_topic(name), .ws = ws};
    chassis_list_append(&s->topic->subscriptions, &s->in_topic);
    chassis_list_append(&ws->subscriptions, &s->in_socket);
    s->topic->n_subscriptions++;
    return 0;
}

/* Accepts under the lock, so that a client misses nothing that is published after its handshake. */
int chassis_websocket_subscribe(struct chassis_call *call, const char *topic)
{
    struct websocket *ws = ws_of_call(call);
    pthread_mutex_lock(&mutex);
    int rc = ws_accept(ws) ? add_subscription(ws, topic) : CHASSIS_CANCELLED;
    pthread_mutex_unlock(&mutex);
    return rc;
}

/* `name` NULL = all. */
static void remove_subscriptions(struct websocket *ws, const char *name)
{
    pthread_mutex_lock(&mutex);
    chassis_list_foreach_safe (it, &ws->subscriptions) {
        struct subscription *s = chassis_list_entry(it, struct subscription, in_socket);
        if (name != NULL && strcmp(s->topic->name, name) != 0) {
            continue;
        }
        chassis_list_remove(&s->in_topic);
        chassis_list_remove(&s->in_socket);
        if (--s->topic->n_subscriptions == 0) {
            tdelete(s->topic, &topics, compare_names);
            free(s->topic);
        }
        free(s);
    }
    pthread_mutex_unlock(&mutex);
}

void chassis_websocket_unsubscribe(struct chassis_call *call, const char *topic)
{
    remove_subscriptions(ws_of_call(call), topic);
}

void ws_unsubscribe_all(struct websocket *ws)
{
    remove_subscriptions(ws, NULL);
}

/* Closes the socket, and adds it to the list `cut`. The client gets what is queued, and then learns
 * that it has missed the rest. */
static void close_slow_subscriber(struct websocket *ws, struct websocket **cut)
{
    pthread_mutex_lock(&ws->x->mutex);
    ws->overflowed = true;
    pthread_mutex_unlock(&ws->x->mutex);
    ws_queue_close(ws, WS_TRY_AGAIN_LATER, "the client reads too slowly, and has missed messages");
    chassis_call_ref(ws->call);
    ws->next_cut = *cut;
    *cut = ws;
}

/* Not under the lock: the log may block, and its sink may publish. */
static void report_cuts(struct websocket *cut)
{
    while (cut != NULL) {
        struct websocket *ws = cut;
        cut = ws->next_cut;
        rpc_report_cut(RPC_CUT_TOPIC, ws->x->rpc->method->path, ws->x->peer.address);
        chassis_call_unref(ws->call);
    }
}

static int send_to_subscribers(struct topic *topic, struct chassis_websocket_message message,
                               struct websocket **cut)
{
    struct ws_frame *frame =
        ws_frame_new(message.binary ? WS_BINARY : WS_TEXT, message.data, topic->n_subscriptions);
    int n_sent = 0;
    chassis_list_foreach (it, &topic->subscriptions) {
        struct websocket *ws = chassis_list_entry(it, struct subscription, in_topic)->ws;
        int rc = ws_queue_message(ws, frame, true);
        if (rc == CHASSIS_RESOURCE_EXHAUSTED) {
            close_slow_subscriber(ws, cut);
        }
        n_sent += rc == 0;
    }
    ws_frame_unref(frame);
    return n_sent;
}

TAKES_DEAD_STACK int chassis_websocket_publish(const char *topic,
                                               struct chassis_websocket_message message)
{
    CHASSIS_TRY(message_check_bytes(message.data, DEAD_STACK(), __func__, NULL));
    CHASSIS_TRY(ws_validate_message(message));
    struct websocket *cut = NULL;
    pthread_mutex_lock(&mutex);
    struct topic *found = find_topic(topic);
    int n_sent = found != NULL ? send_to_subscribers(found, message, &cut) : 0;
    pthread_mutex_unlock(&mutex);
    report_cuts(cut);
    return n_sent;
}
