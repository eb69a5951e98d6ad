#include "commands.h"

#include "rig.h"

#define TEXT(literal)                                                                              \
    {                                                                                              \
        (const uint8_t *)(literal), sizeof(literal) - 1                                            \
    }

enum { QUERIES = 12, PIPED = 7, WRITES = 4 };

static const char *const texts[QUERIES] = {
    "MATCH (a:A)-[:R]->(b) WHERE a.v <= b.v RETURN a.v AS a, b.v AS b",
    "MATCH (a:A)-[:SAME]-(b:B) WITH a, avg(b.v / 7) AS m RETURN sum(m) AS total, min(m)",
    "MATCH (a) OPTIONAL MATCH (a)-[r:R*1..2]-(b:B) RETURN elementId(a), size(r), b.v",
    "MATCH (a) WHERE NOT EXISTS { (a)-[:R]->(:B) } RETURN a.v, collect(elementId(a))",
    "MATCH (a:B) UNWIND range(0, a.v) AS i RETURN i, count(DISTINCT a.v)",
    "MATCH (a) WHERE drasi.trueFor(a.v > 0, duration({seconds: 1})) RETURN elementId(a)",
    "MATCH (a:A) RETURN drasi.slidingWindow(duration({seconds: 2}), max(a.v)) AS top",
    "MATCH (a:C) RETURN drasi.previousValue(sum(a.v)) AS before, datetime.realtime() AS at",
    /* These have guards. Their intervals share the trees of the predicate index. */
    "MATCH (a:A) WHERE a.v IN [0, 2] RETURN elementId(a), a.v",
    "MATCH (a:A) WHERE a.v >= 1 AND a.v <= 2 RETURN a.v, count(*)",
    "MATCH (a:A)-[r:R {v: 1}]->(b) WHERE a.v < 3 RETURN a.v, elementId(r)",
    "MATCH (a:A {v: 3}) OPTIONAL MATCH (a)-[:R]-(b:B) WHERE b.v > 0 RETURN elementId(a), b.v",
};
static const struct drs_subscription plain = {.source = TEXT("s")};
static const struct drs_subscription piped = {
    TEXT("s"),
    .pipeline = TEXT("[{\"kind\":\"relabel\",\"name\":\"r\",\"labelMappings\":{\"A\":\"C\"}}]")};
static const struct drs_join_spec join = {TEXT("SAME"), TEXT("A"), TEXT("v"), TEXT("B"), TEXT("v")};

static struct chassis_view one_of(struct chassis_prng *prng, const char *letters)
{
    return chassis_view(letters + chassis_prng_below(prng, strlen(letters)), 1);
}

static struct drs_write random_write(struct chassis_prng *prng, struct chassis_arena *arena)
{
    const char *nodes = "abcdefgh";
    bool relation = chassis_prng_chance(prng, 0.3);
    struct chassis_view label = one_of(prng, relation ? "R" : "AB");
    struct drs_entry v = {TEXT("v"), drs_integer((int64_t)chassis_prng_below(prng, 4))};
    struct drs_change change = {.element = {relation,
                                            one_of(prng, relation ? "stuvwxyz" : nodes),
                                            {&label, 1},
                                            .properties = {&v, 1}}};
    change.operation = chassis_prng_chance(prng, 0.15) ? DRS_DELETE : DRS_UPDATE;
    if (relation) {
        change.element.from_id = one_of(prng, nodes);
        change.element.to_id = one_of(prng, nodes);
    }
    struct drs_write write = rig_write(&change, arena);
    write.joined = chassis_prng_chance(prng, 0.5);
    if (chassis_prng_chance(prng, 0.005)) {
        write.truncate = label;
    }
    return write;
}

/* A cluster of version 1 ignores `more`. */
static void random_changes(struct chassis_prng *prng, bool snapshot, bool more,
                           struct chassis_buf *out)
{
    struct chassis_arena arena;
    struct drs_write writes[WRITES];
    size_t n = 1 + (size_t)chassis_prng_below(prng, WRITES);
    chassis_arena_init(&arena, NULL, 0, 0);
    for (size_t i = 0; i < n; i++) {
        writes[i] = random_write(prng, &arena);
    }
    record_encode(&drs_changes_layout, DRS_VERSION_HOLDS,
                  &(struct drs_changes){plain.source, .writes = {writes, n}, .snapshot = snapshot,
                                        .more = more},
                  out);
    chassis_arena_fini(&arena);
}

void random_command(struct chassis_prng *prng, uint64_t *load, struct chassis_buf *out)
{
    size_t query = (size_t)chassis_prng_below(prng, QUERIES);
    struct chassis_view name = chassis_view(&"0123456789ab"[query], 1);
    uint64_t dice = chassis_prng_below(prng, 100);
    struct drs_spec specs[] = {
        {DRS_KIND_SOURCE, plain.source, .pushed = true},
        {DRS_KIND_QUERY, name, .text = chassis_view_str(texts[query]),
         .subscriptions = {query == PIPED ? &piped : &plain, 1}, .joins = {&join, 1}},
    };
    if (dice < 12) {
        record_encode(&drs_apply_layout, 1, &(struct drs_apply){{specs, 2}, .upgrade = dice < 2},
                      out);
    } else if (dice < 13) {
        record_encode(&drs_delete_layout, 1, &(struct drs_delete){DRS_KIND_QUERY, .name = name},
                      out);
    } else if (dice < 15) {
        *load += dice == 13;
        record_encode(&drs_load_layout, 1,
                      &(struct drs_load){plain.source, 0,
                                         dice == 13 ? DRS_LOAD_BEGIN : DRS_LOAD_END,
                                         .position = {.load = *load}},
                      out);
    } else if (dice < 20) {
        record_encode(&drs_tick_layout, 1, &(struct drs_tick){0}, out);
    } else if (dice < 50) {
        record_encode(&drs_walk_layout, 1, &(struct drs_walk){.limit = (uint32_t)dice % 4}, out);
    } else {
        random_changes(prng, dice % 10 == 0, dice >= 85, out);
    }
}
