#include "peers.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/array.h"
#include "os/os.h"
#include "proto/message.h"

enum {
    /* Beyond so many open calls the next ones are spaced, or handshakes would starve each other. */
    AT_ONCE = 128,
    SPACING_MS = 2,
    OPEN_MAX = 512,
    CLIENTS_KEPT = 512,
    RESPONSE_BYTES_MAX = 4 << 20,
};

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
    peer->closing = false;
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
    struct survey_peers *peers;
    struct chassis_arena *arena;
    size_t open; /* calls whose answer is not taken; each has a deadline */
    uint64_t next_ns;
    pthread_mutex_t lock; /* guards `ended` */
    pthread_cond_t changed;
    struct pending *ended;
};

struct pending {
    struct batch *batch;
    struct survey_question *question;
    struct pending *next;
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
    p->next = batch->ended;
    batch->ended = p;
    pthread_cond_signal(&batch->changed);
    pthread_mutex_unlock(&batch->lock);
}

/* gRPC says the address several times before it comes to the cause. */
static const char *failure_text(const struct chassis_error *err, struct chassis_arena *arena)
{
    const char *text = chassis_error_text(err), *cause = strrchr(text, ':');
    return strncmp(text, "failed to connect to all", 24) == 0 && cause != NULL
               ? chassis_arena_printf(arena, "cannot connect%s", cause)
               : chassis_arena_strdup(arena, text);
}

/* Frees `p`. */
static void take_answer(struct batch *batch, struct pending *p)
{
    static const struct chassis_decode_limits limits = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    struct survey_question *q = p->question;
    ProtobufCMessage *message = NULL;
    if (p->error.code == 0) {
        (void)chassis_message_decode(chassis_message_descriptor(q->method->response),
                                     chassis_buf_view(&p->answer), &limits, batch->arena, &message,
                                     &p->error);
    }
    q->code = p->error.code;
    q->response = q->code == 0 ? message : NULL;
    q->received_ns = p->received_ns;
    q->failure =
        q->code == 0 ? ""
        : q->code == CHASSIS_DEADLINE_EXCEEDED
            ? chassis_arena_printf(
                  batch->arena, "no answer within %.1f s",
                  (q->timeout_ms != 0 ? q->timeout_ms : batch->peers->options->timeout_ms) / 1000.0)
            : failure_text(&p->error, batch->arena);
    chassis_buf_fini(&p->answer);
    free(p);
    batch->open--;
    /* A client waits ever longer before it connects again, and would miss the peer's return. */
    q->peer->closing |= q->code == CHASSIS_UNAVAILABLE || q->code == CHASSIS_DEADLINE_EXCEEDED ||
                        (batch->peers->n > CLIENTS_KEPT && q->peer->trust == SURVEY_STRANGER);
    if (--q->peer->open == 0 && q->peer->closing) {
        disconnect(q->peer);
    }
}

/* Waits until a call has ended, but not beyond `until_ns`. */
static void take_answers(struct batch *batch, uint64_t until_ns)
{
    pthread_mutex_lock(&batch->lock);
    while (batch->ended == NULL &&
           chassis_os_cond_wait_until(&batch->changed, &batch->lock, until_ns)) {
    }
    struct pending *p = batch->ended;
    batch->ended = NULL;
    pthread_mutex_unlock(&batch->lock);
    while (p != NULL) {
        struct pending *next = p->next;
        take_answer(batch, p);
        p = next;
    }
}

static void send_question(struct batch *batch, struct survey_question *q)
{
    const struct chassis_call_options options = {
        .timeout_ms = q->timeout_ms, .idempotent = true, .detached = true};
    struct pending *p = chassis_base_zalloc(sizeof *p);
    struct chassis_buf request = {0};
    p->batch = batch;
    p->question = q;
    batch->open++;
    batch->next_ns = chassis_os_monotonic_ns() + SPACING_MS * CHASSIS_NS_PER_MS;
    q->peer->open++;
    if (connect_to(batch->peers->options, q->peer, &p->error) != 0) {
        take_answer(batch, p);
        return;
    }
    chassis_message_encode(q->request, &request);
    q->sent_ns = survey_now_ns();
    chassis_client_call_bytes(q->peer->client, q->method->path, chassis_buf_view(&request),
                              &options, on_reply, p);
    chassis_buf_fini(&request);
}

/* False if there is none before `until_ns`. */
static bool await_room(struct batch *batch, uint64_t until_ns)
{
    for (uint64_t now_ns; (now_ns = chassis_os_monotonic_ns()) < until_ns;) {
        if (batch->open < AT_ONCE || (batch->open < OPEN_MAX && now_ns >= batch->next_ns)) {
            return true;
        }
        take_answers(batch, batch->open < OPEN_MAX ? batch->next_ns : until_ns);
    }
    return false;
}

void survey_ask(struct survey_peers *peers, struct survey_question *questions, size_t n,
                uint64_t until_ns, struct chassis_arena *arena)
{
    struct batch batch = {.peers = peers,
                          .arena = arena,
                          .lock = PTHREAD_MUTEX_INITIALIZER,
                          .changed = PTHREAD_COND_INITIALIZER};
    for (int strangers = 0; strangers <= 1; strangers++) {
        for (struct survey_question *q = questions; q != questions + n; q++) {
            if (q->peer == NULL || (q->peer->trust == SURVEY_STRANGER) != strangers) {
                continue;
            }
            q->skipped = !await_room(&batch, until_ns);
            if (q->skipped) {
                q->code = CHASSIS_CANCELLED;
                q->failure = "no time was left to ask it";
            } else {
                send_question(&batch, q);
            }
        }
    }
    while (batch.open != 0) {
        take_answers(&batch, UINT64_MAX);
    }
}
