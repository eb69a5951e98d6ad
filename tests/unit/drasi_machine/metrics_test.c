/* What an operator sees when the machine finds that its events differ from the leader's. */
#include "test.h"

#include "drasi/node/node.h"

static void a_node_that_differs_raises_its_gauge_and_logs_once(void **state)
{
    struct drs_machine_hooks hooks = drs_metrics_hooks();
    assert_true(chassis_gauge_value(drs_metrics_diverged()) == 0);
    FILE *file = fopen(test_path("log"), "w");
    int saved = dup(STDERR_FILENO);
    assert_true(file != NULL && saved >= 0 && dup2(fileno(file), STDERR_FILENO) >= 0);
    hooks.diverged(hooks.data, 7);
    hooks.diverged(hooks.data, 8);
    assert_true(dup2(saved, STDERR_FILENO) >= 0);
    close(saved);
    fclose(file);
    assert_true(chassis_gauge_value(drs_metrics_diverged()) == 1);
    const char *line = strstr((const char *)test_read_file(test_path("log")).data, "differ from");
    assert_non_null(line);
    assert_contains(line, "replace the node");
    assert_lacks(line + 1, "differ from");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN_DIR(a_node_that_differs_raises_its_gauge_and_logs_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
