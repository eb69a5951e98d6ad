#include "draco/objects/link.h"

#include <stdlib.h>

#include "base/assert.h"
#include "runtime/runtime.h"

enum { IDLE_MAX = 16 }; /* links to one member */

struct peer {
    struct peer *next;
    char name[DRACO_OBJECTS_NODE_SIZE];
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    struct chassis_client *client;
    struct chassis_list links;
    size_t n_idle;
};

enum link_state { LINK_IDLE, LINK_TAKEN, LINK_ASKED, LINK_CLOSING };
struct objects_link {
    struct chassis_list of_peer;
    struct peer *peer;
    struct chassis_client_stream *stream;
    enum link_state state;
    struct objects_asker *asker;
    struct chassis_timer timeout;
};

static struct {
    struct peer *peers;
    bool stopped;
    struct chassis_task tidy;
    bool tidy_posted;
} self;

static struct chassis_executor *loop(void)
{
    return chassis_loop(draco_objects.chassis);
}

/* Frees the clients that have no link. Never inside one of their callbacks. */
static void tidy(struct chassis_task *task)
{
    self.tidy_posted = false;
    for (struct peer **at = &self.peers; *at != NULL;) {
        struct peer *p = *at;
        if (!chassis_list_empty(&p->links)) {
            at = &p->next;
            continue;
        }
        *at = p->next;
        chassis_client_free(p->client);
        free(p);
        draco_io_unref();
    }
    draco_io_unref();
}

static void tidy_soon(void)
{
    if (!self.tidy_posted) {
        self.tidy_posted = true;
        self.tidy.run = tidy;
        draco_io_ref();
        chassis_post(loop(), &self.tidy);
    }
}

/* Returns the asker if it waits for an answer. */
static struct objects_asker *detach(struct objects_link *l, enum link_state state)
{
    struct objects_asker *waiting = l->state == LINK_ASKED ? l->asker : NULL;
    if (l->asker != NULL) {
        l->asker->link = NULL;
        l->asker = NULL;
    }
    l->peer->n_idle += (size_t)(state == LINK_IDLE) - (size_t)(l->state == LINK_IDLE);
    l->state = state;
    chassis_cancel(loop(), &l->timeout);
    return waiting;
}

static void tell(struct objects_asker *asker, const struct peer *p, int code,
                 struct chassis_view why)
{
    struct chassis_error err;
    if (asker != NULL) {
        chassis_error_set(&err, code, "instance '%s': %.*s", p->name, CHASSIS_VIEW_ARG(why));
        asker->done(asker, chassis_view(NULL, 0), &err);
    }
}

static void give_up(struct objects_link *l, int code, const char *why)
{
    struct objects_asker *waiting = detach(l, LINK_CLOSING);
    chassis_stream_cancel(l->stream);
    tell(waiting, l->peer, code, chassis_view_str(why));
}

static void on_timeout(struct chassis_timer *timer)
{
    give_up(chassis_container_of(timer, struct objects_link, timeout), CHASSIS_DEADLINE_EXCEEDED,
            "no answer in time (draco.objects.peer-timeout)");
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    static const int codes[] = {[OBJECTS_ABSENT] = CHASSIS_NOT_FOUND,
                                [OBJECTS_FULL] = CHASSIS_NO_SPACE,
                                [OBJECTS_FAILED] = CHASSIS_UNAVAILABLE};
    struct objects_link *l = data;
    struct objects_answer answer;
    if (l->state != LINK_ASKED) {
        return;
    }
    if (record_decode(&objects_answer_layout, encoded, NULL, &answer, NULL) != 0) {
        give_up(l, CHASSIS_UNAVAILABLE, "its answer cannot be read");
        return;
    }
    chassis_cancel(loop(), &l->timeout);
    l->state = LINK_TAKEN;
    if (answer.outcome == OBJECTS_DONE) {
        l->asker->done(l->asker, answer.piece, NULL);
    } else {
        tell(l->asker, l->peer, codes[answer.outcome], answer.text);
    }
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct objects_link *l = data;
    struct peer *p = l->peer;
    struct objects_asker *waiting = detach(l, LINK_CLOSING);
    chassis_list_remove(&l->of_peer);
    free(l);
    if (chassis_list_empty(&p->links)) {
        tidy_soon(); /* a new client connects at once, without a back-off */
    }
    tell(waiting, p, CHASSIS_UNAVAILABLE, chassis_view_str(status->text));
}

static struct peer *peer_of(uint64_t id, struct chassis_error *err)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(draco_objects.replica->consensus, &status);
    const struct chassis_consensus_member *member = replica_member(&status, id);
    if (member == NULL || self.stopped) {
        chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s",
                          self.stopped ? "this instance is shutting down" : "a member was removed");
        return NULL;
    }
    struct peer *p = self.peers;
    while (p != NULL && strcmp(p->address, member->address) != 0) {
        p = p->next;
    }
    if (p == NULL) {
        struct chassis_client *client;
        if (chassis_runtime_member_client_new(draco_objects.chassis, member->address,
                                              2 * OBJECTS_PIECE_BYTES, &client, err) != 0) {
            return NULL;
        }
        p = chassis_base_zalloc(sizeof *p);
        *p = (struct peer){.next = self.peers, .client = client};
        memcpy(p->address, member->address, sizeof p->address);
        chassis_list_init(&p->links);
        self.peers = p;
        draco_io_ref();
    }
    snprintf(p->name, sizeof p->name, "%s", member->name);
    return p;
}

static struct objects_link *take(uint64_t member, struct chassis_error *err)
{
    static const struct chassis_stream_handlers handlers = {.message = on_message,
                                                            .closed = on_closed};
    struct peer *p = peer_of(member, err);
    if (p == NULL) {
        return NULL;
    }
    chassis_list_foreach (at, &p->links) {
        struct objects_link *idle = chassis_list_entry(at, struct objects_link, of_peer);
        if (idle->state == LINK_IDLE) {
            detach(idle, LINK_TAKEN);
            return idle;
        }
    }
    struct objects_link *l = chassis_base_zalloc(sizeof *l);
    *l = (struct objects_link){.peer = p, .state = LINK_TAKEN, .timeout.run = on_timeout};
    if (chassis_stream_open_path(p->client, OBJECTS_PEER_PATH,
                                 &(struct chassis_call_options){.detached = true}, &handlers, l,
                                 &l->stream, err) != 0) {
        free(l);
        tidy_soon();
        return NULL;
    }
    chassis_list_append(&p->links, &l->of_peer);
    return l;
}

int objects_link_ask(struct objects_asker *asker, const struct objects_question *question,
                     uint64_t timeout_ms, struct chassis_error *err)
{
    struct chassis_buf encoded = {0};
    struct objects_link *l = asker->link != NULL ? asker->link : take(asker->member, err);
    if (l == NULL) {
        return err->code;
    }
    asker->link = l;
    l->asker = asker;
    l->state = LINK_ASKED;
    record_encode(&objects_question_layout, DRACO_VERSION_3, question, &encoded);
    /* An empty queue takes any message. After a failure the stream closes. */
    (void)chassis_stream_send_bytes(l->stream, chassis_buf_view(&encoded));
    chassis_buf_fini(&encoded);
    chassis_post_after(loop(), &l->timeout, timeout_ms * CHASSIS_NS_PER_MS);
    return 0;
}

void objects_link_release(struct objects_asker *asker, bool reusable)
{
    struct objects_link *l = asker->link;
    if (l == NULL) {
        return;
    }
    bool kept = reusable && l->state == LINK_TAKEN && l->peer->n_idle < IDLE_MAX;
    detach(l, kept ? LINK_IDLE : LINK_CLOSING);
    if (!kept) {
        chassis_stream_cancel(l->stream);
    }
}

void objects_links_stop(void)
{
    self.stopped = true;
    for (struct peer *p = self.peers; p != NULL; p = p->next) {
        chassis_list_foreach (at, &p->links) {
            give_up(chassis_list_entry(at, struct objects_link, of_peer), CHASSIS_UNAVAILABLE,
                    "this instance is shutting down");
        }
    }
}
