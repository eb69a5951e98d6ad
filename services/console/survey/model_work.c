/* Findings about the work of the platform: streams, groups, routes, proxies, and Drasi's resources. */
#include <stdlib.h>
#include <string.h>

#include "judge.h"

#define BEHIND_NS        (300 * SURVEY_SECOND_NS)
#define CAUGHT_UP_NS     (240 * SURVEY_SECOND_NS)
#define OUT_OF_DATE_NS   (10 * SURVEY_SECOND_NS)
#define STREAM_BYTES_MIN (UINT64_C(64) << 20)
#define STALLED_NS       (20 * SURVEY_SECOND_NS)
enum { STALLED_EVENTS_MIN = 5 };

/* Consumers work in bursts, so two rounds cannot tell whether a group catches up. The lower limit
 * keeps the finding steady while the age moves around the upper one. */
static bool is_behind(const struct judge *j, const struct survey_group *g)
{
    const struct survey_facts *before = j->before;
    const struct survey_group *was =
        before != NULL && before->n_groups != 0
            ? bsearch(g, before->groups, before->n_groups, sizeof *g, survey_group_cmp)
            : NULL;
    return g->oldest_ns != 0 &&
           judge_age_ns(j, g->oldest_ns) > (was != NULL && was->behind ? CAUGHT_UP_NS : BEHIND_NS);
}

static void judge_push(struct judge *j, struct survey_finding f, const char *name,
                       const struct survey_group *g)
{
    bool gone = g->push == SURVEY_PUSH_GONE;
    f.id = JUDGE_TEXT(j, "webhook/%s", name);
    f.text = JUDGE_TEXT(j, "The webhook of group %s %s", name,
                        gone ? "is gone" : "has not given its permission");
    f.reason = g->push_reason;
    f.advice = gone ? "Update the group with a URL that works, or delete it."
                    : "The URL must answer the handshake of CloudEvents webhooks.";
    judge_add(j, f);
}

/* More consumers would not help such a group. */
static void blame_leases(struct judge *j, struct survey_finding *f, const struct survey_group *g)
{
    if (g->missing_members == 0 && g->leased_keys == 0) {
        return;
    }
    f->reason = g->missing_members != 0
                    ? JUDGE_TEXT(j, "%s; it waits for %s since a crash of Catalyst", f->reason,
                                 judge_count(j, g->missing_members, "former member"))
                    : JUDGE_TEXT(j, "%s; leases hold back %s", f->reason,
                                 judge_count(j, g->leased_keys, "key"));
    f->advice = "If its former members are dead, shorten the group's ack wait. Otherwise look for "
                "a handler that does not return.";
}

/* A few events that wait for a retry are normal. */
static bool is_stalled(const struct judge *j, const struct survey_group *g)
{
    return !g->pushes && g->n_members != 0 && g->in_flight == 0 &&
           g->waiting >= STALLED_EVENTS_MIN && g->missing_members == 0 && g->leased_keys == 0 &&
           g->oldest_ns != 0 && judge_age_ns(j, g->oldest_ns) > STALLED_NS;
}

static void judge_stalled(struct judge *j, struct survey_finding f, const char *name,
                          const struct survey_group *g)
{
    f.id = JUDGE_TEXT(j, "group-stalled/%s", name);
    f.text = JUDGE_TEXT(j, "The members of group %s do not take its events", name);
    f.reason = JUDGE_TEXT(j, "%u events wait while all members are idle", g->waiting);
    f.since_ns = g->oldest_ns;
    f.advice =
        "Check the type that they subscribe to. If it is right, the events wait for a retry.";
    judge_add(j, f);
}

static void judge_group(struct judge *j, struct survey_group *g)
{
    g->behind = is_behind(j, g);
    bool lost = g->lost != 0 && (g->lost_ns == 0 || judge_age_ns(j, g->lost_ns) < SURVEY_DAY_NS);
    bool dead = g->dead_letters != 0 &&
                (g->last_dead_ns == 0 || judge_age_ns(j, g->last_dead_ns) < SURVEY_DAY_NS);
    bool stalled = is_stalled(j, g);
    if (!g->behind && !stalled && !lost && !dead && g->push == SURVEY_PUSH_FINE) {
        return;
    }
    const char *name = JUDGE_TEXT(j, "%s/%s", g->stream, g->name);
    const char *args = judge_operand(j, name);
    const struct survey_finding common = {
        .address =
            JUDGE_TEXT(j, "#/streams/%s/%s", judge_part(j, g->stream), judge_part(j, g->name)),
        .command = JUDGE_TEXT(j, "dctl groups get %s", args)};
    struct survey_finding f = common;
    f.origin = (struct survey_origin){SURVEY_SYMPTOM, g->consumer != NULL ? g->consumer : g->name,
                                      .signature = name};
    if (stalled) {
        judge_stalled(j, f, name, g);
    }
    if (g->behind && g->push == SURVEY_PUSH_FINE) {
        f.id = JUDGE_TEXT(j, "group-behind/%s", name);
        f.text = JUDGE_TEXT(j, "Group %s is %s behind", name,
                            judge_duration(j, judge_age_ns(j, g->oldest_ns)));
        f.reason = JUDGE_TEXT(j, "%s not done, %s", judge_count(j, g->lag, "event"),
                              !g->pushes                  ? judge_count(j, g->n_members, "member")
                              : g->push_reason[0] != '\0' ? g->push_reason
                                                          : "its webhook fails or is slow");
        f.advice = g->pushes ? "Check that its webhook can be reached and answers with 2xx."
                             : "Start more consumers, or delete the group if nobody needs it.";
        blame_leases(j, &f, g);
        judge_add(j, f);
    }
    if (dead) {
        f.id = JUDGE_TEXT(j, "dead-letters/%s", name);
        f.text =
            JUDGE_TEXT(j, "Group %s has %s", name, judge_count(j, g->dead_letters, "dead letter"));
        f.reason = NULL;
        f.origin.signature = stalled ? name : NULL;
        f.command = JUDGE_TEXT(j, "dctl dlq peek %s", args);
        f.advice = "Replay or purge them.";
        judge_add(j, f);
    }
    if (lost) {
        f = common;
        f.id = JUDGE_TEXT(j, "group-lost/%s", name);
        f.error = true;
        f.text = JUDGE_TEXT(j, "Group %s has lost %s", name, judge_count(j, g->lost, "event"));
        f.reason = "the stream removed them before they were done";
        f.since_ns = g->lost_ns;
        f.advice = "Let the stream keep more, or consume faster.";
        judge_add(j, f);
    }
    if (g->push != SURVEY_PUSH_FINE) {
        judge_push(j, common, name, g);
    }
}

/* Blueprint leaves out of a watch what its caller may not find. */
static void explain_unseen(struct judge *j, const struct survey_report *report, const char *target,
                           struct survey_finding *f)
{
    static const char kind[] = "service ";
    if (target == NULL || strncmp(target, kind, strlen(kind)) != 0) {
        return;
    }
    const struct survey_service *s = judge_find_service(report, target + strlen(kind));
    if (strcmp(target + strlen(kind), "blueprint") == 0) {
        f->advice = "Blueprint is not in its own registry. Give the route an address instead.";
    } else if (s != NULL && s->n_healthy != 0) {
        f->advice = "The service runs, and Fuse does not see it. With access rules, Fuse needs the "
                    "right to find it.";
    } else {
        judge_explain_denial(j, target + strlen(kind), NULL, f);
    }
}

static void judge_route(struct judge *j, const struct survey_report *report,
                        const struct survey_route *r)
{
    if (r->unusable_reason[0] == '\0' && !r->quarantined && r->way_around == NULL) {
        return;
    }
    struct survey_finding f = {.error = true,
                               .address = JUDGE_TEXT(j, "#/routes/%s", judge_part(j, r->name)),
                               .command =
                                   JUDGE_TEXT(j, "dctl routes get %s", judge_operand(j, r->name))};
    if (r->unusable_reason[0] != '\0') {
        f.id = JUDGE_TEXT(j, "route-unusable/%s", r->name);
        f.text = JUDGE_TEXT(j, "%s %s has no usable instance",
                            r->n_usable == 0 ? "Route" : "A target of route", r->name);
        f.reason = r->unusable_reason;
        f.advice = "Start its service, or delete the route.";
        struct survey_finding explained = f;
        explained.origin =
            (struct survey_origin){SURVEY_SYMPTOM, r->service, .signature = r->target};
        explain_unseen(j, report, r->unseen, &explained);
        judge_add(j, explained);
    }
    if (r->quarantined) {
        f.id = JUDGE_TEXT(j, "route-quarantined/%s", r->name);
        f.text = JUDGE_TEXT(j, "Route %s is quarantined", r->name);
        f.reason = r->quarantine_reason;
        f.since_ns = r->quarantined_ns;
        f.advice = "Correct it, or undo the change with dctl routes rollback.";
        judge_add(j, f);
    }
    if (r->way_around != NULL) {
        judge_add(j, (struct survey_finding){
                         .id = JUDGE_TEXT(j, "route-bypassed/%s", r->name),
                         .text = JUDGE_TEXT(j, "The guard of route %s can be avoided", r->name),
                         .reason = r->way_around,
                         .advice = "Give the other route the same guard, or mark it as public.",
                         .address = f.address,
                         .command = f.command});
    }
}

static void judge_unchecked_guards(struct judge *j)
{
    const char *first = NULL;
    size_t n = 0;
    for (size_t i = 0; i < j->facts->n_routes; i++) {
        if (j->facts->routes[i].is_unchecked && n++ == 0) {
            first = j->facts->routes[i].name;
        }
    }
    if (n == 0) {
        return;
    }
    judge_add(j, (struct survey_finding){
                     .id = "route-unchecked/guards",
                     .text = JUDGE_TEXT(j, "Ways around a guard were not looked for in %s",
                                        judge_count(j, n, "route")),
                     .reason = JUDGE_TEXT(j, "too many have a guard: the check ends at %s", first),
                     .advice = "Check that route and the later ones by name with dctl routes get.",
                     .address = "#/routes",
                     .command = JUDGE_TEXT(j, "dctl routes get %s", judge_operand(j, first)),
                     .quiet = true});
}

static void judge_disconnected_proxy(struct judge *j, const struct survey_proxy *p)
{
    if (judge_age_ns(j, p->disconnected_ns) < OUT_OF_DATE_NS) {
        return;
    }
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "proxy-disconnected/%s", p->id),
                     .error = true,
                     .text = JUDGE_TEXT(j, "Envoy %s is connected to no Fuse", p->id),
                     .reason = "it is down, or it serves old routes without their new guards",
                     .since_ns = p->disconnected_ns,
                     .address = "#/routes",
                     .command = JUDGE_TEXT(j, "dctl proxies get %s", judge_operand(j, p->id)),
                     .advice = "Start it, or read its log. If it is gone for good, run dctl "
                               "proxies remove."});
}

static void judge_proxy(struct judge *j, const struct survey_proxy *p)
{
    if (p->disconnected_ns != 0) {
        judge_disconnected_proxy(j, p);
        return;
    }
    if (p->sent_ns == 0 || judge_age_ns(j, p->sent_ns) < OUT_OF_DATE_NS) {
        return;
    }
    judge_add(j, (struct survey_finding){
                     .id = JUDGE_TEXT(j, "proxy-stale/%s", p->id),
                     .error = true,
                     .text = JUDGE_TEXT(j, "Proxy %s is out of date", p->id),
                     .reason = p->refusal[0] != '\0' ? p->refusal
                                                     : "it has not acknowledged the last change",
                     .since_ns = p->sent_ns,
                     .address = "#/routes",
                     .command = JUDGE_TEXT(j, "dctl proxies get %s", judge_operand(j, p->id)),
                     .advice = "Read its log."});
}

static void judge_query(struct judge *j, const struct survey_query *q)
{
    struct survey_finding finding = {
        .error = !q->has_incident,
        .reason = q->error,
        .address = JUDGE_TEXT(j, "#/queries/%s", judge_part(j, q->name)),
        .command = JUDGE_TEXT(j, "dctl queries get %s", judge_operand(j, q->name))};
    if (q->has_incident && strstr(q->error, "timers were dropped") != NULL) {
        finding.id = JUDGE_TEXT(j, "query-timers-dropped/%s", q->name);
        finding.text = JUDGE_TEXT(j, "Query %s may have left out alarms", q->name);
        finding.advice = "Find out which of its sources was late, and check that time by hand.";
    } else if (q->has_incident && strstr(q->error, "a change set cost too much") != NULL) {
        finding.id = JUDGE_TEXT(j, "query-rebuilt/%s", q->name);
        finding.text = JUDGE_TEXT(j, "Query %s had to be rebuilt", q->name);
        finding.advice = "Narrow the query, or raise stepsMax of its container and run "
                         "dctl queries apply --upgrade.";
    } else if (q->has_incident) {
        finding.id = JUDGE_TEXT(j, "query-no-timer/%s", q->name);
        finding.text = JUDGE_TEXT(j, "Query %s may never raise its alarm", q->name);
        finding.advice = "Rewrite or upgrade the query, as its warning says.";
    } else {
        finding.id = JUDGE_TEXT(j, "query-failed/%s", q->name);
        finding.text = JUDGE_TEXT(j, "Query %s has stopped with an error", q->name);
        finding.advice = "Correct the cause, then delete the query and apply it again.";
    }
    judge_add(j, finding);
}

#define LOAD_RISK                                                                                  \
    "Reloading a stream removes the elements whose events have expired, and ends their alarms."

bool judge_delays_timers(const struct judge *j, const struct survey_connector *c,
                         const struct survey_process *p)
{
    return (p->causes & SURVEY_CAUSE_TIMERS) != 0 && c->failing && strcmp(c->kind, "source") == 0 &&
           strstr(p->problems, JUDGE_TEXT(j, "for the source '%s'", c->name)) != NULL;
}

/* Names the leader, because only that node connects to sources and receivers. */
static const char *describe_failure(struct judge *j, const struct survey_connector *c)
{
    const struct survey_cluster *drasi = judge_find_cluster(j->facts, "drasi");
    const char *text = "is failing";
    if (drasi != NULL && drasi->n_nodes > 1 && drasi->leader[0] != '\0') {
        text = JUDGE_TEXT(j, "is failing on the leader %s", drasi->leader);
    }
    for (size_t i = 0; i < j->facts->n_processes; i++) {
        if (judge_delays_timers(j, c, &j->facts->processes[i])) {
            return JUDGE_TEXT(j, "%s, and timers wait for it", text);
        }
    }
    return text;
}

/* If a setting makes the events unreadable, the reason names it, and puts the snapshot last. */
static const char *advise_on_debezium(const struct survey_connector *c)
{
    if (strstr(c->reason, "only then take a snapshot") != NULL) {
        return "First correct what the reason names, such as a converter, a transform or 'keys'. "
               "Until then, neither a snapshot nor a load helps.";
    }
    return "Do what its warnings say. As a rule, a load does not help, but a snapshot does: start "
           "Debezium's connector once with snapshot.mode=always.";
}

static void judge_connector(struct judge *j, const struct survey_connector *c)
{
    bool source = strcmp(c->kind, "source") == 0;
    judge_add(
        j,
        (struct survey_finding){
            .id = JUDGE_TEXT(j, "%s-%s/%s", c->kind, c->failing ? "failing" : "incident", c->name),
            .text = JUDGE_TEXT(j, "%s %s %s", source ? "Source" : "Reaction", c->name,
                               c->failing ? describe_failure(j, c)
                               : source   ? "has missed changes"
                                          : "has not delivered everything"),
            .reason = c->reason,
            .address = "#/queries",
            .command = JUDGE_TEXT(j, "dctl %ss get %s", c->kind, judge_operand(j, c->name)),
            .advice =
                c->failing       ? "Correct the cause. Drasi keeps trying."
                : c->is_debezium ? advise_on_debezium(c)
                : source
                    ? "Correct the cause, then reload the source with dctl sources load. " LOAD_RISK
                    : "Correct the cause, and check what its receiver has."});
}

/* A source forgets its incident when the leader changes, and knows nothing of middleware. The stream
 * of dead changes has both. */
static void judge_connectors(struct judge *j)
{
    const struct survey_facts *f = j->facts;
    bool named = false;
    for (size_t i = 0; i < f->n_connectors; i++) {
        judge_connector(j, &f->connectors[i]);
        named |= !f->connectors[i].failing && strcmp(f->connectors[i].kind, "source") == 0;
    }
    if (!named && f->dead_change_ns != 0 && judge_age_ns(j, f->dead_change_ns) < SURVEY_DAY_NS) {
        judge_add(
            j, (struct survey_finding){
                   .id = "dead-changes",
                   .text = "Drasi has dropped changes that it could not read",
                   .reason = JUDGE_TEXT(j, "the last one %s ago",
                                        judge_duration(j, judge_age_ns(j, f->dead_change_ns))),
                   .address = "#/streams/drasi.dead",
                   .command = "dctl events consume drasi.dead --from earliest --until-end",
                   .advice =
                       "Correct the cause, reload their source, and purge the stream. " LOAD_RISK});
    }
}

/* Of the node of Catalyst that has least; UINT64_MAX if none says it. */
static uint64_t free_for_streams(const struct judge *j)
{
    const struct survey_cluster *c = judge_find_cluster(j->facts, "catalyst");
    uint64_t least = UINT64_MAX;
    for (size_t i = 0; c != NULL && i < c->n_nodes; i++) {
        uint64_t bytes = c->nodes[i].disk_free_bytes;
        least = bytes != 0 && bytes < least ? bytes : least;
    }
    return least;
}

/* A stream of changes grows without anybody's doing. Another one may be meant to keep everything, so
 * it counts only when its size begins to matter. */
static void judge_stream(struct judge *j, const struct survey_stream *s)
{
    if (!s->of_changes && (s->bytes < STREAM_BYTES_MIN || s->bytes < free_for_streams(j) / 2)) {
        return;
    }
    const char *name = judge_operand(j, s->name);
    judge_add(j,
              (struct survey_finding){
                  .id = JUDGE_TEXT(j, "stream-unlimited/%s", s->name),
                  .text = JUDGE_TEXT(j, "Stream %s has no limit, and will fill the disk", s->name),
                  .reason = JUDGE_TEXT(j, "it holds %s", judge_size(j, s->bytes)),
                  .address = JUDGE_TEXT(j, "#/streams/%s", judge_part(j, s->name)),
                  .command = JUDGE_TEXT(j, "dctl streams get %s", name),
                  .advice = JUDGE_TEXT(j,
                                       "Set a limit, for example: dctl streams update --max-age 7d "
                                       "--max-bytes 1GiB %s",
                                       name)});
}

static bool is_failed_challenge(const char *failure)
{
    return strstr(failure, "says: dns") != NULL || strstr(failure, "says: connection") != NULL ||
           strstr(failure, "says: unauthorized") != NULL ||
           strstr(failure, "says: incorrectResponse") != NULL;
}

static void judge_order(struct judge *j, const struct survey_order *o)
{
    uint64_t now_ns = j->facts->time_ns;
    const char *next = o->next_ns > now_ns
                           ? JUDGE_TEXT(j, "in %s", judge_duration(j, o->next_ns - now_ns))
                           : "as soon as it can";
    struct survey_finding f = {
        .id = JUDGE_TEXT(j, "acme-failed/%s", o->host),
        .error = o->end_ns <= now_ns,
        .reason = o->failure,
        .address = "#/routes",
        .command = JUDGE_TEXT(j, "dctl routes renew %s", judge_operand(j, o->host)),
        .advice = JUDGE_TEXT(j, "%sFuse tries again %s.",
                             is_failed_challenge(o->failure)
                                 ? "The host's name must lead to port 80 of the entry port. "
                                 : "",
                             next)};
    f.text = f.error ? JUDGE_TEXT(j, "Host %s has no valid certificate", o->host)
                     : JUDGE_TEXT(j, "The certificate of %s cannot be renewed, and ends in %s",
                                  o->host, judge_duration(j, o->end_ns - now_ns));
    judge_add(j, f);
}

void judge_work(struct judge *j, const struct survey_report *report)
{
    const struct survey_facts *f = j->facts;
    for (size_t i = 0; i < f->n_groups; i++) {
        judge_group(j, &f->groups[i]);
    }
    for (size_t i = 0; i < f->n_routes; i++) {
        judge_route(j, report, &f->routes[i]);
    }
    judge_unchecked_guards(j);
    for (size_t i = 0; i < f->n_failed_orders; i++) {
        judge_order(j, &f->failed_orders[i]);
    }
    for (size_t i = 0; i < f->n_stale_proxies; i++) {
        judge_proxy(j, &f->stale_proxies[i]);
    }
    for (size_t i = 0; i < f->n_failed_queries; i++) {
        judge_query(j, &f->failed_queries[i]);
    }
    for (size_t i = 0; i < f->n_unlimited_streams; i++) {
        judge_stream(j, &f->unlimited_streams[i]);
    }
    judge_connectors(j);
}
