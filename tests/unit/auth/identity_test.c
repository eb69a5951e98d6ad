/* TLS files that change while somebody uses them: what is taken, what is refused, who is told. */
#include "tests/test.h"

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/log.h>
#include <chassis/metrics.h>
#include <chassis/plugin/log_sink.h>

#include "auth/internal.h"
#include "lib/system.h"

static const char *ca, *certificate, *key;

/* `live` is what is used; whole files appear there by rename. */
static void put(const char *from, const char *to)
{
    assert_shell("cp -p %s part && mv part %s", from, to);
}

static void put_first_files(void)
{
    put("one.crt", "live.crt");
    put("one.key", "live.key");
    put("one.crt", "live.ca");
}

static int set_up(void **state)
{
    test_dir_setup(state);
    ca = test_path("live.ca");
    certificate = test_path("live.crt");
    key = test_path("live.key");
    assert_shell(
        "for n in one two; do openssl req -x509 -newkey ed25519 -nodes -days 60 -subj /CN=$n "
        "-keyout $n.key -out $n.crt && chmod 600 $n.key || exit 1; done; "
        "cat one.crt two.crt > both.crt; "
        "openssl x509 -in one.crt -key one.key -days 0 -out old.crt && sleep 1");
    chassis_auth_look_every_ms(3);
    return 0;
}

/* ---- what was logged ---- */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static char logged[1024]; /* the last error; under the lock */

static void on_record(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    pthread_mutex_lock(&lock);
    for (size_t i = 0; record->level == CHASSIS_LOG_ERROR && i < record->n_fields; i++) {
        if (strcmp(record->fields[i].key, "error") == 0) {
            snprintf(logged, sizeof logged, "%s", record->fields[i].value.str);
        }
    }
    pthread_mutex_unlock(&lock);
}

/* "" forgets. */
static bool said(const char *words)
{
    pthread_mutex_lock(&lock);
    bool found = strstr(logged, words) != NULL;
    if (words[0] == '\0') {
        logged[0] = '\0';
    }
    pthread_mutex_unlock(&lock);
    return found;
}

static void on_flush(struct chassis_log_sink *sink)
{
}

static struct chassis_log_sink sink = {.write = on_record, .flush = on_flush};

/* ---- an identity under watch ---- */

struct watched {
    struct chassis_auth_identity *identity;
    struct chassis_auth_watch watch;
    atomic_uint changes;
};

static void on_change(void *data)
{
    ((struct watched *)data)->changes++;
}

static void begin(struct watched *w)
{
    struct chassis_error err = {0};
    put_first_files();
    memset(w, 0, sizeof *w);
    if (chassis_auth_identity_open(ca, certificate, key, &w->identity, &err) != 0) {
        fail_msg("%s", err.text);
    }
    w->watch = (struct chassis_auth_watch){.changed = on_change, .data = w};
    chassis_auth_watch_start(w->identity, &w->watch);
    chassis_log_set_sink(&sink);
    said("");
}

static void end(struct watched *w)
{
    chassis_auth_watch_stop(&w->watch);
    chassis_auth_identity_close(w->identity);
}

static int64_t gauge(const char *name, const char *file)
{
    struct chassis_label label = {"file", file};
    return chassis_gauge_value(chassis_gauge(name, "", &label, 1));
}

static bool in_use(const char *name, const struct chassis_buf *what)
{
    return chassis_view_eq(test_read_file(test_path(name)), chassis_buf_view(what));
}

static bool uses(struct watched *w, const char *name)
{
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(w->identity);
    bool same = in_use(test_printf("%s.crt", name), &tls->certificate) &&
                in_use(test_printf("%s.key", name), &tls->key);
    chassis_auth_identity_unref(tls);
    return same;
}

static bool trusts(struct chassis_auth_identity *identity, const char *name)
{
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(identity);
    bool same = in_use(name, &tls->ca);
    chassis_auth_identity_unref(tls);
    return same;
}

/* ---- tests ---- */

static void a_new_pair_is_taken_and_told(void **state)
{
    struct watched w;
    begin(&w);
    const struct chassis_auth_tls *before = chassis_auth_identity_ref(w.identity);
    assert_int_equal(gauge("chassis_certificate_not_after_seconds", certificate), before->ends_s);
    assert_true(before->ends_s - before->begins_s == 60 * 86400);
    assert_true(uses(&w, "one"));
    put("two.key", "live.key");
    put("two.crt", "live.crt");
    test_wait_until(w.changes == 1);
    assert_true(uses(&w, "two"));
    const struct chassis_auth_tls *after = chassis_auth_identity_ref(w.identity);
    assert_true(after->generation > before->generation);
    assert_int_equal(gauge("chassis_certificate_not_after_seconds", certificate), after->ends_s);
    assert_int_equal(gauge("chassis_certificate_refused", certificate), 0);
    end(&w);
    /* What somebody still holds outlives the identity. */
    assert_true(in_use("one.key", &before->key));
    chassis_auth_identity_unref(before);
    chassis_auth_identity_unref(after);
}

static void refused_files_leave_what_was_good(void **state)
{
    static const struct {
        const char *what, *words;
    } cases[] = {
        {"cp -p two.crt part && mv part live.crt", "does not belong to certificate"},
        {"head -c 200 one.crt > part && mv part live.crt", "certificate 1 in '"},
        {"rm live.crt", "live.crt'"},
        {"cp -p old.crt part && mv part live.crt", "live.crt' expired"},
        {"cp -p old.crt part && mv part live.ca", "live.ca' has expired"},
        {"head -c -30 both.crt > part && mv part live.ca", "live.ca' is cut off"},
        {": > live.ca", "live.ca' holds no certificate"},
        {": > live.key", "no private key"},
        {"chmod 644 live.key", "chmod 600"},
        {"rm live.key && mkdir live.key", "not a regular file"},
    };
    struct watched w;
    for (unsigned i = 0; i < TEST_COUNT(cases); i++) {
        begin(&w);
        assert_shell("%s", cases[i].what);
        test_wait_until(gauge("chassis_certificate_refused", certificate) == 1);
        test_wait_until(said(cases[i].words));
        assert_true(uses(&w, "one"));
        /* The same files again, or another mode: good again, nothing new to tell. */
        assert_shell("test ! -d live.key || rmdir live.key");
        put_first_files();
        test_wait_until(gauge("chassis_certificate_refused", certificate) == 0);
        assert_true(uses(&w, "one"));
        /* And new ones are taken after that. */
        put("two.crt", "live.crt");
        put("two.key", "live.key");
        test_wait_until(uses(&w, "two"));
        test_wait_until(w.changes == 1);
        end(&w);
    }
}

static void a_key_may_come_before_or_after_its_certificate(void **state)
{
    struct watched w;
    begin(&w);
    put("two.crt", "live.crt");
    test_wait_until(gauge("chassis_certificate_refused", certificate) == 1);
    assert_true(uses(&w, "one"));
    put("two.key", "live.key");
    test_wait_until(uses(&w, "two"));
    put("one.key", "live.key");
    test_wait_until(gauge("chassis_certificate_refused", certificate) == 1);
    assert_true(uses(&w, "two"));
    put("one.crt", "live.crt");
    test_wait_until(uses(&w, "one"));
    end(&w);
}

static void a_directory_swapped_by_a_link_is_seen(void **state)
{
    struct watched w = {0};
    struct chassis_error err = {0};
    assert_shell("mkdir mount mount/v1 mount/v2 && cp -p one.crt mount/v1/tls.crt && "
                 "cp -p one.key mount/v1/tls.key && cp -p two.crt mount/v2/tls.crt && "
                 "cp -p two.key mount/v2/tls.key && ln -s v1 mount/..data && "
                 "ln -s ..data/tls.crt mount/tls.crt && ln -s ..data/tls.key mount/tls.key");
    assert_ok(chassis_auth_identity_open(NULL, test_path("mount/tls.crt"),
                                         test_path("mount/tls.key"), &w.identity, &err));
    assert_true(uses(&w, "one"));
    assert_shell("ln -s v2 mount/next && mv -T mount/next mount/..data");
    test_wait_until(uses(&w, "two"));
    chassis_auth_identity_close(w.identity);
}

static void files_are_shared_by_their_names(void **state)
{
    struct watched w;
    struct chassis_auth_identity *again = NULL, *only_ca = NULL;
    struct chassis_error err = {0};
    begin(&w);
    assert_ok(chassis_auth_identity_open(ca, certificate, key, &again, &err));
    assert_ptr_equal(again, w.identity);
    assert_ok(chassis_auth_identity_open(ca, NULL, NULL, &only_ca, &err));
    assert_ptr_not_equal(only_ca, w.identity);
    put("both.crt", "live.ca");
    test_wait_until(w.changes == 1);
    test_wait_until(trusts(only_ca, "both.crt"));
    chassis_auth_identity_close(only_ca);
    chassis_auth_identity_close(again);
    /* While somebody knows a good content, broken files hinder nobody from opening them. */
    assert_shell(": > live.crt");
    assert_ok(chassis_auth_identity_open(ca, certificate, key, &again, &err));
    chassis_auth_identity_close(again);
    end(&w);
    assert_int_not_equal(chassis_auth_identity_open(ca, certificate, key, &again, &err), 0);
    assert_contains(err.text, "live.crt");
}

static void own_files_open_out_of_date_and_are_replaced(void **state)
{
    struct watched w = {0};
    struct chassis_auth_identity *shared;
    struct chassis_error err = {0};
    put_first_files();
    put("old.crt", "live.crt");
    assert_error(chassis_auth_identity_open(ca, certificate, key, &shared, &err), &err,
                 CHASSIS_FAILED_PRECONDITION, "expired");
    assert_ok(chassis_auth_identity_open_own(ca, certificate, key, &w.identity, &err));
    assert_ok(chassis_auth_identity_open(ca, certificate, key, &shared, &err));
    put("one.crt", "live.crt");
    test_wait_until(uses(&w, "one"));
    chassis_auth_identity_close(shared);
    chassis_auth_identity_close(w.identity);
}

static void faults_leave_nothing_behind(void *data)
{
    struct chassis_auth_identity *identity = NULL;
    struct chassis_error err = {0};
    if (chassis_auth_identity_open(ca, certificate, key, &identity, &err) == 0) {
        chassis_auth_identity_close(identity);
    } else {
        assert_int_not_equal(strlen(err.text), 0);
    }
}

static void a_failed_open_leaves_nothing_behind(void **state)
{
    put_first_files();
    assert_true(test_each_fault("auth.file", faults_leave_nothing_behind, NULL) >= 3);
    assert_true(test_each_fault("os.thread", faults_leave_nothing_behind, NULL) >= 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_pair_is_taken_and_told),
        cmocka_unit_test(refused_files_leave_what_was_good),
        cmocka_unit_test(a_key_may_come_before_or_after_its_certificate),
        cmocka_unit_test(a_directory_swapped_by_a_link_is_seen),
        cmocka_unit_test(files_are_shared_by_their_names),
        cmocka_unit_test(own_files_open_out_of_date_and_are_replaced),
        cmocka_unit_test(a_failed_open_leaves_nothing_behind),
    };
    return cmocka_run_group_tests(tests, set_up, test_dir_teardown);
}
