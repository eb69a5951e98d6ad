/* Lists of texts, and the names in a folder as such a list.
 *
 * Threads: the main thread. Ownership: lists live in dctl->arena, and borrow their texts.
 */
#ifndef DCTL_HOST_WORDS_H
#define DCTL_HOST_WORDS_H

#include "dctl.h"

/* A list of texts that always ends with NULL, once it has one. Zero is empty. */
struct host_words {
    const char **items;
    size_t n, cap;
};
void host_words_add(struct dctl *d, struct host_words *words, const char *word);
/* Adds the word unless it is empty, or the list has it. */
void host_words_add_once(struct dctl *d, struct host_words *words, const char *word);
bool host_words_have(const struct host_words *words, const char *word);
void host_words_sort(struct host_words *words); /* by their bytes */
const char *host_words_join(struct dctl *d, const struct host_words *words, const char *separator);
/* Returns `items`, or a larger copy, with room for item `n` and one more. New room is zero. */
void *host_grow(struct dctl *d, void *items, size_t *cap, size_t n, size_t size);

/* Lists a folder without "." and "..", sorted. Returns 0 or -errno. */
int host_list_folder(struct dctl *d, const char *folder, struct host_words *ret_names,
                     struct chassis_error *err);
/* The same for a path that is relative to the open folder `parent`. */
int host_list_folder_at(struct dctl *d, int parent, const char *folder,
                        struct host_words *ret_names, struct chassis_error *err);

#endif
