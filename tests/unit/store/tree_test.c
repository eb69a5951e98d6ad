/* The tree of the repository "memory". */
#include "base/bytes.h"
#include "store/tree.h"
#include "test.h"

static void keys_that_come_in_falling_order_are_found(void **state)
{
    struct tree_node *root = NULL;
    uint8_t bytes[4] = {0};
    struct chassis_view key = chassis_view(bytes, sizeof bytes);
    for (uint32_t i = 10000; i != 0; i--) {
        chassis_put_be32(bytes, i);
        assert_null(tree_put(&root, tree_record_new(key, key)));
    }
    for (uint32_t i = 10000; i != 0; i--) {
        chassis_put_be32(bytes, i);
        assert_non_null(tree_get(root, key));
    }
    tree_unref(root);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(keys_that_come_in_falling_order_are_found)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
