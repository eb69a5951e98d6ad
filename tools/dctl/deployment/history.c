#include "history.h"

#include <inttypes.h>
#include <stdlib.h>

#include <chassis/message.h>

#include "base/array.h"
#include "cli/connect.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "os/os.h"

enum { PAGE_SIZE = 100, DROPPED_MAX = 8, CLOSED_MAX = 8 /* in one transaction */ };

static int newest_first(const void *a, const void *b)
{
    const deploy_record *x = *(deploy_record *const *)a, *y = *(deploy_record *const *)b;
    return (x->number < y->number) - (x->number > y->number);
}

int deploy_records_read(struct dctl *d, const ProtobufCMessageDescriptor *type, const char *service,
                        void ***ret_records, size_t *ret_n, struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__ListRequest req =
        CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    void **entries;
    size_t n;
    req.value = deploy_any(d, type, NULL);
    req.key_prefix = DEPLOY_TEXT(d, "%s/", service);
    req.limit = PAGE_SIZE;
    if (dctl_read_all(d, &key_value_list_method, &req, "values", &entries, &n, err) != 0) {
        return chassis_error_wrap(err, "read the history of %s", service);
    }
    void **records = chassis_arena_alloc(&d->arena, (n + 1) * sizeof *records);
    size_t count = 0;
    for (size_t i = 0; i < n; i++) {
        const Core__Registry__KeyValue__V1__ListResponse__ValuesEntry *entry = entries[i];
        void *record;
        if (entry->value == NULL) {
            continue;
        }
        if (chassis_decode(type, chassis_view(entry->value->value.data, entry->value->value.len),
                           &d->arena, &record, err) != 0) {
            return chassis_error_wrap(err, "the record '%s' of the kind %s", entry->key,
                                      type->name);
        }
        records[count++] = record;
    }
    *ret_records = records;
    *ret_n = count;
    return 0;
}

int deploy_history_read(struct dctl *d, const char *service, struct deploy_history *ret_history,
                        struct chassis_error *err)
{
    struct deploy_history h = {0};
    void **records = NULL;
    CHASSIS_TRY(deploy_records_read(d, DEPLOY_TYPE(record), service, &records, &h.n, err));
    h.records = (deploy_record **)records;
    qsort(h.records, h.n, sizeof(deploy_record *), newest_first);
    *ret_history = h;
    return 0;
}

int deploy_summaries_read(struct dctl *d, deploy_summary ***ret_summaries,
                          struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__ListRequest req =
        CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    void **entries;
    size_t n, count = 0;
    req.value = deploy_any(d, DEPLOY_TYPE(summary), NULL);
    req.limit = PAGE_SIZE;
    CHASSIS_TRY(dctl_read_all(d, &key_value_list_method, &req, "values", &entries, &n, err));
    deploy_summary **all = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof(deploy_summary *));
    for (size_t i = 0; i < n; i++) {
        const Core__Registry__KeyValue__V1__ListResponse__ValuesEntry *entry = entries[i];
        const Google__Protobuf__Any *any = entry->value;
        void *summary;
        if (any == NULL ||
            chassis_decode(DEPLOY_TYPE(summary), chassis_view(any->value.data, any->value.len),
                           &d->arena, &summary, &(struct chassis_error){0}) != 0) {
            continue;
        }
        const deploy_record *current = ((deploy_summary *)summary)->current;
        if (current != NULL && deploy_is_name(current->service) &&
            strcmp(current->service, DEPLOY_PLATFORM) != 0) {
            all[count++] = summary;
        }
    }
    *ret_summaries = all;
    return 0;
}

deploy_record *deploy_record_new(struct dctl *d, const struct deploy_lock *lock,
                                 const char *service, uint64_t number)
{
    deploy_record *record = DEPLOY_NEW(d, record);
    char **actor = NULL;
    size_t n = 0;
    deploy_add_line(d, &actor, &n, dctl_actor(d));
    record->service = DEPLOY_TEXT(d, "%s", service);
    record->number = number;
    record->actor = actor[0];
    record->started_ns = (uint64_t)chassis_wall_ns(chassis_clock_posix());
    record->revision = deploy_lock_revision(lock);
    return record;
}

deploy_result *deploy_record_machine(struct dctl *d, deploy_record *record, const char *machine,
                                     const char *host)
{
    size_t i = 0;
    while (i < record->n_machines && strcmp(record->machines[i]->machine, machine) != 0) {
        i++;
    }
    if (i == record->n_machines) {
        deploy_result **all = chassis_arena_alloc(&d->arena, (i + 1) * sizeof(deploy_result *));
        for (size_t k = 0; k < i; k++) {
            all[k] = record->machines[k];
        }
        all[record->n_machines++] = DEPLOY_NEW(d, result);
        record->machines = all;
    }
    record->machines[i]->machine = DEPLOY_TEXT(d, "%s", machine);
    record->machines[i]->host = DEPLOY_TEXT(d, "%s", host);
    return record->machines[i];
}

const char *deploy_record_only_machine(const deploy_record *record)
{
    const char *machine = NULL;
    size_t n = 0;
    for (size_t i = 0; i < record->n_machines; i++) {
        if (record->machines[i]->outcome != DEPLOY_OUTCOME(REMOVED)) {
            machine = record->machines[i]->machine;
            n++;
        }
    }
    return n == 1 ? machine : NULL;
}

static const char *key_of(struct dctl *d, const deploy_record *record)
{
    return DEPLOY_TEXT(d, "%s/%020" PRIu64, record->service, record->number);
}

const char *deploy_damage_key(struct dctl *d, const char *service, const char *machine)
{
    return DEPLOY_TEXT(d, "%s/%s", service, machine);
}

static void put(struct dctl *d, struct deploy_history *h, deploy_record *record)
{
    deploy_record **all = chassis_arena_alloc(&d->arena, (h->n + 1) * sizeof(deploy_record *));
    size_t n = 0;
    all[n++] = record;
    for (size_t i = 0; i < h->n; i++) {
        if (h->records[i]->number != record->number) {
            all[n++] = h->records[i];
        }
    }
    qsort(all, n, sizeof(deploy_record *), newest_first);
    *h = (struct deploy_history){all, n};
}

/* The record of what runs is kept, however many deployments have failed since. */
int deploy_history_write(struct dctl *d, struct deploy_lock *lock, struct deploy_history *h,
                         deploy_record *record, struct chassis_error *err)
{
    deploy_summary *summary = DEPLOY_NEW(d, summary);
    struct deploy_change changes[2 + DROPPED_MAX + CLOSED_MAX] = {
        {DEPLOY_TYPE(record), key_of(d, record), record},
        {DEPLOY_TYPE(summary), record->service, summary}};
    size_t n = 2;
    record->ended_ns = record->status == DEPLOY_STATUS(RUNNING)
                           ? 0
                           : (uint64_t)chassis_wall_ns(chassis_clock_posix());
    put(d, h, record);
    summary->newest = h->records[0];
    for (size_t i = h->n; i-- != 0;) {
        summary->current =
            h->records[i]->status == DEPLOY_STATUS(DONE) ? h->records[i] : summary->current;
    }
    for (size_t i = h->n; i-- != 0 && h->n > DEPLOY_HISTORY_MAX && n < 2 + DROPPED_MAX;) {
        if (h->records[i] != summary->current && h->records[i] != record) {
            changes[n++] =
                (struct deploy_change){DEPLOY_TYPE(record), key_of(d, h->records[i]), NULL};
            memmove(h->records + i, h->records + i + 1, (--h->n - i) * sizeof(deploy_record *));
        }
    }
    /* The commands of earlier records have died, or this one would not have the lock. */
    for (size_t i = 0; i < h->n && n < ARRAY_LEN(changes); i++) {
        deploy_record *earlier = h->records[i];
        if (earlier->number < record->number && earlier->status == DEPLOY_STATUS(RUNNING)) {
            earlier->status = DEPLOY_STATUS(UNFINISHED);
            changes[n++] = (struct deploy_change){DEPLOY_TYPE(record), key_of(d, earlier), earlier};
        }
    }
    return deploy_lock_write(lock, changes, n, err);
}
