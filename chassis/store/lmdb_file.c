#include "store/lmdb_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "store/lmdb_format.h"

enum { PAGE_BYTES_MIN = 512, PAGE_BYTES_MAX = 32768, MAGIC = (int)0xbeefc0de, DATA_VERSION = 1 };

enum tree_kind { TREE_FREE, TREE_MAIN, TREE_TABLE };

struct file {
    int fd;
    size_t page_bytes;
    size_t n_pages;   /* that are used or free */
    uint64_t size;    /* the file may end before its last free pages */
    uint8_t *claimed; /* a bit for each page */
};

struct walk {
    struct file *file;
    enum tree_kind kind;
    size_t records;
};

static int read_exactly(int fd, uint64_t offset, void *out, size_t len)
{
    ssize_t got = pread(fd, out, len, (off_t)offset);
    return got < 0 ? errno : (size_t)got == len ? 0 : MDB_CORRUPTED;
}

static int check_metas(int fd)
{
    struct lmdb_meta first, second;
    ssize_t got = pread(fd, &first, sizeof first, 0);
    if (got != sizeof first || first.magic != (uint32_t)MAGIC || first.version != DATA_VERSION) {
        return 0; /* LMDB fills an empty file, and refuses the others */
    }
    size_t bytes = first.free.page_bytes;
    if (bytes < PAGE_BYTES_MIN || bytes > PAGE_BYTES_MAX || (bytes & (bytes - 1)) != 0) {
        return MDB_CORRUPTED;
    }
    int rc = read_exactly(fd, bytes, &second, sizeof second);
    if (rc != 0) {
        return rc;
    }
    const struct lmdb_meta *newest = second.txn > first.txn ? &second : &first;
    return second.free.page_bytes == bytes && newest->last_page < newest->map_bytes / bytes
               ? 0
               : MDB_CORRUPTED;
}

int chassis_lmdb_check_sizes(const char *directory)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/data.mdb", directory);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return 0; /* LMDB creates it, or says why not */
    }
    int rc = check_metas(fd);
    close(fd);
    return rc;
}

static int claim(struct file *f, size_t page)
{
    if (page < LMDB_META_PAGES || page >= f->n_pages || (f->claimed[page / 8] >> page % 8 & 1)) {
        return MDB_CORRUPTED;
    }
    f->claimed[page / 8] |= (uint8_t)(1U << page % 8);
    return 0;
}

/* Claims the pages of a large value, and gives its offset in the file. */
static int check_overflow(struct file *f, size_t number, size_t len, uint64_t *ret_offset)
{
    struct lmdb_page page;
    uint64_t start = (uint64_t)number * f->page_bytes;
    int rc = claim(f, number);
    if (rc == 0) {
        rc = read_exactly(f->fd, start, &page, sizeof page);
    }
    if (rc != 0) {
        return rc;
    }
    uint64_t bytes = (uint64_t)page.overflow_pages * f->page_bytes;
    if (page.number != number || page.flags != LMDB_OVERFLOW ||
        (uint64_t)len + sizeof page > bytes || start + bytes > f->size) {
        return MDB_CORRUPTED;
    }
    for (size_t i = 1; rc == 0 && i < page.overflow_pages; i++) {
        rc = claim(f, number + i);
    }
    *ret_offset = start + sizeof page;
    return rc;
}

/* A value in the tree of free pages: their count, then their numbers. */
static int check_free_list(struct file *f, uint64_t offset, size_t len)
{
    size_t *list = chassis_base_zalloc(len + sizeof *list);
    int rc = read_exactly(f->fd, offset, list, len);
    if (rc == 0 && list[0] >= len / sizeof *list) {
        rc = MDB_CORRUPTED;
    }
    for (size_t i = 1; rc == 0 && i <= list[0]; i++) {
        rc = claim(f, list[i]);
    }
    free(list);
    return rc;
}

static int check_tree(struct file *f, const struct lmdb_tree *tree, enum tree_kind kind);

static int check_record(struct walk *w, const struct lmdb_page *leaf, unsigned i)
{
    struct lmdb_node node = lmdb_node(leaf, i);
    struct chassis_view key = lmdb_key(leaf, i);
    const uint8_t *value = key.data + key.len;
    if (w->kind != TREE_FREE && i != 0 && chassis_view_cmp(lmdb_key(leaf, i - 1), key) >= 0) {
        return MDB_CORRUPTED;
    }
    if (node.flags == LMDB_NODE_IS_TREE) {
        struct lmdb_tree table;
        if (w->kind != TREE_MAIN || node.size != sizeof table) {
            return MDB_CORRUPTED;
        }
        memcpy(&table, value, sizeof table);
        return check_tree(w->file, &table, TREE_TABLE);
    }
    uint64_t offset =
        (uint64_t)leaf->number * w->file->page_bytes + (size_t)(value - (const uint8_t *)leaf);
    if (node.flags == LMDB_NODE_OVERFLOWS) {
        size_t first;
        memcpy(&first, value, sizeof first);
        int rc = check_overflow(w->file, first, node.size, &offset);
        if (rc != 0) {
            return rc;
        }
    }
    return w->kind == TREE_FREE ? check_free_list(w->file, offset, node.size) : 0;
}

static int check_leaf(struct walk *w, const struct lmdb_page *leaf, struct lmdb_range range)
{
    /* The keys of the free pages are numbers, which have another order. */
    int rc = w->kind == TREE_FREE || lmdb_leaf_is_within(leaf, range) ? 0 : MDB_CORRUPTED;
    for (unsigned i = 0; rc == 0 && i < lmdb_nodes(leaf); i++) {
        rc = check_record(w, leaf, i);
    }
    w->records += lmdb_nodes(leaf);
    return rc;
}

/* `levels` is 1 for a leaf. */
static int check_page(struct walk *w, size_t number, unsigned levels, struct lmdb_range range)
{
    struct file *f = w->file;
    int rc = claim(f, number);
    if (rc != 0) {
        return rc;
    }
    struct lmdb_page *page = chassis_base_alloc(f->page_bytes);
    rc = read_exactly(f->fd, (uint64_t)number * f->page_bytes, page, f->page_bytes);
    if (rc == 0 &&
        !lmdb_page_is_sound(page, f->page_bytes, number, levels == 1 ? LMDB_LEAF : LMDB_BRANCH)) {
        rc = MDB_CORRUPTED;
    }
    if (rc == 0 && levels == 1) {
        rc = check_leaf(w, page, range);
    }
    for (unsigned i = 0; rc == 0 && levels > 1 && i < lmdb_nodes(page); i++) {
        rc = check_page(w, lmdb_child(page, i), levels - 1, lmdb_child_range(page, i, range));
    }
    free(page);
    return rc;
}

static int check_tree(struct file *f, const struct lmdb_tree *tree, enum tree_kind kind)
{
    struct walk w = {f, kind, 0};
    bool empty = tree->root == LMDB_NO_PAGE;
    if (tree->depth > LMDB_DEPTH_MAX || empty != (tree->depth == 0) ||
        (kind != TREE_FREE && tree->flags != 0)) {
        return MDB_CORRUPTED;
    }
    int rc = empty ? 0 : check_page(&w, tree->root, tree->depth, (struct lmdb_range){0});
    return rc == 0 && w.records != tree->records ? MDB_CORRUPTED : rc;
}

int chassis_lmdb_check_file(MDB_txn *txn)
{
    struct file f;
    struct lmdb_meta meta;
    struct stat st;
    MDB_stat env;
    size_t newest = mdb_txn_id(txn) - 1;
    CHASSIS_ASSERT(mdb_env_get_fd(mdb_txn_env(txn), &f.fd) == 0);
    CHASSIS_ASSERT(mdb_env_stat(mdb_txn_env(txn), &env) == 0);
    if (fstat(f.fd, &st) != 0) {
        return errno;
    }
    f.page_bytes = env.ms_psize;
    f.size = (uint64_t)st.st_size;
    int rc = read_exactly(f.fd, newest % LMDB_META_PAGES * f.page_bytes, &meta, sizeof meta);
    if (rc != 0 || meta.txn != newest || f.size < LMDB_META_PAGES * f.page_bytes) {
        return rc != 0 ? rc : MDB_CORRUPTED;
    }
    f.n_pages = meta.last_page + 1;
    f.claimed = chassis_base_zalloc(f.n_pages / 8 + 1);
    rc = check_tree(&f, &meta.main, TREE_MAIN);
    if (rc == 0) {
        rc = check_tree(&f, &meta.free, TREE_FREE);
    }
    free(f.claimed);
    return rc;
}
