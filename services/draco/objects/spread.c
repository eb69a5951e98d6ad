#include "draco/objects/spread.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "draco/objects/link.h"

enum {
    LAG_BYTES = 8 << 20,
    ATTEMPTS = 3, /* a link that was kept may be broken already */
    PAUSE_MS = 100,
    LINGERING_MAX = 32, /* files whose copies go on after the answer; others are fetched later */
};

enum copy_state { COPY_IDLE, COPY_READING, COPY_SENT, COPY_PAUSED, COPY_SYNCED, COPY_FAILED };
struct copy {
    struct objects_spread *spread;
    struct objects_asker asker;
    enum copy_state state;
    uint64_t offset; /* the member has written so much */
    size_t len;      /* of the piece under way */
    bool last;       /* that piece */
    unsigned failures;
    int status; /* of reading it */
    struct chassis_buf piece;
    struct chassis_work work;
    struct chassis_timer pause;
};

enum phase { PHASE_GROWING, PHASE_WHOLE, PHASE_STORED, PHASE_DROPPED };
/* What the owner has said. */
struct orders {
    enum phase phase;
    uint64_t bytes;
    uint8_t sha256[DRACO_HASH_LEN];
    void (*done)(int status, const char *text, void *data);
    void *data;
};

struct objects_spread {
    struct objects_file file;
    bool output;
    int fd;
    /* Under the lock. */
    pthread_mutex_t lock;
    struct orders given;
    struct chassis_task task;
    bool posted;
    /* On the loop. */
    struct orders now;
    bool lingers;
    struct chassis_error failure; /* the last one, or a full disk */
    unsigned n_copies;
    struct copy copies[CHASSIS_CONSENSUS_NODES_MAX];
};

static unsigned n_lingering;

static void advance(struct objects_spread *s);

static struct chassis_executor *loop(void)
{
    return chassis_loop(draco_objects.chassis);
}

/* --- one copy --- */

static void on_pause(struct chassis_timer *timer)
{
    struct copy *c = chassis_container_of(timer, struct copy, pause);
    c->state = COPY_IDLE;
    advance(c->spread);
}

static void copy_failed(struct copy *c, const struct chassis_error *err)
{
    struct objects_spread *s = c->spread;
    objects_link_release(&c->asker, false);
    c->offset = 0;
    if (err->code == CHASSIS_UNAVAILABLE && ++c->failures < ATTEMPTS) {
        c->state = COPY_PAUSED;
        chassis_post_after(loop(), &c->pause,
                           (uint64_t)(c->failures - 1) * PAUSE_MS * CHASSIS_NS_PER_MS);
        return;
    }
    c->state = COPY_FAILED;
    s->failure = s->failure.code == CHASSIS_NO_SPACE ? s->failure : *err;
    chassis_counter_add(chassis_counter("draco_objects_copies_failed_total",
                                        "Uploads that another instance did not take.", NULL, 0),
                        1);
}

static void on_answer(struct objects_asker *asker, struct chassis_view piece,
                      const struct chassis_error *err)
{
    struct copy *c = chassis_container_of(asker, struct copy, asker);
    if (err != NULL) {
        copy_failed(c, err);
    } else if (c->last) {
        c->state = COPY_SYNCED;
        objects_link_release(asker, true);
    } else {
        c->state = COPY_IDLE;
        c->offset += c->len;
    }
    advance(c->spread);
}

static void read_run(void *data)
{
    struct copy *c = data;
    c->status = objects_read_piece(c->spread->fd, c->offset, c->len, &c->piece);
}

static void on_read(void *data)
{
    struct copy *c = data;
    struct objects_spread *s = c->spread;
    struct chassis_error err;
    struct objects_question q = {OBJECTS_WRITE,
                                 chassis_view_str(s->file.execution_id),
                                 chassis_view_str(s->file.uuid),
                                 s->output,
                                 c->offset,
                                 .sha256 =
                                     chassis_view(s->now.sha256, c->last ? DRACO_HASH_LEN : 0),
                                 .piece = chassis_buf_view(&c->piece)};
    c->state = COPY_SENT;
    int rc = c->status != 0 ? chassis_error_code(&err, c->status, "read the file on this instance")
                            : objects_link_ask(&c->asker, &q, draco_objects.peer_timeout_ms, &err);
    chassis_buf_fini(&c->piece);
    if (rc != 0) {
        copy_failed(c, &err);
    }
    advance(s);
}

/* False if the copy has ended. */
static bool copy_advance(struct copy *c)
{
    const struct orders *now = &c->spread->now;
    uint64_t left = now->bytes - c->offset;
    /* A member that is far behind fetches the file itself when it sees the row. */
    bool dropped = now->phase == PHASE_DROPPED || (now->phase == PHASE_STORED && left > LAG_BYTES);
    if (dropped && c->state != COPY_READING) {
        chassis_cancel(loop(), &c->pause);
        objects_link_release(&c->asker, false);
        c->state = COPY_FAILED;
    } else if (c->state == COPY_IDLE &&
               (left >= OBJECTS_PIECE_BYTES || now->phase != PHASE_GROWING)) {
        c->len = left < OBJECTS_PIECE_BYTES ? (size_t)left : OBJECTS_PIECE_BYTES;
        c->last = now->phase != PHASE_GROWING && c->len == left;
        c->state = COPY_READING;
        c->work = (struct chassis_work){read_run, on_read, .data = c};
        chassis_work_post(&c->work, draco_io_threads(), loop());
    }
    return c->state != COPY_SYNCED && c->state != COPY_FAILED;
}

/* --- all copies --- */

/* A member that is connected gets one. Members may come and go during an upload. */
static struct copy *copy_for(struct objects_spread *s, const struct chassis_consensus_member *m)
{
    for (struct copy *c = s->copies; c < s->copies + s->n_copies; c++) {
        if (c->asker.member == m->id) {
            return c;
        }
    }
    if (!m->connected || s->n_copies == CHASSIS_CONSENSUS_NODES_MAX) {
        return NULL;
    }
    s->copies[s->n_copies] = (struct copy){s, {m->id, on_answer, NULL}, .pause.run = on_pause};
    return &s->copies[s->n_copies++];
}

struct tally {
    unsigned voters, there, on_the_way;
};

static struct tally count(struct objects_spread *s)
{
    struct chassis_consensus_status status;
    struct tally t = {0};
    chassis_consensus_status(draco_objects.replica->consensus, &status);
    for (const struct chassis_consensus_member *m = status.members;
         m < status.members + status.n_members; m++) {
        const struct copy *c = m->id != status.id ? copy_for(s, m) : NULL;
        if (m->learner) {
            continue;
        }
        t.voters++;
        if (c != NULL && c->state != COPY_FAILED) {
            bool near = s->now.phase == PHASE_GROWING && s->now.bytes - c->offset <= LAG_BYTES;
            ++*(near || c->state == COPY_SYNCED ? &t.there : &t.on_the_way);
        }
        t.there += m->id == status.id;
    }
    return t;
}

static void answer_wait(struct objects_spread *s, struct tally t)
{
    void (*done)(int, const char *, void *) = s->now.done;
    struct chassis_error err = {0};
    unsigned majority = t.voters / 2 + 1;
    if (done == NULL || (t.there < majority && t.there + t.on_the_way >= majority)) {
        return;
    }
    if (t.there < majority) {
        chassis_error_set(
            &err, s->failure.code == CHASSIS_NO_SPACE ? CHASSIS_NO_SPACE : CHASSIS_UNAVAILABLE,
            "%u of %u instances must have it: %s", majority, t.voters,
            s->failure.code != 0 ? s->failure.text : "the others are not connected");
    }
    s->now.done = NULL;
    done(err.code, err.text, s->now.data);
}

static void close_run(void *data)
{
    close(((struct objects_spread *)data)->fd); /* it may be the last use of a large file */
}

static void on_closed(void *data)
{
    struct objects_spread *s = data;
    n_lingering -= s->lingers;
    pthread_mutex_destroy(&s->lock);
    free(s);
    draco_io_unref();
}

static void advance(struct objects_spread *s)
{
    bool ended = s->now.phase == PHASE_STORED || s->now.phase == PHASE_DROPPED, active = false;
    if (!ended) {
        answer_wait(s, count(s));
    }
    for (struct copy *c = s->copies; c < s->copies + s->n_copies; c++) {
        active = copy_advance(c) || active;
    }
    if (ended && !active) {
        s->copies[0].work = (struct chassis_work){close_run, on_closed, .data = s};
        chassis_work_post(&s->copies[0].work, draco_io_threads(), loop());
    }
}

/* --- the owner --- */

static void take_orders(struct chassis_task *task)
{
    struct objects_spread *s = chassis_container_of(task, struct objects_spread, task);
    pthread_mutex_lock(&s->lock);
    s->now = s->given;
    s->given.done = NULL;
    s->posted = false;
    pthread_mutex_unlock(&s->lock);
    if (s->now.phase == PHASE_STORED) {
        s->lingers = n_lingering < LINGERING_MAX;
        n_lingering += s->lingers;
        s->now.phase = s->lingers ? PHASE_STORED : PHASE_DROPPED;
    }
    advance(s);
}

static void post_and_unlock(struct objects_spread *s)
{
    bool first = !s->posted;
    s->posted = true;
    pthread_mutex_unlock(&s->lock);
    if (first) {
        chassis_post(loop(), &s->task);
    }
}

int objects_spread_new(const struct objects_file *file, bool output, int fd,
                       struct objects_spread **ret_spread)
{
    fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    struct objects_spread *s = chassis_base_zalloc(sizeof *s);
    s->file = *file;
    s->output = output;
    s->fd = fd;
    s->task.run = take_orders;
    pthread_mutex_init(&s->lock, NULL);
    draco_io_ref();
    *ret_spread = s;
    return 0;
}

void objects_spread_offer(struct objects_spread *s, uint64_t bytes, const uint8_t *sha256)
{
    pthread_mutex_lock(&s->lock);
    s->given.bytes = bytes;
    if (sha256 != NULL) {
        s->given.phase = PHASE_WHOLE;
        memcpy(s->given.sha256, sha256, DRACO_HASH_LEN);
    }
    post_and_unlock(s);
}

void objects_spread_wait(struct objects_spread *s, void (*done)(int, const char *, void *),
                         void *data)
{
    pthread_mutex_lock(&s->lock);
    s->given.done = done;
    s->given.data = data;
    post_and_unlock(s);
}

void objects_spread_end(struct objects_spread *s, bool stored)
{
    if (s != NULL) {
        pthread_mutex_lock(&s->lock);
        s->given.phase = stored ? PHASE_STORED : PHASE_DROPPED;
        post_and_unlock(s);
    }
}
