/* Listeners and TLS files of the configuration: what is understood, what is refused, what is read again. */
#include "fuse/statics.h"

#include <sys/stat.h>

#include "auth/internal.h"
#include "os/os.h"
#include "test.h"

#define PAIRS(...)                                                                                 \
    {                                                                                              \
        (const struct chassis_config_pair[]){__VA_ARGS__},                                         \
            sizeof((const struct chassis_config_pair[]){__VA_ARGS__}) /                            \
                sizeof(struct chassis_config_pair)                                                 \
    }

static const char *files;

/* A key and a certificate made by the openssl command, so that a foreign hand wrote the files. */
static const char *make_pair(const char *name)
{
    const char *stem = test_path(name);
    assert_ok(test_shell("openssl req -x509 -newkey ed25519 -nodes -days 60 -subj /CN=%s "
                         "-keyout '%s.key' -out '%s.crt' 2>/dev/null",
                         name, stem, stem));
    return test_printf("%s.crt,%s.key", stem, stem);
}

static int set_up(void **state)
{
    test_dir_setup(state);
    files = make_pair("one");
    make_pair("two");
    return 0;
}

static struct fuse_static_set *open_set(const struct fuse_statics_config *config)
{
    struct fuse_static_set *set = NULL;
    struct chassis_error err = {0};
    if (fuse_statics_open(config, &set, &err) != 0) {
        fail_msg("%s", err.text);
    }
    return set;
}

static void listeners_have_addresses_groups_and_secrets(void **state)
{
    struct fuse_statics_config config = {
        .listener_address = "127.0.0.1",
        .listener_port = 18080,
        .listeners = PAIRS({"plain", "http://0.0.0.0:80?group=a,b"}, {"v6", "http://[::1]:81/"},
                           {"tls", "https://10.0.0.1:443?secret=web&group=a"}),
        .secrets = PAIRS({"web", files}),
    };
    struct fuse_static_set *set = open_set(&config);
    const struct fuse_statics *s = fuse_statics_of(set);
    assert_int_equal(s->n_listeners, 4);
    assert_string_equal(s->listeners[0].name, "default");
    assert_int_equal(s->listeners[0].port, 18080);
    assert_int_equal(s->listeners[0].n_groups, 0);
    assert_string_equal(s->listeners[1].address, "0.0.0.0");
    assert_int_equal(s->listeners[1].n_groups, 2);
    assert_string_equal(s->listeners[1].groups[1], "b");
    assert_string_equal(s->listeners[2].address, "::1");
    assert_int_equal(s->listeners[2].n_secrets, 0);
    assert_string_equal(s->listeners[3].secrets[0], "web");
    assert_int_equal(s->listeners[3].port, 443);
    assert_int_equal(s->n_secrets, 1);
    assert_true(chassis_view_starts_with(s->secrets[0].certificate, V("-----BEGIN CERTIFICATE")));
    assert_int_equal(s->secrets[0].ca.len, 0);
    fuse_statics_close(set);
}

static void parameters_add_up_and_clients_are_verified_alike(void **state)
{
    const char *with_one = test_printf("%s,%s/one.crt", files, test_dir());
    const char *with_two = test_printf("%s,%s/two.crt", files, test_dir());
    struct fuse_statics_config config = {
        .listeners =
            PAIRS({"l", "https://x:1?secret=a,b&secret=c&group=g&group=h&trusted_proxies=10.1.2.3/"
                        "8,10.0.0.0/8,::1"}),
        .secrets = PAIRS({"a", files}, {"b", with_one}, {"c", with_one}),
    };
    struct fuse_static_set *set = open_set(&config);
    const struct fuse_socket_listener *l = fuse_statics_of(set)->listeners;
    assert_true(l->n_secrets == 3 && l->n_groups == 2 && l->n_trusted == 2);
    assert_string_equal(fuse_listener_ca(fuse_statics_of(set), l)->name, "b");
    assert_true(ip_networks_have(l->trusted, 2, "10.255.0.1") &&
                ip_networks_have(l->trusted, 2, "::1"));
    assert_false(ip_networks_have(l->trusted, 2, "11.0.0.1") ||
                 ip_networks_have(l->trusted, 2, ""));
    fuse_statics_close(set);
    struct chassis_config_pair others[] = {{"a", files}, {"b", with_one}, {"c", with_two}};
    struct chassis_error err = {0};
    config.secrets.items = others;
    assert_int_equal(fuse_statics_open(&config, &set, &err), CHASSIS_CONFIG);
    assert_contains(err.text, "different authorities");
}

static void without_a_port_there_is_no_listener(void **state)
{
    struct fuse_static_set *set = open_set(&(struct fuse_statics_config){.listener_address = "x"});
    assert_int_equal(fuse_statics_of(set)->n_listeners, 0);
    fuse_statics_close(set);
}

static void refused(const char *listener, const char *secret, const char *words)
{
    struct chassis_config_pair listeners[] = {{"l", listener}}, secrets[] = {{"web", secret}};
    struct fuse_statics_config config = {.listeners = {listeners, listener != NULL},
                                         .secrets = {secrets, secret != NULL}};
    struct fuse_static_set *set = NULL;
    struct chassis_error err = {0};
    assert_int_not_equal(fuse_statics_open(&config, &set, &err), 0);
    assert_contains(err.text, words);
}

static void what_is_wrong_is_named(void **state)
{
    refused("ftp://x:1", NULL, "fuse.listeners.l: neither http nor https");
    refused("http://x", NULL, "no port");
    refused("http://x:0", NULL, "no port");
    refused("http://x:65536", NULL, "no port");
    refused("http://x:1x", NULL, "no port");
    refused("http://x:1/path", NULL, "a path");
    refused("http://x:1?color=red", NULL, "unknown parameter");
    refused("http://x:1?group=", NULL, "");
    refused("http://x:1?group=a,,b", NULL, "without a name");
    refused("http://x:1?trusted_proxies=lb.example", NULL, "'lb.example' is no IP address");
    refused("http://x:1?trust_script_name=yes", NULL, "neither true nor false");
    refused("http://x:1?trusted_proxies=10.0.0.0/33", NULL, "no IP address or network");
    refused("https://x:1?secret=web2&secret=web", files, "no fuse.secrets.web2");
    refused("https://x:1", NULL, "without a secret");
    refused("http://x:1?secret=web", files, "without https");
    refused("https://x:1?secret=web2", files, "no fuse.secrets.web2");
    refused(NULL, "one.pem", "fuse.secrets.web: expected");
    refused(NULL, "a,b,c,d", "fuse.secrets.web: expected");
}

static void a_listener_goes_without_the_files_that_cannot_be_used(void **state)
{
    struct fuse_statics_config config = {
        .listeners = PAIRS({"some", "https://x:1?secret=absent,good,mixed"},
                           {"none", "https://x:2?secret=absent"},
                           {"verifying", "https://x:3?secret=good,no-ca"}),
        .secrets =
            PAIRS({"good", files},
                  {"absent", test_printf("%s/absent.crt,%s/one.key", test_dir(), test_dir())},
                  {"mixed", test_printf("%s/one.crt,%s/two.key", test_dir(), test_dir())},
                  {"no-ca", test_printf("%s,%s/absent.ca", files, test_dir())}),
    };
    struct fuse_static_set *set = open_set(&config);
    const struct fuse_socket_listener *l = fuse_statics_of(set)->listeners;
    assert_true(!l[0].closed && l[0].n_secrets == 1 && l[1].closed && l[2].closed);
    assert_string_equal(l[0].secrets[0], "good");
    struct chassis_buf *why = test_buf();
    assert_int_equal(fuse_statics_check(set, why), CHASSIS_CHECK_DEGRADED);
    assert_contains(why->data, "absent.crt");
    assert_contains(why->data, "fuse.secrets.mixed: key");
    assert_contains(why->data, "listener 'verifying' is closed");
    fuse_statics_close(set);
    config.upstream_secret = "absent";
    config.own.ca = test_path("one.crt");
    set = open_set(&config);
    assert_int_equal(fuse_statics_of(set)->upstream.ca.len, 0);
    fuse_statics_close(set);
}

static void an_address_that_would_be_cut_is_refused(void **state)
{
    char address[257] = "";
    struct fuse_statics_config config = {.listener_address = address, .listener_port = 1};
    struct fuse_static_set *set = NULL;
    struct chassis_error err = {0};
    memset(address, 'a', 255);
    fuse_statics_close(open_set(&config));
    address[255] = 'a';
    assert_int_equal(fuse_statics_open(&config, &set, &err), CHASSIS_CONFIG);
    assert_string_equal(err.text, "fuse.listener.address: is longer than 255 bytes");
}

/* ---- files that change ---- */

struct watched {
    struct fuse_static_set *set;
    struct chassis_executor *loop;
    struct chassis_task begin, end;
    char seen[4096];  /* of the certificate; owner: the loop until `changes` says so */
    int changes;      /* atomic */
    int stopped;      /* atomic */
    bool has_own_key; /* of the first secret, at the last change */
};

static void on_changed(void *data)
{
    struct watched *w = data;
    const struct fuse_statics *s = fuse_statics_of(w->set);
    snprintf(w->seen, sizeof w->seen, "%.*s", CHASSIS_VIEW_ARG(s->secrets[0].certificate));
    __atomic_store_n(&w->has_own_key, s->secrets[0].has_own_key, __ATOMIC_RELAXED);
    __atomic_add_fetch(&w->changes, 1, __ATOMIC_RELEASE);
}

static void begin(struct chassis_task *task)
{
    struct watched *w = chassis_container_of(task, struct watched, begin);
    fuse_statics_watch(
        w->set, &(struct fuse_statics_watch){.loop = w->loop, .changed = on_changed, .data = w});
}

static void on_stopped(void *data)
{
    __atomic_store_n(&((struct watched *)data)->stopped, 1, __ATOMIC_RELEASE);
}

static void end(struct chassis_task *task)
{
    struct watched *w = chassis_container_of(task, struct watched, end);
    fuse_statics_stop(w->set, on_stopped, w);
}

static void copy_file(const char *from, const char *to)
{
    assert_ok(test_shell("cd '%s' && cp '%s' tmp && mv tmp '%s'", test_dir(), from, to));
}

static void changed_files_are_read_again_when_they_fit_together(void **state)
{
    struct watched w = {.begin.run = begin, .end.run = end};
    chassis_auth_look_every_ms(5);
    struct fuse_statics_config config = {.secrets = PAIRS({"web", make_pair("live")})};
    w.set = open_set(&config);
    assert_int_equal(chassis_os_thread_start("loop", &w.loop), 0);
    chassis_post(w.loop, &w.begin);
    /* A certificate without its key is not taken; with it, it is. */
    copy_file("two.crt", "live.crt");
    copy_file("two.key", "live.key");
    test_wait_until(__atomic_load_n(&w.changes, __ATOMIC_ACQUIRE) == 1);
    assert_view_text(test_read_file(test_path("two.crt")), w.seen);
    copy_file("one.crt", "live.crt");
    copy_file("one.key", "live.key");
    test_wait_until(__atomic_load_n(&w.changes, __ATOMIC_ACQUIRE) == 2);
    chassis_post(w.loop, &w.end);
    test_wait_until(__atomic_load_n(&w.stopped, __ATOMIC_ACQUIRE) == 1);
    chassis_os_thread_stop(w.loop);
    fuse_statics_close(w.set);
}

static void a_copy_of_the_own_key_stays_marked_during_a_renewal(void **state)
{
    struct watched w = {.begin.run = begin, .end.run = end};
    chassis_auth_look_every_ms(5);
    make_pair("own");
    copy_file("own.crt", "copy.crt");
    copy_file("own.key", "copy.key");
    struct fuse_statics_config config = {
        .secrets =
            PAIRS({"copy", test_printf("%s,%s", test_path("copy.crt"), test_path("copy.key"))},
                  {"other", files}),
        .own = {.certificate = test_path("own.crt"), .key = test_path("own.key")}};
    w.set = open_set(&config);
    const struct fuse_secret_files *secrets = fuse_statics_of(w.set)->secrets;
    assert_true(secrets[0].has_own_key && !secrets[1].has_own_key);
    assert_int_equal(chassis_os_thread_start("loop", &w.loop), 0);
    chassis_post(w.loop, &w.begin);
    make_pair("own");
    test_wait_until(__atomic_load_n(&w.changes, __ATOMIC_ACQUIRE) == 1);
    assert_true(__atomic_load_n(&w.has_own_key, __ATOMIC_RELAXED));
    copy_file("two.crt", "copy.crt");
    copy_file("two.key", "copy.key");
    test_wait_until(__atomic_load_n(&w.changes, __ATOMIC_ACQUIRE) == 2);
    assert_false(__atomic_load_n(&w.has_own_key, __ATOMIC_RELAXED));
    chassis_post(w.loop, &w.end);
    test_wait_until(__atomic_load_n(&w.stopped, __ATOMIC_ACQUIRE) == 1);
    chassis_os_thread_stop(w.loop);
    fuse_statics_close(w.set);
}

/* Opens a listener whose first secret lacks its certificate. True if it is closed at the start. */
static bool closed_around_a_late_secret(const char *ca, bool *ret_closed_after)
{
    struct watched w = {.begin.run = begin, .end.run = end};
    assert_ok(test_shell("rm -f '%s'", test_path("late.crt")));
    struct fuse_statics_config config = {
        .listeners = PAIRS({"l", "https://x:1?secret=late,good"}),
        .secrets = PAIRS({"late", test_printf("%s,%s,%s", test_path("late.crt"),
                                              test_path("one.key"), test_path(ca))},
                         {"good", test_printf("%s,%s", files, test_path("one.crt"))})};
    w.set = open_set(&config);
    const struct fuse_socket_listener *l = fuse_statics_of(w.set)->listeners;
    bool closed = l->closed;
    copy_file("one.crt", "late.crt");
    assert_int_equal(chassis_os_thread_start("loop", &w.loop), 0);
    chassis_post(w.loop, &w.begin);
    test_wait_until(__atomic_load_n(&w.changes, __ATOMIC_ACQUIRE) == 1);
    chassis_post(w.loop, &w.end);
    test_wait_until(__atomic_load_n(&w.stopped, __ATOMIC_ACQUIRE) == 1);
    chassis_os_thread_stop(w.loop);
    *ret_closed_after = l->closed;
    assert_int_equal(fuse_statics_check(w.set, test_buf()),
                     l->closed ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK);
    fuse_statics_close(w.set);
    return closed;
}

static void no_authority_verifies_the_clients_of_a_missing_one(void **state)
{
    bool closed_after;
    copy_file("one.crt", "copy.crt");
    assert_true(closed_around_a_late_secret("two.crt", &closed_after));
    assert_true(closed_after);
    assert_true(closed_around_a_late_secret("copy.crt", &closed_after));
    assert_false(closed_after);
    assert_false(closed_around_a_late_secret("one.crt", &closed_after));
    assert_false(closed_after);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(listeners_have_addresses_groups_and_secrets),
        cmocka_unit_test(without_a_port_there_is_no_listener),
        cmocka_unit_test(parameters_add_up_and_clients_are_verified_alike),
        cmocka_unit_test(what_is_wrong_is_named),
        cmocka_unit_test(a_listener_goes_without_the_files_that_cannot_be_used),
        cmocka_unit_test(an_address_that_would_be_cut_is_refused),
        cmocka_unit_test(changed_files_are_read_again_when_they_fit_together),
        cmocka_unit_test(a_copy_of_the_own_key_stays_marked_during_a_renewal),
        cmocka_unit_test(no_authority_verifies_the_clients_of_a_missing_one),
    };
    return cmocka_run_group_tests(tests, set_up, test_dir_teardown);
}
