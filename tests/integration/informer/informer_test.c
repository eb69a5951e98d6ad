/* Informers against a Blueprint that ends streams, falls behind, compacts and comes
 * back as another one. */
#include "platform/informer.h"

#include <pthread.h>

#include "os/os.h"
#include "lib/fake.h"
#include "platform/blueprint.h"
#include "test.h"

#define WATCH "KeyValueService/Watch"

static struct fake *blueprint;

struct rig {
    struct chassis_client *client;
    struct chassis_executor *loop;
    struct chassis_task start, stop;
    struct informer informer;
    bool processes;
    pthread_mutex_t mutex;
    char told[4096]; /* what the handlers heard */
    int stopped;     /* atomic */
};

static void put_at(unsigned revision, const char *key)
{
    fake_blueprint_set_revision(blueprint, revision - 1);
    fake_blueprint_put(blueprint, key, "v");
}

static void fall_behind(void)
{
    fake_blueprint_set_revision(blueprint, 11);
    assert_int_equal(fake_send(blueprint, WATCH, "{'kind':'RESYNC','revision':11}"), 1);
}

/* Of the open watch; 0 without one. */
static int watch_start(void)
{
    return fake_open_calls(blueprint, WATCH) != 0
               ? atoi(fake_last(blueprint, WATCH, "startRevision"))
               : 0;
}

static void tell(struct rig *rig, const char *format, ...) CHASSIS_PRINTF(2, 3);
static void tell(struct rig *rig, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    pthread_mutex_lock(&rig->mutex);
    size_t n = strlen(rig->told);
    vsnprintf(rig->told + n, sizeof rig->told - n, format, args);
    pthread_mutex_unlock(&rig->mutex);
    va_end(args);
}

static void on_begin(void *data)
{
    tell(data, "begin ");
}
static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    tell(data, "%s=%llu ", key, (unsigned long long)meta->revision);
}
static void on_deleted(void *data, const char *key, uint64_t revision)
{
    tell(data, "-%s=%llu ", key, (unsigned long long)revision);
}
static void on_end(void *data, uint64_t revision)
{
    tell(data, "end(%llu) ", (unsigned long long)revision);
}

static bool told(struct rig *rig, const char *expected)
{
    pthread_mutex_lock(&rig->mutex);
    bool equal = strcmp(rig->told, expected) == 0;
    pthread_mutex_unlock(&rig->mutex);
    return equal;
}

static void forget(struct rig *rig)
{
    pthread_mutex_lock(&rig->mutex);
    rig->told[0] = '\0';
    pthread_mutex_unlock(&rig->mutex);
}

/* Exactly this since the last time. */
static void hear(struct rig *rig, const char *expected)
{
    test_wait_until(told(rig, expected));
    forget(rig);
}

static void on_process(void *data, const SD(Process) * p)
{
    tell(data, "%s%s ", p->pid,
         p->running_state == SD_RUNNING(PROCESS_DICONNECTED) ? "(down)" : "");
}

static void run_start(struct chassis_task *task)
{
    static const struct informer_ops ops = {.begin = on_begin,
                                            .put = on_put,
                                            .deleted = on_deleted,
                                            .end = on_end,
                                            .put_process = on_process};
    struct rig *rig = chassis_container_of(task, struct rig, start);
    struct informer_options options = {.client = rig->client,
                                       .executor = rig->loop,
                                       .log = chassis_log_module("test"),
                                       .kind = rig->processes ? NULL : FAKE_TEXT_KIND,
                                       .ops = &ops,
                                       .data = rig,
                                       .silence_ms = 600000, /* the fake sends no progress */
                                       .page_size = 2};
    informer_start(&rig->informer, &options);
}

static void run_stop(struct chassis_task *task)
{
    struct rig *rig = chassis_container_of(task, struct rig, stop);
    informer_stop(&rig->informer);
    __atomic_store_n(&rig->stopped, 1, __ATOMIC_RELEASE);
}

#define ALL_ABC "begin a=3 b=5 c=7 d=8 e=9 end(10) "

static int set_up(void **state)
{
    struct rig *rig = calloc(1, sizeof *rig);
    struct chassis_error err = {0};
    pthread_mutex_init(&rig->mutex, NULL);
    blueprint = fake_blueprint_start();
    put_at(3, "a");
    put_at(5, "b");
    put_at(7, "c");
    put_at(8, "d");
    put_at(9, "e");
    fake_blueprint_set_revision(blueprint, 10);
    const char *target = fake_address(blueprint);
    int rc = chassis_os_thread_start("loop", &rig->loop);
    rc = rc == 0 ? chassis_client_new(
                       &(struct chassis_client_options){.target = target, .executor = rig->loop},
                       &rig->client, &err)
                 : rc;
    if (rc != 0) {
        fail_msg("%s", chassis_error_text(&err));
    }
    rig->start.run = run_start;
    rig->stop.run = run_stop;
    *state = rig;
    return 0;
}

static int tear_down(void **state)
{
    struct rig *rig = *state;
    chassis_post(rig->loop, &rig->stop);
    test_wait_until(__atomic_load_n(&rig->stopped, __ATOMIC_ACQUIRE) == 1);
    chassis_client_free(rig->client);
    fake_free(blueprint);
    chassis_os_thread_stop(rig->loop);
    free(rig);
    return 0;
}

static void follow(struct rig *rig)
{
    chassis_post(rig->loop, &rig->start);
    hear(rig, ALL_ABC);
    test_wait_until(watch_start() == 11);
}

static void all_pages_then_every_change(void **state)
{
    struct rig *rig = *state;
    follow(rig);
    fake_blueprint_put(blueprint, "f", "v");
    fake_blueprint_put(blueprint, "a", NULL);
    hear(rig, "f=11 -a=12 ");
}

static void a_page_that_fails_begins_the_list_anew(void **state)
{
    struct rig *rig = *state;
    fake_script(blueprint, "List", .code = CHASSIS_UNAVAILABLE, .skip = 1, .times = 1);
    chassis_post(rig->loop, &rig->start);
    /* The client may try the page again by itself. */
    test_wait_until(told(rig, ALL_ABC) || told(rig, "begin a=3 b=5 " ALL_ABC));
    forget(rig);
    /* The pages' revision is compacted. */
    fake_script(blueprint, "List", .code = CHASSIS_OUT_OF_RANGE, .skip = 1, .times = 1);
    test_wait_until(watch_start() == 11);
    fall_behind();
    hear(rig, "begin a=3 b=5 begin a=3 b=5 c=7 d=8 e=9 end(11) ");
}

static void a_restored_blueprint_that_passed_our_revision_is_believed(void **state)
{
    struct rig *rig = *state;
    follow(rig);
    fake_blueprint_put(blueprint, "f", "v");
    hear(rig, "f=11 ");
    put_at(2, "z"); /* and all later changes are gone */
    fake_blueprint_set_revision(blueprint, 20);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear(rig, "begin z=2 end(20) ");
    test_wait_until(watch_start() == 21);
    fake_blueprint_put(blueprint, "g", "v");
    hear(rig, "g=21 ");
}

static void who_fell_behind_lists_again(void **state)
{
    struct rig *rig = *state;
    follow(rig);
    fall_behind();
    hear(rig, "begin a=3 b=5 c=7 d=8 e=9 end(11) ");
    test_wait_until(watch_start() == 12);
}

static void who_was_away_for_too_long_lists_again(void **state)
{
    struct rig *rig = *state;
    follow(rig);
    fake_script(blueprint, WATCH, .code = CHASSIS_OUT_OF_RANGE, .times = 1);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear(rig, ALL_ABC);
    test_wait_until(watch_start() == 11);
}

static void a_blueprint_with_other_data_is_believed(void **state)
{
    struct rig *rig = *state;
    follow(rig);
    put_at(2, "z"); /* and all later changes are gone */
    fake_blueprint_set_revision(blueprint, 4);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear(rig, "begin z=2 end(4) ");
    test_wait_until(watch_start() == 5);
}

#define PROCESSES        "ServiceDiscoveryService/Watch"
#define EVENT(type, pid) "{'type':'" type "','process':{'pid':'" pid "'},'revision':7}\n"
#define SYNCED           "{'type':'SYNCED','revision':9}"

static void processes_come_as_a_list_and_then_as_changes(void **state)
{
    struct rig *rig = *state;
    rig->processes = true;
    fake_script(blueprint, PROCESSES, .reply = EVENT("JOINED", "a") EVENT("JOINED", "b") SYNCED);
    chassis_post(rig->loop, &rig->start);
    hear(rig, "begin a b end(9) ");
    fake_send(blueprint, PROCESSES, EVENT("CHANGED", "a") EVENT("EXPIRED", "a") EVENT("LEFT", "b"));
    hear(rig, "a a(down) -b=7 ");
    fake_send(blueprint, PROCESSES, "{'type':'RESYNC'}\n" EVENT("JOINED", "c") SYNCED);
    hear(rig, "begin c end(9) ");
    fake_end(blueprint, PROCESSES, CHASSIS_UNAVAILABLE);
    hear(rig, "begin a b end(9) ");
}

static void a_list_of_processes_that_breaks_off_has_no_end(void **state)
{
    struct rig *rig = *state;
    rig->processes = true;
    fake_script(blueprint, PROCESSES, .reply = SYNCED);
    fake_script(blueprint, PROCESSES, .reply = EVENT("JOINED", "a"), .finish = true, .times = 1);
    fake_script(blueprint, PROCESSES, .code = CHASSIS_UNAVAILABLE, .times = 2);
    chassis_post(rig->loop, &rig->start);
    hear(rig, "begin a begin end(9) ");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(all_pages_then_every_change),
        CASE(a_page_that_fails_begins_the_list_anew),
        CASE(a_restored_blueprint_that_passed_our_revision_is_believed),
        CASE(who_fell_behind_lists_again),
        CASE(who_was_away_for_too_long_lists_again),
        CASE(a_blueprint_with_other_data_is_believed),
        CASE(processes_come_as_a_list_and_then_as_changes),
        CASE(a_list_of_processes_that_breaks_off_has_no_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
