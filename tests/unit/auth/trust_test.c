/* Revocations, and the file of the cluster secret while it is replaced. */
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "auth/authority.h"
#include "auth/keyring.h"
#include "auth/revocations.h"
#include "base/wire.h"
#include "test.h"

enum { NOW_S = 1800000000, BY_NAME = 1, BY_SERIAL, BY_ISSUER };

#define OLD "1111111111111111111111111111111111111111111111111111111111111111"
#define NEW "2222222222222222222222222222222222222222222222222222222222222222"

static struct certificate_id signed_for(const char *first, const char *second, uint64_t generation)
{
    struct chassis_buf ca = {0}, ca_key = {0}, request = {0}, key = {0}, pem = {0};
    struct certificate_id id, authority;
    const char *names[] = {first, "192.0.2.1", second};
    authority_make(NOW_S, &ca, &ca_key);
    authority_request(&request, &key);
    struct authority_order order = {.request = chassis_buf_view(&request),
                                    .names = names,
                                    .n_names = second != NULL ? 3 : 2,
                                    .now_s = NOW_S,
                                    .lifetime_s = 60,
                                    .generation = generation};
    struct authority a = {chassis_buf_view(&ca), chassis_buf_view(&ca_key)};
    assert_ok(authority_sign(&a, &order, &pem, NULL));
    chassis_buf_append_view(&pem, a.certificate);
    struct chassis_view rest = chassis_buf_view(&pem), text;
    assert_true(certificate_id_next(&rest, &text, &id));
    assert_true(certificate_id_next(&rest, &text, &authority));
    assert_true(chassis_view_eq(text, a.certificate));
    assert_false(certificate_id_next(&rest, &text, &(struct certificate_id){0}));
    assert_string_equal(id.issuer, authority.subject);
    assert_false(authority.has_generation);
    chassis_buf_fini(&ca);
    chassis_buf_fini(&ca_key);
    chassis_buf_fini(&request);
    chassis_buf_fini(&key);
    chassis_buf_fini(&pem);
    return id;
}

/* Of generation 100 and the time NOW_S. */
static struct chassis_buf list_of(unsigned by, const char *key, const char *spared)
{
    struct chassis_buf list = {0}, entry = {0};
    wire_append_bytes(&entry, by, chassis_view_str(key));
    wire_append_varint(&entry, 4, 100);
    wire_append_varint(&entry, 5, NOW_S);
    wire_append_bytes(&entry, 6, chassis_view_str(spared));
    wire_append_varint(&list, 1, 100);
    wire_append_bytes(&list, 2, chassis_buf_view(&entry));
    chassis_buf_fini(&entry);
    return list;
}

static bool covers(unsigned by, const char *key, const char *spared, struct certificate_id id)
{
    struct chassis_buf encoded = list_of(by, key, spared);
    struct revocations *list = revocations_parse(chassis_buf_view(&encoded));
    bool covered = revocations_cover(list, &id);
    revocations_free(list);
    chassis_buf_fini(&encoded);
    return covered;
}

static void a_name_covers_what_was_signed_before(void **state)
{
    struct certificate_id before = signed_for("ann", NULL, 99), foreign = before;
    assert_true(covers(BY_NAME, "ann", "", before));
    assert_false(covers(BY_NAME, "ann", "", signed_for("ann", NULL, 100)));
    assert_false(covers(BY_NAME, "ann", before.serial, before));
    assert_false(covers(BY_NAME, "an", "", before));
    assert_false(covers(BY_NAME, "host", "", signed_for("ann", "host", 0)));
    before.begins_s = foreign.begins_s = NOW_S + 1;
    foreign.has_generation = false;
    assert_true(covers(BY_NAME, "ann", "", before)); /* whatever the clocks say */
    assert_false(covers(BY_NAME, "ann", "", foreign));
    foreign.begins_s = NOW_S;
    assert_true(covers(BY_NAME, "ann", "", foreign));
}

static void a_machine_takes_its_other_certificates_along(void **state)
{
    assert_true(covers(BY_NAME, "n1", "", signed_for("draft-machine", "n1", 0)));
    assert_true(covers(BY_NAME, "n1", "", signed_for("operator", "n1.draft-machine", 0)));
    assert_false(covers(BY_NAME, "n1", "", signed_for("operator", "n11.draft-machine", 0)));
    assert_false(covers(BY_NAME, "n1", "", signed_for("draft-machine", "n2", 0)));
}

static void serial_numbers_and_authorities_are_covered_for_good(void **state)
{
    struct certificate_id id = signed_for("ann", NULL, CERTIFICATE_GENERATION_MAX);
    struct certificate_id other = signed_for("ann", NULL, 0);
    char serial[CERTIFICATE_SERIAL_SIZE];
    assert_true(id.generation == CERTIFICATE_GENERATION_MAX);
    assert_true(covers(BY_SERIAL, id.serial, "", id) && !covers(BY_SERIAL, id.serial, "", other));
    assert_true(covers(BY_ISSUER, id.issuer, "", id) && !covers(BY_ISSUER, id.issuer, "", other));
    assert_true(certificate_serial_parse("00:0A:bC", serial));
    assert_string_equal(serial, "abc");
    assert_false(certificate_serial_parse(":", serial) || certificate_serial_parse("0x1", serial) ||
                 certificate_serial_parse(OLD "1", serial));
}

static void a_change_closes_only_the_connections_that_it_revokes(void **state)
{
    struct certificate_id ann = signed_for("ann", NULL, 0), bob = signed_for("bob", NULL, 0);
    struct chassis_buf list = list_of(BY_NAME, "ann", "");
    int of_ann[2], of_bob[2];
    char byte;
    assert_ok(socketpair(AF_UNIX, SOCK_STREAM, 0, of_ann));
    assert_ok(socketpair(AF_UNIX, SOCK_STREAM, 0, of_bob));
    struct revocation_watch *first = revocation_watch_start(&ann, chassis_view(NULL, 0), of_ann[0]);
    struct revocation_watch *second =
        revocation_watch_start(&bob, chassis_view(NULL, 0), of_bob[0]);
    assert_ok(revocations_use(chassis_buf_view(&list), NULL));
    assert_int_equal(recv(of_ann[1], &byte, 1, MSG_DONTWAIT), 0);
    assert_int_equal(recv(of_bob[1], &byte, 1, MSG_DONTWAIT), -1);
    assert_null(revocation_watch_start(&ann, chassis_view(NULL, 0), of_ann[0]));
    assert_int_equal(revocations_use(chassis_view(list.data, list.len - 1), NULL),
                     CHASSIS_MALFORMED);
    assert_true(revocations_refuse(&ann));
    assert_ok(revocations_use(chassis_view(NULL, 0), NULL));
    assert_false(revocations_refuse(&ann));
    revocation_watch_stop(first);
    revocation_watch_stop(second);
    for (int i = 0; i < 2; i++) {
        close(of_ann[i]);
        close(of_bob[i]);
    }
    chassis_buf_fini(&list);
}

static const char *put(const char *text)
{
    const char *path = test_path("secret"), *part = test_path("secret.new");
    FILE *f = fopen(part, "w");
    assert_non_null(f);
    fputs(text, f);
    fclose(f);
    assert_ok(chmod(part, 0600));
    assert_ok(rename(part, path));
    return path;
}

static void a_rotated_secret_belongs_to_one_cluster(void **state)
{
    static const uint8_t ours[16] = {1}, other[16] = {2};
    struct keyring_secrets s;
    struct chassis_buf text = {0};
    assert_ok(keyring_read(put("\xef\xbb\xbf" NEW "\r\naccept " OLD), &s, NULL));
    assert_false(keyring_is_for(&s, ours));
    keyring_print(&s, ours, &text);
    assert_ok(keyring_read(put((const char *)text.data), &s, NULL));
    assert_true(s.n == 2 && s.bytes[0][0] == 0x22 && s.bytes[1][0] == 0x11);
    assert_true(keyring_is_for(&s, ours) && !keyring_is_for(&s, other));
    text.data[0] ^= 1;
    assert_ok(keyring_read(put((const char *)text.data), &s, NULL));
    assert_false(keyring_is_for(&s, ours));
    chassis_buf_fini(&text);
    static const char *const bad[] = {"",
                                      OLD "1",
                                      OLD "\n" NEW,
                                      OLD "\naccept 11",
                                      OLD "\ncheck " OLD,
                                      OLD "\naccept " NEW "\naccept " NEW};
    for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
        assert_int_equal(keyring_read(put(bad[i]), &s, NULL), CHASSIS_CORRUPT);
    }
}

static uint8_t in_use_after(struct keyring *keyring, const char *text)
{
    struct keyring_secrets s;
    put(text);
    poll(NULL, 0, KEYRING_FRESH_MS + 1); /* the promise is one of time */
    keyring_get(keyring, &s);
    return s.bytes[0][0];
}

static void a_process_follows_only_the_files_of_a_rotation(void **state)
{
    struct keyring *keyring;
    assert_ok(keyring_open(put(OLD "\n"), &keyring, NULL));
    assert_int_equal(in_use_after(keyring, NEW "\n"), 0x11);
    assert_int_equal(in_use_after(keyring, NEW "\naccept " OLD "\n"), 0x22);
    assert_int_equal(in_use_after(keyring, "damaged"), 0x22);
    keyring_unref(keyring);
}

static void a_member_notices_a_damaged_file(void **state)
{
    struct keyring *keyring;
#define CHECK(digit) "check " digit "0000000000000000000000000000000\n"
    assert_ok(keyring_open(put(OLD "\n" CHECK("0")), &keyring, NULL));
    keyring_set_member(keyring);
    assert_int_equal(in_use_after(keyring, NEW "\n" CHECK("0")), 0x11);
    assert_true(keyring_file_is_wrong(keyring));
    assert_int_equal(in_use_after(keyring, OLD "\naccept " NEW "\n" CHECK("2")), 0x11);
    assert_false(keyring_file_is_wrong(keyring));
    assert_int_equal(in_use_after(keyring, NEW "\naccept " OLD "\n" CHECK("1")), 0x22);
    assert_int_equal(in_use_after(keyring, NEW "\n" CHECK("1")), 0x22);
    assert_false(keyring_file_is_wrong(keyring));
    assert_int_equal(in_use_after(keyring, NEW "\n" CHECK("3")), 0x22);
    assert_true(keyring_file_is_wrong(keyring));
    keyring_unref(keyring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_name_covers_what_was_signed_before),
        cmocka_unit_test(a_machine_takes_its_other_certificates_along),
        cmocka_unit_test(serial_numbers_and_authorities_are_covered_for_good),
        cmocka_unit_test(a_change_closes_only_the_connections_that_it_revokes),
        TEST_IN_DIR(a_rotated_secret_belongs_to_one_cluster),
        TEST_IN_DIR(a_process_follows_only_the_files_of_a_rotation),
        TEST_IN_DIR(a_member_notices_a_damaged_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
