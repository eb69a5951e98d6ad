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
    struct sql_cause {
        char text[CHASSIS_ERROR_TEXT_MAX];
        int64_t n;          /* of the last row with it */
        uint64_t logged_ns; /* until then it is not new */
        uint64_t shown_ns;  /* until then the check has it */
    } causes[SQL_CAUSES];
};

void sql_refusals_init(struct sql_refusals *r);
void sql_refusals_fini(struct sql_refusals *r);
/* Returns false if the same cause was new less than a minute ago. */
bool sql_refusals_note_cause(struct sql_refusals *r, int64_t n, int status, const char *text);
/* When the outbox is empty. */
void sql_refusals_hide_causes(struct sql_refusals *r);
/* Appends the causes that were confirmed by their last retry. */
void sql_refusals_explain(struct sql_refusals *r, struct chassis_buf *why);

#endif
