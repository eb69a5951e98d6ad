#include "test.h"

#include "config/keys.h"

#define KEYS(KEY)                                                                                  \
    KEY(timeout_ms, DURATION, "job.timeout", "5s", "Time for a job.", .min = 1, .max = 60000)      \
    KEY(mode, ENUM, "job.mode", "b", "How it runs.", .choices = CONFIG_CHOICES("a", "b"))          \
    KEY(hosts, LIST, "job.hosts", "a,b", "Where it runs.")
CONFIG_KEYS(config, KEYS);

static void declared_keys_have_their_defaults_without_a_service(void **state)
{
    assert_int_equal(config.timeout_ms, 5000);
    assert_int_equal(config.mode, 1);
    assert_int_equal(config.hosts.n, 2);
    assert_string_equal(config.hosts.items[1], "b");
    assert_ptr_equal(config_declared()->values, &config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(declared_keys_have_their_defaults_without_a_service),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
