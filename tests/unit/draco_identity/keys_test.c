/* Signing keys: test vectors, and files that come and go. */
#include "test.h"

#include "base/hex.h"
#include "draco/identity/keys.h"

#define MAC        "cW8Emoo0XKVkKkGlPsTVDrzh13lAW5EwCDtFligbYn4"
#define REPORT_KEY "k1.siYTnzuA1BXrkgxGlEILF_9T22akR46OKArgmytRxdI"
#define STATUS_URL "http://h/execution/E_V_T_X/status"

static char directory[256];
static struct draco_keys *keys;

static void shell(const char *command)
{
    char line[2048];
    snprintf(line, sizeof line, "cd '%s' && %s", directory, command);
    assert_int_equal(system(line), 0);
}

static int set_up(void **state)
{
    test_tmpdir(directory);
    shell("/usr/bin/python3 '" HERE "/vector_key.py' .");
    return draco_keys_open(directory, true, &keys, NULL);
}

static int tear_down(void **state)
{
    draco_keys_close(keys);
    test_rmtree(directory);
    return 0;
}

/* `sha256` is the hash of the Base64 text. */
static void assert_signature(const char *const *fields, size_t n, const char *sha256)
{
    struct chassis_buf signature = {0};
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    char text[2 * sizeof hash + 1];
    assert_int_equal(draco_keys_sign(keys, fields, n, &signature, NULL), 0);
    chassis_auth_sha256(chassis_buf_view(&signature), hash);
    hex_encode(hash, sizeof hash, text);
    assert_string_equal(text, sha256);
    chassis_buf_fini(&signature);
}

static void signatures_match_the_vectors(void **state)
{
    const char *url =
        "http://h/objects/n1/E_V_T_X/input/original?m=PUT&a=0&e=1900000000&n=1048576&k=k1&s=" MAC;
    const char *job[] = {"E_V_T_X", "default", "E", "V", REPORT_KEY, STATUS_URL, STATUS_URL};
    const char *direct[] = {"E_V_T_X", "E",       "V",        "http-json/sync/v1",
                            "default", "file/v1", STATUS_URL, "2030-03-17T17:46:40"};
    char report_key[DRACO_REPORT_KEY_SIZE];
    struct draco_mac mac;
    assert_int_equal(
        draco_keys_mac(keys,
                       V("draco-url-v1\nPUT\nE_V_T_X\ninput\noriginal\n0\n1900000000\n1048576"),
                       &mac, NULL),
        0);
    assert_string_equal(mac.text, MAC);
    assert_int_equal(draco_keys_report_key(keys, V("E_V_T_X"), 1, report_key, NULL), 0);
    assert_string_equal(report_key, REPORT_KEY);
    assert_signature(&url, 1, "d4f2cea6404c3f79f84ef22e145580d9044c6e0709bd0163384a7f5e00114d5e");
    assert_signature(job, 7, "36fd2c03442ba2d54a9f3aab12f24a1733c2b2dba0800dc72b4eff07c8b94d05");
    assert_signature(direct, 8, "0b35ad08462c29432ce5e9d94fa487739baae9f028de4418c6e3497f85fa07f4");
}

static bool reports(const char *key)
{
    return draco_keys_report_key_valid(keys, V("E_V_T_X"), 1, V(key));
}

static void a_report_key_fits_one_attempt(void **state)
{
    assert_true(reports(REPORT_KEY));
    assert_false(draco_keys_report_key_valid(keys, V("E_V_T_X"), 2, V(REPORT_KEY)));
    assert_false(draco_keys_report_key_valid(keys, V("E_V_T_Y"), 1, V(REPORT_KEY)));
    assert_false(draco_keys_mac_valid(keys, V("none"), V("text"), V("")));
    for (size_t i = 0; i < strlen(REPORT_KEY); i++) {
        char key[] = REPORT_KEY;
        key[i] ^= 1;
        assert_false(reports(key));
        key[i] = '\0';
        assert_false(reports(key));
    }
}

static void assert_after(const char *command, const char *error, const char *signing)
{
    struct chassis_error err = {0};
    struct draco_mac mac = {0};
    shell(command);
    assert_int_equal(draco_keys_reload(keys, &err) != 0, error[0] != '\0');
    assert_non_null(strstr(err.text, error));
    assert_int_equal(draco_keys_mac(keys, V("x"), &mac, NULL),
                     signing[0] != '\0' ? 0 : CHASSIS_UNAVAILABLE);
    assert_string_equal(mac.key, signing);
}

static void a_key_counts_when_both_files_are_good(void **state)
{
    uint32_t generation = draco_keys_generation(keys);
    assert_after("touch notes.txt", "", "k1");
    assert_after("cp k1.secret k1-b.secret", "k1-b.pem", "k1");
    assert_after("cp k1.pem k1-b.pem && truncate -s 900 k1-b.pem", "not a private RSA key", "k1");
    assert_after(": > k1-b.pem", "not a private RSA key", "k1");
    assert_after("cp k1.pem k1-b.pem && chmod 644 k1-b.pem", "chmod 600", "k1");
    assert_after("chmod 600 k1-b.pem && echo x > k1-b.secret", "64 hexadecimal", "k1");
    assert_int_equal(draco_keys_generation(keys), generation);
    assert_after("tr 0 f < k1.secret > k1-b.secret", "", "k1-b");
    assert_int_not_equal(draco_keys_generation(keys), generation);
    assert_true(reports(REPORT_KEY));
    assert_after("truncate -s 9 k1.pem", "k1.pem", "k1-b");
    assert_true(reports(REPORT_KEY)); /* only removal ends a key */
    assert_after("mv k1.secret k.1.secret", "the name of a key", "k1-b");
    assert_false(reports(REPORT_KEY));
    assert_after("rm k.1.secret k1-b.pem", "k1-b.pem", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(signatures_match_the_vectors, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_report_key_fits_one_attempt, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_key_counts_when_both_files_are_good, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
