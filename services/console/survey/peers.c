#include "peers.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/array.h"
#include "os/os.h"
#include "proto/message.h"

enum { AT_ONCE = 256, CLIENTS_KEPT = 512, RESPONSE_BYTES_MAX = 4 << 20 };

uint64_t survey_now_ns(void)
{
    return (uint64_t)chassis_wall_ns(chassis_clock_posix());
}

/* ---- peers ---- */

struct survey_peer *survey_peer(struct survey_peers *peers, const char *address)
{
    size_t low = 0, high = peers->n;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (strcmp(peers->items[middle]->address, address) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    if (low == peers->n || strcmp(peers->items[low]->address, address) != 0) {
        peers->items = array_grow(peers->items, &peers->cap, peers->n + 1, sizeof(void *));
        memmove(peers->items + low + 1, peers->items + low, (peers->n++ - low) * sizeof(void *));
        peers->items[low] = chassis_base_zalloc(sizeof(struct survey_peer));
        peers->items[low]->address = chassis_base_strdup(address);
    }
    peers->items[low]->used_ns = chassis_os_monotonic_ns();
    return peers->items[low];
}

static void disconnect(struct survey_peer *peer)
{
    chassis_client_free(peer->client);
    peer->client = NULL;
}

void survey_peer_set(struct survey_peer *peer, enum survey_trust trust, bool tls,
                     const char *server_name)
{
    bool same_name = server_name != NULL && peer->server_name != NULL
                         ? strcmp(server_name, peer->server_name) == 0
                         : server_name == peer->server_name;
    if (peer->trust == SURVEY_CONFIGURED ||
        (peer->trust == trust && peer->tls == tls && same_name)) {
        return;
    }
    disconnect(peer);
    free(peer->server_name);
    peer->trust = trust;
    peer->tls = tls;
    peer->server_name = server_name != NULL ? chassis_base_strdup(server_name) : NULL;
}

static void peer_free(struct survey_peer *peer)
{
    disconnect(peer);
    if (peer->track != NULL) {
        free(peer->track->service);
        free(peer->track);
    }
    free(peer->server_name);
    free(peer->address);
    free(peer);
}

void survey_peers_sweep(struct survey_peers *peers, uint64_t round_ns, uint64_t forget_ns)
{
    size_t n = 0;
    for (size_t i = 0; i < peers->n; i++) {
        struct survey_peer *peer = peers->items[i];
        bool unused = peer->used_ns < round_ns && peer->trust != SURVEY_CONFIGURED;
        if (unused && (peer->track == NULL || peer->used_ns < forget_ns)) {
            peer_free(peer);
            continue;
        }
        if (unused) {
            disconnect(peer);
        }
        peers->items[n++] = peer;
    }
    peers->n = n;
}

void survey_peers_fini(struct survey_peers *peers)
{
    for (size_t i = 0; i < peers->n; i++) {
        peer_free(peers->items[i]);
    }
    free(peers->items);
}

static int connect_to(const struct survey_options *o, struct survey_peer *peer,
                      struct chassis_error *err)
{
    if (peer->client != NULL) {
        return 0;
    }
    struct chassis_tls_files tls = o->tls != NULL ? *o->tls : (struct chassis_tls_files){0};
    tls.server_name = peer->server_name != NULL ? peer->server_name : tls.server_name;
    const struct chassis_client_options options = {
        .target = peer->address,
        .tls = peer->tls ? &tls : NULL,
        .timeout_ms = o->timeout_ms,
        .attempts_max = 2,
        .hedges_percent = -1,
        .response_bytes_max = RESPONSE_BYTES_MAX,
        .token_now = peer->trust != SURVEY_STRANGER ? o->token_now : NULL,
        .token_data = o->token_data,
        .cluster_secret_file = peer->trust == SURVEY_CONFIGURED ? o->cluster_secret_file : NULL,
        .keepalive_ms = CHASSIS_KEEPALIVE_MS,
    };
    return chassis_client_new(&options, &peer->client, err);
}

/* ---- calls ---- */

struct batch {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t open; /* calls; each has a deadline */
};

struct pending {
    struct batch *batch;
    struct chassis_buf answer;
    struct chassis_error error;
    uint64_t received_ns;
};

static void on_reply(const struct chassis_reply *reply, void *data)
{
    struct pending *p = data;
    struct batch *batch = p->batch;
    p->received_ns = survey_now_ns();
    if (reply->code != 0) {
        chassis_error_set(&p->error, reply->code, "%s", reply->text);
    } else {
        chassis_buf_append_view(&p->answer, reply->encoded);
    }
    pthread_mutex_lock(&batch->lock);
    batch->open--;
    pthread_cond_signal(&batch->changed);
    pthread_mutex_unlock(&batch->lock);
}

static void send_question(struct survey_question *q, struct pending *p)
{
    static const struct chassis_call_options options = {.idempotent = true, .detached = true};
    struct chassis_buf request = {0};
    chassis_message_encode(q->request, &request);
    pthread_mutex_lock(&p->batch->lock);
    p->batch->open++;
    pthread_mutex_unlock(&p->batch->lock);
    q->sent_ns = survey_now_ns();
    chassis_client_call_bytes(q->peer->client, q->method->path, chassis_buf_view(&request),
                              &options, on_reply, p);
    chassis_buf_fini(&request);
}

/* gRPC says the address several times before it comes to the cause. */
static const char *failure_text(const struct chassis_error *err, struct chassis_arena *arena)
{
    const char *text = chassis_error_text(err), *cause = strrchr(text, ':');
    return strncmp(text, "failed to connect to all", 24) == 0 && cause != NULL
               ? chassis_arena_printf(arena, "cannot connect%s", cause)
               : chassis_arena_strdup(arena, text);
}

static void take_answer(const struct survey_peers *peers, struct survey_question *q,
                        struct pending *p, struct chassis_arena *arena)
{
    static const struct chassis_decode_limits limits = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    ProtobufCMessage *message = NULL;
    if (p->error.code == 0) {
        (void)chassis_message_decode(chassis_message_descriptor(q->method->response),
                                     chassis_buf_view(&p->answer), &limits, arena, &message,
                                     &p->error);
    }
    chassis_buf_fini(&p->answer);
    q->code = p->error.code;
    q->response = q->code == 0 ? message : NULL;
    q->received_ns = p->received_ns;
    q->failure = q->code == 0 ? ""
                 : q->code == CHASSIS_DEADLINE_EXCEEDED
                     ? chassis_arena_printf(arena, "no answer within %.1f s",
                                            peers->options->timeout_ms / 1000.0)
                     : failure_text(&p->error, arena);
    /* A client waits ever longer before it connects again, and would miss the peer's return. */
    if (q->code == CHASSIS_UNAVAILABLE || q->code == CHASSIS_DEADLINE_EXCEEDED ||
        (peers->n > CLIENTS_KEPT && q->peer->trust == SURVEY_STRANGER)) {
        disconnect(q->peer);
    }
}

static void ask_batch(struct survey_peers *peers, struct survey_question *questions, size_t n,
                      struct chassis_arena *arena)
{
    struct batch batch = {PTHREAD_MUTEX_INITIALIZER, PTHREAD_COND_INITIALIZER, 0};
    struct pending *pending = chassis_base_zalloc(n * sizeof *pending);
    for (size_t i = 0; i < n; i++) {
        pending[i].batch = &batch;
        if (questions[i].peer != NULL &&
            connect_to(peers->options, questions[i].peer, &pending[i].error) == 0) {
            send_question(&questions[i], &pending[i]);
        }
    }
    pthread_mutex_lock(&batch.lock);
    while (batch.open != 0) {
        pthread_cond_wait(&batch.changed, &batch.lock);
    }
    pthread_mutex_unlock(&batch.lock);
    for (size_t i = 0; i < n; i++) {
        if (questions[i].peer != NULL) {
            take_answer(peers, &questions[i], &pending[i], arena);
        }
    }
    free(pending);
}

void survey_ask(struct survey_peers *peers, struct survey_question *questions, size_t n,
                struct chassis_arena *arena)
{
    for (size_t at = 0; at < n; at += AT_ONCE) {
        ask_batch(peers, questions + at, MIN(n - at, AT_ONCE), arena);
    }
}
