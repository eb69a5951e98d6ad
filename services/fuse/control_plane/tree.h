/* An intrusive ordered map with string keys. It is an AVL tree (Adelson-Velsky and Landis 1962), so
 * no choice of names makes it slow.
 *
 * Invariants: keys are unique and in byte order. Sibling heights differ by at most one.
 * Threads: one owner. Ownership: nodes and keys are the caller's. Zeroed = empty. */
#ifndef FUSE_CONTROL_PLANE_TREE_H
#define FUSE_CONTROL_PLANE_TREE_H

#include <stddef.h>
#include <stdint.h>

enum { FUSE_TREE_DEPTH_MAX = 64 }; /* 1.44 log2(n) for more nodes than memory can hold */

struct fuse_tree_node {
    struct fuse_tree_node *child[2]; /* before, after */
    const char *key;
    int height;
};
struct fuse_tree {
    struct fuse_tree_node *root;
    unsigned n;
};

/* NULL = none. */
struct fuse_tree_node *fuse_tree_find(const struct fuse_tree *tree, const char *key);
/* Inserts `node`, whose key must be set. Returns the node that it replaces, or NULL. */
struct fuse_tree_node *fuse_tree_put(struct fuse_tree *tree, struct fuse_tree_node *node);
/* The node must be in the tree. */
void fuse_tree_remove(struct fuse_tree *tree, const struct fuse_tree_node *node);

/* Iterates in key order. The tree must not change meanwhile. */
struct fuse_tree_walk {
    struct fuse_tree_node *above[FUSE_TREE_DEPTH_MAX]; /* nodes that are still to come */
    unsigned n;
};
void fuse_tree_walk_begin(struct fuse_tree_walk *walk, const struct fuse_tree *tree);
/* Starts after this key, which need not exist. */
void fuse_tree_walk_after(struct fuse_tree_walk *walk, const struct fuse_tree *tree,
                          const char *key);
/* NULL at the end. */
struct fuse_tree_node *fuse_tree_walk_next(struct fuse_tree_walk *walk);
/* All nodes in key order, then NULL. For a loop that removes nodes. The caller frees the array. */
struct fuse_tree_node **fuse_tree_nodes(const struct fuse_tree *tree);
/* Removes and returns any leaf, or NULL if the tree is empty. Only for freeing all nodes. */
struct fuse_tree_node *fuse_tree_pop(struct fuse_tree *tree);

#define fuse_tree_entry(node, type, member)                                                        \
    ((type *)(void *)((char *)(node)-offsetof(type, member)))

#endif
