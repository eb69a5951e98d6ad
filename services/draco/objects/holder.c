#include "draco/objects/holder.h"

#include <fcntl.h>
#include <unistd.h>

static int write_piece(struct objects_holder *h, const struct objects_question *q,
                       struct objects_file *file)
{
    struct objects_partial *p = &h->partial;
    int rc = 0;
    if (q->offset == 0) {
        objects_partial_close(p);
        memcpy(h->uuid, file->uuid, sizeof h->uuid);
        rc = objects_partial_open(p, q->output, q->piece.len, true);
    } else if (p->digest == NULL || q->offset != p->bytes || strcmp(h->uuid, file->uuid) != 0) {
        rc = CHASSIS_ABORTED; /* the link that had the beginning broke */
    }
    rc = rc == 0 ? objects_partial_write(p, q->piece) : rc;
    if (rc == 0 && q->sha256.len != 0) {
        file->size = p->bytes;
        rc = objects_partial_keep(p, file);
    }
    if (rc != 0 || q->sha256.len != 0) {
        objects_partial_close(p);
    }
    return rc;
}

static int read_piece(const struct objects_question *q, const struct objects_file *file,
                      struct chassis_buf *out)
{
    char path[PATH_MAX];
    objects_file_where(draco_objects.root, file, path);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0) {
        return -errno;
    }
    int rc = objects_read_piece(fd, q->offset, q->size, out);
    close(fd);
    return rc;
}

static int carry_out(struct objects_holder *h, const struct objects_question *q,
                     struct chassis_buf *piece)
{
    struct objects_file file;
    struct draco_id id;
    objects_file_of(&(struct draco_file){q->execution_id, .uuid = q->uuid, .sha256 = q->sha256},
                    &file);
    if (!draco_id_parse(q->execution_id, &id) ||
        !draco_url_grant_valid(&(struct draco_url_grant){file.execution_id, .name = "any"}) ||
        (q->verb != OBJECTS_REMOVE && !objects_is_uuid(file.uuid))) {
        return CHASSIS_INVALID_ARGUMENT;
    }
    switch (q->verb) {
    case OBJECTS_WRITE:
        return write_piece(h, q, &file);
    case OBJECTS_READ:
        return read_piece(q, &file, piece);
    case OBJECTS_REMOVE:
        return objects_remove_folder(file.execution_id, NULL);
    default:
        return CHASSIS_INVALID_ARGUMENT;
    }
}

void objects_holder_answer(struct objects_holder *h, struct chassis_view question,
                           struct chassis_buf *ret_answer)
{
    struct objects_question q = {0};
    struct objects_answer answer = {0};
    struct chassis_buf piece = {0};
    objects_write_begin();
    int rc = record_decode(&objects_question_layout, question, NULL, &q, NULL);
    rc = rc == 0 ? carry_out(h, &q, &piece) : rc;
    objects_write_end();
    if (rc == 0) {
        answer.piece = chassis_buf_view(&piece);
    } else {
        bool absent = q.verb == OBJECTS_READ && (rc == -ENOENT || rc == -ENODATA);
        answer.outcome = absent                ? OBJECTS_ABSENT
                         : objects_is_full(rc) ? OBJECTS_FULL
                                               : OBJECTS_FAILED;
        answer.text =
            chassis_view_str(objects_is_full(rc) ? "its disk is full" : chassis_status_text(rc));
    }
    record_encode(&objects_answer_layout, DRACO_VERSION_3, &answer, ret_answer);
    chassis_buf_fini(&piece);
}

void objects_holder_fini(struct objects_holder *h)
{
    objects_partial_close(&h->partial);
}
