/* Modules, levels, loggers, and delivery of records to the sink. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <chassis/log.h>
#include <chassis/plugin/log_sink.h>

#include "base/assert.h"
#include "log/observer.h"
#include "log/render.h"
#include "log/writing.h"

struct chassis_log_module {
    struct chassis_log_module *next;
    char *name;
    int level; /* written under `lock`, read by anyone */
    struct chassis_logger logger;
};

/* A level that was set for a prefix, kept for modules made later. */
struct rule {
    struct rule *next;
    char *prefix;
    enum chassis_log_level level;
};

static const char *const level_names[] = {"trace", "debug", "info", "warn",
                                          "error", "fatal", "off"};

static pthread_once_t once = PTHREAD_ONCE_INIT;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* modules, rules */
static struct chassis_log_module *modules;
static struct rule *rules;

/* If no thread-local variable of a program is aligned, mold 1.10 may begin RELRO in an unmapped page. */
static _Thread_local _Alignas(16) bool is_writing;
static pthread_mutex_t sink_lock = PTHREAD_MUTEX_INITIALIZER; /* sink and everything in it */
static struct chassis_log_sink *default_sink, *sink;
static _Atomic(const struct chassis_log_observer *) observer;

static int64_t now_ns(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_REALTIME, &ts);
    return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

static void fill_json(struct chassis_log_record *record, char text[CHASSIS_LOG_RECORD_MAX])
{
    struct chassis_log_render r = {.text = text, .limit = CHASSIS_LOG_RECORD_MAX - 1};
    chassis_log_render_record(&r, record);
    record->json = chassis_view(text, r.len);
}

/* The panicking thread may hold the lock itself (a bug in a sink): wait a moment, then give up;
 * the text is on standard error already. */
static void on_panic(const char *text)
{
    char json[CHASSIS_LOG_RECORD_MAX];
    struct chassis_log_record record = {
        .time_ns = now_ns(), .level = CHASSIS_LOG_FATAL, .module = "panic", .message = text};
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += 1;
    if (pthread_mutex_timedlock(&sink_lock, &until) != 0) {
        return;
    }
    if (sink != NULL) {
        fill_json(&record, json);
        sink->write(sink, &record);
        if (sink->flush != NULL) {
            sink->flush(sink);
        }
    }
    pthread_mutex_unlock(&sink_lock);
}

static void start(void)
{
    pthread_mutex_lock(&sink_lock);
    sink = default_sink = chassis_log_sink_console(STDERR_FILENO, isatty(STDERR_FILENO) == 1);
    pthread_mutex_unlock(&sink_lock);
    chassis_base_on_panic(on_panic);
}

/* Is `name` the prefix itself or below it ("rpc" covers "rpc.client", not "rpcx")? */
static bool covers(const char *prefix, const char *name)
{
    size_t len = strlen(prefix);
    return len == 0 || (strncmp(prefix, name, len) == 0 && (name[len] == '\0' || name[len] == '.'));
}

/* The newest rule stands first. It has removed the older ones below it. */
static enum chassis_log_level level_of(const char *name)
{
    for (const struct rule *rule = rules; rule != NULL; rule = rule->next) {
        if (covers(rule->prefix, name)) {
            return rule->level;
        }
    }
    return CHASSIS_LOG_INFO;
}

static struct chassis_log_module *module_get(const char *name)
{
    for (struct chassis_log_module *m = modules; m != NULL; m = m->next) {
        if (strcmp(m->name, name) == 0) {
            return m;
        }
    }
    struct chassis_log_module *m = chassis_base_zalloc(sizeof *m);
    m->name = chassis_base_strdup(name);
    m->level = (int)level_of(name);
    m->logger.level = &m->level;
    m->logger.module = m;
    m->next = modules;
    modules = m;
    return m;
}

struct chassis_logger *chassis_log_module(const char *name)
{
    pthread_once(&once, start);
    pthread_mutex_lock(&lock);
    struct chassis_log_module *m = module_get(name != NULL ? name : "");
    pthread_mutex_unlock(&lock);
    return &m->logger;
}

struct chassis_logger *chassis_log_child(struct chassis_logger *parent,
                                         const struct chassis_log_field *fields, size_t n)
{
    static const char mark[] = ",\"fields_cut\":true";
    size_t mark_len = sizeof mark - 1;
    struct chassis_logger *child = chassis_base_zalloc(sizeof *child);
    child->level = parent->level;
    child->module = parent->module;
    chassis_buf_append_view(&child->fields, chassis_buf_view(&parent->fields));
    size_t inherited = parent->fields.len;
    if (inherited >= mark_len &&
        memcmp(parent->fields.data + inherited - mark_len, mark, mark_len) == 0) {
        return child; /* there was no room before, so there is none now */
    }
    char text[CHASSIS_LOG_INHERITED_MAX];
    struct chassis_log_render r = {.text = text, .limit = sizeof text - mark_len - inherited};
    chassis_log_render_fields(&r, fields, n);
    chassis_buf_append(&child->fields, text, r.len);
    if (r.cut) {
        chassis_buf_append(&child->fields, mark, mark_len);
    }
    return child;
}

void chassis_log_free(struct chassis_logger *child)
{
    if (child != NULL) {
        CHASSIS_ASSERT(child != &child->module->logger);
        chassis_buf_fini(&child->fields);
        free(child);
    }
}

/* A prefix overrides everything below it, so older rules there are removed. */
static void rule_set(const char *prefix, enum chassis_log_level level)
{
    struct rule **next = &rules;
    while (*next != NULL) {
        struct rule *rule = *next;
        if (covers(prefix, rule->prefix)) {
            *next = rule->next;
            free(rule->prefix);
            free(rule);
        } else {
            next = &rule->next;
        }
    }
    struct rule *rule = chassis_base_zalloc(sizeof *rule);
    rule->prefix = chassis_base_strdup(prefix);
    rule->level = level;
    rule->next = rules;
    rules = rule;
}

/* A level may come from a request, where an enum takes any number. */
static bool is_level(enum chassis_log_level level)
{
    return (unsigned)level <= CHASSIS_LOG_OFF;
}

void chassis_log_set_level(const char *module, enum chassis_log_level level)
{
    if (!is_level(level)) {
        chassis_log_warn(chassis_log_module("log"), "an unknown level was not set",
                         chassis_f_i64("number", (int)level));
        return;
    }
    module = module != NULL ? module : "";
    pthread_mutex_lock(&lock);
    rule_set(module, level);
    for (struct chassis_log_module *m = modules; m != NULL; m = m->next) {
        if (covers(module, m->name)) {
            __atomic_store_n(&m->level, (int)level, __ATOMIC_RELAXED);
        }
    }
    pthread_mutex_unlock(&lock);
}

int chassis_log_level_parse(const char *text, enum chassis_log_level *ret_level)
{
    for (int i = 0; text != NULL && i <= CHASSIS_LOG_OFF; i++) {
        if (strcmp(text, level_names[i]) == 0) {
            *ret_level = (enum chassis_log_level)i;
            return 0;
        }
    }
    return CHASSIS_INVALID_ARGUMENT;
}

const char *chassis_log_level_name(enum chassis_log_level level)
{
    return is_level(level) ? level_names[level] : "unknown";
}

void chassis_log_observe(const struct chassis_log_observer *new_observer)
{
    atomic_store(&observer, new_observer);
}

static bool names_a_trace(const struct chassis_log_record *record)
{
    static const char key[] = "\"trace_id\":";
    for (size_t i = 0; i < record->n_fields; i++) {
        if (record->fields[i].key != NULL && strcmp(record->fields[i].key, "trace_id") == 0) {
            return true;
        }
    }
    return record->inherited.len != 0 &&
           memmem(record->inherited.data, record->inherited.len, key, sizeof key - 1) != NULL;
}

/* Adds the ids of this thread's trace to the inherited fields, which then lie in `text`. */
static void add_trace(const struct chassis_log_observer *o, struct chassis_log_record *record,
                      char *text, size_t size)
{
    char trace_id[33], span_id[17];
    if (o->trace(trace_id, span_id) && !names_a_trace(record)) {
        snprintf(text, size, "%.*s,\"trace_id\":\"%s\",\"span_id\":\"%s\"",
                 CHASSIS_VIEW_ARG(record->inherited), trace_id, span_id);
        record->inherited = chassis_view_str(text);
    }
}

void chassis_log_write(struct chassis_logger *log, enum chassis_log_level level,
                       const char *message, const struct chassis_log_field *fields, size_t n)
{
    if (level == CHASSIS_LOG_OFF) {
        return;
    }
    char json[CHASSIS_LOG_RECORD_MAX], inherited[CHASSIS_LOG_INHERITED_MAX + 80];
    const struct chassis_log_observer *o = atomic_load(&observer);
    int saved_errno = errno; /* callers may log before they read errno */
    struct chassis_log_record record = {
        .time_ns = now_ns(),
        .level = is_level(level) ? level : CHASSIS_LOG_ERROR,
        .module = log->module->name,
        .message = message,
        .fields = fields,
        .n_fields = n,
        .inherited = chassis_buf_view(&log->fields),
    };
    if (o != NULL) {
        add_trace(o, &record, inherited, sizeof inherited);
    }
    fill_json(&record, json);
    if (o != NULL) {
        o->keep(&record);
    }
    pthread_mutex_lock(&sink_lock);
    is_writing = true;
    sink->write(sink, &record);
    is_writing = false;
    pthread_mutex_unlock(&sink_lock);
    errno = saved_errno;
}

bool log_is_writing(void)
{
    return is_writing;
}

void chassis_log_set_sink(struct chassis_log_sink *new_sink)
{
    pthread_once(&once, start);
    pthread_mutex_lock(&sink_lock);
    if (sink->flush != NULL) {
        sink->flush(sink);
    }
    sink = new_sink != NULL ? new_sink : default_sink;
    pthread_mutex_unlock(&sink_lock);
}
