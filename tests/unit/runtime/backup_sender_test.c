/* A backup for a client that reads slowly or not at all, in virtual time. The call is a stand-in. */
#include "test.h"

#include "runtime/backup_sender.h"
#include "runtime/cluster/service.h"
#include "testing/sim.h"

enum { STALLED_MS = 60000, CHUNKS = 4 };

static struct {
    struct chassis_sim *sim;
    struct chassis_executor *loop;
    struct backup_sender sender;
    unsigned room; /* chunks that the client's queue takes */
    size_t sent;
    unsigned finished, closed;
    int failure;
} w;

int __wrap_chassis_call_send(struct chassis_call *call, const void *message);
bool __wrap_chassis_call_cancelled(const struct chassis_call *call);
void __wrap_chassis_call_finish(struct chassis_call *call);
void __wrap_chassis_call_fail(struct chassis_call *call, int code, const char *format, ...);
void __wrap_chassis_call_hold(struct chassis_call *call);
void __wrap_chassis_call_on_writable(struct chassis_call *call,
                                     void (*cb)(struct chassis_call *, void *), void *data);
void __wrap_chassis_call_on_cancel(struct chassis_call *call,
                                   void (*cb)(struct chassis_call *, void *), void *data);

int __wrap_chassis_call_send(struct chassis_call *call, const void *message)
{
    const CL(BackupChunk) *chunk = message;
    if (w.room == 0) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    assert_int_equal(chunk->offset, w.sent);
    w.room--;
    w.sent += chunk->data.len;
    return 0;
}

bool __wrap_chassis_call_cancelled(const struct chassis_call *call)
{
    return false;
}

void __wrap_chassis_call_finish(struct chassis_call *call)
{
    w.finished++;
}

void __wrap_chassis_call_fail(struct chassis_call *call, int code, const char *format, ...)
{
    w.failure = code;
}

void __wrap_chassis_call_hold(struct chassis_call *call)
{
}

/* The queue never falls below half. */
void __wrap_chassis_call_on_writable(struct chassis_call *call,
                                     void (*cb)(struct chassis_call *, void *), void *data)
{
}

void __wrap_chassis_call_on_cancel(struct chassis_call *call,
                                   void (*cb)(struct chassis_call *, void *), void *data)
{
}

static void read_all(struct backup_sender *sender)
{
    static uint8_t bytes[CHUNKS * BACKUP_CHUNK_BYTES];
    backup_sender_give(sender, chassis_view(bytes, sizeof bytes), true);
}

static void count_close(struct backup_sender *sender)
{
    w.closed++;
}

static void start(void *data)
{
    static const struct backup_source source = {read_all, count_close, STALLED_MS};
    backup_sender_init(&w.sender, &source, NULL, w.loop);
    backup_sender_start(&w.sender, 1, 0);
}

static void run_for_ms(uint64_t ms)
{
    chassis_sim_run(w.sim, ms * CHASSIS_NS_PER_MS, NULL, NULL);
}

static int setup(void **state)
{
    memset(&w, 0, sizeof w);
    w.sim = chassis_sim_new(1);
    w.loop = chassis_sim_executor(chassis_sim_host_new(w.sim, "one"), "loop", 0);
    w.room = 1;
    chassis_sim_call(w.loop, start, NULL);
    return 0;
}

static int teardown(void **state)
{
    chassis_sim_free(w.sim);
    return 0;
}

static void a_client_that_reads_nothing_is_given_up(void **state)
{
    run_for_ms(STALLED_MS - 1000);
    assert_int_equal(w.closed, 0);
    run_for_ms(2000);
    assert_int_equal(w.failure, CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(w.finished, 0);
    assert_int_equal(w.closed, 1);
}

static void a_slow_client_gets_the_whole_backup(void **state)
{
    run_for_ms(1000);
    for (unsigned i = 1; i < CHUNKS; i++) {
        assert_int_equal(w.sent, i * BACKUP_CHUNK_BYTES);
        w.room = 1;
        run_for_ms(STALLED_MS);
    }
    run_for_ms(2 * STALLED_MS);
    assert_int_equal(w.sent, CHUNKS * BACKUP_CHUNK_BYTES);
    assert_ok(w.failure);
    assert_int_equal(w.finished, 1);
    assert_int_equal(w.closed, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_client_that_reads_nothing_is_given_up, setup, teardown),
        cmocka_unit_test_setup_teardown(a_slow_client_gets_the_whole_backup, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
