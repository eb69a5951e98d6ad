#include "draco/objects/remote.h"

enum { READ_SHARE = 4 }; /* of draco.objects.peer-timeout: a read needs no sync */

static uint64_t last_helper; /* it is asked first, so a member that hangs costs its timeout once */

static bool was_tried(const struct objects_remote *r, uint64_t member)
{
    for (unsigned i = 0; i < r->n_tried; i++) {
        if (r->tried[i] == member) {
            return true;
        }
    }
    return r->n_tried == CHASSIS_CONSENSUS_NODES_MAX;
}

void objects_remote_distrust(struct objects_remote *r)
{
    if (!was_tried(r, r->asker.member)) {
        r->tried[r->n_tried++] = r->asker.member;
    }
}

/* 0 if nobody is left. */
static uint64_t choose(struct objects_remote *r)
{
    struct chassis_consensus_status status;
    uint64_t chosen = 0;
    chassis_consensus_status(draco_objects.replica->consensus, &status);
    for (const struct chassis_consensus_member *m = status.members;
         m < status.members + status.n_members; m++) {
        if (m->id == status.id || was_tried(r, m->id)) {
            continue;
        }
        if (m->connected && m->id == r->asker.member) {
            return m->id;
        }
        if (m->connected && (chosen == 0 || m->id == last_helper)) {
            chosen = m->id;
        } else if (!m->connected && !m->learner && r->failure.code == 0) {
            chassis_error_set(&r->failure, CHASSIS_UNAVAILABLE, "instance '%s' is not connected",
                              m->name);
        }
    }
    return chosen;
}

static size_t wanted(const struct objects_remote *r)
{
    return r->end - r->offset < OBJECTS_PIECE_BYTES ? (size_t)(r->end - r->offset)
                                                    : OBJECTS_PIECE_BYTES;
}

static void ask_next(struct objects_remote *r)
{
    struct objects_question q = {OBJECTS_READ, chassis_view_str(r->file.execution_id),
                                 chassis_view_str(r->file.uuid), .offset = r->offset,
                                 .size = (uint32_t)wanted(r)};
    while ((r->asker.member = choose(r)) != 0) {
        if (objects_link_ask(&r->asker, &q, draco_objects.peer_timeout_ms / READ_SHARE,
                             &r->failure) == 0) {
            return;
        }
        objects_remote_distrust(r);
    }
    if (r->failure.code != 0) {
        r->done(CHASSIS_UNAVAILABLE, r->failure.text, r->data);
    } else {
        r->done(CHASSIS_NOT_FOUND, "no instance has a sound copy", r->data);
    }
}

static void on_answer(struct objects_asker *asker, struct chassis_view piece,
                      const struct chassis_error *err)
{
    struct objects_remote *r = chassis_container_of(asker, struct objects_remote, asker);
    objects_link_release(asker, true);
    if (err == NULL && piece.len == wanted(r)) {
        last_helper = asker->member;
        chassis_buf_clear(&r->piece);
        chassis_buf_append_view(&r->piece, piece);
        r->done(0, "", r->data);
        return;
    }
    if (err != NULL && err->code != CHASSIS_NOT_FOUND) {
        r->failure = *err;
    }
    objects_remote_distrust(r);
    ask_next(r);
}

static void on_loop(struct chassis_task *task)
{
    ask_next(chassis_container_of(task, struct objects_remote, task));
}

void objects_remote_read(struct objects_remote *r, uint64_t offset, uint64_t end)
{
    r->offset = offset;
    r->end = end;
    r->asker.done = on_answer;
    r->task.run = on_loop;
    chassis_post(chassis_loop(draco_objects.chassis), &r->task);
}
