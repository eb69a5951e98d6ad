#include "words.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "base/view.h"

void *host_grow(struct dctl *d, void *items, size_t *cap, size_t n, size_t size)
{
    if (n + 2 <= *cap) {
        return items;
    }
    *cap = 2 * n + 8;
    void *larger = chassis_arena_zalloc(&d->arena, *cap * size);
    return n != 0 ? memcpy(larger, items, n * size) : larger;
}

void host_words_add(struct dctl *d, struct host_words *words, const char *word)
{
    words->items = host_grow(d, words->items, &words->cap, words->n, sizeof *words->items);
    words->items[words->n++] = word;
}

void host_words_add_once(struct dctl *d, struct host_words *words, const char *word)
{
    if (word[0] != '\0' && !host_words_have(words, word)) {
        host_words_add(d, words, word);
    }
}

bool host_words_have(const struct host_words *words, const char *word)
{
    for (size_t i = 0; i < words->n; i++) {
        if (strcmp(words->items[i], word) == 0) {
            return true;
        }
    }
    return false;
}

static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void host_words_sort(struct host_words *words)
{
    if (words->n != 0) {
        qsort(words->items, words->n, sizeof *words->items, compare_texts);
    }
}

const char *host_words_join(struct dctl *d, const struct host_words *words, const char *separator)
{
    struct chassis_buf text = {0};
    for (size_t i = 0; i < words->n; i++) {
        chassis_buf_printf(&text, "%s%s", i != 0 ? separator : "", words->items[i]);
    }
    return (const char *)chassis_arena_take(&d->arena, &text).data;
}

int host_list_folder(struct dctl *d, const char *folder, struct host_words *ret_names,
                     struct chassis_error *err)
{
    return host_list_folder_at(d, AT_FDCWD, folder, ret_names, err);
}

int host_list_folder_at(struct dctl *d, int parent, const char *folder,
                        struct host_words *ret_names, struct chassis_error *err)
{
    struct host_words names = {0};
    struct dirent **entries;
    int n = scandirat(parent, folder, &entries, NULL, NULL);
    if (n < 0) {
        return chassis_error_code(err, -errno, "open '%s'", folder);
    }
    for (int i = 0; i < n; i++) {
        const char *name = entries[i]->d_name;
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0) {
            host_words_add(d, &names, chassis_arena_strdup(&d->arena, name));
        }
        free(entries[i]);
    }
    free(entries);
    host_words_sort(&names);
    *ret_names = names;
    return 0;
}
