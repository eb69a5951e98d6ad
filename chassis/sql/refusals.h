/* Why the broker has refused events of the outbox, for the log and the check.
 *
 * Threads: any.
 */
#ifndef CHASSIS_SQL_REFUSALS_H
#define CHASSIS_SQL_REFUSALS_H

#include <pthread.h>

#include <chassis/plugin/broker.h>

enum { SQL_CAUSES = 16 };

struct sql_refusals {
    pthread_mutex_t mutex; /* guards the rest */
    char last[CHASSIS_ERROR_TEXT_MAX];
    struct {
        uint32_t hash;
        uint64_t until_ns;
    } logged[SQL_CAUSES];
};

void sql_refusals_init(struct sql_refusals *r);
void sql_refusals_fini(struct sql_refusals *r);
/* Returns false if the same cause was new less than a minute ago. */
bool sql_refusals_note_cause(struct sql_refusals *r, const char *text);
/* When the outbox is empty. */
void sql_refusals_forget_last(struct sql_refusals *r);
/* Appends the last cause, if there is one. */
void sql_refusals_explain(struct sql_refusals *r, struct chassis_buf *why);

#endif
