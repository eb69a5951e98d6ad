/* The constraint at which this thread's last statement has failed, and what callers are told of it. */
#include <stdio.h>
#include <strings.h>

#include "sql/internal.h"

static _Thread_local struct chassis_sql_violation last;
/* The traceparent of the call that ran the statement. A pointer would not do: calls are reused. */
static _Thread_local char owner[64];

static const char *current_owner(void)
{
    return chassis_current() != NULL ? chassis_call_traceparent(chassis_current()) : "";
}

struct chassis_sql_violation chassis_sql_violation(void)
{
    if (last.kind != CHASSIS_SQL_NO_VIOLATION && strcmp(owner, current_owner()) != 0) {
        return (struct chassis_sql_violation){CHASSIS_SQL_NO_VIOLATION, ""};
    }
    return last;
}

void chassis_sql_constraints(struct chassis_sql *db, const struct chassis_sql_constraint *rows)
{
    CHASSIS_ASSERT(!db->db->open);
    db->db->constraints = rows;
}

void sql_violation_clear(void)
{
    last.kind = CHASSIS_SQL_NO_VIOLATION;
    last.name[0] = '\0';
}

void sql_violation_note(struct sql_slot *slot, const struct chassis_sql_query *query, int code,
                        struct sql_wait *wait)
{
    sql_violation_clear();
    if (code == CHASSIS_ALREADY_EXISTS || code == CHASSIS_FAILED_PRECONDITION) {
        wait->db->engine->violation(slot->connection, query, &wait->limit, &last);
        snprintf(owner, sizeof owner, "%s", current_owner());
    }
}

/* PostgreSQL puts a name without quotes into lower case, and SQLite leaves it as it is. */
int sql_report_violation(struct sql_database *db, const char *statement, int code,
                         const struct chassis_error *why, struct chassis_error *err)
{
    int rc = sql_report(db, statement, code, why, err);
    for (const struct chassis_sql_constraint *row = db->constraints;
         last.name[0] != '\0' && row != NULL && row->name != NULL; row++) {
        if (strcasecmp(row->name, last.name) == 0) {
            rc = row->code != 0 ? row->code : rc;
            return chassis_error_set(err, rc, "%s",
                                     row->text != NULL ? row->text : chassis_status_text(rc));
        }
    }
    return rc;
}
