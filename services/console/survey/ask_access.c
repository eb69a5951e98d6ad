/* Asks Blueprint for the access rules, and for what they have refused. */
#include <string.h>

#include "access/rules.h"
#include "draft/access/v1/access.chassis.h"
#include "round.h"

void survey_ask_denials(struct survey_round *r)
{
    Draft__Access__V1__ListDenialsRequest req = DRAFT__ACCESS__V1__LIST_DENIALS_REQUEST__INIT;
    const Draft__Access__V1__ListDenialsResponse *res = survey_round_call(
        r, SURVEY_BLUEPRINT, "denials", &access_service_list_denials_method, &req);
    struct survey_facts *f = &r->facts;
    if (res == NULL) {
        return;
    }
    f->denials = chassis_arena_alloc(&r->arena, (res->n_denials + 1) * sizeof *f->denials);
    for (size_t i = 0; i < res->n_denials; i++) {
        const Draft__Access__V1__Denial *d = res->denials[i];
        enum access_right right = (enum access_right)d->right;
        if (right < ACCESS_READ_RECORDS || right >= ACCESS_RIGHTS) { /* of a newer release */
            continue;
        }
        f->denials[f->n_denials++] = (struct survey_denial){
            .caller = d->caller,
            .need = chassis_arena_printf(&r->arena, "'%s' on %s '%s'", access_verb(right),
                                         access_resource(right), d->pattern),
            .registers = right == ACCESS_REGISTER_SERVICES ? d->pattern : NULL,
            .time_ns = d->time_s * SURVEY_SECOND_NS};
    }
}

static bool is_role_of_platform(const char *role)
{
    return strcmp(role, "draft.catalyst") == 0 || strcmp(role, "draft.fuse") == 0 ||
           strcmp(role, "draft.draco") == 0 || strcmp(role, "draft.drasi") == 0;
}

void survey_ask_rules(struct survey_round *r)
{
    static const char service[] = "service:";
    Draft__Access__V1__GetRulesRequest req = DRAFT__ACCESS__V1__GET_RULES_REQUEST__INIT;
    const Draft__Access__V1__GetRulesResponse *res =
        survey_round_call(r, SURVEY_BLUEPRINT, "rules", &access_service_get_rules_method, &req);
    struct survey_facts *f = &r->facts;
    if (res == NULL || res->rules == NULL) {
        return;
    }
    f->rules_are_lax = true;
    f->token_holders =
        chassis_arena_alloc(&r->arena, (res->rules->n_bindings + 1) * sizeof *f->token_holders);
    for (size_t i = 0; i < res->rules->n_bindings; i++) {
        const Draft__Access__V1__Binding *b = res->rules->bindings[i];
        if (strcmp(b->role, ACCESS_STRICT_ROLE) == 0 && strcmp(b->caller, ACCESS_ANYONE) == 0) {
            f->rules_are_lax = false;
        }
        if (is_role_of_platform(b->role) && strncmp(b->caller, service, strlen(service)) == 0) {
            f->token_holders[f->n_token_holders++] = b->caller + strlen(service);
        }
    }
}
