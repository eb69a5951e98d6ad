/* Names of keys and options, in which - and _ are the same letter.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_SPELLING_H
#define CHASSIS_BASE_SPELLING_H

#include <stdbool.h>
#include <string.h>

static inline bool spelling_same_letter(char a, char b)
{
    return a == b || (a == '-' && b == '_') || (a == '_' && b == '-');
}

/* Neither text may be shorter than `len`. */
static inline bool spelling_same_part(const char *a, const char *b, size_t len)
{
    while (len > 0 && spelling_same_letter(*a++, *b++)) {
        len--;
    }
    return len == 0;
}

static inline bool spelling_same(const char *a, const char *b)
{
    return strlen(a) == strlen(b) && spelling_same_part(a, b, strlen(a));
}

/* The value of the option `name` among `words`, which end with NULL. The last one counts. */
static inline const char *spelling_find_option(const char *const *words, const char *name,
                                               const char *otherwise)
{
    size_t len = strlen(name);
    for (; *words != NULL; words++) {
        if (strcspn(*words, "=") == len && spelling_same_part(*words, name, len)) {
            otherwise = (*words)[len] == '=' ? *words + len + 1 : words[1];
        }
    }
    return otherwise;
}

#endif
