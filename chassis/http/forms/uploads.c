#include "http/forms/uploads.h"

#include <errno.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/list.h"
#include "http/disk_jobs.h"
#include "http/forms/spool.h"
#include "os/os.h"

struct upload {
    const char *name; /* the very pointer of its part, which may move or be copied */
    struct spool_place place;
};

struct form_uploads {
    struct spool spool;
    struct chassis_buf list; /* of struct upload */
    struct chassis_task removal;
};

enum { ERROR_SHOWN_S = 60 };

static atomic_int latest_error;
static atomic_uint_fast64_t latest_error_ns;

int form_uploads_recent_error(void)
{
    uint64_t since_ns = latest_error_ns;
    return chassis_os_monotonic_ns() - since_ns < ERROR_SHOWN_S * CHASSIS_NS_PER_S ? latest_error
                                                                                   : 0;
}

/* As a status, -ENOENT or -EACCES would blame the client. */
static int report_failure(int rc, const char *verb, struct chassis_error *err)
{
    if (rc == 0) {
        return 0;
    }
    latest_error_ns = chassis_os_monotonic_ns();
    latest_error = rc;
    return chassis_error_set(err, rc == -ENOSPC || rc == -EDQUOT ? -ENOSPC : CHASSIS_INTERNAL,
                             "the service cannot %s the upload: %s", verb, chassis_status_text(rc));
}

int form_uploads_begin(struct form_uploads **uploads, const char *directory,
                       const struct chassis_form_part *part, struct chassis_error *err)
{
    struct upload upload = {.name = part->name};
    if (*uploads == NULL) {
        *uploads = chassis_base_zalloc(sizeof **uploads);
    }
    int rc = spool_begin_upload(&(*uploads)->spool, directory, &upload.place);
    CHASSIS_TRY(report_failure(rc, "receive", err));
    chassis_buf_append(&(*uploads)->list, &upload, sizeof upload);
    return 0;
}

int form_uploads_append(struct form_uploads *uploads, struct chassis_view piece,
                        struct chassis_error *err)
{
    return report_failure(spool_append(&uploads->spool, piece), "receive", err);
}

static int locate_content(struct form_uploads *uploads, const struct chassis_form_part *part,
                          struct spool_content *ret_content, struct chassis_error *err)
{
    const struct upload *list = uploads != NULL ? (const void *)uploads->list.data : NULL;
    for (size_t i = 0; list != NULL && i < uploads->list.len / sizeof *list; i++) {
        if (list[i].name == part->name) {
            *ret_content = (struct spool_content){
                .spool = &uploads->spool, .place = list[i].place, .bytes = part->bytes};
            return 0;
        }
    }
    if (part->value.len != part->bytes) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "the file to save went to file_piece, or is of another call");
    }
    *ret_content = (struct spool_content){.memory = part->value.data, .bytes = part->bytes};
    return 0;
}

int form_uploads_save(struct form_uploads *uploads, const struct chassis_form_part *part,
                      const char *directory, const char *name, struct chassis_error *err)
{
    struct spool_content content = {0};
    if (part == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the form has no file: choose one");
    }
    if (name == NULL || name[0] == '\0' || name[0] == '.' || strchr(name, '/') != NULL ||
        strlen(name) > NAME_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the name of a file needs 1 to %d bytes, without a slash or a "
                                 "leading dot",
                                 NAME_MAX);
    }
    CHASSIS_TRY(locate_content(uploads, part, &content, err));
    CHASSIS_TRY(report_failure(spool_save(&content, directory, name), "save", err));
    latest_error = 0;
    return 0;
}

static void remove_files(struct chassis_task *task)
{
    struct form_uploads *uploads = chassis_container_of(task, struct form_uploads, removal);
    http_disk_jobs++;
    spool_close(&uploads->spool);
    http_disk_jobs--;
    chassis_buf_fini(&uploads->list);
    free(uploads);
}

void form_uploads_free(struct form_uploads *uploads, struct chassis_executor *workers)
{
    if (uploads == NULL) {
        return;
    }
    uploads->removal.run = remove_files;
    if (workers != NULL) {
        chassis_post(workers, &uploads->removal);
    } else {
        remove_files(&uploads->removal);
    }
}
