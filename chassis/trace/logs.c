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

enum { MEMBER_SIZE = 48 };

static void trace_member(const struct trace_logs_query *query, char ret_member[MEMBER_SIZE])
{
    char id[33];
    ret_member[0] = '\0';
    if (query->trace_id != NULL) {
        hex_encode(query->trace_id, 16, id);
        snprintf(ret_member, MEMBER_SIZE, "\"trace_id\":\"%s\"", id);
    }
}

/* Under the lock. */
static void append_from(const struct trace_logs_query *query, const char *member,
                        const struct trace_record *first, uint32_t number, struct chassis_buf *out)
{
    for (const struct trace_record *r = first; r != NULL; r = r->newer) {
        if (matches(query, member, r)) {
            wire_append_bytes(out, number, json_of(r));
        }
    }
    if (query->ret_position != NULL) {
        *query->ret_position = ring.last;
    }
}

size_t trace_logs_find(const struct trace_logs_query *query, uint32_t number,
                       struct chassis_buf *out)
{
    char member[MEMBER_SIZE];
    size_t found = 0;
    const struct trace_record *first = NULL;
    trace_member(query, member);
    pthread_mutex_lock(&lock);
    for (const struct trace_record *r = ring.newest; r != NULL; r = r->older) {
        if (matches(query, member, r) && ++found <= query->last) {
            first = r;
        }
    }
    append_from(query, member, first, number, out);
    pthread_mutex_unlock(&lock);
    return found > query->last ? found - query->last : 0;
}

uint64_t trace_logs_after(const struct trace_logs_query *query, uint64_t position, uint32_t number,
                          struct chassis_buf *out)
{
    char member[MEMBER_SIZE];
    trace_member(query, member);
    pthread_mutex_lock(&lock);
    const struct trace_record *first = trace_ring_after(&ring, position);
    uint64_t lost = (first != NULL ? first->number - 1 : ring.last) - position;
    append_from(query, member, first, number, out);
    pthread_mutex_unlock(&lock);
    return lost;
}
