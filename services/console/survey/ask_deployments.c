/* Asks Blueprint what `dctl deploy` has recorded. */
#include <string.h>

#include <chassis/message.h>

#include "core/registry/key_value/v1/key_value.chassis.h"
#include "draft/deploy/v1/deploy.pb-c.h"
#include "draft/machines/v1/machines.pb-c.h"
#include "proto/message.h"
#include "round.h"
#include "survey.h"

#define KV(name)     Core__Registry__KeyValue__V1__##name
#define DEPLOY(name) DRAFT__DEPLOY__V1__##name

void survey_add_deployment_types(struct chassis_type_registry *types)
{
    chassis_type_registry_add(types, &draft__deploy__v1__summary__descriptor);
    chassis_type_registry_add(types, &draft__deploy__v1__record__descriptor);
    chassis_type_registry_add(types, &draft__deploy__v1__lock__descriptor);
    chassis_type_registry_add(types, &draft__deploy__v1__damage__descriptor);
    chassis_type_registry_add(types, &draft__deploy__v1__firewall__descriptor);
    chassis_type_registry_add(types, &draft__deploy__v1__pending_secrets__descriptor);
    chassis_type_registry_add(types, &draft__machines__v1__backup__descriptor);
    chassis_type_registry_add(types, &draft__machines__v1__notifications__descriptor);
}

static const KV(ListResponse) * list(struct survey_round *r, const ProtobufCMessageDescriptor *type)
{
    KV(ListRequest) req = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    kind.type_url = chassis_arena_printf(&r->arena, "type.googleapis.com/%s", type->name);
    req.value = &kind;
    return survey_round_call(r, SURVEY_BLUEPRINT, "deployments", &key_value_list_method, &req);
}

/* NULL if there is none. `all` may be NULL. */
static const void *record_in(struct survey_round *r, const KV(ListResponse) * all,
                             const ProtobufCMessageDescriptor *type, const char *key)
{
    for (size_t i = 0; all != NULL && i < all->n_values; i++) {
        const Google__Protobuf__Any *any = all->values[i]->value;
        void *message;
        if (any != NULL && strcmp(all->values[i]->key, key) == 0 &&
            chassis_decode(type, chassis_view(any->value.data, any->value.len), &r->arena, &message,
                           &(struct chassis_error){0}) == 0) {
            return message;
        }
    }
    return NULL;
}

static const char *damage_of(struct survey_round *r, const KV(ListResponse) * damages,
                             const char *service, const char *machine)
{
    const char *key = chassis_arena_printf(&r->arena, "%s/%s", service, machine);
    const Draft__Deploy__V1__Damage *damage =
        record_in(r, damages, &draft__deploy__v1__damage__descriptor, key);
    return damage != NULL ? damage->reason : NULL;
}

static const char *find_exposure(struct survey_round *r, const KV(ListResponse) * firewalls,
                                 const char *service, const char *machine)
{
    const Draft__Deploy__V1__Firewall *firewall =
        record_in(r, firewalls, &draft__deploy__v1__firewall__descriptor, machine);
    for (size_t i = 0; firewall != NULL && i < firewall->n_exposed; i++) {
        if (strcmp(firewall->exposed[i], service) == 0 && firewall->n_problems != 0) {
            return firewall->problems[0];
        }
    }
    return NULL;
}

static const char *find_refusal(struct survey_round *r, const KV(ListResponse) * firewalls,
                                const char *service, const char *machine)
{
    const Draft__Deploy__V1__Firewall *firewall =
        record_in(r, firewalls, &draft__deploy__v1__firewall__descriptor, machine);
    for (size_t i = 0; firewall != NULL && i < firewall->n_stopped && i < firewall->n_causes; i++) {
        if (strcmp(firewall->stopped[i], service) == 0) {
            return firewall->causes[i];
        }
    }
    return NULL;
}

static void ask_pending_secrets(struct survey_round *r)
{
    const ProtobufCMessageDescriptor *type = &draft__deploy__v1__pending_secrets__descriptor;
    const KV(ListResponse) *all = list(r, type);
    for (size_t i = 0; i < r->facts.n_deployments; i++) {
        struct survey_deployment *d = &r->facts.deployments[i];
        const Draft__Deploy__V1__PendingSecrets *pending = record_in(r, all, type, d->service);
        for (size_t k = 0; pending != NULL && k < pending->n_names; k++) {
            d->pending_secrets = k == 0
                                     ? pending->names[k]
                                     : chassis_arena_printf(&r->arena, "%s, %s", d->pending_secrets,
                                                            pending->names[k]);
        }
    }
}

static bool has_data(const Draft__Deploy__V1__Record *record, const char *machine)
{
    size_t i = 0;
    while (i < record->n_data_machines && strcmp(record->data_machines[i], machine) != 0) {
        i++;
    }
    return i < record->n_data_machines;
}

static void take_current(struct survey_round *r, const Draft__Deploy__V1__Record *from,
                         const KV(ListResponse) * damages, const KV(ListResponse) * firewalls,
                         struct survey_deployment *to)
{
    struct survey_placement *machines =
        chassis_arena_alloc(&r->arena, (from->n_machines + 1) * sizeof *machines);
    for (size_t i = 0; i < from->n_machines; i++) {
        const Draft__Deploy__V1__Result *m = from->machines[i];
        if (m->outcome != DEPLOY(OUTCOME__OUTCOME_REMOVED)) {
            machines[to->n_machines++] =
                (struct survey_placement){m->machine,
                                          m->host,
                                          m->outcome == DEPLOY(OUTCOME__OUTCOME_SWITCHED),
                                          m->outcome == DEPLOY(OUTCOME__OUTCOME_SKIPPED),
                                          damage_of(r, damages, from->service, m->machine),
                                          has_data(from, m->machine),
                                          find_exposure(r, firewalls, from->service, m->machine),
                                          find_refusal(r, firewalls, from->service, m->machine)};
        }
    }
    to->machines = machines;
    to->done_ns = from->ended_ns;
    to->number = from->number;
    to->release = from->release;
    to->registered_name = from->registered_name;
    to->all_machines = from->all_machines;
}

static struct survey_deployment deployment_of(struct survey_round *r,
                                              const Draft__Deploy__V1__Summary *summary,
                                              const KV(ListResponse) * damages,
                                              const KV(ListResponse) * firewalls)
{
    const Draft__Deploy__V1__Record *newest = summary->newest;
    struct survey_deployment d = {
        .service = newest->service,
        .environment = newest->environment,
        .progress = newest->status == DEPLOY(STATUS__STATUS_RUNNING)      ? SURVEY_DEPLOYING
                    : newest->status == DEPLOY(STATUS__STATUS_CANARY)     ? SURVEY_CANARY
                    : newest->status == DEPLOY(STATUS__STATUS_UNFINISHED) ? SURVEY_UNFINISHED
                                                                          : SURVEY_AT_REST,
        .newest_number = newest->number,
        .rolls_back = newest->restores != 0,
        .actor = newest->actor,
        .started_ns = newest->started_ns,
        .release = "",
        .registered_name = newest->registered_name};
    if (summary->current != NULL) {
        take_current(r, summary->current, damages, firewalls, &d);
    }
    return d;
}

/* Without a lock the records are read again, so that a deployer that has just ended is not taken for
 * dead. */
void survey_ask_deployments(struct survey_round *r)
{
    struct survey_facts *f = &r->facts;
    const KV(ListResponse) *res = list(r, &draft__deploy__v1__summary__descriptor);
    if (res == NULL || res->n_values == 0) {
        return;
    }
    const KV(ListResponse) *lock = list(r, &draft__deploy__v1__lock__descriptor);
    f->deployer_at_work = lock == NULL || lock->n_values != 0;
    res = f->deployer_at_work ? res : list(r, &draft__deploy__v1__summary__descriptor);
    const KV(ListResponse) *damages = list(r, &draft__deploy__v1__damage__descriptor);
    const KV(ListResponse) *firewalls = list(r, &draft__deploy__v1__firewall__descriptor);
    size_t n = res != NULL ? res->n_values : 0;
    f->deployments = chassis_arena_alloc(&r->arena, (n + 1) * sizeof *f->deployments);
    for (size_t i = 0; i < n; i++) {
        const Google__Protobuf__Any *any = res->values[i]->value;
        void *message;
        if (any != NULL &&
            chassis_decode(&draft__deploy__v1__summary__descriptor,
                           chassis_view(any->value.data, any->value.len), &r->arena, &message,
                           &(struct chassis_error){0}) == 0 &&
            ((const Draft__Deploy__V1__Summary *)message)->newest != NULL) {
            f->deployments[f->n_deployments++] = deployment_of(r, message, damages, firewalls);
        }
    }
    ask_pending_secrets(r);
}
