/* The model of Blueprint: a list of changes to records, and a list of processes. */
#include "base/assert.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "core/registry/service_discovery/v1/service_discovery.chassis.h"
#include "draft/cluster/v1/cluster.chassis.h"
#include "lib/fake_model.h"

#define WATCH_RECORDS   "KeyValueService/Watch"
#define WATCH_PROCESSES "ServiceDiscoveryService/Watch"
enum { REVISIONS_MAX = 1024, PROCESSES_MAX = 64 };

struct blueprint {
    struct change {
        const char *kind, *key; /* NULL: nothing changed at this revision */
        const char *value;      /* NULL: deleted */
        const char *meta;
    } changes[REVISIONS_MAX]; /* by revision */
    struct process {
        const char *name, *pid, *json; /* json is NULL when it has left */
    } processes[PROCESSES_MAX];
    unsigned revision;
};

/* ---- records ---- */

/* 0 if there is no such record. */
static unsigned revision_of(const struct blueprint *b, const char *kind, const char *key)
{
    for (unsigned r = b->revision; r > 0; r--) {
        const struct change *x = &b->changes[r];
        if (x->key != NULL && strcmp(x->key, key) == 0 && strcmp(x->kind, kind) == 0) {
            return x->value != NULL ? r : 0;
        }
    }
    return 0;
}

static bool is_selected(struct fake_call *c, const char *kind, const struct change *x)
{
    return x->key != NULL && strcmp(x->kind, kind) == 0 &&
           strstr(x->key, fake_arg(c, "keyPrefix")) == x->key;
}

static void send_change(struct fake_call *c, unsigned revision)
{
    const struct change *x = &((struct blueprint *)c->model)->changes[revision];
    if (is_selected(c, fake_arg(c, "kind.@type"), x) &&
        (int)revision >= atoi(fake_arg(c, "startRevision"))) {
        fake_answer(c, "{'revision':%u,'events':[{'type':'%s','key':'%s','value':%s,'meta':%s}]}",
                    revision, x->value != NULL ? "PUT" : "DELETE", x->key,
                    x->value != NULL ? x->value : "null", x->meta);
    }
}

/* Returns the meta of the change. */
static const char *change(struct fake *f, const char *kind, const char *key, const char *value)
{
    struct blueprint *b = fake_model(f);
    unsigned revision = ++b->revision;
    CHASSIS_ASSERT(revision < REVISIONS_MAX);
    const char *meta = fake_printf(f, "{'revision':%u,'actor':'tester'}", revision);
    b->changes[revision] = (struct change){kind, fake_printf(f, "%s", key), value, meta};
    for (struct fake_call *c = NULL; (c = fake_next(f, WATCH_RECORDS, c)) != NULL;) {
        send_change(c, revision);
    }
    return meta;
}

void fake_blueprint_put(struct fake *f, const char *key, const char *text)
{
    const char *value =
        text != NULL ? fake_printf(f, "{'@type':'" FAKE_TEXT_KIND "','data':'%s'}", text) : NULL;
    FAKE_LOCKED(change(f, FAKE_TEXT_KIND, key, value));
}

void fake_blueprint_set_revision(struct fake *f, unsigned revision)
{
    struct blueprint *b = fake_model(f);
    assert_true(revision < REVISIONS_MAX);
    fake_lock();
    while (b->revision > revision) {
        b->changes[b->revision--].key = NULL;
    }
    b->revision = revision;
    fake_unlock();
}

/* Get, Set and Delete. */
static void on_record(struct fake_call *c)
{
    struct blueprint *b = c->model;
    const char *kind = fake_arg(c, "value.@type"), *key = fake_arg(c, "key");
    const char *expected = fake_arg(c, "expectedRevision");
    bool set = c->method == &key_value_set_method;
    unsigned at = revision_of(b, kind, key);
    if (fake_refuse_if(c, key[0] == '\0' || kind[0] == '\0', CHASSIS_INVALID_ARGUMENT,
                       "no key or kind") ||
        fake_refuse_if(c, !set && at == 0, CHASSIS_NOT_FOUND, "no record '%s'", key) ||
        fake_refuse_if(c, expected[0] != '\0' && atoi(expected) != (int)at, CHASSIS_ABORTED,
                       "the record is at revision %u", at)) {
        return;
    }
    if (c->method == &key_value_get_method) {
        fake_answer(c, "{'value':%s,'meta':%s}", b->changes[at].value, b->changes[at].meta);
    } else {
        const char *meta = change(c->fake, kind, key, set ? fake_arg(c, "value") : NULL);
        fake_answer(c, "{'key':'%s','meta':%s}", key, meta);
    }
}

static const struct change *record_after(struct fake_call *c, const char *key)
{
    const struct blueprint *b = c->model;
    const char *kind = fake_arg(c, "value.@type");
    const struct change *next = NULL;
    for (unsigned r = 1; r <= b->revision; r++) {
        const struct change *x = &b->changes[r];
        if (is_selected(c, kind, x) && revision_of(b, kind, x->key) == r &&
            strcmp(x->key, key) > 0 && (next == NULL || strcmp(x->key, next->key) < 0)) {
            next = x;
        }
    }
    return next;
}

static void on_list(struct fake_call *c)
{
    const char *values = "", *metas = "", *key = fake_arg(c, "pageToken");
    int limit = atoi(fake_arg(c, "limit"));
    const struct change *x;
    for (int n = 0; (x = record_after(c, key)) != NULL && (limit == 0 || n < limit); n++) {
        key = x->key;
        values = fake_printf(c->fake, "%s%s'%s':%s", values, n != 0 ? "," : "", key, x->value);
        metas = fake_printf(c->fake, "%s%s'%s':%s", metas, n != 0 ? "," : "", key, x->meta);
    }
    fake_answer(c, "{'values':{%s},'metas':{%s},'nextPageToken':'%s','revision':%u}", values, metas,
                x != NULL ? key : "", ((struct blueprint *)c->model)->revision);
}

static void on_watch_records(struct fake_call *c)
{
    const struct blueprint *b = c->model;
    for (unsigned r = (unsigned)atoi(fake_arg(c, "startRevision")); r != 0 && r <= b->revision;
         r++) {
        send_change(c, r);
    }
}

/* ---- registration ---- */

static void on_initialize(struct fake_call *c)
{
    int n = 1; /* the first call with this nonce */
    while (strcmp(fake_field(c->fake, "Initialize", n - 1, ""), fake_arg(c, "")) != 0) {
        n++;
    }
    if (!fake_refuse_if(c, fake_arg(c, "name")[0] == '\0', CHASSIS_INVALID_ARGUMENT, "no name")) {
        fake_answer(c, "{'processIdentity':{'pid':'pid-%d','token':{'jwt':'token-%d'}}}", n, n);
    }
}

static void on_synchronize(struct fake_call *c)
{
    if (!fake_refuse_if(c, strncmp(fake_arg(c, "token"), "token-", 6) != 0, CHASSIS_UNAUTHENTICATED,
                        "unknown token")) {
        fake_answer(c, "{}");
    }
}

static void on_finalize(struct fake_call *c)
{
    if (!fake_refuse_if(c, strncmp(c->authorization, "Bearer token-", 13) != 0,
                        CHASSIS_UNAUTHENTICATED, "unknown token")) {
        fake_answer(c, "{'pid':'%s'}", fake_arg(c, "pid"));
    }
}

/* ---- processes ---- */

static bool is_asked_for(struct fake_call *c, const struct process *p)
{
    const char *name = fake_arg(c, "filter.name");
    return p->json != NULL && (name[0] == '\0' || strcmp(name, p->name) == 0);
}

static void on_query(struct fake_call *c)
{
    const char *data = "";
    for (const struct process *p = ((struct blueprint *)c->model)->processes; p->pid != NULL; p++) {
        if (is_asked_for(c, p)) {
            data = fake_printf(c->fake, "%s,'%s':%s", data, p->pid, p->json);
        }
    }
    fake_answer(c, "{'data':{%s}}", data + (data[0] == ','));
}

static void send_process(struct fake_call *c, const char *event, const struct process *p)
{
    if (event != NULL && is_asked_for(c, p)) {
        fake_answer(c, "{'type':'%s','process':%s}", event, p->json);
    }
}

static void on_watch_processes(struct fake_call *c)
{
    for (const struct process *p = ((struct blueprint *)c->model)->processes; p->pid != NULL; p++) {
        send_process(c, "JOINED", p);
    }
    fake_answer(c, "{'type':'SYNCED'}");
}

/* Its entry, or the first free one. */
static struct process *process_of(struct blueprint *b, const char *pid)
{
    struct process *p = b->processes;
    while (p->pid != NULL && strcmp(p->pid, pid) != 0) {
        p++;
    }
    CHASSIS_ASSERT(p + 1 < b->processes + PROCESSES_MAX);
    return p;
}

void fake_blueprint_process(struct fake *f, const char *name, const char *pid, const char *address,
                            enum fake_health health)
{
    static const char *const running[] = {"RUNNING", "RUNNING", "STARTING", "DICONNECTED"};
    fake_lock();
    struct process *p = process_of(fake_model(f), pid);
    const char *event = p->json != NULL ? "CHANGED" : "JOINED";
    p->name = fake_printf(f, "%s", name);
    p->pid = fake_printf(f, "%s", pid);
    p->json =
        fake_printf(f,
                    "{'name':'%s','pid':'%s','ipAddress':'%s',"
                    "'runningState':'PROCESS_%s','healthState':'PROCESS_%sHEALTHY'}",
                    name, pid, address, running[health], health == FAKE_UNHEALTHY ? "UN" : "");
    for (struct fake_call *c = NULL; (c = fake_next(f, WATCH_PROCESSES, c)) != NULL;) {
        send_process(c, event, p);
    }
    fake_unlock();
}

void fake_blueprint_remove(struct fake *f, const char *pid, const char *event)
{
    fake_lock();
    struct process *p = process_of(fake_model(f), pid);
    for (struct fake_call *c = NULL; (c = fake_next(f, WATCH_PROCESSES, c)) != NULL;) {
        send_process(c, event, p);
    }
    p->json = NULL;
    fake_unlock();
}

void fake_blueprint_resync(struct fake *f)
{
    fake_lock();
    for (struct fake_call *c = NULL; (c = fake_next(f, WATCH_PROCESSES, c)) != NULL;) {
        fake_answer(c, "{'type':'RESYNC'}");
        on_watch_processes(c);
    }
    fake_unlock();
}

struct fake *fake_blueprint_start(void)
{
    static const struct chassis_service_type *const services[] = {
        &key_value_service_type, &service_discovery_service_type, &cluster_service_type, NULL};
    static const struct fake_handler handlers[] = {
        {"Get", on_record, NULL},
        {"Set", on_record, NULL},
        {"Delete", on_record, NULL},
        {"List", on_list, NULL},
        {WATCH_RECORDS, on_watch_records, NULL},
        {"Initialize", on_initialize, NULL},
        {"Synchronize", on_synchronize, NULL},
        {"Finalize", on_finalize, NULL},
        {"ServiceDiscoveryService/Query", on_query, NULL},
        {WATCH_PROCESSES, on_watch_processes, NULL},
        {0}};
    return fake_new(services, handlers, sizeof(struct blueprint));
}
