/* Filtering, ordering and printing the lines of several instances. */
#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/view.h"
#include "cli/value.h"
#include "logs.h"
#include "os/os.h"

enum { BYTES_MAX = 128 << 20, REORDER_MS = 500, HELD_MAX_MS = 3000 };

struct item {
    uint32_t position;
    uint64_t time_ns, added_ns;
    int64_t order;
    struct chassis_buf text; /* as it is printed */
};

static bool is_before(const void *a, const void *b)
{
    const struct item *x = a, *y = b;
    return x->time_ns != y->time_ns ? x->time_ns < y->time_ns : x->order < y->order;
}

static const struct chassis_heap_kind by_time = {is_before, offsetof(struct item, position)};

static struct item *take_oldest(struct logs_merge *m)
{
    struct item *item = chassis_heap_top(&m->waiting);
    chassis_heap_remove(&m->waiting, &by_time, item);
    m->bytes -= item->text.len;
    return item;
}

static void item_free(struct item *item)
{
    chassis_buf_fini(&item->text);
    free(item);
}

void logs_merge_init(struct logs_merge *m, struct dctl *d, const struct logs_query *query)
{
    *m = (struct logs_merge){.d = d, .query = *query, .phase = LOGS_PAST};
    pthread_mutex_init(&m->lock, NULL);
}

void logs_merge_fini(struct logs_merge *m)
{
    while (m->waiting.n != 0) {
        item_free(take_oldest(m));
    }
    chassis_heap_fini(&m->waiting);
    pthread_mutex_destroy(&m->lock);
}

const char *logs_text_at(const struct dctl_node *map, const char *key)
{
    const struct dctl_node *node = dctl_find(map, key);
    return node != NULL && node->kind == DCTL_TEXT && node->text.len != 0
               ? (const char *)node->text.data
               : "";
}

/* Any other text becomes the message of a record. */
static struct dctl_node *record_of(struct chassis_arena *a, const struct logs_line *line)
{
    struct dctl_node *record;
    if (dctl_json_parse(a, line->text, &record, &(struct chassis_error){0}) == 0 &&
        record->kind == DCTL_MAP && logs_text_at(record, "time")[0] != '\0' &&
        logs_text_at(record, "level")[0] != '\0' && logs_text_at(record, "msg")[0] != '\0') {
        return record;
    }
    record = dctl_map(a);
    dctl_add_time_ns(a, record, "time", line->time_ns);
    dctl_add_view(a, record, "msg", line->text);
    return record;
}

static bool admits(struct chassis_arena *a, const struct logs_query *q,
                   const struct dctl_node *record)
{
    enum chassis_log_level level;
    if (chassis_log_level_parse(dctl_lower(a, logs_text_at(record, "level")), &level) == 0 &&
        level < q->level) {
        return false;
    }
    return strncmp(logs_text_at(record, "trace_id"), q->trace, strlen(q->trace)) == 0 ||
           strstr(logs_text_at(record, "msg"), q->trace) != NULL;
}

static void write_members(const struct dctl_node *record, struct chassis_buf *out)
{
    static const char *const shown[] = {"time", "level", "module", "msg"};
    for (const struct dctl_node *member = record->first; member != NULL; member = member->next) {
        size_t i = 0;
        while (i < ARRAY_LEN(shown) && strcmp(member->key, shown[i]) != 0) {
            i++;
        }
        if (i < ARRAY_LEN(shown)) {
            continue;
        }
        chassis_buf_printf(out, " %s=", member->key);
        if (member->kind == DCTL_TEXT && member->text.len != 0 &&
            strpbrk((const char *)member->text.data, " \"") == NULL) {
            chassis_buf_append_view(out, member->text);
        } else {
            dctl_write_json(member, -1, out);
        }
    }
}

static void write_for_people(const struct logs_line *line, const struct dctl_node *record,
                             struct chassis_buf *out)
{
    const char *level = logs_text_at(record, "level"), *module = logs_text_at(record, "module");
    struct chassis_buf text = {0};
    chassis_buf_printf(&text, "%s  %s %s  %-5s  %s%s", logs_text_at(record, "time"), line->machine,
                       line->instance, level[0] != '\0' ? level : "-", module,
                       module[0] != '\0' ? ": " : "");
    chassis_buf_append_view(&text, dctl_find(record, "msg")->text);
    write_members(record, &text);
    dctl_write_plain(chassis_buf_view(&text), false, out);
    chassis_buf_append_byte(out, '\n');
    chassis_buf_fini(&text);
}

static void write_line(struct chassis_arena *a, enum dctl_format format,
                       const struct logs_line *line, struct dctl_node *record,
                       struct chassis_buf *out)
{
    if (format == DCTL_TABLE) {
        write_for_people(line, record, out);
        return;
    }
    struct dctl_node *whole = dctl_map(a);
    dctl_add_text(a, whole, "machine", line->machine);
    dctl_add_text(a, whole, "instance", line->instance);
    dctl_add(whole, "record", record);
    if (format == DCTL_JSON) {
        dctl_write_json(whole, -1, out);
        chassis_buf_append_byte(out, '\n');
    } else {
        chassis_buf_append_str(out, "---\n");
        dctl_write_yaml(whole, out);
    }
}

static void keep(struct logs_merge *m, struct item *item)
{
    pthread_mutex_lock(&m->lock);
    size_t lines_max = m->phase == LOGS_PAST ? m->query.lines : LOGS_LINES_MAX;
    chassis_heap_put(&m->waiting, &by_time, item);
    m->bytes += item->text.len;
    while (m->waiting.n > lines_max || m->bytes > BYTES_MAX) {
        item_free(take_oldest(m));
        m->dropped++;
    }
    pthread_mutex_unlock(&m->lock);
}

bool logs_add(struct logs_merge *m, const struct logs_line *line)
{
    if (line->time_ns < m->query.since_ns || line->time_ns > m->query.until_ns) {
        return false;
    }
    struct chassis_arena a;
    chassis_arena_init(&a, NULL, 0, 0);
    struct dctl_node *record = record_of(&a, line);
    bool admitted = line->gap || admits(&a, &m->query, record);
    if (admitted) {
        struct item *item = chassis_base_alloc(sizeof *item);
        *item = (struct item){
            .time_ns = line->time_ns, .added_ns = chassis_os_monotonic_ns(), .order = line->order};
        write_line(&a, m->d->format, line, record, &item->text);
        keep(m, item);
    }
    chassis_arena_fini(&a);
    return admitted;
}

/* NULL if there is none. */
static struct item *take_added_by(struct logs_merge *m, uint64_t added_ns)
{
    pthread_mutex_lock(&m->lock);
    struct item *item = chassis_heap_top(&m->waiting);
    item = item != NULL && item->added_ns <= added_ns ? take_oldest(m) : NULL;
    pthread_mutex_unlock(&m->lock);
    return item;
}

/* The lines of a machine whose clock is ahead would wait behind those of a busy one for that long. */
static bool has_overdue_line(const struct logs_merge *m)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    for (size_t i = 0; i < m->waiting.n; i++) {
        const struct item *item = m->waiting.items[i];
        if (item->added_ns + HELD_MAX_MS * CHASSIS_NS_PER_MS < now_ns) {
            return true;
        }
    }
    return false;
}

bool logs_print(struct logs_merge *m)
{
    pthread_mutex_lock(&m->lock);
    bool past = m->phase == LOGS_PAST, all = past || has_overdue_line(m);
    size_t dropped = m->dropped, kept = m->waiting.n;
    m->phase = LOGS_FOLLOWING;
    m->dropped = 0;
    pthread_mutex_unlock(&m->lock);
    if (dropped != 0 && !past) {
        dctl_printf(m->d->err,
                    "dctl: %zu lines are left out, because the output is read too slowly\n",
                    dropped);
    } else if (dropped != 0 && kept != 0) {
        dctl_printf(m->d->err,
                    "dctl: these are the last %zu lines; --lines or --until shows earlier ones\n",
                    kept);
    }
    uint64_t added_ns = chassis_os_monotonic_ns() - (all ? 0 : REORDER_MS * CHASSIS_NS_PER_MS);
    for (struct item *item; (item = take_added_by(m, added_ns)) != NULL; m->printed++) {
        fwrite(item->text.data, 1, item->text.len, m->d->out);
        item_free(item);
    }
    return fflush(m->d->out) == 0 && !ferror(m->d->out);
}
