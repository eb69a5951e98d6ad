#include "sql/refusals.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "os/os.h"

enum { QUIET_MS = 60000 };

void sql_refusals_init(struct sql_refusals *r)
{
    *r = (struct sql_refusals){0};
    pthread_mutex_init(&r->mutex, NULL);
}

void sql_refusals_fini(struct sql_refusals *r)
{
    pthread_mutex_destroy(&r->mutex);
}

bool sql_refusals_note_cause(struct sql_refusals *r, const char *text)
{
    uint32_t hash = chassis_crc32c(0, text, strlen(text));
    uint64_t now_ns = chassis_os_monotonic_ns();
    size_t oldest = 0;
    bool is_new = true;
    pthread_mutex_lock(&r->mutex);
    snprintf(r->last, sizeof r->last, "%s", text);
    for (size_t i = 0; i < SQL_CAUSES; i++) {
        is_new = is_new && (r->logged[i].hash != hash || now_ns >= r->logged[i].until_ns);
        oldest = r->logged[i].until_ns < r->logged[oldest].until_ns ? i : oldest;
    }
    if (is_new) {
        r->logged[oldest].hash = hash;
        r->logged[oldest].until_ns = now_ns + QUIET_MS * CHASSIS_NS_PER_MS;
    }
    pthread_mutex_unlock(&r->mutex);
    return is_new;
}

void sql_refusals_forget_last(struct sql_refusals *r)
{
    pthread_mutex_lock(&r->mutex);
    r->last[0] = '\0';
    pthread_mutex_unlock(&r->mutex);
}

void sql_refusals_explain(struct sql_refusals *r, struct chassis_buf *why)
{
    pthread_mutex_lock(&r->mutex);
    if (r->last[0] != '\0') {
        chassis_buf_printf(why, ": the broker has refused one: %s", r->last);
    }
    pthread_mutex_unlock(&r->mutex);
}
