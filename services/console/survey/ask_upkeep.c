/* Asks Blueprint about backups, and about the ends of its tokens and certificates. */
#include "auth/issued.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "draft/access/v1/access.chassis.h"
#include "draft/machines/v1/machines.chassis.h"
#include "round.h"

#define KV(name) Core__Registry__KeyValue__V1__##name

enum { PAGE_SIZE = 1000, PAGES_MAX = 100 };

static uint64_t ns_of(uint64_t seconds)
{
    return seconds < UINT64_MAX / SURVEY_SECOND_NS ? seconds * SURVEY_SECOND_NS : UINT64_MAX;
}

struct record {
    const char *key;
    struct chassis_view value;
    int64_t time_s; /* of its last change; 0 = not known */
};

/* Blueprint lists values and metas in the same order. */
static void add_records(const KV(ListResponse) * res, struct chassis_buf *list)
{
    for (size_t i = 0; i < res->n_values; i++) {
        const Google__Protobuf__Any *any = res->values[i]->value;
        const KV(Meta) *meta = i < res->n_metas ? res->metas[i]->value : NULL;
        if (any != NULL) {
            struct record record = {res->values[i]->key,
                                    chassis_view(any->value.data, any->value.len),
                                    meta != NULL && meta->time != NULL ? meta->time->seconds : 0};
            chassis_buf_append(list, &record, sizeof record);
        }
    }
}

static const struct record *list_records(struct survey_round *r, const char *subject,
                                         const char *type, size_t *ret_n)
{
    KV(ListRequest) req = CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    Google__Protobuf__Any kind = GOOGLE__PROTOBUF__ANY__INIT;
    struct chassis_buf list = {0};
    kind.type_url = chassis_arena_printf(&r->arena, "type.googleapis.com/%s", type);
    req.value = &kind;
    req.limit = PAGE_SIZE;
    for (unsigned page = 0; page < PAGES_MAX && (page == 0 || req.page_token[0] != '\0'); page++) {
        const KV(ListResponse) *res =
            survey_round_call(r, SURVEY_BLUEPRINT, subject, &key_value_list_method, &req);
        if (res == NULL) {
            break;
        }
        add_records(res, &list);
        req.page_token = res->next_page_token;
    }
    return survey_round_keep(r, &list, sizeof(struct record), ret_n);
}

static const struct survey_backup_warning *copy_warnings(struct survey_round *r,
                                                         const Draft__Machines__V1__Backup *b)
{
    struct survey_backup_warning *all =
        chassis_arena_alloc(&r->arena, (b->n_warnings + 1) * sizeof *all);
    for (size_t i = 0; i < b->n_warnings; i++) {
        all[i] = (struct survey_backup_warning){b->warnings[i]->key, b->warnings[i]->value};
    }
    return all;
}

static void ask_backups(struct survey_round *r)
{
    struct survey_facts *f = &r->facts;
    size_t n;
    const struct record *all =
        list_records(r, "backups", draft__machines__v1__backup__descriptor.name, &n);
    f->backups = chassis_arena_alloc(&r->arena, (n + 1) * sizeof *f->backups);
    for (size_t i = 0; i < n; i++) {
        struct chassis_error ignored = {0};
        Draft__Machines__V1__Backup *b;
        if (draft__machines__v1__backup__decode(all[i].value, &r->arena, &b, &ignored) == 0) {
            f->backups[f->n_backups++] = (struct survey_backup){.machine = all[i].key,
                                                                .failure = b->failure,
                                                                .copied_ns = ns_of(b->copied_s),
                                                                .services = b->services,
                                                                .n_services = b->n_services,
                                                                .warnings = copy_warnings(r, b),
                                                                .n_warnings = b->n_warnings,
                                                                .made_ns = ns_of(b->made_s),
                                                                .since_ns = ns_of(b->since_s),
                                                                .failed_ns = ns_of(b->failed_s),
                                                                .period_ns = ns_of(b->period_s)};
        }
    }
}

static void ask_notifications(struct survey_round *r)
{
    size_t n;
    const struct record *all =
        list_records(r, "notifications", draft__machines__v1__notifications__descriptor.name, &n);
    Draft__Machines__V1__Notifications *state;
    if (n != 0 &&
        draft__machines__v1__notifications__decode(all->value, &r->arena, &state, NULL) == 0 &&
        state->failure[0] != '\0') {
        r->facts.notifier = state->sender;
        r->facts.notify_failure = state->failure;
    }
}

static void ask_access_tokens(struct survey_round *r)
{
    Draft__Access__V1__GetRulesRequest req = DRAFT__ACCESS__V1__GET_RULES_REQUEST__INIT;
    const Draft__Access__V1__GetRulesResponse *res = survey_round_call(
        r, SURVEY_BLUEPRINT, "access tokens", &access_service_get_rules_method, &req);
    for (size_t i = 0; res != NULL && res->rules != NULL && i < res->rules->n_tokens; i++) {
        const Draft__Access__V1__Token *t = res->rules->tokens[i];
        survey_round_expiry(r, SURVEY_ACCESS_TOKEN, t->name, "blueprint", "", ns_of(t->expires_s));
    }
}

static bool is_reported(const struct survey_round *r, size_t n, const struct issued *issued)
{
    const struct survey_expiry *all = (const void *)r->expiries.data;
    for (size_t i = 0; i < n; i++) {
        if (all[i].kind == SURVEY_FILE && all[i].end_ns == ns_of((uint64_t)issued->id.ends_s) &&
            strstr(all[i].name, issued->id.holder) != NULL) {
            return true;
        }
    }
    return false;
}

static void add_issued(struct survey_round *r, size_t n_reported, const struct issued *issued)
{
    const struct certificate_id *id = &issued->id;
    bool on_machine = id->machine[0] != '\0';
    /* The processes report those of machines and of deployed services. */
    if (on_machine ? strcmp(id->holder, CERTIFICATE_MACHINE_HOLDER) == 0 ||
                         strncmp(id->holder, "app-", 4) == 0
                   : is_reported(r, n_reported, issued)) {
        return;
    }
    survey_round_expiry(r, on_machine ? SURVEY_ROOT_CONTEXT : SURVEY_ISSUED,
                        chassis_arena_strdup(&r->arena, id->holder), "blueprint",
                        chassis_arena_strdup(&r->arena, on_machine ? id->machine : issued->host),
                        ns_of((uint64_t)id->ends_s));
}

static void ask_issued(struct survey_round *r)
{
    size_t n, n_reported = r->expiries.len / sizeof(struct survey_expiry);
    const struct record *all =
        list_records(r, "certificates", "draft.certificates.v1.Authority", &n);
    struct revocations *revocations = NULL;
    for (size_t i = 0; i < n && revocations == NULL; i++) {
        revocations = issued_revocations(all[i].value);
    }
    for (size_t i = 0; i < n; i++) {
        struct issued issued;
        if (issued_parse(all[i].value, &issued) &&
            issued_is_watched(&issued, all[i].time_s, revocations) &&
            ns_of((uint64_t)issued.id.ends_s) > survey_now_ns()) {
            add_issued(r, n_reported, &issued);
        }
    }
    revocations_free(revocations);
}

void survey_round_expiry(struct survey_round *r, enum survey_credential kind, const char *name,
                         const char *service, const char *address, uint64_t end_ns)
{
    if (end_ns != 0) {
        struct survey_expiry e = {kind, name, service, address, end_ns};
        chassis_buf_append(&r->expiries, &e, sizeof e);
    }
}

void survey_ask_upkeep(struct survey_round *r)
{
    ask_backups(r);
    ask_notifications(r);
    ask_access_tokens(r);
    ask_issued(r);
}
