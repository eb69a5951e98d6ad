/* Bits flip in the store of a running node: in keys, in values and, with LMDB, in pages.
 *
 * A node that finds damage ends at once, as its process would, by a jump out of the task. What the
 * clients saw until then is judged as always. A node without a flip must find no damage. */
#include <fcntl.h>
#include <setjmp.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "internal.h"
#include "store/lmdb_format.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/lsan_interface.h>
#else
#define __lsan_disable()
#define __lsan_enable()
#endif

enum { PAGE = 4096 };

static struct {
    struct chassis_prng prng; /* its own, so that the other faults of a seed stay as they are */
    bool running;
    jmp_buf landing;
    struct node *ending;
    bool flipped[SIM_NODES_MAX]; /* since the node has found damage last */
} flips;

static uint64_t dice(uint64_t n)
{
    return chassis_prng_below(&flips.prng, n);
}

static uint8_t any_bit(void)
{
    return (uint8_t)(1U << dice(8));
}

static int open_file(const struct node *node)
{
    char path[600];
    snprintf(path, sizeof path, "%s/data.mdb", node->store_directory);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    CHASSIS_ASSERT(fd >= 0);
    return fd;
}

static void flip_in_file(int fd, off_t at, uint8_t bit)
{
    uint8_t byte;
    CHASSIS_ASSERT(pread(fd, &byte, 1, at) == 1);
    byte ^= bit;
    CHASSIS_ASSERT(pwrite(fd, &byte, 1, at) == 1);
}

/* --- keys and values --- */

/* Small tables are chosen as often as large ones, and they are read most. */
static bool choose_record(struct chassis_txn *txn, unsigned table, struct chassis_view *ret_key,
                          struct chassis_view *ret_value)
{
    struct chassis_cursor *cursor;
    uint64_t n = chassis_txn_count(txn, table);
    if (n == 0 || chassis_cursor_open(txn, table, &cursor) != 0) {
        return false;
    }
    int rc = 0;
    for (uint64_t left = dice(n) + 1; rc == 0 && left != 0; left--) {
        rc = chassis_cursor_next(cursor, ret_key, ret_value);
    }
    chassis_cursor_close(cursor);
    return rc == 0;
}

/* `key` points into a page of the map, and the page's number tells where that begins. */
static void flip_mapped(const struct node *node, struct chassis_view key, const uint8_t *byte)
{
    const struct lmdb_page *page = (const void *)(key.data - (uintptr_t)key.data % PAGE);
    int fd = open_file(node);
    flip_in_file(fd, (off_t)page->number * PAGE + (byte - (const uint8_t *)page), any_bit());
    close(fd);
}

static bool flip_record(struct node *node)
{
    struct chassis_store *store = chassis_consensus_store_acquire(node->consensus);
    struct chassis_txn *txn;
    struct chassis_view key, value;
    CHASSIS_ASSERT(chassis_store_begin(store, false, &txn, NULL) == 0);
    unsigned table = (unsigned)dice(store->n_tables);
    bool found = choose_record(txn, table, &key, &value);
    if (found) {
        struct chassis_view part = value.len == 0 || dice(2) == 0 ? key : value;
        const uint8_t *byte = part.data + dice(part.len);
        cluster_trace(node->c, "node %u: table '%s', byte %td of a %s of %zu", node->index,
                      store->tables[table], byte - part.data,
                      part.data == key.data ? "key" : "value", part.len);
        if (node->c->config->lmdb) {
            flip_mapped(node, key, byte);
        } else {
            *(uint8_t *)(uintptr_t)byte ^= any_bit();
        }
    }
    chassis_txn_abort(txn);
    chassis_consensus_store_release(node->consensus, store);
    return found;
}

/* --- pages --- */

/* Hides the last nodes, or lists one twice, or changes a key of a branch. Other flips can crash
 * LMDB, and with it all nodes; unit/store-checked has those. Returns the offset, or 0. */
static size_t choose_in_page(const struct lmdb_page *page, uint8_t *ret_bit)
{
    unsigned n = lmdb_nodes(page), i = (unsigned)dice(n);
    size_t low_byte = __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__;
    uint64_t way = dice(3);
    *ret_bit = (uint8_t)(2U << dice(3));
    if (way == 0 && (page->lower & *ret_bit) != 0 && n >= 2U + *ret_bit / 2) {
        return offsetof(struct lmdb_page, lower) + low_byte;
    }
    for (unsigned k = 0; way == 1 && k < n; k++) {
        unsigned differ = lmdb_offsets(page)[i] ^ lmdb_offsets(page)[k];
        if (differ != 0 && (differ & (differ - 1)) == 0) {
            *ret_bit = (uint8_t)(differ > 0xff ? differ >> 8 : differ);
            return sizeof *page + 2 * i + ((differ > 0xff) ^ low_byte);
        }
    }
    struct chassis_view key = lmdb_key(page, i);
    *ret_bit = any_bit();
    return page->flags == LMDB_BRANCH && key.len != 0
               ? (size_t)(key.data - (const uint8_t *)page) + dice(key.len)
               : 0;
}

/* The trees of the tables and of the free pages are left alone. The latter has keys of one word. */
static bool is_of_a_table(const struct lmdb_page *page, size_t number)
{
    return (lmdb_page_is_sound(page, PAGE, number, LMDB_LEAF) ||
            lmdb_page_is_sound(page, PAGE, number, LMDB_BRANCH)) &&
           lmdb_node(page, 0).flags != LMDB_NODE_IS_TREE &&
           lmdb_node(page, lmdb_nodes(page) - 1).key_len != sizeof(size_t);
}

static bool flip_page(struct node *node)
{
    _Alignas(size_t) uint8_t bytes[PAGE];
    const struct lmdb_page *page = (const struct lmdb_page *)bytes;
    struct stat st;
    size_t at = 0;
    int fd = open_file(node);
    CHASSIS_ASSERT(fstat(fd, &st) == 0);
    for (unsigned tries = 0; at == 0 && tries < 50; tries++) {
        uint8_t bit = 0;
        size_t number = dice((uint64_t)st.st_size / PAGE);
        CHASSIS_ASSERT(pread(fd, bytes, PAGE, (off_t)number * PAGE) == PAGE);
        at = is_of_a_table(page, number) ? choose_in_page(page, &bit) : 0;
        if (at != 0) {
            flip_in_file(fd, (off_t)(number * PAGE + at), bit);
        }
    }
    close(fd);
    return at != 0;
}

/* --- the run --- */

static void on_flip(void *data)
{
    struct cluster *c = data;
    struct node *node = &c->nodes[dice(c->n)];
    if (!flips.running) {
        return;
    }
    chassis_sim_at(c->sim, dice(1500) * CHASSIS_NS_PER_MS, on_flip, c);
    /* In files, only a state machine's own seals show a changed record when it is read. */
    if (!node_up(node) ||
        (c->config->lmdb && (!node->outer_ops.sealed || sysconf(_SC_PAGESIZE) != PAGE))) {
        return;
    }
    bool in_page = c->config->lmdb && dice(2) == 0;
    if (in_page ? flip_page(node) : flip_record(node)) {
        flips.flipped[node->index] = true;
        c->report.faults[in_page ? SIM_FAULT_PAGE_FLIP : SIM_FAULT_RECORD_FLIP]++;
        cluster_trace(c, "node %u: a bit flips in a %s", node->index, in_page ? "page" : "record");
    }
}

void flips_damaged(void *data, const char *text)
{
    struct node *node = data;
    cluster_trace(node->c, "node %u: finds damage: %s", node->index, text);
    if (flips.running && flips.flipped[node->index]) {
        flips.ending = node;
        longjmp(flips.landing, 1);
    }
    if (node->c->config->script == NULL) {
        CHASSIS_PANIC("node %u finds damage, but no bit has flipped: %s", node->index, text);
    }
    node->found_damage = true;
}

static void start_again(void *data)
{
    if (node_down(data)) {
        node_start(data);
    }
}

static void end_node(struct node *node)
{
    chassis_sim_unwind(node->c->sim);
    node_crash(node, false);
    flips.flipped[node->index] = false;
    node->c->report.faults[SIM_FAULT_DAMAGE_FOUND]++;
    chassis_sim_at(node->c->sim, dice(1000) * CHASSIS_NS_PER_MS, start_again, node);
}

bool flips_run(struct cluster *c, uint64_t for_ns, bool (*done)(void *data))
{
    const uint64_t end_ns = chassis_sim_now_ns(c->sim) + for_ns;
    memset(&flips, 0, sizeof flips);
    chassis_prng_init(&flips.prng, c->config->seed * 104729 + 7);
    flips.running = true;
    __lsan_disable(); /* a task that is left cannot free what it holds */
    chassis_sim_at(c->sim, CHASSIS_NS_PER_S, on_flip, c);
    if (setjmp(flips.landing) != 0) {
        end_node(flips.ending);
    }
    uint64_t now = chassis_sim_now_ns(c->sim);
    bool stopped = chassis_sim_run(c->sim, now < end_ns ? end_ns - now : 0, done, c);
    __lsan_enable();
    flips.running = false;
    /* What has not been read yet must be found by the next start. */
    for (unsigned i = 0; i < c->n; i++) {
        if (flips.flipped[i] && !node_down(&c->nodes[i])) {
            node_crash(&c->nodes[i], false);
        }
    }
    return stopped;
}
