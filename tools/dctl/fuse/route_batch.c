#include "route_batch.h"

#include <string.h>

#include "cli/connect.h"
#include "route_await.h"

#define ROUTING(name) Draft__Routing__V1__##name

/* Problems have no code, and those of AddRoute are only text. */
#define AVOIDED    "' can be avoided"
#define UNCOVERED  "' has guarded now reach"
#define OF_GUARDED " of route '"
#define BY_OPEN    " by route '"

enum { PRIORITY_MIN = -1000 };

bool dctl_route_is_accepted(const add_response *answer)
{
    return answer->code == CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_RESPONSE_CODE__OK;
}

/* NULL if Fuse does not answer. */
static const ROUTING(ValidateResponse) * validate_route(struct dctl *d, route_message *route)
{
    ROUTING(ValidateRequest) req = DRAFT__ROUTING__V1__VALIDATE_REQUEST__INIT;
    ROUTING(ValidateResponse) * res;
    struct chassis_error ignored = {0};
    req.route = route;
    return DCTL_READ(d, routing_validate, &req, &res, &ignored) == 0 ? res : NULL;
}

/* The name that follows `words` in a warning; "" if it lacks them. */
static char *find_name(struct dctl *d, const char *warning, const char *words)
{
    const char *at = strstr(warning, words);
    const char *name = at != NULL ? at + strlen(words) : "";
    return chassis_arena_strndup(&d->arena, name, strcspn(name, "'"));
}

static bool names_way(struct dctl *d, route_problem *const *problems, size_t n, const char *guarded,
                      const char *open)
{
    for (size_t i = 0; i < n; i++) {
        const char *text = problems[i]->text;
        if (strstr(text, AVOIDED) != NULL && strcmp(find_name(d, text, OF_GUARDED), guarded) == 0 &&
            strcmp(find_name(d, text, BY_OPEN), open) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_still_avoided(struct dctl *d, char *guarded, const char *open)
{
    ROUTING(GetRouteRequest) req = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    route_state *state;
    struct chassis_error ignored = {0};
    req.name = guarded;
    return DCTL_READ(d, routing_get_route, &req, &state, &ignored) != 0 ||
           names_way(d, state->problems, state->n_problems, guarded, open);
}

/* Whether `open` still gets requests that `before` has guarded. Behind all other routes, `before` has a
 * warning of each open one that takes its requests, unless that is public. */
static bool is_still_uncovered(struct dctl *d, const route_message *before, const char *guarded,
                               char *open)
{
    const route_message *stored = dctl_find_route(d, open);
    if (before == NULL || stored == NULL || stored->public_) {
        return true;
    }
    route_message last = *before;
    last.priority = PRIORITY_MIN;
    const ROUTING(ValidateResponse) *res = validate_route(d, &last);
    return res == NULL || names_way(d, res->problems, res->n_problems, guarded, open);
}

/* Whether the warning is about what the replaced version has prevented, and holds. Validate cannot repeat
 * such a warning, because that version is gone. */
static bool is_lasting_effect(struct dctl *d, const struct dctl_added_route *added,
                              const char *warning)
{
    const char *own = added->answer->name;
    char *guarded = find_name(d, warning, OF_GUARDED), *open = find_name(d, warning, BY_OPEN);
    if (strstr(warning, UNCOVERED) != NULL) {
        return is_still_uncovered(d, added->before, guarded, open);
    }
    return strstr(warning, AVOIDED) != NULL && strcmp(guarded, own) != 0 &&
           strcmp(open, own) != 0 && is_still_avoided(d, guarded, open);
}

/* False if Fuse does not answer. */
static bool refresh_answer(struct dctl *d, const struct dctl_added_route *added)
{
    add_response *answer = added->answer;
    const ROUTING(ValidateResponse) *now = validate_route(d, added->route);
    if (now == NULL) {
        return false;
    }
    char **texts =
        chassis_arena_alloc(&d->arena, (now->n_problems + answer->n_problems) * sizeof *texts);
    size_t n = 0;
    for (size_t i = 0; i < now->n_problems; i++) {
        const route_problem *p = now->problems[i];
        texts[n++] = chassis_arena_printf(&d->arena, "%s%s%s", p->field,
                                          p->field[0] != '\0' ? ": " : "", p->text);
    }
    for (size_t i = 0; i < answer->n_problems; i++) {
        if (is_lasting_effect(d, added, answer->problems[i])) {
            texts[n++] = answer->problems[i];
        }
    }
    answer->problems = texts;
    answer->n_problems = n;
    return true;
}

/* A route without warnings needs no call: what a later route does to it is among the warnings of that. */
void dctl_refresh_warnings(struct dctl *d, const struct dctl_added_route *added, size_t n)
{
    for (size_t i = 0; i + 1 < n; i++) {
        if (dctl_route_is_accepted(added[i].answer) && added[i].answer->n_problems != 0 &&
            !refresh_answer(d, &added[i])) {
            return;
        }
    }
}

/* The input form, without the mark of a guarded route. */
static const struct dctl_node *format_route(struct dctl *d, const route_message *route)
{
    route_message copy = *route;
    route_match match;
    if (route->match != NULL) {
        match = *route->match;
        copy.match = &match;
    }
    dctl_route_mark(d, &copy, false);
    return dctl_message_input(&d->arena, &copy);
}

static bool is_guard_field(struct chassis_view field)
{
    const char *const *guard = dctl_route_guards;
    while (*guard != NULL && !chassis_view_eq(field, chassis_view_str(*guard))) {
        guard++;
    }
    return *guard != NULL;
}

/* A field that only the stored route has may be a default that Fuse has filled in, unless it is a guard. */
static bool changes_route(struct dctl *d, const route_message *stored, const route_message *given)
{
    const struct dctl_node *row =
        dctl_node_diff(d, format_route(d, stored), format_route(d, given))->first;
    while (row != NULL && dctl_find(row, "to")->kind == DCTL_NULL &&
           !is_guard_field(dctl_find(row, "field")->text)) {
        row = row->next;
    }
    return row != NULL;
}

static bool would_change(struct dctl *d, const struct dctl_routes *file, char *name)
{
    for (size_t i = 0; i < file->n; i++) {
        if (strcmp(file->items[i]->name, name) == 0) {
            const route_message *stored = dctl_find_route(d, name);
            return stored != NULL && changes_route(d, stored, file->items[i]);
        }
    }
    return false;
}

bool dctl_remove_outdated_warnings(struct dctl *d, const struct dctl_routes *file,
                                   ROUTING(ValidateResponse) * answer)
{
    size_t n = answer->n_problems;
    answer->n_problems = 0;
    for (size_t i = 0; i < n; i++) {
        route_problem *p = answer->problems[i];
        if (p->severity == DRAFT__ROUTING__V1__PROBLEM__SEVERITY__ERROR || p->route[0] == '\0' ||
            file->n == 1 || !would_change(d, file, p->route)) {
            answer->problems[answer->n_problems++] = p;
        }
    }
    return answer->n_problems != n;
}
