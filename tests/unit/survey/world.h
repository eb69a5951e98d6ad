/* The facts of a platform that is well, and the means to change and judge them. */
#ifndef TESTS_UNIT_SURVEY_WORLD_H
#define TESTS_UNIT_SURVEY_WORLD_H

#include "test.h"

#include "console/survey/model.h"

#define S    SURVEY_SECOND_NS
#define HOUR SURVEY_HOUR_NS
#define DAY  SURVEY_DAY_NS
#define NOW  (20000 * DAY)
#define MIB  (UINT64_C(1) << 20)

enum { B1, B2, B3, SHOP1, SHOP2 }; /* processes: three nodes of Blueprint, and a service */

struct world {
    struct survey_facts facts;
    struct survey_process p[12];
    struct survey_cluster clusters[2];
    struct survey_node nodes[3], other_nodes[3];
    struct survey_group group;
    struct survey_route route;
};

static struct world w;
static const struct survey_facts *before;
static struct survey_report report;

static struct survey_process *add(const char *name, const char *pid, const char *address)
{
    struct survey_process *p = &w.p[w.facts.n_processes++];
    bool registered = pid[0] != '\0';
    *p = (struct survey_process){.name = name,
                                 .pid = pid,
                                 .address = address,
                                 .platform = !registered,
                                 .registration = registered ? SURVEY_HEALTHY : SURVEY_UNREGISTERED,
                                 .reason = "",
                                 .joined_ns = registered ? NOW - DAY : 0,
                                 .reported_ns = registered ? NOW - S : 0,
                                 .reply = SURVEY_ANSWERED,
                                 .failure = "",
                                 .problems = "",
                                 .version = "1",
                                 .started_ns = NOW - DAY,
                                 .certificate_file = ""};
    return p;
}

static int well(void **state)
{
    w = (struct world){
        .facts = {.time_ns = NOW,
                  .processes = w.p,
                  .clusters = w.clusters,
                  .n_clusters = 1,
                  .registry_read = true,
                  .groups = &w.group,
                  .n_groups = 1,
                  .routes = &w.route,
                  .n_routes = 1},
        .clusters = {{"blueprint", "n1", w.nodes, 3}},
        .group = {.stream = "orders", .name = "billing", .push_reason = ""},
        .route = {"shop", 1, 2, 2, "", false, "", .target = "service shop", .service = "shop"}};
    for (int i = 0; i < 3; i++) {
        w.nodes[i] = (struct survey_node){.name = test_printf("n%d", i + 1),
                                          .address = test_printf("h%d:2221", i + 1),
                                          .connected = true,
                                          .applied = 100,
                                          .store_limit_bytes = 100 * MIB,
                                          .disk_free_bytes = 1000 * MIB,
                                          .disk_reserve_bytes = 100 * MIB};
        add("blueprint", "", w.nodes[i].address);
    }
    add("shop", "p1", "h1:80");
    add("shop", "p2", "h2:80");
    before = NULL;
    return 0;
}

/* The ids in their order; an error begins with "!". */
static const char *found(void)
{
    struct survey_facts facts = w.facts;
    facts.processes = memcpy(test_alloc(sizeof w.p), w.p, sizeof w.p);
    survey_judge(&facts, before, test_arena(), &report);
    const char *text = "";
    for (size_t i = 0; i < report.n_findings; i++) {
        const struct survey_finding *f = &report.findings[i];
        assert_true(f->text[0] != '\0' && f->advice[0] != '\0' && f->address[0] == '#');
        assert_int_equal(f->error, i < report.n_errors);
        text = test_printf("%s%s%s%s", text, i != 0 ? " " : "", f->error ? "!" : "", f->id);
    }
    return text;
}
#define assert_found(ids) assert_string_equal(found(), ids)

/* What is now becomes the round before. */
static inline void two_seconds_pass(void)
{
    struct world *old = memcpy(test_alloc(sizeof w), &w, sizeof w);
    old->facts.clusters = old->clusters;
    old->clusters[0].nodes = old->nodes;
    old->facts.groups = &old->group;
    before = &old->facts;
    w.facts.time_ns += 2 * S;
}

static inline void silence(struct survey_process *p)
{
    p->reply = SURVEY_SILENT;
    p->failure = "no answer";
    p->started_ns = 0;
}

static inline void expire(struct survey_process *p, uint64_t ago_ns)
{
    p->reply = SURVEY_NOT_ASKED;
    p->registration = SURVEY_EXPIRED;
    p->left_ns = NOW - ago_ns;
    p->reported_ns = p->left_ns - 15 * S;
    p->started_ns = 0;
}

#endif
