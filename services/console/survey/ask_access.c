/* Asks Blueprint what the access rules have refused. */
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
