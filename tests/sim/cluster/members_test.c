/* Changes of members, one scene at a time, in virtual time. */
#include "consensus/node.h"
#include "consensus/peers/frame.h"
#include "internal.h"
#include "test.h"

#define MS(n) ((uint64_t)(n)*CHASSIS_NS_PER_MS)

static struct cluster *c;
static struct {
    bool done;
    struct chassis_change_result result;
    struct member_table table;
} answer;

static struct chassis_consensus_status status_of(const struct node *node)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(node->consensus, &status);
    return status;
}

static void run_for(uint64_t ns)
{
    (void)chassis_sim_run(c->sim, ns, NULL, NULL);
}

static void run_until(bool (*condition)(void *data), void *data)
{
    assert_true(chassis_sim_run(c->sim, MS(60000), condition, data));
}

static bool is_true(void *flag)
{
    return *(bool *)flag;
}

static bool votes(void *data)
{
    struct node *node = data;
    struct chassis_consensus_status s = status_of(node);
    return node->ready && !chassis_consensus_member(&s, s.id)->learner && s.commit == s.last_index;
}

static void on_answer(const struct chassis_change_result *result, void *data)
{
    answer.done = true;
    answer.result = *result;
    answer.table = *result->table;
}

static int change(struct node *at, struct chassis_change what)
{
    answer.done = false;
    chassis_consensus_change(at->consensus, &what, 0, on_answer, NULL);
    run_until(is_true, &answer.done);
    return answer.result.error.code;
}

static int change_of(struct node *at, enum chassis_change_kind kind, const struct node *node)
{
    return change(at, (struct chassis_change){.kind = kind, .id = node->id});
}

/* It is not started yet. */
static void add(struct node *at, struct node *node, bool learner)
{
    assert_ok(change(at, member_to_add(node, learner)));
    assert_true(member_enter(node, answer.result.id, &answer.table));
    node->must_vote = !learner;
}

static void add_voter(struct node *at, struct node *node)
{
    add(at, node, false);
    node_start(node);
    run_until(votes, node);
}

static void take_out(struct node *at, struct node *node)
{
    node->state = MACHINE_LEAVING;
    assert_ok(change_of(at, CHASSIS_CHANGE_REMOVE, node));
    member_wipe(node);
}

static void on_written(struct chassis_proposal *p)
{
    chassis_buf_fini(&p->result);
    answer.done = true;
}

static void propose(struct node *at, struct chassis_proposal *p)
{
    struct sim_op op = {.kind = SIM_READ};
    *p = (struct chassis_proposal){.done = on_written};
    while (op.kind != SIM_WRITE) {
        chassis_buf_clear(&p->command);
        c->workload->next(c->workload, &c->prng, &op, &p->command);
    }
    answer.done = false;
    chassis_consensus_propose(at->consensus, p);
}

static void write_some(struct node *at, unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        struct chassis_proposal p;
        propose(at, &p);
        run_until(is_true, &answer.done);
        assert_ok(p.status);
    }
}

static void (*scenario)(void);
static void data_are_missing(void);

static void script(struct cluster *cluster)
{
    c = cluster;
    for (unsigned i = 0; i < c->config->n_nodes; i++) {
        run_until(votes, &c->nodes[i]);
    }
    scenario();
    run_until(members_at_rest, c);
}

static void play(unsigned n_nodes, unsigned seeds, void (*scene)(void))
{
    scenario = scene;
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct sim_config config = {.seed = seed,
                                    .n_nodes = n_nodes,
                                    .members = true,
                                    .missing = scene == data_are_missing,
                                    .script = script};
        struct sim_workload *workload = sim_register_new(0);
        struct sim_report report;
        assert_true(sim_cluster_run(&config, workload, &report));
        sim_register_free(workload);
    }
}

static void twenty_come_and_go(void)
{
    for (unsigned i = 0; i < 20; i++) { /* the oldest goes, so the leader often does */
        struct node *oldest = &c->nodes[i % 4], *newest = &c->nodes[(i + 3) % 4];
        add_voter(oldest, newest);
        assert_int_equal(newest->id, 4 + i);
        take_out(i % 2 == 0 ? oldest : newest, oldest);
        write_some(newest, 10);
    }
}

static void slots_are_used_again_and_numbers_are_not(void **state)
{
    play(3, 1, twenty_come_and_go);
}

static void away_while_all_are_replaced(void)
{
    struct node *n = c->nodes;
    write_some(&n[0], 1);
    node_crash(&n[0], true);
    add_voter(&n[1], &n[3]);
    add_voter(&n[1], &n[4]);
    take_out(&n[3], &n[1]);
    take_out(&n[3], &n[2]);
    write_some(&n[3], c->config->seed % 2 == 0 ? 300 : 1); /* by a checkpoint, or by the log */
    node_start(&n[0]);
    write_some(&n[0], 1);
    node_crash(&n[3], true);
    write_some(&n[0], 1);
    node_start(&n[3]);
}

static void a_node_that_was_away_finds_members_that_it_never_knew(void **state)
{
    play(3, 4, away_while_all_are_replaced);
}

static void away_while_the_leader_moves(void)
{
    struct node *n = c->nodes;
    node_crash(&n[0], true);
    for (unsigned i = 1; i < 5; i++) {
        struct chassis_change move = {.kind = CHASSIS_CHANGE_UPDATE, .id = n[i].id};
        snprintf(move.address, sizeof move.address, "moved:%u", i + 1);
        assert_ok(change(&n[i % 4 + 1], move));
        node_crash(&n[i], false);
        snprintf(n[i].address, sizeof n[i].address, "moved:%u", i + 1);
        node_start(&n[i]);
        run_until(votes, &n[i]);
    }
    node_start(&n[0]);
    write_some(&n[0], 1);
}

static void a_node_that_was_away_finds_members_that_have_moved(void **state)
{
    play(5, 2, away_while_the_leader_moves);
}

static void on_transferred(int status, const char *text, void *data)
{
    answer.done = true;
}

/* n[0] reaches only n[1], which connects to it before it has heard of its own move. */
static void moved_without_knowing(void)
{
    struct node *n = c->nodes;
    struct chassis_change move = {.kind = CHASSIS_CHANGE_UPDATE, .id = n[1].id};
    c->side[0] = c->side[1] = 1;
    node_crash(&n[1], false);
    write_some(&n[2], 1);
    snprintf(move.address, sizeof move.address, "moved:2");
    assert_ok(change(&n[2], move));
    snprintf(n[1].address, sizeof n[1].address, "moved:2");
    node_start(&n[1]);
    run_for(MS(1000));
    for (unsigned i = 2; i < 5; i++) {
        c->blocked[0][i] = c->blocked[i][0] = true;
    }
    c->side[0] = c->side[1] = 0;
    write_some(&n[1], 1);
    for (unsigned tries = 0; status_of(&n[1]).role != CHASSIS_ROLE_LEADER; tries++) {
        assert_in_range(tries, 0, 5);
        answer.done = false;
        chassis_consensus_transfer(n[status_of(&n[2]).leader_id - 1].consensus, n[1].id,
                                   on_transferred, NULL);
        run_until(is_true, &answer.done);
        run_for(MS(1000));
    }
    write_some(&n[0], 1);
    memset(c->blocked, 0, sizeof c->blocked);
}

static void a_member_that_learns_of_its_move_introduces_itself_again(void **state)
{
    play(5, 2, moved_without_knowing);
}

/* The third node is cut off while the leader and the member commit the move. */
static void the_leader_dies_after_a_move(void)
{
    unsigned leads = (unsigned)status_of(&c->nodes[0]).leader_id - 1;
    struct node *leader = &c->nodes[leads], *moved = &c->nodes[(leads + 1) % 3];
    struct node *third = &c->nodes[(leads + 2) % 3];
    struct chassis_change move = {.kind = CHASSIS_CHANGE_UPDATE, .id = moved->id};
    snprintf(move.address, sizeof move.address, "moved:%u", moved->index + 1);
    write_some(leader, 1);
    run_for(MS(200));
    c->blocked[leader->index][third->index] = true;
    answer.done = false;
    chassis_consensus_change(leader->consensus, &move, 0, on_answer, NULL);
    (void)chassis_sim_run(c->sim, MS(100 * c->config->seed), is_true, &answer.done);
    c->blocked[leader->index][third->index] = false;
    run_until(is_true, &answer.done);
    assert_ok(answer.result.error.code);
    node_crash(leader, true);
    node_crash(moved, false);
    snprintf(moved->address, sizeof moved->address, "%s", move.address);
    node_start(moved);
    run_until(votes, moved);
    write_some(third, 1);
    node_start(leader);
}

static void a_confirmed_move_outlives_its_leader(void **state)
{
    play(3, 6, the_leader_dies_after_a_move);
}

static bool knows_a_term(void *node)
{
    return status_of(node).term != 0;
}

static void restarted_without_a_log(void)
{
    struct node *n = c->nodes;
    write_some(&n[0], c->config->seed % 2 == 0 ? 300 : 1);
    node_crash(&n[0], false); /* for a term above 1 */
    node_start(&n[0]);
    add(&n[1], &n[3], false);
    node_start(&n[3]);
    run_until(knows_a_term, &n[3]);
    assert_int_equal(status_of(&n[3]).last_index, 0);
    node_crash(&n[3], true);
    node_start(&n[3]);
    run_until(votes, &n[3]);
}

static void a_new_member_may_restart_before_its_first_entry(void **state)
{
    play(3, 2, restarted_without_a_log);
}

static bool has_two_voters(void *node)
{
    struct chassis_consensus_status s = status_of(node);
    return s.n_members == 2 && !s.members[1].learner;
}

static void promotion_is_cut_off(void)
{
    struct node *n = c->nodes;
    add(&n[0], &n[1], false);
    node_start(&n[1]);
    run_until(has_two_voters, &n[0]);
    c->side[1] = 1;
    run_for(MS(5000));
    assert_int_not_equal(status_of(&n[0]).role, CHASSIS_ROLE_LEADER);
    assert_true(status_of(&n[1]).members[1].learner);
    c->side[1] = 0;
    write_some(&n[0], 1);
}

static void a_learner_that_missed_its_promotion_still_votes(void **state)
{
    play(1, 2, promotion_is_cut_off);
}

static void only_the_learner_has_an_entry(void)
{
    struct node *n = c->nodes;
    struct chassis_proposal lost;
    add(&n[0], &n[1], true);
    node_start(&n[1]);
    run_until(is_true, &n[1].ready);
    run_for(MS(1000));
    chassis_sim_executor_freeze(n[0].writer, MS(10000));
    propose(&n[0], &lost);
    run_for(MS(100));
    struct chassis_consensus_status before = status_of(&n[0]);
    assert_int_equal(status_of(&n[1]).last_index, before.commit + 1);
    node_crash(&n[0], true);
    chassis_buf_fini(&lost.command);
    node_start(&n[0]);
    write_some(&n[0], 3);
    write_some(&n[1], 1); /* the harness compares what the two have applied */
    assert_true(status_of(&n[0]).term > before.term);
}

static void an_only_voter_does_not_reuse_a_term(void **state)
{
    play(1, 2, only_the_learner_has_an_entry);
}

static struct {
    struct node *at, *from;
    uint64_t term;
    unsigned answers, claims;
} stale;

static int see_answer(const struct frame_message *m, void *data)
{
    if (m->type == FRAME_APPEND_RESULT) {
        stale.answers++;
        stale.claims += m->index != 0 || m->rejected != 0 || m->term != stale.term;
    }
    return 0;
}

static int send_and_see(struct chassis_transport *t, uint64_t peer, struct chassis_buf *frame)
{
    assert_ok(frame_decode(chassis_buf_view(frame), see_answer, NULL, NULL));
    return network_ops.send(t, peer, frame);
}

/* The first is anchored before entry 1, as for a new member. There `rejected` is 0 anyway. */
static void deliver_stale_appends(void *data)
{
    struct chassis_buf frame = {0};
    frame_begin(&frame);
    for (uint64_t prev = 0; prev < 2; prev++) {
        frame_append(&frame,
                     &(struct frame_message){
                         .type = FRAME_APPEND, .term = 1, .index = prev, .index_term = prev});
    }
    frame_seal(&frame);
    stale.at->events->frame(stale.at->events_data, stale.from->id, chassis_buf_view(&frame));
    chassis_buf_fini(&frame);
}

/* The leader gets them, because it sends no other answers to appends. */
static void an_append_comes_late(void)
{
    struct chassis_transport_ops ops = network_ops;
    uint64_t leader = status_of(&c->nodes[0]).leader_id;
    stale.at = &c->nodes[leader == c->nodes[0].id ? 0 : leader == c->nodes[1].id ? 1 : 2];
    stale.from = &c->nodes[(stale.at->index + 1) % 3];
    stale.term = status_of(stale.at).term;
    ops.send = send_and_see;
    stale.at->transport.ops = &ops;
    chassis_sim_call(stale.at->loop, deliver_stale_appends, NULL);
    run_for(MS(100));
    stale.at->transport.ops = &network_ops;
    assert_int_equal(stale.answers, 2);
    assert_int_equal(stale.claims, 0);
}

static void the_answer_to_an_earlier_term_confirms_nothing(void **state)
{
    play(3, 1, an_append_comes_late);
}

/* As a probe that is repeated without its entries, and that crosses the follower's answer. */
static void deliver_early_append(void *data)
{
    struct chassis_consensus_status s = status_of(data);
    struct node *node = data;
    struct chassis_buf frame = {0};
    frame_begin(&frame);
    frame_append(&frame, &(struct frame_message){
                             .type = FRAME_APPEND, .term = s.term, .commit = s.commit + 1});
    frame_seal(&frame);
    node->events->frame(node->events_data, s.leader_id, chassis_buf_view(&frame));
    chassis_buf_fini(&frame);
}

static void an_append_ends_early(void)
{
    struct node *follower = &c->nodes[status_of(&c->nodes[0]).leader_id == c->nodes[0].id];
    uint64_t before = status_of(follower).commit;
    assert_true(before != 0);
    chassis_sim_call(follower->loop, deliver_early_append, follower);
    run_for(MS(1));
    assert_true(status_of(follower).commit >= before);
}

static void the_commit_index_does_not_fall(void **state)
{
    play(3, 1, an_append_ends_early);
}

static void reset_connections(void *data)
{
    const struct node *node = data;
    c->notice = 1;
    for (unsigned i = 0; i < c->n; i++) {
        network_break(c, i, node->index);
    }
}

static void data_are_missing(void)
{
    struct node *n = c->nodes;
    n[3].missing = 7;
    add(&n[0], &n[3], false);
    node_start(&n[3]);
    run_for(MS(10000));
    assert_false(votes(&n[3]));
    assert_int_equal(status_of(&n[0]).members[3].missing, 7);
    assert_int_equal(change_of(&n[1], CHASSIS_CHANGE_PROMOTE, &n[3]), CHASSIS_FAILED_PRECONDITION);
    assert_contains(answer.result.error.text, "is not complete");
    n[3].missing = 0;
    run_until(votes, &n[3]);

    n[2].missing = 1;
    assert_int_equal(change_of(&n[1], CHASSIS_CHANGE_REMOVE, &n[0]), CHASSIS_FAILED_PRECONDITION);
    assert_contains(answer.result.error.text, "'n3' is not known to be complete");
    struct node *follower = status_of(&n[0]).role == CHASSIS_ROLE_LEADER ? &n[1] : &n[0];
    chassis_sim_at(c->sim, MS(100), reset_connections, follower);
    assert_int_equal(change_of(&n[3], CHASSIS_CHANGE_REMOVE, follower),
                     CHASSIS_FAILED_PRECONDITION);
    node_crash(&n[0], true); /* nothing could be fetched from it any more */
    run_for(MS(2000));
    take_out(&n[1], &n[0]);
}

static void only_complete_members_are_relied_on(void **state)
{
    play(3, 2, data_are_missing);
}

static void on_read(struct chassis_read *read)
{
    answer.done = true;
}

static void leader_and_learner_are_cut_off(void)
{
    struct node *n = c->nodes, *leader = &n[status_of(&n[0]).leader_id - 1];
    struct chassis_read read = {.done = on_read, .timeout_ns = MS(3000)};
    add(leader, &n[3], true);
    node_start(&n[3]);
    run_until(is_true, &n[3].ready);
    c->side[leader->index] = c->side[3] = 1;
    answer.done = false;
    chassis_consensus_read(leader->consensus, &read);
    run_until(is_true, &answer.done);
    assert_int_equal(read.status, CHASSIS_NO_QUORUM);
    memset(c->side, 0, sizeof c->side);
}

static void a_learner_does_not_confirm_a_read(void **state)
{
    play(3, 1, leader_and_learner_are_cut_off);
}

static void no_majority(void)
{
    struct node *n = c->nodes;
    node_crash(&n[1], true);
    node_crash(&n[2], true);
    assert_int_equal(change_of(&n[0], CHASSIS_CHANGE_REMOVE, &n[1]), CHASSIS_UNAVAILABLE);
    assert_contains(answer.result.error.text, "request timed out");
    node_start(&n[1]);
    node_start(&n[2]);
}

static void nothing_changes_without_a_majority(void **state)
{
    play(3, 1, no_majority);
}

static bool ticks_seldom(void *node)
{
    return ((struct node *)node)->consensus->idle;
}

static bool ticks_often(void *node)
{
    return !ticks_seldom(node);
}

static void rest_write_and_grow(void)
{
    static struct chassis_proposal p;
    struct node *n = c->nodes;
    run_until(ticks_seldom, &n[0]);
    propose(&n[0], &p);
    run_until(ticks_often, &n[0]);
    assert_false(answer.done);
    run_until(is_true, &answer.done);
    run_until(ticks_seldom, &n[0]);
    add_voter(&n[0], &n[1]);
    assert_false(chassis_sim_run(c->sim, MS(2000), ticks_seldom, &n[0]));
}

static void only_an_idle_node_without_peers_ticks_seldom(void **state)
{
    play(1, 2, rest_write_and_grow);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slots_are_used_again_and_numbers_are_not),
        cmocka_unit_test(a_node_that_was_away_finds_members_that_it_never_knew),
        cmocka_unit_test(a_node_that_was_away_finds_members_that_have_moved),
        cmocka_unit_test(a_member_that_learns_of_its_move_introduces_itself_again),
        cmocka_unit_test(a_confirmed_move_outlives_its_leader),
        cmocka_unit_test(a_new_member_may_restart_before_its_first_entry),
        cmocka_unit_test(a_learner_that_missed_its_promotion_still_votes),
        cmocka_unit_test(an_only_voter_does_not_reuse_a_term),
        cmocka_unit_test(the_answer_to_an_earlier_term_confirms_nothing),
        cmocka_unit_test(the_commit_index_does_not_fall),
        cmocka_unit_test(only_complete_members_are_relied_on),
        cmocka_unit_test(a_learner_does_not_confirm_a_read),
        cmocka_unit_test(nothing_changes_without_a_majority),
        cmocka_unit_test(only_an_idle_node_without_peers_ticks_seldom),
    };
    chassis_log_set_level("", getenv("VERBOSE") != NULL ? CHASSIS_LOG_DEBUG : CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
