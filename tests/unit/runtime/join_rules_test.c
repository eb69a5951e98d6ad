/* What a node with raft.join: auto decides. The node is "c"; "a" and "b" are the other listed ones. */
#include "test.h"

#include "runtime/repair/rules.h"

#define CL(name)         Draft__Cluster__V1__##name
#define ROLE(name)       DRAFT__CLUSTER__V1__ROLE__ROLE_##name
#define JOIN_STATE(name) DRAFT__CLUSTER__V1__JOIN_STATE__JOIN_STATE_##name

enum { A, B, C, D, E, NODES };
static char names[NODES][2] = {"a", "b", "c", "d", "e"};
static char addresses[NODES][4] = {"a:1", "b:1", "c:1", "d:1", "e:1"};
static char ours[] = "ours", other[] = "other", service[] = "shop", nothing[] = "";

static struct join_self self;
static struct join_answer answers[2];
static struct {
    CL(StatusResponse) status;
    CL(NodeStatus) rows[NODES], *list[NODES];
} said[2];
static CL(NodeStatus) *const rows = said[A].rows; /* as "a" sees them */

/* Node `i` answers as a member of a cluster that "a" leads, and in which "c" is silent. */
static void is_member(unsigned i, unsigned n_members)
{
    draft__cluster__v1__status_response__init(&said[i].status);
    for (unsigned k = 0; k < NODES; k++) {
        CL(NodeStatus) *row = said[i].list[k] = &said[i].rows[k];
        draft__cluster__v1__node_status__init(row);
        row->id = k + 1;
        row->name = names[k];
        row->peer_address = addresses[k];
        row->connected = k != C;
        row->role = k == A ? ROLE(LEADER) : ROLE(FOLLOWER);
        row->term = 4;
        row->last_index = row->commit = row->applied = 100000;
    }
    said[i].status.cluster_id = ours;
    said[i].status.service = service;
    said[i].status.nodes = said[i].list;
    said[i].status.n_nodes = n_members;
    answers[i] = (struct join_answer){names[i], addresses[i], true, &said[i].status, "refused"};
}

static int begin(void **state)
{
    self = (struct join_self){.service = service,
                              .name = "c",
                              .address = "c:1",
                              .cluster_id = "",
                              .founding_id = ours,
                              .begun_in = "",
                              .unmounted = "",
                              .failed_restore = "",
                              .unlisted = "",
                              .new_cluster = true,
                              .n_listed = 3,
                              .listed = true,
                              .has_room = true,
                              .empty_ms = JOIN_QUIET_MS,
                              .silent_ms = JOIN_SILENT_MS};
    is_member(A, 3);
    is_member(B, 3);
    return 0;
}

static struct join_decision decide(void)
{
    struct join_decision d = join_decide(&self, answers, 2);
    assert_true(d.action != JOIN_WAIT || d.reason[0] != '\0');
    return d;
}

#define assert_waits(text)                                                                         \
    do {                                                                                           \
        struct join_decision decided = decide();                                                   \
        assert_int_equal(decided.action, JOIN_WAIT);                                               \
        assert_contains(decided.reason, text);                                                     \
    } while (0)
#define assert_action(wanted) assert_int_equal(decide().action, wanted)

/* --- founding --- */

enum peer {
    EMPTY,
    FOUNDER,
    SILENT,
    STARTING,
    WAITING,
    EMPTY_WITH_OTHER_LIST,
    OTHER_SERVICE,
    OTHER_NAME,
    RUNS_ALONE,
    HAS_LOG,
    RESTORED,
    ENTERED_WITHOUT_LOG,
    PEERS,
};

static void is(unsigned i, enum peer kind)
{
    is_member(i, 3);
    CL(NodeStatus) *own = &said[i].rows[i];
    CL(StatusResponse) *status = &said[i].status;
    bool waits = kind == EMPTY || kind == WAITING || kind == EMPTY_WITH_OTHER_LIST;
    own->role = kind == STARTING || waits ? ROLE(STARTING) : ROLE(CANDIDATE);
    own->last_index = kind == HAS_LOG ? 2 : kind == FOUNDER || kind == RESTORED;
    own->join_state = kind == WAITING ? JOIN_STATE(WAITING)
                      : waits         ? JOIN_STATE(EMPTY)
                                      : JOIN_STATE(UNSPECIFIED);
    own->id = kind == ENTERED_WITHOUT_LOG ? 4 : own->id;
    own->name = kind == OTHER_NAME ? other : own->name;
    status->service = kind == OTHER_SERVICE ? other : service;
    status->cluster_id = kind == RUNS_ALONE                                  ? nothing
                         : kind == RESTORED || kind == EMPTY_WITH_OTHER_LIST ? other
                                                                             : ours;
    answers[i].status = kind == SILENT ? NULL : status;
}

enum {
    HAS_DATA = 1,
    BEGUN = 2,
    NO_NEW_CLUSTER = 4,
    NOT_LISTED = 8,
    KNOWS_OTHER_MEMBER = 16,
    UNMOUNTED = 32,
    NO_SECRET = 64,
    DIALED = 128, /* this and the next do not count beside a founder */
    EARLY = 256,
    FACTS = 512,
};

static void knows(unsigned facts)
{
    self.data = facts & HAS_DATA ? JOIN_DATA_UNFIT : JOIN_DATA_NONE;
    self.begun_in = facts & BEGUN ? ours : "";
    self.new_cluster = !(facts & NO_NEW_CLUSTER);
    self.listed = !(facts & NOT_LISTED);
    self.unlisted = facts & KNOWS_OTHER_MEMBER ? "d" : "";
    self.unmounted = facts & UNMOUNTED ? "/data" : "";
    self.founding_id = facts & NO_SECRET ? "" : ours;
    self.dialed = (facts & DIALED) != 0;
    self.empty_ms = facts & EARLY ? JOIN_QUIET_MS - 1 : JOIN_QUIET_MS;
}

static void it_founds_only_if_all_are_empty_and_nothing_points_to_a_cluster(void **state)
{
    for (unsigned peers = 0; peers < PEERS * PEERS; peers++) {
        enum peer a = peers / PEERS, b = peers % PEERS;
        is(A, a);
        is(B, b);
        for (unsigned facts = 0; facts < FACTS; facts++) {
            unsigned excused = a == FOUNDER || b == FOUNDER ? DIALED | EARLY : 0;
            bool founds = a <= FOUNDER && b <= FOUNDER && (facts & ~excused) == 0;
            knows(facts);
            struct join_decision d = decide();
            assert_int_equal(d.action, founds ? JOIN_FOUND : JOIN_WAIT);
            assert_true(!d.would_found || (facts & ~(EARLY | excused)) == 0);
        }
    }
}

static void a_node_without_a_list_founds_alone_unless_it_is_dialed(void **state)
{
    self.n_listed = 0;
    self.founding_id = "";
    for (unsigned facts = 0; facts < FACTS; facts++) {
        knows(facts);
        assert_int_equal(join_decide(&self, NULL, 0).action,
                         (facts & ~NO_SECRET) == 0 ? JOIN_FOUND : JOIN_WAIT);
    }
}

/* Else the others could found the cluster while this node cannot tell that it is new. */
static void it_offers_to_found_only_when_it_has_reached_all_others(void **state)
{
    is(A, WAITING);
    is(B, SILENT);
    assert_false(decide().would_found);
    is(B, STARTING);
    assert_false(decide().would_found);
    is(B, WAITING);
    assert_true(decide().would_found && !decide().all_empty);
}

static void the_reason_names_the_node_that_is_missing(void **state)
{
    is(A, WAITING);
    is(B, SILENT);
    assert_waits("'b' at b:1 does not answer: refused");
    self.new_cluster = false;
    assert_waits("raft.new_cluster is false ('b' at b:1: refused)");
    is(B, HAS_LOG);
    assert_waits("run --recover on a survivor");
}

/* --- replacing --- */

enum voter { WELL, DOWN, OLD_TERM, CANDIDATE, LEARNER, INCOMPLETE, DISPUTED, VOTERS };

static void voter_is(unsigned i, enum voter kind)
{
    rows[i].connected = kind != DOWN;
    rows[i].term -= kind == OLD_TERM;
    rows[i].role = kind == CANDIDATE ? ROLE(CANDIDATE) : rows[i].role;
    rows[i].learner = rows[i].stays_learner = kind == LEARNER;
    rows[i].missing = kind == INCOMPLETE;
    rows[i].state_disputed = kind == DISPUTED;
}

static void the_others_must_be_a_majority_that_is_complete_and_agrees(void **state)
{
    static const unsigned others[] = {B, D, E};
    self.silent_ms = JOIN_STALE_MS;
    for (unsigned members = 3; members <= NODES; members++) {
        for (unsigned code = 0; code < VOTERS * VOTERS * VOTERS; code++) {
            unsigned voters = 2, well = 1, rest = code;
            bool flawed = false;
            is_member(A, members);
            for (unsigned i = 0; i < members - 2; i++, rest /= VOTERS) {
                voter_is(others[i], rest % VOTERS);
                voters += rest % VOTERS != LEARNER;
                well += rest % VOTERS == WELL;
                flawed = flawed || rest % VOTERS >= INCOMPLETE;
            }
            struct join_decision d = decide();
            assert_int_equal(d.action, 2 * well > voters && !flawed ? JOIN_ENTER : JOIN_WAIT);
            assert_true(d.action == JOIN_WAIT || (d.former == &rows[C] && d.leader == answers));
        }
    }
    is_member(A, 3);
    rows[A].missing = 1;
    assert_waits("'a' is not complete");
}

enum {
    HEARD_BY_LEADER = 1,
    HEARD_BY_FOLLOWER = 2,
    OTHER_HISTORY = 4,
    TWO_CLUSTERS = 8,
    NO_LEADER = 16,
    NOT_MOUNTED = 32,
    ELSEWHERE = 64,
    BEING_REMOVED = 128,
    JUST_SILENT = 256,
    NO_ROOM = 512, /* counts only with data */
    PAUSES = 1024, /* this and the next do not count in a repair that has begun */
    UNSTARTED = 2048,
    OBSTACLES = 4096,
};

static void each_obstacle_prevents_a_replacement(void **state)
{
    for (unsigned code = 0; code < OBSTACLES * 6; code++) {
        unsigned o = code / 6;
        bool begun = code % 2;
        self.data = code % 6 / 2;
        self.begun_in = begun ? ours : "";
        rows[C].connected = (o & HEARD_BY_LEADER) != 0;
        said[B].rows[C].connected = (o & HEARD_BY_FOLLOWER) != 0;
        self.cluster_id = o & OTHER_HISTORY ? other : self.data != JOIN_DATA_NONE ? ours : "";
        said[B].status.cluster_id = o & TWO_CLUSTERS ? other : ours;
        rows[A].role = o & NO_LEADER ? ROLE(FOLLOWER) : ROLE(LEADER);
        self.unmounted = o & NOT_MOUNTED ? "/data" : "";
        self.address = o & ELSEWHERE ? "x:1" : "c:1";
        rows[C].removing = (o & BEING_REMOVED) != 0;
        self.silent_ms = o & JUST_SILENT ? JOIN_SILENT_MS - 1 : JOIN_SILENT_MS;
        self.has_room = !(o & NO_ROOM);
        self.pause_ms = o & PAUSES ? 1 : 0;
        rows[C].unstarted = (o & UNSTARTED) != 0;
        unsigned excused =
            (self.data == JOIN_DATA_NONE ? NO_ROOM : 0U) | (begun ? PAUSES | UNSTARTED : 0U);
        assert_action((o & ~excused) == 0 ? JOIN_ENTER : JOIN_WAIT);
    }
}

static void a_member_that_has_dialed_the_node_vouches_for_its_address(void **state)
{
    self.address = "x:1";
    self.dialed_id = 2;
    assert_waits("is at c:1, not at x:1");
    self.dialed_id = 3;
    assert_action(JOIN_ENTER);
}

static void the_leader_of_the_highest_term_is_asked(void **state)
{
    said[B].rows[B].role = ROLE(LEADER);
    said[B].rows[A].role = ROLE(FOLLOWER);
    said[B].rows[A].term = said[B].rows[B].term = 5;
    assert_ptr_equal(decide().leader, &answers[B]);
}

static void repairs_take_turns_and_none_blocks_for_good(void **state)
{
    is_member(A, 5);
    rows[D].connected = false;
    assert_action(JOIN_ENTER);
    rows[D].connected = true;
    rows[B].connected = false;
    assert_waits("about to replace");
    self.silent_ms += JOIN_TURN_MS;
    assert_action(JOIN_ENTER);
    rows[B].removing = true;
    assert_waits("'b' is being removed first");
    rows[B].removing = false;
    rows[B].learner = rows[B].unstarted = true;
    assert_waits("'b' is being added first");
    self.silent_ms = JOIN_STALE_MS;
    assert_action(JOIN_ENTER);
    rows[B].connected = true;
    rows[B].applied = 5;
    assert_waits("'b' is being added first");
    rows[B].stays_learner = true;
    assert_action(JOIN_ENTER);
}

static void a_member_that_never_started_is_taken_over_late(void **state)
{
    rows[C].learner = rows[C].unstarted = true;
    assert_waits("--join may be about to run");
    self.silent_ms = JOIN_STALE_MS;
    assert_action(JOIN_ENTER);
}

static void a_removal_by_an_operator_stands(void **state)
{
    is_member(A, 2);
    is_member(B, 2);
    for (unsigned code = 0; code < 3 * 3 * 2; code++) {
        self.data = code % 3;
        self.begun_in = (const char *[]){"", other, ours}[code / 3 % 3];
        self.n_listed = code / 9 * 3;
        struct join_decision d = decide();
        assert_int_equal(d.action, self.begun_in == ours         ? JOIN_ENTER
                                   : self.data != JOIN_DATA_NONE ? JOIN_GIVE_UP
                                   : self.n_listed != 0          ? JOIN_ENTER
                                                                 : JOIN_WAIT);
        assert_null(d.former);
    }
}

static void a_new_node_needs_an_address_that_others_reach(void **state)
{
    is_member(A, 2);
    self.address = "localhost:1";
    assert_waits("set raft.host");
}

/* --- the pause --- */

#define MINUTES(n) ((n)*INT64_C(60000000000))

static uint64_t minutes_left(const char *boot, int64_t uptime, int64_t wall)
{
    const struct join_moment then = {"first", MINUTES(500), MINUTES(9000)};
    struct join_moment now = {"", (uint64_t)MINUTES(uptime), MINUTES(wall)};
    snprintf(now.boot_id, sizeof now.boot_id, "%s", boot);
    return join_pause_left_ms(&then, &now, 3600000) / 60000;
}

static void no_clock_prolongs_the_pause(void **state)
{
    assert_int_equal(minutes_left("first", 510, 9010), 50);
    assert_int_equal(minutes_left("first", 510, 0), 50);
    assert_int_equal(minutes_left("first", 560, 0), 0);
    assert_int_equal(minutes_left("first", 510, 9060), 0);
    assert_int_equal(minutes_left("second", 1, 9010), 50);
    assert_int_equal(minutes_left("second", 1, 20000), 0);
    assert_int_equal(minutes_left("second", 1, -5), 59);
    assert_int_equal(minutes_left("second", 60, -5), 0);
    const struct join_moment never = {.boot_id = ""}, now = {.boot_id = "first"};
    assert_int_equal(join_pause_left_ms(&never, &now, 3600000), 0);
}

#define T(name) cmocka_unit_test_setup(name, begin)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(it_founds_only_if_all_are_empty_and_nothing_points_to_a_cluster),
        T(a_node_without_a_list_founds_alone_unless_it_is_dialed),
        T(it_offers_to_found_only_when_it_has_reached_all_others),
        T(the_reason_names_the_node_that_is_missing),
        T(the_others_must_be_a_majority_that_is_complete_and_agrees),
        T(each_obstacle_prevents_a_replacement),
        T(a_member_that_has_dialed_the_node_vouches_for_its_address),
        T(the_leader_of_the_highest_term_is_asked),
        T(repairs_take_turns_and_none_blocks_for_good),
        T(a_member_that_never_started_is_taken_over_late),
        T(a_removal_by_an_operator_stands),
        T(a_new_node_needs_an_address_that_others_reach),
        T(no_clock_prolongs_the_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
