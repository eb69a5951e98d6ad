/* The files of a form that wait on disk, and the errors that a client sees of them.
 *
 * Threads: the form's handlers, one at a time.
 */
#ifndef CHASSIS_HTTP_FORMS_UPLOADS_H
#define CHASSIS_HTTP_FORMS_UPLOADS_H

#include <chassis/forms.h>

struct form_uploads;

/* Why the latest upload of the process could not be written, as -errno. 0 if it was saved, or failed
 * more than a minute ago. Any thread. */
int form_uploads_recent_error(void);

/* Begins the file `part`, and creates `*uploads` if that is NULL. */
int form_uploads_begin(struct form_uploads **uploads, const char *directory,
                       const struct chassis_form_part *part, struct chassis_error *err);
int form_uploads_append(struct form_uploads *uploads, struct chassis_view piece,
                        struct chassis_error *err);
/* As chassis_form_save. `uploads` is NULL for a form in memory. */
int form_uploads_save(struct form_uploads *uploads, const struct chassis_form_part *part,
                      const char *directory, const char *name, struct chassis_error *err);
/* Removes the files on one of `workers`, as that may block; without workers, at once. Accepts NULL. */
void form_uploads_free(struct form_uploads *uploads, struct chassis_executor *workers);

#endif
