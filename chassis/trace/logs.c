#include "trace/logs.h"

#include <pthread.h>
#include <stdio.h>

#include "base/hex.h"
#include "base/wire.h"
#include "trace/ring.h"

/* Precedes the JSON in a record. */
struct head {
    const char *module; /* lives as long as the process */
    enum chassis_log_level level;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct trace_ring ring = {.n_max = TRACE_LOGS_MAX};

void trace_logs_configure(size_t bytes_max)
{
    pthread_mutex_lock(&lock);
    ring.bytes_max = bytes_max;
    trace_ring_trim(&ring);
    pthread_mutex_unlock(&lock);
}

void trace_logs_add(const struct chassis_log_record *record)
{
    struct head head = {record->module, record->level};
    struct trace_record *kept = trace_record_new(chassis_view(&head, sizeof head), record->json);
    pthread_mutex_lock(&lock);
    trace_ring_add(&ring, kept);
    pthread_mutex_unlock(&lock);
}

static struct chassis_view json_of(const struct trace_record *record)
{
    return chassis_view(record->bytes + sizeof(struct head), record->len - sizeof(struct head));
}

/* Quotes inside a value are escaped, so only a member can match `member`. */
static bool matches(const struct trace_logs_query *q, const char *member,
                    const struct trace_record *record)
{
    const struct head *head = (const void *)record->bytes;
    struct chassis_view json = json_of(record);
    size_t len = strlen(q->module);
    return head->level >= q->level && strncmp(head->module, q->module, len) == 0 &&
           (len == 0 || head->module[len] == '\0' || head->module[len] == '.') &&
           memmem(json.data, json.len, member, strlen(member)) != NULL;
}

size_t trace_logs_find(const struct trace_logs_query *query, uint32_t number,
                       struct chassis_buf *out)
{
    char member[48] = "", id[33];
    if (query->trace_id != NULL) {
        hex_encode(query->trace_id, 16, id);
        snprintf(member, sizeof member, "\"trace_id\":\"%s\"", id);
    }
    size_t found = 0;
    const struct trace_record *first = NULL;
    pthread_mutex_lock(&lock);
    for (const struct trace_record *r = ring.newest; r != NULL; r = r->older) {
        if (matches(query, member, r) && ++found <= query->last) {
            first = r;
        }
    }
    for (const struct trace_record *r = first; r != NULL; r = r->newer) {
        if (matches(query, member, r)) {
            wire_append_bytes(out, number, json_of(r));
        }
    }
    pthread_mutex_unlock(&lock);
    return found > query->last ? found - query->last : 0;
}
