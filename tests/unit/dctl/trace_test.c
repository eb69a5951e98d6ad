/* The tree of `dctl trace`, from spans that no healthy process would send. */
#include "test.h"

#include "status/trace.h"

static struct dctl d;
static struct dctl_part parts[2];

static void add(unsigned part, uint8_t id, uint8_t parent, int kind, int start_ms, unsigned ms)
{
    dctl_span *span = test_alloc(sizeof *span);
    uint8_t *ids = test_alloc(16);
    opentelemetry__proto__trace__v1__span__init(span);
    ids[0] = id;
    ids[8] = parent;
    span->name = test_printf("%u", id);
    span->span_id = (ProtobufCBinaryData){8, ids};
    span->parent_span_id = (ProtobufCBinaryData){8, ids + 8};
    span->kind = kind;
    span->start_time_unix_nano = (uint64_t)(1000000 + start_ms) * 1000000;
    span->end_time_unix_nano = span->start_time_unix_nano + ms * 1000000ULL;
    parts[part].spans[parts[part].n_spans++] = span;
}

/* "depth:name@start" of each span. Begins the next tree. */
static const char *tree(void)
{
    struct chassis_buf *text = test_buf();
    struct dctl_node *records;
    const struct dctl_node *spans = dctl_trace_tree(&d, &(struct dctl_parts){parts, 2}, &records);
    for (const struct dctl_node *s = spans->first; s != NULL; s = s->next) {
        chassis_buf_printf(text, "%s:%s@%d ", dctl_find(s, "depth")->text.data,
                           dctl_find(s, "name")->text.data,
                           atoi((const char *)dctl_find(s, "start_ms")->text.data));
    }
    for (unsigned i = 0; i < 2; i++) {
        parts[i].n_spans = 0;
        parts[i].clock_ns = 0;
    }
    return (const char *)text->data;
}

enum { INTERNAL = 1, SERVER, CLIENT, PRODUCER, CONSUMER };

static void a_server_with_another_clock_is_moved_into_its_call(void **state)
{
    for (int skew_ms = -5000; skew_ms <= 5000; skew_ms += 10000) {
        add(0, 1, 0, CLIENT, 0, 100);
        add(1, 2, 1, SERVER, 10 + skew_ms, 80);
        add(1, 3, 2, INTERNAL, 30 + skew_ms, 5);
        assert_string_equal(tree(), "0:1@0 1:2@10 2:3@30 ");
    }
    add(0, 1, 0, PRODUCER, 0, 100);
    add(1, 2, 1, CONSUMER, 5000, 10);
    assert_string_equal(tree(), "0:1@0 1:2@5000 "); /* an event may wait */
    add(0, 1, 0, CLIENT, 0, 100);
    add(1, 2, 1, CONSUMER, 5000, 10);
    assert_string_equal(tree(), "0:1@0 1:2@5000 "); /* also one from a transaction's outbox */
}

static void circles_orphans_and_duplicates_are_shown_once(void **state)
{
    add(0, 1, 2, INTERNAL, 0, 1);
    add(0, 2, 1, INTERNAL, 1, 1);
    add(0, 3, 3, INTERNAL, 2, 1);
    add(0, 4, 99, INTERNAL, 0, 1);
    add(1, 4, 99, INTERNAL, 0, 1);
    assert_string_equal(tree(), "0:4@0 0:1@0 1:2@1 0:3@2 ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_server_with_another_clock_is_moved_into_its_call),
        cmocka_unit_test(circles_orphans_and_duplicates_are_shown_once),
    };
    chassis_arena_init(&d.arena, NULL, 0, 0);
    for (unsigned i = 0; i < 2; i++) {
        parts[i] = (struct dctl_part){.name = "p",
                                      .spans = test_alloc(8 * sizeof(dctl_span *)),
                                      .records = dctl_list(&d.arena)};
    }
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    chassis_arena_fini(&d.arena);
    return failed;
}
