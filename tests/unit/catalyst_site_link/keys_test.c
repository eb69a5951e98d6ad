/* What a key allows, and what a stolen one does not. */
#include "scene.h"

#include "catalyst/broker/catalog.h"

static void a_second_board_with_the_same_key_is_refused_while_the_first_answers(void **state)
{
    start();
    strcpy(b->identity, "a");
    machine_start(b);
    world_run(500 * MS);
    assert_contains(b->why, "another link with this key is up");
    assert_true(centre->twice == 1 && a->cables == 1 && b->ups == 0);
    a->offline = true;
    cable_cut(a->cable, false, false);
    world_run(12 * SECOND);
    assert_true(connected(b));
    assert_true(centre->twice == 1 && centre->ups == 2 && centre->downs == 1);
}

static void a_removed_site_is_told_why(void **state)
{
    start();
    w.refuses = true;
    chassis_sim_enter(centre->loop);
    cat_links_disconnect(centre->links, "a", "it was removed");
    chassis_sim_leave(centre->loop);
    produce_up(1, 1);
    assert_string_equal(a->why, "the centre says: it was removed");
    world_run(2 * SECOND);
    assert_string_equal(a->why, "the centre says: no such site");
    assert_int_equal(count(centre, "up"), 0);
}

struct mute {
    struct cat_transport transport;
    bool closed;
};

static bool discard(struct cat_transport *transport, struct chassis_view bytes)
{
    return true;
}

static void note_closed(struct cat_transport *transport, const char *why)
{
    ((struct mute *)transport)->closed = true;
}

/* A connection that has proved its key, and sends nothing. */
static struct mute *mute_new(void)
{
    static const struct cat_transport_ops ops = {.write = discard, .close = note_closed};
    struct mute *m = test_alloc(sizeof *m);
    m->transport.ops = &ops;
    chassis_sim_enter(centre->loop);
    cat_link_new(centre->links, &m->transport, "a", "");
    chassis_sim_leave(centre->loop);
    world_run(SECOND);
    return m;
}

static void a_key_holds_one_mute_connection_and_a_void_key_none(void **state)
{
    start();
    const struct mute *first = mute_new(), *second = mute_new();
    assert_true(first->closed && !second->closed);
    world_run(30 * SECOND);
    assert_true(second->closed && a->cables == 1);
    w.refuses = true;
    assert_true(mute_new()->closed);
}

static void a_site_cannot_speak_for_another(void **state)
{
    const struct cat_attribute claims[] = {text("site", "b"), text("siteclass", "bank")};
    const struct cat_attribute forged = text("sitefrom", "b/1@1");
    int status;
    start();
    produce(a, "up", 1, claims, 2, NULL);
    produce(centre, "up", 1, &forged, 1, &status);
    world_run(SECOND);
    assert_int_equal(status, CHASSIS_INVALID_ARGUMENT);
    assert_string_equal(attribute(newest(centre, "up"), "site"), "a");
    assert_string_equal(attribute(newest(centre, "up"), "siteclass"), "none");
    assert_memory_equal(attribute(newest(centre, "up"), "sitefrom"), "a/1@", 4);
}

/* The centre gets a frame as if the site had sent it. */
static void refuses(uint32_t kind, struct chassis_view message, unsigned times, const char *why)
{
    struct chassis_buf *frame = test_buf();
    world_run(2 * SECOND);
    struct end *at_centre = &a->cable->at_centre;
    cat_frame_append(frame, kind, message, V(""));
    chassis_sim_enter(centre->loop);
    while (times-- != 0 && at_centre->link != NULL) {
        cat_link_received(at_centre->link, kind != 0 ? chassis_buf_view(frame) : message);
    }
    chassis_sim_leave(centre->loop);
    assert_null(at_centre->link);
    assert_contains(centre->why, why);
}

static void frames_past_their_limits_end_the_link(void **state)
{
    start();
    refuses(0, V("\x81\x80\x01"), 1, "1 to 16384 bytes");
    refuses(0, V("\x01\xff"), 1, "no protobuf message");
    refuses(FRAME_HELLO, V("\x08\x01"), 1, "only once");
    refuses(FRAME_EVENTS, V("\x08\x01"), 1, "not copied in its direction");
    refuses(FRAME_EVENTS, V("\x08\x02"), 1, "not copied in its direction");
    refuses(FRAME_RESUME, V("\x10\x01"), 1, "not copied in its direction");
    refuses(FRAME_RESUME, V("\x08\x01\x10\x07"), 1, "the next round");
    refuses(FRAME_STORED, V("\x08\x01\x10\x01\x18\x09"), 1, "what was not sent");
    refuses(FRAME_PIECE + CAT_LINK_CALL, V(""), 1, "wrong direction");
    refuses(FRAME_PIECE + CAT_LINK_REPORT, V("\x10\x81\x80\x40"), 1, "at most 1048576 bytes");
    refuses(FRAME_EVENTS, V("\x10\x01\x2a\x05\x18\x80\x80\x80\x01"), 1, "do not fit"); /* 2 MiB */
    refuses(FRAME_EVENTS, V("\x10\x01\x2a\x02\x28\x09"), 1, "do not fit"); /* 9 of 1 are lost */
    refuses(FRAME_DEFLATED, V("\x0a\x02\x78\x01"), 1, "one frame of Events");
    refuses(FRAME_EVENTS, V(test_repeat("\x10\x01", 100)), 2000, "bytes ahead");
    refuses(FRAME_EVENTS, V(test_repeat("\x10\x07", 100)), 2000, "bytes ahead"); /* of no round */
    assert_int_equal(count(centre, "up"), 0);
}

static uint64_t catalog_commits(void)
{
    chassis_sim_enter(centre->loop);
    uint64_t n = chassis_journal_stream(centre->journal, CAT_CATALOG_STREAM).last_index;
    chassis_sim_leave(centre->loop);
    return n;
}

static void many_losses_cost_the_centre_few_writes_and_few_events(void **state)
{
    struct chassis_buf *frame = test_buf(), *head = test_buf();
    start();
    produce_up(1, 1);
    uint64_t before = catalog_commits();
    for (uint64_t after = 1; after <= 1000; after++) {
        chassis_buf_clear(frame);
        chassis_buf_clear(head);
        wire_append_varint(head, FLOW_ROUND, 1);
        wire_append_varint(head, EVENTS_AFTER, after);
        cat_frame_append(frame, FRAME_EVENTS, chassis_buf_view(head), V("\x2a\x02\x28\x01"));
        a->cable->cut = true; /* the site would refuse the answers */
        chassis_sim_enter(centre->loop);
        cat_link_received(a->cable->at_centre.link, chassis_buf_view(frame));
        chassis_sim_leave(centre->loop);
        world_run(after % 100 == 0 ? 100 * MS : 0);
    }
    world_run(MINUTE);
    assert_in_range(catalog_commits() - before, 10, 40);
    assert_int_equal(count(centre, "default"), 2);
    assert_view_text(newest(centre, "default")->data,
                     "{\"site\":\"a\",\"stream\":\"up\",\"lost\":999,\"total\":1000}");
}

enum flood { PINGS, DEFLATED_PIECES, EMPTY_ENTRIES, RESUMES, REPORTS };

/* The n-th part of a flood: frames that keep to the protocol, and store nothing. */
static void append_flood(struct chassis_buf *out, enum flood flood, uint64_t n)
{
    static const uint8_t zeros[16000];
    struct chassis_buf head = {0}, entry = {0};
    switch (flood) {
    case PINGS:
        for (unsigned i = 0; i < 100; i++) {
            cat_frame_append(out, FRAME_PING, V(""), V(""));
        }
        break;
    case DEFLATED_PIECES: /* always the first of an event */
        wire_append_varint(&entry, ENTRY_SIZE, 1 << 20);
        wire_append_bytes(&entry, ENTRY_EVENT, chassis_view(zeros, sizeof zeros));
        wire_append_bytes(&head, EVENTS_ENTRIES, chassis_buf_view(&entry));
        cat_frame_append(out, FRAME_EVENTS, V("\x10\x01"), chassis_buf_view(&head));
        cat_frame_deflate(out, 0);
        break;
    case EMPTY_ENTRIES:
        wire_append_varint(&head, EVENTS_AFTER, 100 * n);
        for (unsigned i = 0; i < 100; i++) {
            wire_append_bytes(&head, EVENTS_ENTRIES, V(""));
        }
        cat_frame_append(out, FRAME_EVENTS, V("\x10\x01"), chassis_buf_view(&head));
        break;
    case RESUMES:
        wire_append_varint(&head, FLOW_ROUND, n + 2);
        cat_frame_append(out, FRAME_RESUME, V("\x08\x01"), chassis_buf_view(&head));
        break;
    case REPORTS:
        cat_frame_append(out, FRAME_PIECE + CAT_LINK_REPORT, V(""), V(""));
        break;
    }
    chassis_buf_fini(&head);
    chassis_buf_fini(&entry);
}

/* A part is offered each millisecond for 5 s. The budget is 4 MB, and 1 MB for each second. */
static void frames_that_store_nothing_are_read_slowly_and_other_sites_go_on(void **state)
{
    static const unsigned costs[] = {[PINGS] = 6700,
                                     [DEFLATED_PIECES] = 16200,
                                     [EMPTY_ENTRIES] = 6700,
                                     [RESUMES] = 65600,
                                     [REPORTS] = 4200};
    struct chassis_buf *frames = test_buf();
    start();
    machine_start(b);
    struct end *at_centre = &a->cable->at_centre;
    a->cable->cut = true; /* the site would refuse the answers */
    for (enum flood flood = PINGS; flood <= REPORTS; flood++) {
        uint64_t n = 0;
        world_run(5 * SECOND);
        for (unsigned ms = 0; ms < 5000; ms++) {
            assert_non_null(at_centre->link);
            if (!at_centre->paused) {
                chassis_buf_clear(frames);
                append_flood(frames, flood, n++);
                chassis_sim_enter(centre->loop);
                cat_link_received(at_centre->link, chassis_buf_view(frames));
                chassis_sim_leave(centre->loop);
            }
            if (ms == 4900) {
                produce(b, "up", 1, NULL, 0, NULL);
            }
            world_run(MS);
        }
        assert_in_range(n * costs[flood], 8500000, 9500000);
        assert_int_equal(count(centre, "up"), flood + 1);
    }
    assert_true(b->cables == 1 && centre->downs == 0);
}

static void stored_events_and_answers_to_calls_are_not_slowed(void **state)
{
    w.segment_bytes = 4 << 20;
    a->offline = true;
    start();
    produce_up(200, 60000);
    a->offline = false;
    world_run(3 * SECOND);
    assert_int_equal(count(centre, "up"), 200);
    for (unsigned i = 1; i <= 30; i++) {
        send_message(centre, "a", CAT_LINK_CALL, 1, 0);
        send_message(a, CAT_LINK_CENTRE, CAT_LINK_ANSWER, 256 << 10, 0);
        world_run(20 * MS);
        assert_int_equal(centre->messages[CAT_LINK_ANSWER], i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCENE(a_second_board_with_the_same_key_is_refused_while_the_first_answers),
        SCENE(a_removed_site_is_told_why),
        SCENE(a_key_holds_one_mute_connection_and_a_void_key_none),
        SCENE(a_site_cannot_speak_for_another),
        SCENE(frames_past_their_limits_end_the_link),
        SCENE(many_losses_cost_the_centre_few_writes_and_few_events),
        SCENE(frames_that_store_nothing_are_read_slowly_and_other_sites_go_on),
        SCENE(stored_events_and_answers_to_calls_are_not_slowed),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
