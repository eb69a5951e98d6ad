/* The promised times of a failover, in virtual time and with the default timers. A writer at a
 * follower writes without a break, and its longest wait is the pause. */
#include "consensus/core.h"
#include "consensus/peers/frame.h"
#include "consensus/observer.h"
#include "internal.h"
#include "log/observer.h"
#include "test.h"
#include "lib/rounds.h"

enum { SEEDS = TEST_ROUNDS(8) };
#define MS(n) ((uint64_t)(n)*CHASSIS_NS_PER_MS)

static struct scene {
    struct cluster *c;
    struct node *leader, *writer; /* before the fault */
    uint64_t term;
    struct chassis_proposal proposal;
    uint64_t written_ns, pause_ns;
    unsigned failures;
    size_t command_len; /* shorter commands are padded */
    bool quiet;         /* the writer has stopped */
} s;

static uint64_t now(void)
{
    return chassis_sim_now_ns(s.c->sim);
}

static void run_for(uint64_t ns)
{
    (void)chassis_sim_run(s.c->sim, ns, NULL, NULL);
}

static struct chassis_consensus_status status_of(const struct node *node)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(node->consensus, &status);
    return status;
}

/* The node that the writer's node follows. */
static struct node *leader_now(const struct node *follower)
{
    uint64_t id = status_of(follower).leader_id;
    for (unsigned i = 0; i < s.c->n; i++) {
        if (node_up(&s.c->nodes[i]) && status_of(&s.c->nodes[i]).id == id) {
            return &s.c->nodes[i];
        }
    }
    return NULL;
}

static void write_next(void *data);

static void on_written(struct chassis_proposal *p)
{
    s.failures += p->status != 0;
    s.pause_ns = now() - s.written_ns > s.pause_ns ? now() - s.written_ns : s.pause_ns;
    s.written_ns = now();
    chassis_buf_fini(&p->result);
    chassis_sim_at(s.c->sim, MS(10), write_next, NULL);
}

static void fill_with_a_write(struct chassis_buf *command)
{
    struct sim_op op = {.kind = SIM_READ};
    while (op.kind != SIM_WRITE) {
        chassis_buf_clear(command);
        s.c->workload->next(s.c->workload, &s.c->prng, &op, command);
    }
}

static void write_next(void *data)
{
    if (s.quiet) {
        return;
    }
    s.proposal = (struct chassis_proposal){.done = on_written};
    fill_with_a_write(&s.proposal.command);
    while (s.proposal.command.len < s.command_len) {
        chassis_buf_append_byte(&s.proposal.command, 0);
    }
    chassis_consensus_propose(s.writer->consensus, &s.proposal);
}

static void (*scenario)(void);
static bool without_checkpoints;

static void script(struct cluster *c)
{
    s = (struct scene){.c = c};
    for (unsigned i = 0; without_checkpoints && i < c->n; i++) {
        c->checkpoint_entries = 1000000;
        node_crash(&c->nodes[i], false);
        node_start(&c->nodes[i]);
    }
    run_for(MS(4000));
    s.leader = leader_now(&c->nodes[0]);
    assert_non_null(s.leader);
    s.writer = &c->nodes[(s.leader->index + 1 + c->config->seed / 2 % 2) % c->n];
    s.term = status_of(s.leader).term;
    s.written_ns = now();
    write_next(NULL);
    run_for(MS(100) + chassis_prng_below(&c->prng, MS(100)));
    scenario();
}

static void play_seeds(void (*play)(void), uint64_t seeds)
{
    for (uint64_t seed = 1; seed <= seeds; seed++) {
        struct sim_config config = {
            .seed = seed, .n_nodes = seed % 2 == 0 ? 3 : 5, .script = script};
        struct sim_workload *workload = sim_register_new(0);
        struct sim_report report;
        scenario = play;
        assert_true(sim_cluster_run(&config, workload, &report));
        chassis_buf_fini(&s.proposal.command);
        chassis_buf_fini(&s.proposal.result);
        sim_register_free(workload);
    }
}

static void each_seed(void (*play)(void))
{
    play_seeds(play, SEEDS);
}

/* No write has failed or waited for `limit_ms`, and there were so many elections. */
static void expect(unsigned limit_ms, unsigned elections)
{
    run_for(MS(2500));
    assert_in_range(s.pause_ns / CHASSIS_NS_PER_MS, 0, limit_ms);
    assert_in_range(now() - s.written_ns, 0, MS(50));
    assert_int_equal(s.failures, 0);
    assert_int_equal(status_of(s.writer).term, s.term + elections);
}

static enum chassis_presence presence(struct node *at, uint64_t member)
{
    return chassis_consensus_presence(at->consensus, member);
}

static void kill_leader(void)
{
    uint64_t id = status_of(s.leader).id;
    node_crash(s.leader, false);
    expect(400, 1);
    assert_int_equal(presence(leader_now(s.writer), id), CHASSIS_DEAD);
}

static void writes_go_on_within_half_a_second_of_a_killed_leader(void **state)
{
    each_seed(kill_leader);
}

static void cut_leader(void)
{
    uint64_t id = status_of(s.leader).id;
    s.c->notice = 0; /* no stream closes */
    s.c->side[s.leader->index] = 1;
    run_for(MS(650));
    assert_int_equal(presence(leader_now(s.writer), id), CHASSIS_UNREACHABLE);
    assert_int_equal(presence(s.leader, status_of(s.writer).id), CHASSIS_PRESENT);
    expect(650, 1);
}

static void writes_go_on_within_a_second_of_a_silent_machine(void **state)
{
    each_seed(cut_leader);
}

/* The leader that has found the machine of `silent` unreachable, or NULL. */
static struct node *finder_of(const struct node *silent)
{
    for (struct node *node = s.c->nodes; node < s.c->nodes + s.c->n; node++) {
        if (node != silent && status_of(node).role == CHASSIS_ROLE_LEADER &&
            presence(node, status_of(silent).id) == CHASSIS_UNREACHABLE) {
            return node;
        }
    }
    return NULL;
}

static bool others_have_applied(const struct node *silent, uint64_t index)
{
    for (const struct node *node = s.c->nodes; node < s.c->nodes + s.c->n; node++) {
        if (node != silent && status_of(node).applied < index) {
            return false;
        }
    }
    return true;
}

/* As Blueprint does, the leader writes its verdict down. Fuse may be watching any other node. */
static void cut_and_await_verdict(struct node *silent)
{
    enum { LIMIT_MS = 600 };
    uint64_t until_ns = now() + MS(LIMIT_MS);
    s.c->notice = 0;
    s.c->side[silent->index] = 1;
    while ((s.writer = finder_of(silent)) == NULL && now() < until_ns) {
        run_for(MS(5));
    }
    assert_non_null(s.writer);
    uint64_t index = status_of(s.writer).last_index + 1;
    s.quiet = false;
    write_next(NULL);
    s.quiet = true;
    while (!others_have_applied(silent, index) && now() < until_ns) {
        run_for(MS(5));
    }
    assert_true(others_have_applied(silent, index));
    s.c->side[silent->index] = 0;
    s.c->notice = 1;
}

static void cut_machines_in_turn(void)
{
    s.quiet = true;
    for (unsigned round = 0; round < 6; round++) {
        run_for(MS(2500) + chassis_prng_below(&s.c->prng, MS(100)));
        const struct node *leader = leader_now(s.writer);
        assert_non_null(leader);
        cut_and_await_verdict(&s.c->nodes[(leader->index + round % 2) % s.c->n]);
    }
    run_for(MS(500));
    assert_int_equal(s.failures, 0);
}

static void every_silent_machine_is_known_to_all_others_within_a_second(void **state)
{
    each_seed(cut_machines_in_turn);
}

static void cut_leader_until_it_steps_down(void)
{
    run_for(chassis_prng_below(&s.c->prng, MS(1000)));
    s.c->notice = 0;
    s.c->side[s.leader->index] = 1;
    run_for(MS(1100));
    assert_int_not_equal(status_of(s.leader).role, CHASSIS_ROLE_LEADER);
}

static void a_leader_that_is_cut_off_steps_down_after_the_election_timeout(void **state)
{
    each_seed(cut_leader_until_it_steps_down);
}

static void stall_leader(void)
{
    chassis_sim_executor_freeze(s.leader->loop, MS(700));
    expect(800, 0);
}

static void stall_all(void)
{
    for (unsigned i = 0; i < s.c->n; i++) {
        chassis_sim_executor_freeze(s.c->nodes[i].loop, MS(s.leader->index == i ? 900 : 600));
    }
    expect(1000, 0);
}

static void a_busy_leader_causes_no_election(void **state)
{
    each_seed(stall_leader);
    each_seed(stall_all);
}

static void hang_leader(void)
{
    chassis_sim_executor_freeze(s.leader->loop, MS(2000));
    expect(1300, 1);
}

static void a_leader_that_hangs_is_replaced_after_the_election_timeout(void **state)
{
    each_seed(hang_leader);
}

/* Neither the leader nor the writer's node. */
static struct node *bystander(void)
{
    struct node *node = s.c->nodes;
    while (node == s.leader || node == s.writer) {
        node++;
    }
    return node;
}

static void cut_one_link(void)
{
    unsigned a = s.leader->index, b = bystander()->index;
    s.c->blocked[a][b] = s.c->blocked[b][a] = true;
    expect(50, 0);
}

static void one_broken_link_deposes_nobody(void **state)
{
    each_seed(cut_one_link);
}

/* The answer to a pre-vote carries the term that its asker proposed, which nobody has. */
static void receive_late_answer(void *data)
{
    struct node *node = data;
    struct chassis_buf frame = {0};
    frame_begin(&frame);
    frame_append(
        &frame, &(struct frame_message){
                    .type = FRAME_VOTE_RESULT, .version = 2, .term = s.term + 1, .pre_vote = true});
    frame_seal(&frame);
    node->events->frame(node->events_data, bystander()->id, chassis_buf_view(&frame));
    chassis_buf_fini(&frame);
}

static void answer_late(void)
{
    chassis_sim_call(s.leader->loop, receive_late_answer, s.leader);
    chassis_sim_call(s.writer->loop, receive_late_answer, s.writer);
    expect(50, 0);
}

static void a_late_answer_to_a_pre_vote_deposes_nobody(void **state)
{
    play_seeds(answer_late, 2);
}

static void lose_follower(void)
{
    uint64_t id = status_of(bystander()).id;
    chassis_sim_executor_freeze(bystander()->loop, MS(1500));
    run_for(MS(1450));
    assert_int_equal(presence(s.leader, id), CHASSIS_PRESENT);
    run_for(MS(500));
    s.c->notice = 0;
    node_crash(bystander(), true);
    run_for(MS(450));
    assert_int_equal(presence(s.leader, id), CHASSIS_UNREACHABLE);
    s.c->notice = 1;
    node_start(bystander());
    expect(50, 0);
    assert_int_equal(presence(s.leader, id), CHASSIS_PRESENT);
}

static void the_leader_tells_a_dead_follower_from_a_busy_one(void **state)
{
    each_seed(lose_follower);
}

static void leave(void *node)
{
    chassis_consensus_leave(((struct node *)node)->consensus);
}

static void stop_leader(void)
{
    for (unsigned i = 0; i < s.c->n; i++) {
        if (&s.c->nodes[i] != s.writer) {
            chassis_sim_call(s.c->nodes[i].loop, leave, &s.c->nodes[i]);
        }
    }
    run_for(MS(20));
    assert_int_equal(presence(s.writer, status_of(s.leader).id), CHASSIS_LEAVING);
    node_close(s.leader);
    expect(250, 1);
    assert_ptr_equal(leader_now(s.writer), s.writer);
}

static void a_leader_that_stops_hands_over_to_a_node_that_stays(void **state)
{
    each_seed(stop_leader);
}

static int transfer_status;

static void on_transferred(int status, const char *text, void *data)
{
    transfer_status = status;
}

static void on_unconfirmed(struct chassis_proposal *p)
{
    assert_int_equal(p->status, CHASSIS_OUTCOME_UNKNOWN);
}

static void cut_leader_with_an_uncommitted_entry(void)
{
    static struct chassis_proposal unconfirmed;
    s.quiet = true;
    run_for(MS(500));
    s.c->side[s.leader->index] = 1;
    unconfirmed = (struct chassis_proposal){.timeout_ns = MS(500), .done = on_unconfirmed};
    fill_with_a_write(&unconfirmed.command);
    chassis_consensus_propose(s.leader->consensus, &unconfirmed);
}

/* Nobody writes after the cut, so only the hand-over can remove the former leader's last entry. */
static void return_with_an_uncommitted_entry(void)
{
    cut_leader_with_an_uncommitted_entry();
    run_for(MS(3000));
    s.c->side[s.leader->index] = 0;
    run_for(MS(3000));
    struct node *successor = leader_now(s.leader);
    assert_true(status_of(s.leader).last_index > status_of(successor).last_index);
    transfer_status = 1;
    chassis_consensus_transfer(successor->consensus, status_of(s.leader).id, on_transferred, NULL);
    run_for(MS(300));
    assert_ok(transfer_status);
    assert_ptr_equal(leader_now(s.writer), s.leader);
}

static void leadership_returns_to_a_node_with_an_uncommitted_entry(void **state)
{
    each_seed(return_with_an_uncommitted_entry);
}

/* A bare majority is left. The former leader has its longest log, and the others have had two
 * elections without a winner. So only that node can be elected, once it has learned their term. */
static void return_two_terms_behind(void)
{
    struct node *nodes = s.c->nodes;
    cut_leader_with_an_uncommitted_entry();
    for (unsigned i = 1; i < s.c->n; i++) {
        node_crash(&nodes[(s.leader->index + i) % s.c->n], false);
    }
    run_for(MS(3000));
    s.c->side[s.leader->index] = 0;
    for (unsigned i = 1; i <= s.c->n / 2; i++) {
        struct node *node = &nodes[(s.leader->index + i) % s.c->n];
        assert_ok(core_create_term(chassis_sim_disk(node->host), "/data", s.term + 2, NULL));
        node_start(node);
    }
    run_for(MS(6000));
    assert_int_equal(status_of(s.leader).role, CHASSIS_ROLE_LEADER);
}

static void the_longest_log_is_elected_although_its_term_is_behind(void **state)
{
    each_seed(return_two_terms_behind);
}

static unsigned complaints;

static void count_record(const struct chassis_log_record *record)
{
    complaints += strstr(record->message, "checkpoint") != NULL;
}

static bool no_trace(char ret_trace_id[33], char ret_span_id[17])
{
    return false;
}

static struct node *other_follower(void)
{
    struct node *node = &s.c->nodes[0];
    while (node == s.leader || node == s.writer) {
        node++;
    }
    return node;
}

/* It has been away for so long that it needs a checkpoint. */
static void fill_a_follower(void)
{
    static const struct chassis_log_observer counter = {no_trace, count_record};
    struct node *full = other_follower();
    s.c->side[full->index] = 1;
    run_for(MS(10000));
    chassis_sim_disk_limit(full->host, 1);
    s.c->side[full->index] = 0;
    complaints = 0;
    chassis_log_observe(&counter);
    chassis_log_set_level("", CHASSIS_LOG_WARN);
    run_for(MS(10000));
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    chassis_log_observe(NULL);
    assert_int_equal(complaints, 1);
    uint64_t wanted = status_of(s.leader).applied;
    assert_true(status_of(full).applied < status_of(s.leader).checkpoint_index);
    chassis_sim_disk_limit(full->host, 0);
    run_for(MS(15000));
    assert_true(status_of(full).applied >= wanted);
}

static void a_full_follower_waits_quietly_and_then_catches_up(void **state)
{
    play_seeds(fill_a_follower, 2);
}

static void fill_a_follower_amid_large_writes(void)
{
    struct node *full = other_follower();
    const struct net_link *link = &s.c->links[s.leader->index][full->index];
    s.command_len = 4000;
    chassis_sim_disk_limit(full->host, 1);
    run_for(MS(4000));
    uint64_t before = link->bytes;
    expect(100, 0);
    assert_in_range(link->bytes - before, 1, 4 * FRAME_SOFT_MAX);
    uint64_t wanted = status_of(s.leader).applied;
    assert_true(status_of(full).applied + 200 < wanted);
    chassis_sim_disk_limit(full->host, 0);
    run_for(MS(3000));
    assert_true(status_of(full).applied >= wanted);
}

static void a_full_follower_is_not_sent_its_backlog_again_and_again(void **state)
{
    without_checkpoints = true;
    play_seeds(fill_a_follower_amid_large_writes, 2);
    without_checkpoints = false;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_go_on_within_half_a_second_of_a_killed_leader),
        cmocka_unit_test(writes_go_on_within_a_second_of_a_silent_machine),
        cmocka_unit_test(every_silent_machine_is_known_to_all_others_within_a_second),
        cmocka_unit_test(a_leader_that_is_cut_off_steps_down_after_the_election_timeout),
        cmocka_unit_test(a_busy_leader_causes_no_election),
        cmocka_unit_test(a_leader_that_hangs_is_replaced_after_the_election_timeout),
        cmocka_unit_test(one_broken_link_deposes_nobody),
        cmocka_unit_test(a_late_answer_to_a_pre_vote_deposes_nobody),
        cmocka_unit_test(the_leader_tells_a_dead_follower_from_a_busy_one),
        cmocka_unit_test(a_leader_that_stops_hands_over_to_a_node_that_stays),
        cmocka_unit_test(leadership_returns_to_a_node_with_an_uncommitted_entry),
        cmocka_unit_test(the_longest_log_is_elected_although_its_term_is_behind),
        cmocka_unit_test(a_full_follower_waits_quietly_and_then_catches_up),
        cmocka_unit_test(a_full_follower_is_not_sent_its_backlog_again_and_again),
    };
    chassis_log_set_level("", CHASSIS_LOG_FATAL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
