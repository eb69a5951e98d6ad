/* Bits flip in a store that is open. Every answer is then right, or a reported error. */
#include "tests/test.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/prng.h"
#include "store/checked.h"
#include "store/lmdb_format.h"
#include "lib/rounds.h"

/* The even numbers below KEYS have a record. Long keys give the tree three levels. */
enum { KEYS = 600, KEY_LEN = 200, LARGE = 100, PAGE = 4096, FLIPS = 250 };
static const char *const tables[] = {"records", "own"};
static const struct chassis_repository *repository;
static char directory[256];
static struct chassis_store *store;
static unsigned reports;

static void on_damage(void *data, const char *text)
{
    reports++;
}

static struct chassis_store *open_engine(struct chassis_error *err)
{
    struct chassis_repository_options options = {
        .path = directory, .size_max_bytes = 1 << 26, .tables = tables, .n_tables = 2};
    struct chassis_store *engine = NULL;
    (void)repository->open(&options, &engine, err);
    return engine;
}

static int open_store(struct chassis_error *err)
{
    bool memory = repository == &chassis_repository_memory;
    struct chassis_checked_options options = {
        .n_sealed = memory ? 0 : 1, .adds_seals = memory, .damaged = on_damage};
    struct chassis_store *engine = open_engine(err);
    store = NULL;
    return engine != NULL ? chassis_checked_open(engine, &options, &store, err) : err->code;
}

static struct chassis_view key_of(unsigned i)
{
    static char key[KEY_LEN];
    for (unsigned digit = 4; digit-- > 0; i /= 10) {
        key[digit] = (char)('0' + i % 10);
    }
    return chassis_view(key, sizeof key);
}

static struct chassis_view value_of(unsigned i)
{
    static struct chassis_buf values[KEYS];
    if (values[i].len == 0) {
        chassis_buf_printf(&values[i], "%0*u", i == LARGE ? 9000 : 44, i); /* nodes of 256 bytes */
        chassis_seal_append(0, key_of(i), &values[i]);
    }
    return chassis_buf_view(&values[i]);
}

static struct chassis_txn *begin(bool write)
{
    struct chassis_txn *txn = NULL;
    assert_ok(chassis_store_begin(store, write, &txn, NULL));
    return txn;
}

static void fill(const struct chassis_repository *kind)
{
    struct chassis_error err = {0};
    repository = kind;
    reports = 0;
    test_tmpdir(directory);
    assert_ok(open_store(&err));
    struct chassis_txn *txn = begin(true);
    for (unsigned i = 0; i < KEYS; i += 2) {
        struct chassis_view value = value_of(i);
        assert_ok(chassis_txn_put(txn, 0, key_of(i), value));
    }
    assert_ok(chassis_txn_commit(txn, NULL));
}

static int tear_down(void **state)
{
    chassis_store_close(store);
    test_rmtree(directory);
    return 0;
}

/* --- judging answers --- */

enum verdict { RIGHT, REPORTED = 3, WRONG };
static enum verdict verdict;

/* `expected` is the number of the right record; KEYS or more if there is none. */
static bool judge(int rc, unsigned expected, struct chassis_view key, struct chassis_view value)
{
    bool right = expected >= KEYS ? rc == CHASSIS_NOT_FOUND
                                  : rc == 0 && chassis_view_eq(value, value_of(expected)) &&
                                        chassis_view_eq(key, key_of(expected));
    bool failed = rc != 0 && rc != CHASSIS_NOT_FOUND;
    enum verdict now = right ? RIGHT : failed && reports != 0 ? REPORTED : WRONG;
    if (now == WRONG) {
        printf("status %d where record %u is expected\n", rc, expected);
        fflush(stdout);
        _exit(WRONG); /* a later crash must not hide it */
    }
    verdict = now > verdict ? now : verdict;
    return right;
}

static void read_everything(struct chassis_txn *txn)
{
    struct chassis_cursor *c;
    struct chassis_view k = {0}, v = {0};
    if (chassis_cursor_open(txn, 0, &c) != 0) {
        judge(CHASSIS_CORRUPT, 0, k, v);
        return;
    }
    for (unsigned i = 0; i < KEYS; i++) {
        int rc = chassis_txn_get(txn, 0, key_of(i), &v);
        judge(rc, i % 2 == 0 ? i : KEYS, key_of(i), v);
        rc = chassis_cursor_seek(c, key_of(i), &k, &v);
        if (judge(rc, i + i % 2, k, v)) {
            rc = i % 2 == 0 ? chassis_cursor_next(c, &k, &v) : chassis_cursor_prev(c, &k, &v);
            judge(rc, i % 2 == 0 ? i + 2 : i - 1, k, v);
        }
    }
    int rc = chassis_cursor_last(c, &k, &v);
    judge(rc, KEYS - 2, k, v);
    chassis_cursor_close(c);
    verdict = chassis_txn_count(txn, 0) == KEYS / 2 || reports != 0 ? verdict : WRONG;
}

static enum verdict try_everything(void)
{
    verdict = RIGHT;
    reports = 0;
    for (int write = 0; write < 2; write++) {
        struct chassis_txn *txn = begin(write);
        read_everything(txn);
        for (unsigned i = 0; write && verdict == RIGHT && i < KEYS; i++) {
            int rc = chassis_txn_del(txn, 0, key_of(i));
            if (rc != 0 || i % 2 != 0) {
                judge(rc, i % 2 == 0 ? i : KEYS, key_of(i), chassis_view(NULL, 0));
            }
        }
        chassis_txn_abort(txn);
    }
    return verdict;
}

static void flip(int fd, off_t at, unsigned bit)
{
    uint8_t byte;
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= (uint8_t)(1U << bit);
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
}

/* In a process of its own, because LMDB may crash on what it finds. That is no answer either. */
static enum verdict try_apart(int fd, off_t at, unsigned bit)
{
    int status;
    fflush(stdout);
    pid_t pid = fork();
    if (pid == 0) {
        const int fatal[] = {SIGSEGV, SIGBUS, SIGABRT};
        for (size_t i = 0; i < TEST_COUNT(fatal); i++) {
            signal(fatal[i], SIG_DFL);
        }
        struct chassis_error err = {0};
        if (open_store(&err) != 0) {
            _exit(WRONG);
        }
        flip(fd, at, bit);
        close(STDERR_FILENO);
        _exit((int)try_everything());
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    flip(fd, at, bit);
    return WIFEXITED(status) && (WEXITSTATUS(status) == RIGHT || WEXITSTATUS(status) == WRONG)
               ? (enum verdict)WEXITSTATUS(status)
               : REPORTED;
}

/* --- cases --- */

static void flips_in_memory_are_reported(void **state)
{
    fill(&chassis_repository_memory);
    struct chassis_prng prng;
    chassis_prng_init(&prng, 3);
    for (unsigned i = 0; i < 40; i++) {
        struct chassis_cursor *c;
        struct chassis_view k, v;
        struct chassis_txn *txn = begin(false);
        assert_ok(chassis_cursor_open(txn, 0, &c));
        assert_ok(
            chassis_cursor_seek(c, key_of((unsigned)chassis_prng_below(&prng, KEYS - 1)), &k, &v));
        chassis_cursor_close(c);
        chassis_txn_abort(txn);
        uint8_t *byte = (uint8_t *)(uintptr_t)(i % 4 != 0 ? k.data + i % 4 : v.data + i);
        uint8_t bit = (uint8_t)(1U << chassis_prng_below(&prng, 8));
        *byte ^= bit;
        assert_int_equal(try_everything(), REPORTED);
        *byte ^= bit;
    }
    assert_int_equal(try_everything(), RIGHT);
}

static int open_file(off_t *ret_size)
{
    struct stat st;
    int fd = open(test_printf("%s/data.mdb", directory), O_RDWR | O_CLOEXEC);
    assert_true(fd >= 0 && fstat(fd, &st) == 0);
    *ret_size = st.st_size;
    return fd;
}

/* Mostly in the structure of a page, and in branches as often as in leaves. */
static off_t choose_byte(int fd, off_t size, struct chassis_prng *prng, unsigned kind)
{
    _Alignas(size_t) uint8_t bytes[PAGE];
    const struct lmdb_page *page = (const struct lmdb_page *)bytes;
    off_t start;
    do {
        start = (off_t)chassis_prng_below(prng, (uint64_t)size / PAGE) * PAGE;
        assert_int_equal(pread(fd, bytes, PAGE, start), PAGE);
    } while (!lmdb_page_is_sound(page, PAGE, (size_t)start / PAGE, kind));
    uint16_t node = lmdb_offsets(page)[chassis_prng_below(prng, lmdb_nodes(page))];
    switch (chassis_prng_below(prng, 5)) {
    case 0:
        return start + (off_t)offsetof(struct lmdb_page, lower);
    case 1:
        return start + (off_t)chassis_prng_below(prng, page->lower);
    case 2:
        return start + node;
    case 3:
        return start + node + (off_t)chassis_prng_below(prng, sizeof(struct lmdb_node) + 4);
    default:
        return start + (off_t)chassis_prng_below(prng, PAGE);
    }
}

static void flips_in_pages_never_become_answers(void **state)
{
    struct chassis_prng prng;
    off_t size;
    unsigned reported = 0, flips = test_is_long_form() ? 20 * FLIPS : FLIPS;
    fill(&chassis_repository_lmdb);
    if (sysconf(_SC_PAGESIZE) != PAGE) {
        test_skip("pages have another size");
    }
    chassis_prng_init(&prng, 5);
    int fd = open_file(&size);
    assert_int_equal(try_everything(), RIGHT);
    chassis_store_close(store);
    store = NULL;
    for (unsigned i = 0; i < flips; i++) {
        off_t at = choose_byte(fd, size, &prng, i % 2 == 0 ? LMDB_LEAF : LMDB_BRANCH);
        unsigned bit = (unsigned)chassis_prng_below(&prng, 8);
        enum verdict found = try_apart(fd, at, bit);
        if (found == WRONG) {
            fail_msg("bit %u at %lld gives a wrong answer", bit, (long long)at);
        }
        reported += found == REPORTED;
    }
    close(fd);
    assert_true(reported > flips / 2);
}

/* Flips a bit in a byte of the key of record `i`, in the file. */
static void flip_key(unsigned i, size_t byte, unsigned bit)
{
    struct chassis_cursor *c;
    struct chassis_view k, v;
    off_t size;
    size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);
    struct chassis_txn *txn = begin(false);
    assert_ok(chassis_cursor_open(txn, 0, &c));
    assert_ok(chassis_cursor_seek(c, key_of(i), &k, &v));
    size_t offset = (uintptr_t)k.data % page_bytes;
    const struct lmdb_page *page = (const void *)(k.data - offset);
    int fd = open_file(&size);
    flip(fd, (off_t)(page->number * page_bytes + offset + byte), bit);
    close(fd);
    chassis_txn_abort(txn);
}

/* LMDB's cursor compares a key with the first of its page before it searches, and so would put
 * the new record before the damaged one. There it would hide all that follow. */
static void a_damaged_key_misplaces_no_other_record(void **state)
{
    struct chassis_view v;
    fill(&chassis_repository_lmdb);
    struct chassis_txn *txn = begin(true);
    for (unsigned i = 6; i < KEYS; i += 2) {
        assert_ok(chassis_txn_del(txn, 0, key_of(i)));
    }
    assert_ok(chassis_txn_commit(txn, NULL));
    flip_key(0, 0, 7);
    txn = begin(true);
    assert_ok(chassis_txn_get(txn, 0, key_of(4), &v));
    v = value_of(3);
    assert_int_equal(chassis_txn_put(txn, 0, key_of(3), v), CHASSIS_CORRUPT);
    chassis_txn_abort(txn);
}

/* The same for a key in the known gap, whose miss needs no search. */
static void a_damaged_key_misplaces_no_record_of_a_queue(void **state)
{
    struct chassis_view v = value_of(4);
    fill(&chassis_repository_lmdb);
    struct chassis_txn *txn = begin(true);
    for (unsigned i = 4; i < KEYS - 2; i += 2) {
        assert_ok(chassis_txn_del(txn, 0, key_of(i)));
    }
    assert_ok(chassis_txn_put(txn, 0, key_of(4), v));
    assert_ok(chassis_txn_commit(txn, NULL));
    flip_key(0, 0, 7);
    txn = begin(true);
    assert_ok(chassis_txn_get(txn, 0, key_of(KEYS - 2), &v));
    v = value_of(5);
    int rc = chassis_txn_put(txn, 0, key_of(5), v);
    chassis_txn_abort(txn);
    assert_int_equal(rc, CHASSIS_CORRUPT);
}

/* The key that was inserted last turns into the next one of its queue, which lies in the known gap. */
static void an_insertion_overwrites_no_damaged_record(void **state)
{
    fill(&chassis_repository_lmdb);
    struct chassis_txn *txn = begin(true);
    for (unsigned i = 4; i < KEYS - 2; i += 2) {
        assert_ok(chassis_txn_del(txn, 0, key_of(i)));
    }
    struct chassis_view value = value_of(4);
    assert_ok(chassis_txn_put(txn, 0, key_of(4), value));
    assert_ok(chassis_txn_commit(txn, NULL));
    flip_key(4, 3, 0);
    txn = begin(true);
    value = value_of(5);
    int rc = chassis_txn_put(txn, 0, key_of(5), value);
    chassis_txn_abort(txn);
    assert_int_equal(rc, CHASSIS_CORRUPT);
    assert_int_equal(reports, 1);
}

/* Between two batches of one transaction, the key before the last one that was used turns into it. */
static void a_resumed_transaction_overwrites_no_damaged_record(void **state)
{
    struct chassis_cursor *c;
    struct chassis_view k, v;
    fill(&chassis_repository_memory);
    struct chassis_txn *txn = begin(false);
    assert_ok(chassis_cursor_open(txn, 0, &c));
    assert_ok(chassis_cursor_seek(c, key_of(4), &k, &v));
    chassis_txn_abort(txn);
    txn = begin(true);
    v = value_of(6);
    assert_ok(chassis_txn_put(txn, 0, key_of(6), v));
    *(uint8_t *)(uintptr_t)&k.data[3] ^= 2;
    chassis_checked_resume(txn);
    int rc = chassis_txn_put(txn, 0, key_of(6), v);
    chassis_txn_abort(txn);
    assert_int_equal(rc, CHASSIS_CORRUPT);
}

static void a_resumed_transaction_reads_no_damaged_value(void **state)
{
    struct chassis_view v;
    fill(&chassis_repository_memory);
    struct chassis_txn *txn = begin(true);
    assert_ok(chassis_txn_get(txn, 0, key_of(6), &v));
    *(uint8_t *)(uintptr_t)v.data ^= 1;
    chassis_checked_resume(txn);
    int rc = chassis_txn_get(txn, 0, key_of(6), &v);
    chassis_txn_abort(txn);
    assert_int_equal(rc, CHASSIS_CORRUPT);
}

/* The record is sound by itself, as one in an old page is. */
static void an_old_record_does_not_match_the_summary(void **state)
{
    struct chassis_error err = {0};
    fill(&chassis_repository_lmdb);
    struct chassis_txn *txn = begin(true);
    assert_ok(chassis_txn_del(txn, 0, key_of(4)));
    assert_ok(chassis_txn_commit(txn, NULL));
    chassis_store_close(store);
    assert_ok(open_store(&err));
    chassis_store_close(store);
    store = open_engine(&err);
    txn = begin(true);
    struct chassis_view value = value_of(4);
    assert_ok(chassis_txn_put(txn, 0, key_of(4), value));
    assert_ok(chassis_txn_del(txn, 0, key_of(6)));
    assert_ok(chassis_txn_commit(txn, NULL));
    chassis_store_close(store);
    assert_error(open_store(&err), &err, CHASSIS_CORRUPT, "not those that were written");
}

static void a_file_that_is_cut_short_is_refused(void **state)
{
    off_t size;
    fill(&chassis_repository_lmdb);
    chassis_store_close(store);
    int fd = open_file(&size);
    for (size -= 2 * PAGE; size > 0; size -= PAGE + 1000) {
        struct chassis_error err = {0};
        assert_int_equal(ftruncate(fd, size), 0);
        assert_error(open_store(&err), &err, CHASSIS_CORRUPT, "cut short");
    }
    close(fd);
}

#define T(f) cmocka_unit_test_teardown(f, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(flips_in_memory_are_reported),
        T(flips_in_pages_never_become_answers),
        T(a_damaged_key_misplaces_no_other_record),
        T(a_damaged_key_misplaces_no_record_of_a_queue),
        T(an_insertion_overwrites_no_damaged_record),
        T(a_resumed_transaction_overwrites_no_damaged_record),
        T(a_resumed_transaction_reads_no_damaged_value),
        T(an_old_record_does_not_match_the_summary),
        T(a_file_that_is_cut_short_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
