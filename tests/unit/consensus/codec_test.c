#include "test.h"

#include "base/hash.h"
#include "consensus/envelope.h"
#include "consensus/peers/frame.h"
#include "consensus/peers/hello.h"
#include "consensus/version.h"

struct seen {
    unsigned n;
    struct frame_message last;
};
static int see(const struct frame_message *m, void *data)
{
    struct seen *s = data;
    s->n++;
    s->last = *m;
    return 0;
}

static struct chassis_buf *build(void)
{
    struct chassis_buf *frame = test_buf();
    struct frame_message vote = {.type = FRAME_VOTE,
                                 .term = 7,
                                 .index = 12,
                                 .index_term = 6,
                                 .pre_vote = true,
                                 .version = 2};
    struct frame_message append = {
        .type = FRAME_APPEND, .term = 7, .index = 12, .index_term = 6, .commit = 11};
    struct frame_entry entries[2] = {{7, 1, V("first")}, {7, 1, V("")}};
    frame_begin(frame);
    frame_append(frame, &vote);
    size_t begin = frame_append_begin(frame, &append);
    frame_append_entry(frame, &entries[0]);
    frame_append_entry(frame, &entries[1]);
    frame_append_end(frame, begin, 2);
    frame_seal(frame);
    return frame;
}

static void a_frame_arrives_as_it_was_sent(void **state)
{
    struct seen s = {0};
    struct frame_entry out[2];
    struct chassis_buf *frame = build();
    assert_int_equal(frame_decode(chassis_buf_view(frame), see, &s, NULL), 0);
    assert_int_equal(s.n, 2);
    assert_int_equal(s.last.type, FRAME_APPEND);
    assert_int_equal(s.last.commit, 11);
    assert_int_equal(frame_entries(&s.last, out), 0);
    assert_memory_equal(out[0].payload.data, "first", 5);
    assert_int_equal(out[1].payload.len, 0);
}

static void a_flipped_bit_is_noticed_wherever_it_is(void **state)
{
    struct chassis_buf *frame = build();
    for (size_t bit = 0; bit < frame->len * 8; bit++) {
        struct seen s = {0};
        frame->data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_int_not_equal(frame_decode(chassis_buf_view(frame), see, &s, NULL), 0);
        assert_int_equal(s.n, 0); /* nothing of it was believed */
        frame->data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
}

static void a_cut_frame_is_refused(void **state)
{
    struct chassis_buf *frame = build();
    for (size_t len = 0; len < frame->len; len++) {
        struct seen s = {0};
        assert_int_not_equal(frame_decode(chassis_view(frame->data, len), see, &s, NULL), 0);
    }
}

static void lengths_beyond_the_frame_are_refused_under_a_right_checksum(void **state)
{
    struct seen s = {0};
    struct chassis_buf *frame = build();
    chassis_put_le32(frame->data + FRAME_HEADER_LEN + 1, 0xfffffff0U);
    frame_seal(frame);
    assert_int_equal(frame_decode(chassis_buf_view(frame), see, &s, NULL), CHASSIS_MALFORMED);
    assert_int_equal(s.n, 0);
}

static void an_envelope_keeps_everything(void **state)
{
    struct chassis_buf *out = test_buf();
    struct envelope e = {.time_ns = 99,
                         .node = 3,
                         .boot = 300,
                         .sequence = 70000,
                         .floor = 5,
                         .request_id = V("id"),
                         .command = V("command")},
                    got;
    envelope_encode(out, &e);
    assert_int_equal(envelope_decode(chassis_buf_view(out), &got), 0);
    assert_int_equal(got.time_ns, 99);
    assert_int_equal(got.sequence, 70000);
    assert_int_equal(got.floor, 5);
    assert_view_equal(got.request_id, e.request_id);
    assert_view_equal(got.command, e.command);
    assert_int_equal(got.digest, 0);
    assert_int_equal(out->data[0], ENVELOPE_FORMAT);
    e.digest = 0xfedcba98;
    chassis_buf_clear(out);
    envelope_encode(out, &e);
    assert_int_equal(envelope_decode(chassis_buf_view(out), &got), 0);
    assert_int_equal(got.kind, ENVELOPE_SERVICE);
    assert_int_equal(got.digest, e.digest);
    assert_view_equal(got.request_id, e.request_id);
    assert_view_equal(got.command, e.command);
    out->data[0] = 255;
    assert_int_equal(envelope_decode(chassis_buf_view(out), &got), CHASSIS_BAD_VERSION);
}

static void the_entry_that_raises_the_version_keeps_its_bytes(void **state)
{
    uint8_t golden[] = {2, 99, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 7, 0, 1, 0};
    struct chassis_view bytes = chassis_view(golden, sizeof golden);
    struct chassis_buf *out = test_buf();
    struct envelope e;
    assert_int_equal(envelope_decode(bytes, &e), 0);
    assert_int_equal(envelope_version(&e), 0x10007);
    envelope_encode(out, &e);
    assert_view_equal(chassis_buf_view(out), bytes);
    for (size_t len = 0; len < sizeof golden; len++) {
        assert_int_equal(envelope_decode(chassis_view(golden, len), &e), CHASSIS_MALFORMED);
    }
    golden[0] = 255;
    assert_int_equal(envelope_decode(bytes, &e), CHASSIS_BAD_VERSION);
}

static void a_build_must_know_both_halves_of_the_version(void **state)
{
    assert_int_equal(version_min(0x10005, 0x20003), 0x10003);
    assert_int_equal(version_max(0x10005, 0x20003), 0x20005);
    assert_int_equal(version_check("n", 0x20003, 0x10005, NULL), CHASSIS_BAD_VERSION);
    assert_int_equal(version_check("n", 0x10005, 0x20003, NULL), CHASSIS_BAD_VERSION);
    assert_int_equal(version_check("n", 0x20005, 0x20003, NULL), 0);
    assert_int_equal(version_check("n", 0, VERSION_FIRST, NULL), 0);
}

static void a_hello_of_another_cluster_is_refused(void **state)
{
    struct hello h = {.from = 1, .to = 2, .boot = 3, .session = 4, .version = 5}, got;
    struct hello expected = {.to = 2};
    struct chassis_error err = {0};
    struct chassis_buf out = {0};
    hello_encode(&h, V("secret"), &out);
    assert_int_equal(out.len, HELLO_LEN); /* as earlier builds expect it */
    h.introduction = (struct chassis_transport_introduction){7, "n1", "host:1"};
    hello_encode(&h, V("secret"), &out);
    uint8_t *bytes = out.data;
    struct chassis_view v = chassis_buf_view(&out);
    assert_ok(hello_decode(v, &expected, V("secret"), &got, &err));
    assert_int_equal(got.session, 4);
    assert_string_equal(got.introduction.address, "host:1");
    assert_int_equal(hello_decode(v, &expected, V("other"), &got, &err), CHASSIS_PERMISSION_DENIED);
    expected.to = 3;
    assert_int_equal(hello_decode(v, &expected, V("secret"), &got, &err),
                     CHASSIS_PERMISSION_DENIED);
    expected.to = 2;
    for (size_t i = 0; i < v.len; i++) {
        bytes[i] ^= 1;
        assert_int_not_equal(hello_decode(v, &expected, V("secret"), &got, &err), 0);
        bytes[i] ^= 1;
    }
    expected.welcome = true; /* a hello sent back is no welcome */
    assert_int_not_equal(hello_decode(v, &expected, V("secret"), &got, &err), 0);
    h.welcome = true; /* nobody can turn a welcome into a removal */
    hello_encode(&h, V("secret"), &out);
    assert_ok(hello_decode(chassis_buf_view(&out), &expected, V("secret"), &got, &err));
    assert_false(got.removed);
    memcpy(out.data, "DPRM", 4);
    assert_int_equal(hello_decode(chassis_buf_view(&out), &expected, V("secret"), &got, &err),
                     CHASSIS_PERMISSION_DENIED);
    chassis_buf_fini(&out);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_frame_arrives_as_it_was_sent),
        cmocka_unit_test(a_flipped_bit_is_noticed_wherever_it_is),
        cmocka_unit_test(a_cut_frame_is_refused),
        cmocka_unit_test(lengths_beyond_the_frame_are_refused_under_a_right_checksum),
        cmocka_unit_test(an_envelope_keeps_everything),
        cmocka_unit_test(the_entry_that_raises_the_version_keeps_its_bytes),
        cmocka_unit_test(a_build_must_know_both_halves_of_the_version),
        cmocka_unit_test(a_hello_of_another_cluster_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
