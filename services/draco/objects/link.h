/* Links: streams to the other members, for files. They have a connection of their own, so that a
 * file does not hold up the log.
 *
 * A link carries one question at a time. It is kept for further ones.
 * Invariants: `done` runs once for each question, never inside objects_link_ask, and within its
 * timeout. At a shutdown all questions fail.
 * Threads: the loop. Ownership: the caller's memory; it must not move while it has a link.
 */
#ifndef DRACO_OBJECTS_LINK_H
#define DRACO_OBJECTS_LINK_H

#include "draco/objects/file.h"

#define OBJECTS_PEER_SERVICE "draft.extensions.v1.FilePeerService"
#define OBJECTS_PEER_PATH    "/" OBJECTS_PEER_SERVICE "/Pieces"

enum objects_verb {
    OBJECTS_WRITE = 1, /* the next piece of a file; offset 0 begins one */
    OBJECTS_READ,      /* `size` bytes from `offset` on */
    OBJECTS_REMOVE,    /* all files of the execution */
};
#define OBJECTS_QUESTION(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(verb, U32, 3, OBJECTS_REMOVE)                                                            \
    FIELD(execution_id, TEXT, 3, DRACO_ID_MAX)                                                     \
    FIELD(uuid, TEXT, 3, DRACO_UUID_LEN)                                                           \
    FIELD(output, BOOL, 3, 0)                                                                      \
    FIELD(offset, U64, 3, 0)                                                                       \
    FIELD(size, U32, 3, OBJECTS_PIECE_BYTES)                                                       \
    FIELD(sha256, BYTES, 3,                                                                        \
          DRACO_HASH_LEN) /* with the last piece, which is answered when synced */                 \
    FIELD(piece, BYTES, 3, OBJECTS_PIECE_BYTES)
RECORD_DEFINE(objects_question, 114, "question about a file", OBJECTS_QUESTION);

enum objects_outcome { OBJECTS_DONE, OBJECTS_ABSENT, OBJECTS_FULL, OBJECTS_FAILED };
#define OBJECTS_ANSWER(FIELD, RECORD, LIST, LOCAL)                                                 \
    FIELD(outcome, U32, 3, OBJECTS_FAILED)                                                         \
    FIELD(text, BYTES, 3, CHASSIS_ERROR_TEXT_MAX)                                                  \
    FIELD(piece, BYTES, 3, OBJECTS_PIECE_BYTES)
RECORD_DEFINE(objects_answer, 115, "answer about a file", OBJECTS_ANSWER);

/* Fill in the first two members, zero the rest. */
struct objects_asker {
    uint64_t member;
    /* `err` is NULL, or names the member: CHASSIS_NOT_FOUND, CHASSIS_NO_SPACE,
     * CHASSIS_DEADLINE_EXCEEDED, CHASSIS_UNAVAILABLE. It may ask again, release, or free. */
    void (*done)(struct objects_asker *asker, struct chassis_view piece,
                 const struct chassis_error *err);
    struct objects_link *link;
};
/* Uses the asker's link, or takes one. After an error `done` does not run. */
int objects_link_ask(struct objects_asker *asker, const struct objects_question *question,
                     uint64_t timeout_ms, struct chassis_error *err);
/* Gives up the link, if there is one. A question under way gets no `done`. Unless `reusable` the
 * link is closed, which makes the member drop a file that is half written. */
void objects_link_release(struct objects_asker *asker, bool reusable);

void objects_links_stop(void);

#endif
