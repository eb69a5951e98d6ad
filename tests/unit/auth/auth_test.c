#include "tests/test.h"

#include <errno.h>
#include <sys/stat.h>

#include <chassis/plugin/secret_store.h>

#include "auth/internal.h"
#include "auth/token_file.h"
#include "tests/unit/auth/vectors_test.h"
#include "base/base64.h"
#include "lib/system.h"

static struct chassis_error err;

static void put_file(const char *path, const char *text, mode_t mode)
{
    assert_ok(chmod(test_write_file(path, V(text)), mode));
}

static const char *mode_of(const char *path)
{
    struct stat st;
    assert_int_equal(stat(path, &st), 0);
    return test_printf("%04o", (unsigned)st.st_mode & 07777);
}

static void a_key_is_made_once_and_kept_private(void **state)
{
    struct chassis_auth_key *key = NULL, *again = NULL;
    uint8_t a[32], b[32];
    const char *path = test_path("node.key");
    assert_ok(chassis_auth_key_open(path, &key, &err));
    assert_string_equal(mode_of(path), "0600");
    assert_ok(chassis_auth_key_open(path, &again, &err));
    chassis_auth_key_public(key, a);
    chassis_auth_key_public(again, b);
    assert_memory_equal(a, b, 32);
    chassis_auth_key_close(key);
    chassis_auth_key_close(again);
    chassis_auth_key_close(NULL);

    chmod(path, 0660); /* as Kubernetes leaves the files of a volume */
    assert_ok(chassis_auth_key_open(path, &key, &err));
    chassis_auth_key_close(key);
    chmod(path, 0644);
    key = NULL;
    assert_error(chassis_auth_key_open(path, &key, &err), &err, CHASSIS_PERMISSION_DENIED,
                 "chmod 600");
    assert_null(key);
    put_file(path, "not a key", 0600);
    assert_int_equal(chassis_auth_key_open(path, &key, &err), CHASSIS_CORRUPT);
    assert_int_equal(chassis_auth_key_open(test_path("no/where"), &key, &err), -ENOENT);
    assert_int_equal(chassis_auth_key_open(test_dir(), &key, &err), CHASSIS_INVALID_ARGUMENT);
    unlink(path);
}

static void a_key_file_is_what_openssl_reads_and_writes(void **state)
{
    struct chassis_auth_key *key = NULL, *again = NULL;
    const char *ours = test_path("ours.key"), *theirs = test_path("theirs.key");
    assert_ok(chassis_auth_key_open(ours, &key, &err));
    assert_ok(system(test_printf("(openssl pkey -in '%s' && openssl pkey -in '%s' -pubout) >'%s'",
                                 ours, ours, theirs)));
    char *text = test_text(test_read_file(theirs));
    assert_string_equal(test_text(test_read_file(ours)), text);

    *strstr(text, "-----BEGIN PUBLIC") = '\0';
    put_file(theirs, test_printf("Bag Attributes: <No Attributes>\n%s", text), 0600);
    assert_ok(chassis_auth_key_open(theirs, &again, &err));
    uint8_t a[32], b[32];
    chassis_auth_key_public(key, a);
    chassis_auth_key_public(again, b);
    assert_memory_equal(a, b, 32);
    chassis_auth_key_close(key);
    chassis_auth_key_close(again);
    unlink(ours);
    unlink(theirs);
}

static void a_flipped_bit_anywhere_in_a_key_is_refused_by_name(void **state)
{
    struct chassis_auth_key *key = NULL;
    const char *path = test_path("node.key");
    assert_ok(chassis_auth_key_open(path, &key, &err));
    chassis_auth_key_close(key);
    char *text = test_text(test_read_file(path));
    size_t len = strlen(text);
    assert_true(len > 100);
    for (size_t i = 0; i < len; i++) {
        for (int bit = 0; bit < 7; bit += 3) { /* a NUL would only cut the text put there */
            key = NULL;
            text[i] = (char)(text[i] ^ 1 << bit);
            put_file(path, text, 0600);
            int rc = chassis_auth_key_open(path, &key, &err);
            if (rc != CHASSIS_CORRUPT || strstr(err.text, "node.key") == NULL) {
                fail_msg("byte %zu, bit %d: %d %s", i, bit, rc, err.text);
            }
            assert_null(key);
            text[i] = (char)(text[i] ^ 1 << bit);
        }
    }
    put_file(path, text, 0600);
    assert_ok(chassis_auth_key_open(path, &key, &err));
    chassis_auth_key_close(key);
    *strstr(text, "-----BEGIN PUBLIC") = '\0'; /* as openssl genpkey makes one */
    put_file(path, text, 0600);
    assert_ok(chassis_auth_key_open(path, &key, &err));
    chassis_auth_key_close(key);
    unlink(path);
}

static void make_key_with_a_fault(void *data)
{
    struct chassis_auth_key *key = NULL;
    const char *path = test_path("fault.key");
    int rc = chassis_auth_key_open(path, &key, &err);
    if (rc != 0) {
        /* Nothing half-made: what is there, if anything, is a whole key. */
        chassis_fault_disarm();
        assert_true(err.text[0] != '\0');
        assert_ok(chassis_auth_key_open(path, &key, &err));
        chassis_fault_armed = true;
    }
    chassis_auth_key_close(key);
    unlink(path);
}

static void a_disk_that_fails_leaves_no_half_a_key(void **state)
{
    unsigned fired = 0;
    for (unsigned n = 1; n <= 8; n++) {
        chassis_fault_arm("auth.", n);
        make_key_with_a_fault(NULL);
        fired += chassis_fault_disarm();
    }
    assert_true(fired >= 4);
}

static void the_cluster_secret_is_made_once_and_read_strictly(void **state)
{
    struct chassis_buf a = {0}, b = {0};
    const char *path = test_path("secret");
    assert_int_equal(chassis_auth_secret_open(path, false, &a, &err), -ENOENT);
    assert_ok(chassis_auth_secret_open(path, true, &a, &err));
    assert_int_equal(a.len, 32);
    assert_string_equal(mode_of(path), "0600");
    chmod(path, 0440); /* as Kubernetes mounts it */
    assert_ok(chassis_auth_secret_open(path, true, &b, &err));
    chmod(path, 0600);
    assert_true(chassis_auth_equal(chassis_buf_view(&a), chassis_buf_view(&b)));
    chassis_secret_wipe(&a);
    chassis_secret_wipe(&b);
    assert_null(a.data);
    put_file(path, "1234\n", 0600);
    assert_int_equal(chassis_auth_secret_open(path, true, &a, &err), CHASSIS_CORRUPT);
    assert_lacks(err.text, "1234");
    chmod(path, 0604);
    assert_int_equal(chassis_auth_secret_open(path, true, &a, &err), CHASSIS_PERMISSION_DENIED);
}

enum { NOW = 1700000000 };

static struct chassis_auth_key *signer;
static uint8_t public[32];

static int make_signer(void **state)
{
    signer = chassis_auth_key_from_seed((const uint8_t *)test_repeat("\7", 32));
    chassis_auth_key_public(signer, public);
    return 0;
}

static int close_signer(void **state)
{
    chassis_auth_key_close(signer);
    return 0;
}

static int verify(const char *token, int64_t now_s, struct chassis_auth_claims *ret_claims)
{
    return chassis_auth_token_verify(token, public, now_s, ret_claims, &err);
}

static const struct chassis_auth_claims good_claims = {
    .process = "5f0c6c0e-0000-4000-8000-000000000001",
    .name = "echo \"\\ \n gr\xc3\xbc\xc3\x9f",
    .incarnation = 42,
    .issued_s = NOW,
    .expires_s = NOW + 86400,
    .key_id = "node-1",
};

static void a_token_says_what_was_signed(void **state)
{
    uint8_t stranger[32] = {1};
    char token[CHASSIS_AUTH_TOKEN_MAX];
    struct chassis_auth_claims claims;
    assert_ok(chassis_auth_token_sign(signer, &good_claims, token, &err));
    assert_int_equal(verify(token, NOW, &claims), 0);
    assert_string_equal(claims.process, good_claims.process);
    assert_string_equal(claims.name, good_claims.name);
    assert_string_equal(claims.key_id, "node-1");
    assert_int_equal(claims.incarnation, 42);
    assert_int_equal(claims.expires_s, NOW + 86400);
    memset(&claims, 0, sizeof claims);
    assert_ok(chassis_auth_token_peek(token, &claims, &err));
    assert_string_equal(claims.key_id, "node-1");

    memset(&claims, 0, sizeof claims);
    assert_int_equal(chassis_auth_token_verify(token, stranger, NOW, &claims, &err),
                     CHASSIS_UNAUTHENTICATED);
    assert_string_equal(err.text, "token refused: wrong signature");
    assert_int_equal(verify(token, NOW + 86400 + 59, &claims), 0);
    assert_int_equal(verify(token, NOW + 86400 + 60, &claims), CHASSIS_UNAUTHENTICATED);
    assert_string_equal(err.text, "token refused: expired");
    assert_int_equal(verify(token, NOW - 60, &claims), 0);
    assert_int_equal(verify(token, NOW - 61, &claims), CHASSIS_UNAUTHENTICATED);
}

static void a_token_with_any_bit_changed_is_refused(void **state)
{
    char token[CHASSIS_AUTH_TOKEN_MAX];
    struct chassis_auth_claims claims = {0};
    assert_ok(chassis_auth_token_sign(signer, &good_claims, token, &err));
    size_t len = strlen(token);
    for (size_t i = 0; i < len; i++) {
        for (int bit = 0; bit < 8; bit++) {
            token[i] = (char)(token[i] ^ 1 << bit);
            assert_int_equal(verify(token, NOW, &claims), CHASSIS_UNAUTHENTICATED);
            token[i] = (char)(token[i] ^ 1 << bit);
        }
        char end = token[i];
        token[i] = '\0';
        assert_int_equal(verify(token, NOW, &claims), CHASSIS_UNAUTHENTICATED);
        token[i] = end;
    }
    token[len] = 'A';
    token[len + 1] = '\0';
    assert_int_equal(verify(token, NOW, &claims), CHASSIS_UNAUTHENTICATED);
    assert_string_equal(claims.name, "");
}

/* A token whose signature is good but whose content is not ours. */
static int verify_made_of(const char *header, const char *payload)
{
    uint8_t signature[64];
    struct chassis_buf *token = test_buf();
    struct chassis_auth_claims claims;
    base64_encode(V(test_json("%s", header)), BASE64_URL, token);
    chassis_buf_append_byte(token, '.');
    base64_encode(V(test_json("%s", payload)), BASE64_URL, token);
    chassis_auth_sign(signer, chassis_buf_view(token), signature);
    chassis_buf_append_byte(token, '.');
    base64_encode(chassis_view(signature, 64), BASE64_URL, token);
    return verify((char *)token->data, NOW, &claims);
}

static void only_eddsa_and_only_our_claims_are_taken(void **state)
{
    static const char header[] = "{'alg':'EdDSA','typ':'JWT','kid':'n'}";
    static const char claims[] = "{'sub':'p','name':'n','inc':1,'iat':1700000000,'exp':1700000001}";
    static const char *const bad_headers[] = {
        "{'alg':'none','typ':'JWT','kid':'n'}",
        "{'alg':'HS256','typ':'JWT','kid':'n'}",
        "{'alg':'eddsa','typ':'JWT','kid':'n'}",
        "{'alg':'EdDSA','alg':'none','kid':'n'}",
        "{'alg':'EdDSA','typ':'JWT','kid':'n','crit':'exp'}",
        "{'alg':'EdDSA','typ':'JWT'}",
        "{}",
        "",
        "{'alg':['EdDSA']}",
        "{'alg':'EdDSA','typ':'JWT','kid':'n'}x",
    };
    static const char *const bad_claims[] = {
        "{'sub':'p','name':'n','inc':1,'iat':1700000000}",
        "{'sub':'p','name':'n','inc':1,'iat':1700000000,'exp':'1700000001'}",
        "{'sub':'p','name':'n','inc':1,'iat':1700000000,'exp':1.7e9}",
        "{'sub':'p','name':'n','inc':1,'iat':1700000000,'exp':99999999999999999999}",
        "{'sub':'','name':'n','inc':1,'iat':1700000000,'exp':1700000001}",
        "{'sub':'p','name':'\xff','inc':1,'iat':1700000000,'exp':1700000001}",
        "{'sub':'p','name':'\\u0000','inc':1,'iat':1700000000,'exp':1700000001}",
        "{'sub':'p','name':'n','inc':-1,'iat':1700000000,'exp':1700000001}",
        "{'sub':'p','name':'n','inc':01,'iat':1700000000,'exp':1700000001}",
        "{'sub':{'a':1},'name':'n','inc':1,'iat':1700000000,'exp':1700000001}",
        "[]",
        "",
        "{'sub':'p'",
    };
    assert_int_equal(verify_made_of(header, claims), 0);
    for (size_t i = 0; i < TEST_COUNT(bad_headers); i++) {
        assert_int_equal(verify_made_of(bad_headers[i], claims), CHASSIS_UNAUTHENTICATED);
    }
    for (size_t i = 0; i < TEST_COUNT(bad_claims); i++) {
        assert_int_equal(verify_made_of(header, bad_claims[i]), CHASSIS_UNAUTHENTICATED);
    }
    /* One more claim of a newer node is no reason to refuse. */
    assert_int_equal(verify_made_of(header, "{'sub':'p','name':'n','inc':1,'new':true,"
                                            "'iat':1700000000,'exp':1700000001}"),
                     0);
}

static void what_cannot_be_a_token_is_not_signed(void **state)
{
    char token[CHASSIS_AUTH_TOKEN_MAX] = "untouched";
    struct chassis_auth_claims claims = good_claims;
    strcpy(claims.name, "bad \xff");
    assert_int_equal(chassis_auth_token_sign(signer, &claims, token, &err),
                     CHASSIS_INVALID_ARGUMENT);
    memset(claims.name, 1, 255); /* six bytes each as \u0001 */
    claims.name[255] = '\0';
    assert_int_equal(chassis_auth_token_sign(signer, &claims, token, &err), CHASSIS_TOO_LARGE);
    claims.process[0] = '\0';
    assert_int_equal(chassis_auth_token_sign(signer, &claims, token, &err),
                     CHASSIS_INVALID_ARGUMENT);
    assert_string_equal(token, "untouched");
    claims = good_claims;
    memset(claims.name, 'n', 255);
    memset(claims.process, 'p', 63);
    memset(claims.key_id, 'k', 63);
    claims.incarnation = INT64_MAX;
    assert_ok(chassis_auth_token_sign(signer, &claims, token, &err));
    assert_int_equal(verify(token, NOW, &claims), 0);
}

/* Made by the openssl command, so that a foreign hand wrote the files. */
static void make_pair(const char *name, const char *days)
{
    /* OpenSSL 3.4 and later take dates in the place of a negative number of days. */
    assert_shell(
        "n=%s d=%s && openssl req -new -newkey ed25519 -nodes -keyout $n.key -out csr "
        "-subj /CN=$n && sign=\"openssl x509 -req -in csr -signkey $n.key -out $n.crt\" && "
        "{ $sign -days $d || $sign -not_before 20200101000000Z "
        "-not_after $(date -u -d \"$d days\" +%%Y%%m%%d%%H%%M%%SZ); } && chmod 600 $n.key",
        name, days);
}

static int load(const char *ca, const char *certificate, const char *key)
{
    struct chassis_auth_tls tls = {0};
    int rc = chassis_auth_tls_load(&(struct chassis_auth_tls_paths){ca, certificate, key},
                                   CHASSIS_AUTH_VALID_NOW, &tls, &err);
    assert_int_equal(tls.certificate.len > 100 && tls.key.len > 50, rc == 0 && certificate);
    assert_int_equal(tls.ca.len > 100, rc == 0 && ca);
    chassis_auth_tls_fini(&tls);
    return rc;
}

static void refused(const char *ca, const char *certificate, const char *key, int code,
                    const char *words)
{
    assert_error(load(ca, certificate, key), &err, code, words);
}

static void tls_files_are_looked_at_before_use(void **state)
{
    make_pair("good", "100");
    make_pair("other", "10");
    make_pair("old", "-1");
    const char *crt = test_path("good.crt"), *key = test_path("good.key");
    assert_int_equal(load(crt, crt, key), 0);
    assert_int_equal(load(crt, NULL, NULL), 0);
    refused(NULL, test_path("old.crt"), test_path("old.key"), CHASSIS_FAILED_PRECONDITION,
            "expired 20");
    refused(test_path("old.crt"), NULL, NULL, CHASSIS_FAILED_PRECONDITION, "has expired");
    refused(NULL, crt, test_path("other.key"), CHASSIS_INVALID_ARGUMENT, "does not belong to");
    refused(NULL, crt, NULL, CHASSIS_INVALID_ARGUMENT, "together");
    refused(test_path("good.key"), NULL, NULL, CHASSIS_INVALID_ARGUMENT, "holds no certificate");
    refused(test_path("none"), NULL, NULL, -ENOENT, "none'");
    chmod(test_path("good.key"), 0644);
    refused(NULL, test_path("good.crt"), test_path("good.key"), CHASSIS_PERMISSION_DENIED,
            "chmod 600");
}

static void half_written_and_weak_certificates_are_refused(void **state)
{
    make_pair("whole", "100");
    const char *cut = test_path("cut.crt"), *key = test_path("whole.key");
    assert_shell("cat whole.crt whole.crt > two.crt && head -c -40 two.crt > cut.crt");
    assert_int_equal(load(test_path("two.crt"), test_path("two.crt"), key), 0);
    refused(cut, NULL, NULL, CHASSIS_INVALID_ARGUMENT, "certificate 2 in '");
    refused(NULL, cut, key, CHASSIS_INVALID_ARGUMENT, "certificate 2 in '");
    assert_shell("head -c 100 whole.crt > cut.crt");
    refused(NULL, cut, key, CHASSIS_INVALID_ARGUMENT, "certificate 1 in '");
    assert_shell("head -c 50 whole.key > cut.key && chmod 600 cut.key");
    refused(NULL, test_path("whole.crt"), test_path("cut.key"), CHASSIS_INVALID_ARGUMENT,
            "no private key");
    assert_shell("openssl req -x509 -newkey rsa:1024 -nodes -subj /CN=weak -keyout weak.key "
                 "-out weak.crt && chmod 600 weak.key");
    refused(NULL, test_path("weak.crt"), test_path("weak.key"), CHASSIS_INVALID_ARGUMENT, "2048");
    assert_shell(
        "openssl req -new -newkey rsa:2048 -nodes -subj /CN=sha1 -keyout sha1.key -out sha1.csr "
        "&& openssl x509 -req -in sha1.csr -CA whole.crt -CAkey whole.key -CAcreateserial "
        "-days 9 -out sha1.crt && chmod 600 sha1.key");
    assert_int_equal(load(NULL, test_path("sha1.crt"), test_path("sha1.key")), 0);
    assert_shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out ca.crt && "
        "openssl x509 -req -in sha1.csr -sha1 -CA ca.crt -CAkey ca.key -CAcreateserial -days 9 "
        "-out sha1.crt");
    refused(NULL, test_path("sha1.crt"), test_path("sha1.key"), CHASSIS_INVALID_ARGUMENT,
            "SHA-256");
}

static void the_caller_is_the_first_name_that_is_no_address(void **state)
{
    static const struct {
        const char *names[4]; /* '=' before a common name */
        const char *caller;
    } rows[] = {
        {{"192.0.2.7", "2001:db8::7", "ops", "dev"}, "ops"},
        {{"=common", "ops"}, "ops"},
        {{"ops", "=common"}, "ops"},
        {{"192.0.2.7", "=common"}, "common"},
        {{"=10.0.0.1"}, "10.0.0.1"}, /* whoever names it so means it */
        {{"", "spiffe://a/b"}, "spiffe://a/b"},
        {{NULL}, ""},
    };
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        struct chassis_auth_caller caller = {0};
        for (unsigned j = 0; j < 4 && rows[i].names[j] != NULL; j++) {
            const char *name = rows[i].names[j];
            bool common = name[0] == '=';
            chassis_auth_caller_offer(&caller, !common, V(name + common));
        }
        assert_string_equal(caller.name, rows[i].caller);
    }
    char text[300];
    struct chassis_auth_caller caller = {0};
    memset(text, 'x', sizeof text);
    chassis_auth_caller_offer(&caller, true, chassis_view(text, 256));
    chassis_auth_caller_offer(&caller, true, chassis_view("ops\0evil", 8));
    assert_string_equal(caller.name, "");
    chassis_auth_caller_offer(&caller, true, chassis_view(text, 255));
    assert_int_equal(strlen(caller.name), 255);
}

static void secrets_are_read_however_they_were_saved(void **state)
{
    static const struct {
        const char *saved;
        size_t len;
        const char *secret;
    } cases[] = {
#define SAVED(saved, secret) {saved, sizeof saved - 1, secret}
        SAVED("hunter2\r\n", "hunter2"),
        SAVED("\xef\xbb\xbfhunter2", "hunter2"),
        SAVED("\xff\xfeh\0i\0\r\0\n\0", "hi"), /* PowerShell: echo hi > secret */
        SAVED("a\r\nb\r\n", "a\nb"),
        SAVED("\xff\xfe\x80 bytes\r", "\xff\xfe\x80 bytes\r"),
        SAVED("\xe9\r\n", "\xe9"),
#undef SAVED
    };
    struct chassis_secret_store *store = NULL;
    assert_ok(chassis_secret_store_file(test_dir(), &store, &err));
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_buf secret = {0};
        test_write_file(test_path("saved"), chassis_view(cases[i].saved, cases[i].len));
        assert_int_equal(chmod(test_path("saved"), 0600), 0);
        assert_ok(store->ops->get(store, "saved", &secret, &err));
        assert_string_equal(secret.data, cases[i].secret);
        chassis_secret_wipe(&secret);
    }
    store->ops->close(store);
    assert_shell(
        "%s",
        "printf '\\357\\273\\277' > marked && printf %064d 7 >> marked && printf ' \\r\\n' >> "
        "marked && "
        "chmod 600 marked");
    struct chassis_buf secret = {0};
    assert_ok(chassis_auth_secret_open(test_path("marked"), false, &secret, &err));
    assert_int_equal(secret.len, 32);
    chassis_secret_wipe(&secret);
    make_pair("windows", "100");
    assert_shell("for f in windows.crt windows.key; do printf '\\357\\273\\277' > w && "
                 "sed 's/$/\\r/' $f >> w && cat w > $f; done");
    const char *crt = test_path("windows.crt");
    assert_int_equal(load(crt, crt, test_path("windows.key")), 0);
}

static void a_directory_of_private_files_is_a_secret_store(void **state)
{
    struct chassis_secret_store *store = NULL;
    struct chassis_buf secret = {0};
    put_file(test_path("db.password"), "hunter2\n", 0440);
    put_file(test_path("open"), "x", 0644);
    assert_ok(chassis_secret_store_file(test_dir(), &store, &err));
    assert_ok(store->ops->get(store, "db.password", &secret, &err));
    assert_string_equal(secret.data, "hunter2");
    chassis_secret_wipe(&secret);
    assert_int_equal(store->ops->get(store, "none", &secret, &err), CHASSIS_NOT_FOUND);
    assert_int_equal(store->ops->get(store, "open", &secret, &err), CHASSIS_PERMISSION_DENIED);
    static const char *const bad[] = {"", "../x", "a/b", "/etc/passwd", ".hidden", "a..b", "a\nb"};
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_int_equal(store->ops->get(store, bad[i], &secret, &err), CHASSIS_INVALID_ARGUMENT);
    }
    store->ops->close(store);
    store = NULL;
    assert_int_equal(chassis_secret_store_file(test_path("none"), &store, &err), -ENOENT);
    assert_int_equal(chassis_secret_store_file(test_path("open"), &store, &err), -ENOTDIR);
    assert_int_equal(mkdir(test_path("shared"), 0700), 0);
    assert_int_equal(chmod(test_path("shared"), 01777), 0);
    assert_error(chassis_secret_store_file(test_path("shared"), &store, &err), &err,
                 CHASSIS_PERMISSION_DENIED, "can be written by others");
    assert_null(store);
}

static void the_environment_is_a_secret_store(void **state)
{
    struct chassis_secret_store *store = NULL;
    struct chassis_buf secret = {0};
    setenv("DRAFT_SECRET_DB_PASSWORD", "hunter2", 1);
    assert_int_equal(chassis_secret_store_environment("", &store, &err), CHASSIS_INVALID_ARGUMENT);
    assert_ok(chassis_secret_store_environment("DRAFT_SECRET_", &store, &err));
    assert_ok(store->ops->get(store, "db-password", &secret, &err));
    assert_string_equal(secret.data, "hunter2");
    chassis_secret_wipe(&secret);
    assert_error(store->ops->get(store, "none", &secret, &err), &err, CHASSIS_NOT_FOUND,
                 "DRAFT_SECRET_NONE");
    store->ops->close(store);
}

static void a_renewed_token_is_taken_and_counted(void **state)
{
    struct chassis_token_file *file = NULL;
    struct chassis_buf token = {0};
    put_file(test_path("token"), "first\n", 0600);
    assert_ok(chassis_token_file_open(test_path("token"), &file, &err));
    assert_int_equal(chassis_token_file_changes(file), 0);
    put_file(test_path("renewed"), "second\n", 0600);
    assert_ok(rename(test_path("renewed"), test_path("token")));
    test_wait_until(chassis_token_file_changes(file) == 1);
    chassis_token_file_now(file, &token);
    assert_string_equal(token.data, "second");
    chassis_buf_fini(&token);
    chassis_token_file_close(file);
}

#define TOKEN_TEST(f) cmocka_unit_test_setup_teardown(f, make_signer, close_signer)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ed25519_gives_the_signatures_of_rfc_8032),
        cmocka_unit_test(a_signature_of_rfc_8037_is_accepted),
        cmocka_unit_test(hmac_sha256_gives_the_macs_of_rfc_4231),
        cmocka_unit_test(base64url_gives_the_texts_of_rfc_4648),
        cmocka_unit_test(a_key_is_made_once_and_kept_private),
        cmocka_unit_test(a_key_file_is_what_openssl_reads_and_writes),
        cmocka_unit_test(a_flipped_bit_anywhere_in_a_key_is_refused_by_name),
        cmocka_unit_test(a_disk_that_fails_leaves_no_half_a_key),
        cmocka_unit_test(the_cluster_secret_is_made_once_and_read_strictly),
        TOKEN_TEST(a_token_says_what_was_signed),
        TOKEN_TEST(a_token_with_any_bit_changed_is_refused),
        TOKEN_TEST(only_eddsa_and_only_our_claims_are_taken),
        TOKEN_TEST(what_cannot_be_a_token_is_not_signed),
        cmocka_unit_test(tls_files_are_looked_at_before_use),
        cmocka_unit_test(half_written_and_weak_certificates_are_refused),
        cmocka_unit_test(the_caller_is_the_first_name_that_is_no_address),
        cmocka_unit_test(secrets_are_read_however_they_were_saved),
        cmocka_unit_test(a_directory_of_private_files_is_a_secret_store),
        cmocka_unit_test(the_environment_is_a_secret_store),
        cmocka_unit_test(a_renewed_token_is_taken_and_counted),
    };
    return cmocka_run_group_tests(tests, test_dir_setup, test_dir_teardown);
}
