/* SiteService. */
#include <chassis/message.h>

#include "base/utf8.h"
#include "base/view.h"
#include "catalyst/rpc/reply.h"
#include "catalyst/rpc/sites.h"
#include "catalyst/sites/link/settings.h"
#include "catalyst/sites/site/streams.h"

enum { EXAMPLES_MAX = 5, PAGE_BYTES = 1 << 20, CALL_MS = 10000, CALL_MAX_MS = 600000 };

static struct cat_site_role *role_of(const struct chassis_call *call)
{
    return cat_service_of(call)->sites;
}

static struct cat_centre *centre_of(const struct chassis_call *call)
{
    return role_of(call)->centre;
}

static void fail_if(struct chassis_call *call, int rc, const struct chassis_error *err)
{
    if (rc != 0) {
        chassis_call_fail_error(call, err);
    }
}

/* For a change that has encoded its response into the call's state. */
static void on_changed(void *call, int status, const struct chassis_error *err)
{
    if (status != 0) {
        chassis_call_fail_error(call, err);
    } else {
        chassis_call_reply_bytes(call, *(struct chassis_view *)chassis_call_state(call));
    }
}

static void keep_response(struct chassis_call *call, const void *response)
{
    struct chassis_buf bytes = {0};
    chassis_encode(response, &bytes);
    *(struct chassis_view *)chassis_call_state(call) =
        chassis_arena_take(chassis_call_answer_arena(call), &bytes);
}

/* ---- classes ---- */

/* It points into the class. */
static SITE(SiteClass) * class_message(struct chassis_call *call, const struct cat_site_class *c)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    SITE(SiteClass) *m = chassis_arena_alloc(arena, sizeof *m);
    *m = (SITE(SiteClass))SITE_INIT(SITE_CLASS);
    m->name = UNCONST(c->routes.class_name);
    m->up = chassis_arena_alloc(arena, CAT_LINK_ROUTES_MAX * sizeof(char *));
    m->down = chassis_arena_alloc(arena, CAT_LINK_ROUTES_MAX * sizeof(char *));
    m->streams = chassis_arena_alloc(arena, CAT_LINK_ROUTES_MAX * sizeof(void *));
    m->kinds = chassis_arena_alloc(arena, CAT_RECORD_KINDS_MAX * sizeof(char *));
    for (uint32_t i = 0; i < c->routes.n; i++) {
        const struct cat_link_route *route = &c->routes.list[i];
        *(route->up ? &m->up[m->n_up++] : &m->down[m->n_down++]) = UNCONST(route->stream);
        struct chassis_view settings =
            cat_route_settings_get(cat_service_of(call)->broker, m->name, route->stream);
        if (settings.len != 0 && draft__site__v1__stream_settings__decode(
                                     settings, arena, &m->streams[m->n_streams], NULL) == 0) {
            m->streams[m->n_streams++]->stream = UNCONST(route->stream);
        }
    }
    for (; m->n_kinds < c->n_kinds; m->n_kinds++) {
        m->kinds[m->n_kinds] = UNCONST(c->kinds[m->n_kinds]);
    }
    m->silence_ms = c->silence_ms;
    m->sites = c->n_sites;
    return m;
}

/* Their readers trust what is in them, and they show all records. */
static bool is_of_the_platform(const char *stream)
{
    return strcmp(stream, "blueprint") == 0 || strcmp(stream, "drasi.dead") == 0;
}

static int class_of(const SITE(SiteClass) * m, struct cat_site_class *c, struct chassis_error *err)
{
    int rc = 0;
    if (m == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "the class is missing");
    }
    for (size_t i = 0; rc == 0 && i < m->n_up + m->n_down; i++) {
        const char *stream = i < m->n_up ? m->up[i] : m->down[i - m->n_up];
        if (is_of_the_platform(stream)) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "stream '%s' is the platform's own, and is not copied",
                                     stream);
        }
        rc = cat_site_class_add_stream(c, chassis_view_str(stream), i < m->n_up, err);
    }
    for (size_t i = 0; rc == 0 && i < m->n_kinds; i++) {
        rc = cat_site_class_add_kind(c, chassis_view_str(m->kinds[i]), err);
    }
    return rc != 0 ? rc : cat_site_class_finish(c, m->name, m->silence_ms, err);
}

static void set_class(struct chassis_call *call, const SITE(SetClassRequest) * req)
{
    SITE(SetClassResponse) res = SITE_INIT(SET_CLASS_RESPONSE);
    struct cat_site_class class = {0};
    struct chassis_error err = {0};
    if (class_of(req->class_, &class, &err) != 0 ||
        cat_site_role_check_cluster(role_of(call), &err) != 0 ||
        cat_centre_set_class(centre_of(call), &class, on_changed, call, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    res.class_ = class_message(call, cat_centre_class(centre_of(call), req->class_->name, NULL));
    keep_response(call, &res);
}

static void set_class_stream(struct chassis_call *call, const SITE(SetClassStreamRequest) * req)
{
    struct cat_selection rules[CAT_SELECTIONS_MAX];
    struct chassis_error err = {0};
    struct chassis_buf bytes = {0};
    if (req->settings == NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "the settings are missing");
        return;
    }
    const struct cat_site_class *class = cat_centre_class(centre_of(call), req->name, NULL);
    if (class != NULL && cat_stream_settings_discard_confirmed(req->settings) &&
        cat_link_routes_have(&class->routes, req->settings->stream, false)) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "discard-confirmed is for a stream that goes up");
        return;
    }
    SITE(StreamSettings) settings = *req->settings;
    struct cat_stream_config config = {.name = chassis_view_str(settings.stream)};
    settings.stream = UNCONST(""); /* the key has it */
    chassis_encode(&settings, &bytes);
    if (cat_stream_settings_apply(&settings, rules, &config, &err) != 0 ||
        cat_centre_set_stream(centre_of(call), req->name, req->settings->stream,
                              chassis_buf_view(&bytes), cat_reply_empty, call, &err) != 0) {
        chassis_call_fail_error(call, &err);
    }
    chassis_buf_fini(&bytes);
}

static void remove_class(struct chassis_call *call, const SITE(RemoveClassRequest) * req)
{
    struct chassis_error err = {0};
    fail_if(call, cat_centre_remove_class(centre_of(call), req->name, cat_reply_empty, call, &err),
            &err);
}

static void list_classes(struct chassis_call *call, const SITE(ListClassesRequest) * req)
{
    SITE(ListClassesResponse) res = SITE_INIT(LIST_CLASSES_RESPONSE);
    SITE(SiteClass) * list[CAT_SITE_CLASSES_MAX];
    struct cat_site_class *const *classes = cat_centre_classes(centre_of(call), &res.n_classes);
    for (size_t i = 0; i < res.n_classes; i++) {
        list[i] = class_message(call, classes[i]);
    }
    res.classes = list;
    sites_list_classes_reply(call, &res);
}

/* ---- changes of sites ---- */

static char *identity_text(struct chassis_call *call, const struct cat_site_identity *identity)
{
    char text[CAT_LINK_IDENTITY_MAX + 1];
    cat_site_identity_text(identity, text);
    return chassis_arena_strdup(chassis_call_answer_arena(call), text);
}

/* Empty if there is no such site. */
static char *present_identity(struct chassis_call *call, const char *name)
{
    const struct cat_site *site = cat_centre_site(centre_of(call), name, NULL);
    return site != NULL ? identity_text(call, &site->identity) : UNCONST("");
}

static void add(struct chassis_call *call, const SITE(AddRequest) * req)
{
    struct cat_site_role *role = role_of(call);
    SITE(AddResponse) res = SITE_INIT(ADD_RESPONSE);
    struct cat_site_file file = {0};
    struct chassis_error err = {0};
    struct chassis_buf text = {0};
    char *addresses[CAT_DIALER_ADDRESSES_MAX];
    res.earlier_identity = present_identity(call, req->name);
    res.replaced = res.earlier_identity[0] != '\0';
    if (cat_site_role_addresses(role, &file, &err) != 0 ||
        cat_centre_add(role->centre, req->name, req->class_, on_changed, call, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    const struct cat_site *site = cat_centre_site(role->centre, req->name, NULL);
    file.identity = site->identity;
    file.routes = site->class->routes;
    cat_site_key(chassis_buf_view(&role->devices->secret), &file.identity, file.key);
    cat_site_file_write(&file, &text);
    for (; res.n_addresses < file.n_addresses; res.n_addresses++) {
        addresses[res.n_addresses] = file.addresses[res.n_addresses];
    }
    res.file = (char *)text.data;
    res.identity = identity_text(call, &file.identity);
    res.key = (ProtobufCBinaryData){sizeof file.key, file.key};
    res.addresses = addresses;
    keep_response(call, &res);
    chassis_buf_fini(&text);
}

static void admit(struct chassis_call *call, const SITE(AdmitRequest) * req)
{
    SITE(AdmitResponse) res = SITE_INIT(ADMIT_RESPONSE);
    struct cat_site_identity identity;
    struct chassis_error err = {0};
    if (!cat_site_identity_parse(req->identity, &identity)) {
        chassis_error_set(
            &err, CHASSIS_INVALID_ARGUMENT,
            "identity '%.90s' is not NAME/ID: dctl sites list shows those that are refused",
            req->identity);
        chassis_call_fail_error(call, &err);
        return;
    }
    res.earlier_identity = present_identity(call, identity.name);
    keep_response(call, &res);
    fail_if(call, cat_centre_admit(centre_of(call), &identity, req->class_, on_changed, call, &err),
            &err);
}

static void move(struct chassis_call *call, const SITE(MoveRequest) * req)
{
    struct chassis_error err = {0};
    fail_if(call,
            cat_centre_move(centre_of(call), req->name, req->class_, cat_reply_empty, call, &err),
            &err);
}

static void remove_site(struct chassis_call *call, const SITE(RemoveRequest) * req)
{
    struct chassis_error err = {0};
    fail_if(call, cat_centre_remove(centre_of(call), req->name, cat_reply_empty, call, &err), &err);
}

/* ---- looking ---- */

static bool has_finding(const struct cat_site *site, enum cat_site_finding kind, uint64_t now_ms)
{
    uint64_t since_ms;
    return cat_site_judge(&site->facts, kind, site->class->silence_ms, now_ms, &since_ms, NULL);
}

/* NULL if the site has none of this kind. */
static SITE(Finding) * finding_message(struct chassis_arena *arena, const struct cat_site *site,
                                       enum cat_site_finding kind, uint64_t now_ms)
{
    char reason[CAT_SITE_REASON_SIZE];
    uint64_t since_ms;
    if (!cat_site_judge(&site->facts, kind, site->class->silence_ms, now_ms, &since_ms, reason)) {
        return NULL;
    }
    SITE(Finding) *m = chassis_arena_alloc(arena, sizeof *m);
    *m = (SITE(Finding))SITE_INIT(FINDING);
    m->kind = UNCONST(cat_site_findings[kind]);
    m->site = UNCONST(site->identity.name);
    m->reason = chassis_arena_strdup(arena, reason);
    m->since_time_ns = since_ms * CHASSIS_NS_PER_MS;
    return m;
}

/* A text of the link may come from the site, and may be cut. */
static char *shown(struct chassis_arena *arena, const char *text)
{
    char copy[CAT_LINK_TEXT_SIZE] = "";
    memcpy(copy, text, strnlen(text, sizeof copy - 1));
    chassis_utf8_show(copy, sizeof copy);
    return chassis_arena_strdup(arena, copy);
}

static SITE(Site) site_message(struct chassis_arena *arena, const struct cat_site *site,
                               const struct cat_link_status *link, uint64_t now_ms)
{
    const struct cat_site_facts *f = &site->facts;
    SITE(Site) m = SITE_INIT(SITE);
    m.name = UNCONST(site->identity.name);
    m.class_ = site->class->routes.class_name;
    m.added_time_ns = f->added_ms * CHASSIS_NS_PER_MS;
    m.connected = f->connected;
    m.address = shown(arena, link->address);
    m.seen_time_ns = f->state.seen_ms * CHASSIS_NS_PER_MS;
    m.health = UNCONST(cat_site_healths[cat_site_health(f)]);
    m.up = f->up;
    m.down = f->down;
    m.lost = f->state.lost;
    m.records = UNCONST(cat_site_records_states[f->records]);
    m.undone = f->undone;
    m.undone_key = f->undone_key != NULL ? f->undone_key : m.undone_key;
    m.findings = chassis_arena_alloc(arena, CAT_SITE_FINDINGS * sizeof(void *));
    for (unsigned kind = 0; kind < CAT_SITE_FINDINGS; kind++) {
        m.findings[m.n_findings] = finding_message(arena, site, kind, now_ms);
        m.n_findings += m.findings[m.n_findings] != NULL;
    }
    if (f->state.report.len != 0) {
        draft__site__v1__report__decode(f->state.report, arena, &m.report, NULL);
    }
    m.report_time_ns = f->state.report_ms * CHASSIS_NS_PER_MS;
    return m;
}

static uint64_t reported_backlog(const SITE(Report) * report, const char *stream)
{
    for (size_t i = 0; report != NULL && i < report->n_backlogs; i++) {
        if (strcmp(report->backlogs[i]->stream, stream) == 0) {
            return report->backlogs[i]->events;
        }
    }
    return 0;
}

static void add_flows(struct chassis_arena *arena, const struct cat_link_status *link,
                      SITE(Site) * m)
{
    m->flows = chassis_arena_alloc(arena, CAT_LINK_ROUTES_MAX * sizeof(void *));
    for (; m->n_flows < link->n_streams; m->n_flows++) {
        const struct cat_link_stream_status *s = &link->streams[m->n_flows];
        SITE(Flow) *flow = chassis_arena_alloc(arena, sizeof *flow);
        *flow = (SITE(Flow))SITE_INIT(FLOW);
        flow->stream = UNCONST(s->route.stream);
        flow->direction = UNCONST(s->route.up ? "up" : "down");
        flow->backlog = s->route.up ? reported_backlog(m->report, s->route.stream) : s->backlog;
        flow->stored = s->stored;
        flow->lost = s->lost;
        flow->refusal = shown(arena, s->refusal);
        m->flows[m->n_flows] = flow;
    }
    m->last_error = shown(arena, link->why);
}

static void get(struct chassis_call *call, const SITE(GetRequest) * req)
{
    struct cat_centre *centre = centre_of(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct chassis_error err = {0};
    struct cat_link_status link;
    struct cat_site *site = cat_centre_site(centre, req->name, &err);
    if (site == NULL) {
        chassis_call_fail_error(call, &err);
        return;
    }
    cat_centre_refresh(centre, site, &link);
    SITE(Site) m = site_message(arena, site, &link, cat_centre_now_ms(centre));
    add_flows(arena, &link, &m);
    cat_reply_with(call, &m);
}

/* A bit for each kind of finding that the filter takes; none = it takes every site. */
static int findings_of(const char *filter, unsigned *ret_kinds, struct chassis_error *err)
{
    unsigned kinds = 0;
    for (unsigned kind = 0; kind < CAT_SITE_FINDINGS; kind++) {
        if (strcmp(filter, "any") == 0 || strcmp(filter, cat_site_findings[kind]) == 0) {
            kinds |= 1U << kind;
        }
    }
    if (kinds == 0 && filter[0] != '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "no kind of finding '%.80s'",
                                 filter);
    }
    *ret_kinds = kinds;
    return 0;
}

static bool has_any(const struct cat_site *site, unsigned kinds, uint64_t now_ms)
{
    for (unsigned kind = 0; kind < CAT_SITE_FINDINGS; kind++) {
        if ((kinds & 1U << kind) != 0 && has_finding(site, kind, now_ms)) {
            return true;
        }
    }
    return kinds == 0;
}

static bool add_to_page(struct cat_page *page, struct cat_site *site, uint64_t now_ms)
{
    struct chassis_arena arena;
    struct cat_link_status link;
    chassis_arena_init(&arena, NULL, 0, 0);
    cat_centre_refresh(centre_of(page->call), site, &link);
    SITE(Site) m = site_message(&arena, site, &link, now_ms);
    page->room = page->bytes < PAGE_BYTES ? page->room : 0;
    bool added = cat_page_add(page, &m, site->identity.name) == 0;
    chassis_arena_fini(&arena);
    return added;
}

/* The page token is the last name of the page before. */
static void list(struct chassis_call *call, const SITE(ListRequest) * req)
{
    struct cat_centre *centre = centre_of(call);
    const struct cat_site_class *class = NULL;
    struct chassis_error err = {0};
    struct cat_page page;
    unsigned kinds = 0;
    if (req->class_[0] != '\0') {
        class = cat_centre_class(centre, req->class_, &err);
    }
    if (err.code != 0 || findings_of(req->finding, &kinds, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    if (!cat_page_begin(&page, call, req->limit)) {
        return;
    }
    size_t n, prefix = strlen(req->name_prefix);
    struct cat_site *const *sites = cat_centre_sites(centre, &n);
    const char *from =
        strcmp(req->page_token, req->name_prefix) > 0 ? req->page_token : req->name_prefix;
    uint64_t now_ms = cat_centre_now_ms(centre);
    for (size_t i = cat_centre_seek(centre, from);
         i < n && strncmp(sites[i]->identity.name, req->name_prefix, prefix) == 0; i++) {
        bool wanted = strcmp(sites[i]->identity.name, req->page_token) != 0 &&
                      (class == NULL || sites[i]->class == class) &&
                      has_any(sites[i], kinds, now_ms);
        if (wanted && !add_to_page(&page, sites[i], now_ms)) {
            break;
        }
    }
    cat_page_reply(&page);
}

static SITE(FindingCount) * count_findings(struct chassis_arena *arena, struct cat_centre *centre,
                                           enum cat_site_finding kind)
{
    SITE(FindingCount) *m = chassis_arena_alloc(arena, sizeof *m);
    uint64_t now_ms = cat_centre_now_ms(centre);
    size_t n;
    struct cat_site *const *sites = cat_centre_sites(centre, &n);
    *m = (SITE(FindingCount))SITE_INIT(FINDING_COUNT);
    m->kind = UNCONST(cat_site_findings[kind]);
    m->examples = chassis_arena_alloc(arena, EXAMPLES_MAX * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        if (has_finding(sites[i], kind, now_ms) && m->sites++ < EXAMPLES_MAX) {
            m->examples[m->n_examples++] = finding_message(arena, sites[i], kind, now_ms);
        }
    }
    return m;
}

static void add_refused(struct chassis_call *call, SITE(SummaryResponse) * res)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const struct cat_refused_key *keys = cat_centre_refused(centre_of(call), &res->n_refused);
    if (res->n_refused == 0) {
        return;
    }
    res->refused = chassis_arena_alloc(arena, res->n_refused * sizeof(char *));
    for (size_t i = 0; i < res->n_refused; i++) {
        res->refused[i] = identity_text(call, &keys[i].identity);
    }
    SITE(FindingCount) *count = chassis_arena_alloc(arena, sizeof *count);
    *count = (SITE(FindingCount))SITE_INIT(FINDING_COUNT);
    count->kind = UNCONST("refused");
    count->sites = (uint32_t)res->n_refused;
    count->examples = chassis_arena_alloc(arena, EXAMPLES_MAX * sizeof(void *));
    for (size_t i = 0; i < res->n_refused && i < EXAMPLES_MAX; i++) {
        SITE(Finding) *m = chassis_arena_alloc(arena, sizeof *m);
        *m = (SITE(Finding))SITE_INIT(FINDING);
        m->kind = count->kind;
        m->site = res->refused[i];
        m->reason = UNCONST("the site was removed or added again, or the centre was restored");
        m->since_time_ns = keys[i].since_ms * CHASSIS_NS_PER_MS;
        count->examples[count->n_examples++] = m;
    }
    res->findings[res->n_findings++] = count;
}

static void add_rollouts(struct chassis_call *call, SITE(SummaryResponse) * res)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    struct cat_rollout all[CAT_ROLLOUTS_MAX] = {0};
    res->n_rollouts = cat_centre_rollouts(centre_of(call), all);
    res->rollouts = chassis_arena_alloc(arena, CAT_ROLLOUTS_MAX * sizeof(void *));
    for (size_t i = 0; i < res->n_rollouts; i++) {
        SITE(Rollout) *m = res->rollouts[i] = chassis_arena_alloc(arena, sizeof *m);
        *m = (SITE(Rollout))SITE_INIT(ROLLOUT);
        m->environment = UNCONST(all[i].environment);
        m->number = all[i].number;
        m->state = UNCONST(all[i].state);
        m->sites = all[i].sites;
    }
}

static void summary(struct chassis_call *call, const SITE(SummaryRequest) * req)
{
    SITE(SummaryResponse) res = SITE_INIT(SUMMARY_RESPONSE);
    SITE(FindingCount) * counts[CAT_SITE_FINDINGS + 1];
    size_t n;
    struct cat_site *const *sites = cat_centre_sites(centre_of(call), &n);
    for (; res.sites < n; res.sites++) {
        res.connected += sites[res.sites]->facts.connected;
    }
    for (unsigned kind = 0; kind < CAT_SITE_FINDINGS; kind++) {
        counts[res.n_findings] =
            count_findings(chassis_call_answer_arena(call), centre_of(call), kind);
        res.n_findings += counts[res.n_findings]->sites != 0;
    }
    res.findings = counts;
    add_refused(call, &res);
    add_rollouts(call, &res);
    sites_summary_reply(call, &res);
}

/* ---- Call ---- */

struct calling {
    struct cat_site_call base;
    struct chassis_call *call;
};

static void on_answered(struct cat_site_call *base, const char *json,
                        const struct chassis_error *err)
{
    struct chassis_call *call = chassis_container_of(base, struct calling, base)->call;
    SITE(CallResponse) res = SITE_INIT(CALL_RESPONSE);
    if (json == NULL) {
        chassis_call_fail_error(call, err);
        return;
    }
    res.json = UNCONST(json);
    sites_call_reply(call, &res);
}

static void on_cancel(struct chassis_call *call, void *data)
{
    cat_site_call_fail(
        data, chassis_call_time_left_ns(call) == 0 ? CHASSIS_DEADLINE_EXCEEDED : CHASSIS_CANCELLED,
        "the site has not answered yet; the call may or may not have run");
}

static void on_drain(struct chassis_call *call, void *data)
{
    cat_site_call_fail(data, CHASSIS_UNAVAILABLE,
                       "the centre stops, or its leader changes; the call may or may not have run");
}

static void call_site(struct chassis_call *call, const SITE(CallRequest) * req)
{
    struct calling *state = chassis_call_state(call);
    struct chassis_error err = {0};
    uint64_t left_ns = chassis_call_time_left_ns(call);
    uint64_t timeout_ms = left_ns == UINT64_MAX ? CALL_MS : left_ns / CHASSIS_NS_PER_MS + 1;
    *state = (struct calling){
        .base = {.service = req->service,
                 .method = req->method,
                 .json = req->json,
                 .timeout_ms = timeout_ms < CALL_MAX_MS ? (uint32_t)timeout_ms : CALL_MAX_MS,
                 .done = on_answered},
        .call = call};
    if (cat_site_call_start(centre_of(call), req->site, &state->base, &err) != 0) {
        chassis_call_fail_error(call, &err);
        return;
    }
    chassis_call_on_cancel(call, on_cancel, &state->base);
    chassis_call_on_drain(call, on_drain, &state->base);
}

struct chassis_service cat_site_service(struct cat_service *catalyst)
{
    static const struct sites_handlers handlers = {
        .set_class = set_class,
        .set_class_stream = set_class_stream,
        .remove_class = remove_class,
        .list_classes = list_classes,
        .add = add,
        .admit = admit,
        .move = move,
        .remove = remove_site,
        .get = get,
        .list = list,
        .summary = summary,
        .call = call_site,
        .ping = cat_site_ping,
        .connect = {.message = cat_site_connect_message, .end = cat_site_connect_end}};
    static const struct chassis_method_options options[] = {
        {.method = "*",
         .access = CHASSIS_ACCESS_OPERATOR,
         .runs_on = CHASSIS_ON_LOOP,
         .state_bytes = sizeof(struct calling), /* or a response */
         .rare = true},
        {.method = "Connect", .inherit = true, .state_bytes = sizeof(struct cat_site_connect)},
        {0}};
    struct chassis_service service = sites_service(&handlers, catalyst);
    service.options = options;
    return service;
}
