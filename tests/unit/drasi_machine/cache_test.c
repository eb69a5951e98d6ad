/* The caches of elements and rows stay within their bytes, and never outlive the store. */
#include "drasi/indexes/cache.h"
#include "drasi/operators/row_cache.h"
#include "script.h"

static struct drs_cache cache;

static void put(uint64_t number, const struct drs_element *element)
{
    struct chassis_buf body = {0};
    drs_element_encode(element, &body);
    drs_cache_put(&cache, number, &(struct drs_stored_element){1, 0, chassis_buf_view(&body)},
                  element);
    drs_cache_note_id(&cache, 1, element->id, number);
    chassis_buf_fini(&body);
}

static void old_entries_give_way(void **state)
{
    struct drs_element large = change_of(text_of("a:N {'v': '%4000s'}", "")).element;
    for (uint64_t number = 1; number <= 3000; number++) {
        put(number, &large);
        drs_cache_put_relations(&cache, number, chassis_view_str("p"), &number, 1);
        assert_non_null(drs_cache_get(&cache, number));
        assert_in_range(cache.bytes, 1, DRS_CACHE_BYTES_MAX);
    }
    assert_null(drs_cache_get(&cache, 1));
    drs_cache_clear(&cache);
    assert_null(drs_cache_get(&cache, 3000));
}

static void an_id_leads_only_to_its_own_element(void **state)
{
    struct drs_element a = change_of("a:N").element, b = change_of("b:N").element;
    put(7, &a);
    assert_int_equal(drs_cache_number(&cache, 1, a.id), 7);
    assert_int_equal(drs_cache_number(&cache, 2, a.id), 0);
    put(7 + DRS_CACHE_SLOTS, &b); /* it takes the slot */
    assert_int_equal(drs_cache_number(&cache, 1, a.id), 0);
    drs_cache_note_id(&cache, 1, a.id, 7 + DRS_CACHE_SLOTS); /* as if their hashes were equal */
    assert_int_equal(drs_cache_number(&cache, 1, a.id), 0);
    drs_cache_clear(&cache);
}

static void an_element_outgrows_the_cache(void **state)
{
    query("q", "MATCH (n:N) RETURN size(n.text), n.v");
    push("a:N {'text': '', 'v': 1}");
    push("a {'text': '%9000s'}", "");
    push("a {'v': [1, {'k': [2, 3, 4]}]}");
    push("a {'text': ''}");
    push("a {'text': 'x'}");
    expect_rows("q", "(1, [1,{\"k\":[2,3,4]}])");
}

/* As when a node that was behind gets a checkpoint. */
static void the_store_moves_on_without_the_machine(void **state)
{
    query("q", "MATCH (n:N)-->(m) RETURN n.v, n.w, m.v AS other");
    push("a:N {'v': 1}; b {'v': 1}; c {'v': 2}; r:R a>b");
    push("a {'w': 1}");
    struct drs_machine *behind = rig.machine;
    rig.machine = NULL;
    rig_restart(&rig);
    push("a {'v': 2}; s:R a>c");
    drs_machine_free(rig.machine);
    rig.machine = behind;
    push("a {'w': 2}");
    expect_rows("q", "(2, 2, 1), (2, 2, 2)");
}

static void a_row_outgrows_the_cache(void **state)
{
    query("q", "MATCH (n:N) RETURN n.text");
    push("a:N {'text': 'x'}");
    push("a {'text': 'y'}");
    push("a {'text': '%200s'}", "");
    push("a {'text': 'y'}");
    expect_rows("q", "(y)");
}

/* A timer changes a row, but no element and no part. */
static void a_timer_runs_without_the_machine(void **state)
{
    query("q", "MATCH (n:N) RETURN drasi.trueFor(n.v > 0, duration({seconds: 1})) AS long");
    push("a:N {'v': 1}");
    push("a {'v': 2}");
    struct drs_machine *behind = rig.machine;
    rig.machine = NULL;
    rig_restart(&rig);
    rig.now_ms += 1000;
    rig_settle(&rig);
    drs_machine_free(rig.machine);
    rig.machine = behind;
    expect_rows("q", "(true)");
    push("a {'v': 0}");
    expect_rows("q", "(false)");
}

/* Changes `n` rows in turn, three times. Returns how many were found the last time. */
static uint64_t rows_found(struct drs_row_cache *rows, uint64_t n)
{
    uint64_t found = 0;
    for (uint8_t round = 0; round < 3; round++) {
        found = 0;
        for (uint64_t i = 0; i < n; i++) {
            struct replica_key key;
            uint64_t query = 1 + i % 20;
            struct chassis_view identity = drs_key_begin(&key, 1000 + i / 20);
            const struct drs_cached_row *row = drs_row_cache_get(rows, query, identity);
            if (row != NULL) {
                assert_int_equal(row->stored.signature, i);
                assert_int_equal(drs_cached_columns(row).data[0], round - 1);
                found++;
            }
            drs_row_cache_put(rows, query, identity, (struct drs_stored_signature){.signature = i},
                              chassis_view(&round, 1));
        }
    }
    return found;
}

static void many_rows_that_take_turns_are_still_found(void **state)
{
    struct drs_row_cache rows = {0};
    assert_in_range(rows_found(&rows, 2000), 1000, 2000);
    assert_in_range(rows.n_slots * sizeof *rows.slots, 1, 1 << 20);
    drs_row_cache_clear(&rows);
    assert_in_range(rows_found(&rows, 200000), 30000, 200000);
    assert_in_range(rows.n_slots * sizeof *rows.slots, 1, 8 << 20);
    drs_row_cache_clear(&rows);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(old_entries_give_way),
        SCRIPT_TEST(an_id_leads_only_to_its_own_element),
        SCRIPT_TEST(an_element_outgrows_the_cache),
        SCRIPT_TEST(the_store_moves_on_without_the_machine),
        SCRIPT_TEST(a_row_outgrows_the_cache),
        SCRIPT_TEST(many_rows_that_take_turns_are_still_found),
        SCRIPT_TEST(a_timer_runs_without_the_machine),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
