#include "base/words.h"

#include <string.h>

bool words_read_next(const char **text, char **out)
{
    char quote = 0;
    const char *p = *text;
    for (; *p != '\0' && (quote != 0 || strchr(" \t\n", *p) == NULL); p++) {
        bool escape = *p == '\\' && p[1] != '\0' &&
                      (quote == 0 || (quote == '"' && strchr("\"\\$`\n", p[1]) != NULL));
        if (escape && *++p == '\n') {
            continue; /* line continuation */
        }
        if (!escape && (quote != 0 ? *p == quote : *p == '"' || *p == '\'')) {
            quote = quote != 0 ? 0 : *p;
        } else {
            *(*out)++ = *p;
        }
    }
    *(*out)++ = '\0';
    *text = p;
    return quote == 0;
}

const char *words_skip_space(const char *p)
{
    while (*p == ' ' || *p == '\t' || *p == '\n' || (p[0] == '\\' && p[1] == '\n')) {
        p += *p == '\\' ? 2 : 1;
    }
    return p;
}

bool words_run_program(const char *const *words, const char *program)
{
    const char *first = words[0] != NULL ? words[0] : "", *slash = strrchr(first, '/');
    const char *file = slash != NULL ? slash + 1 : first;
    return strcmp(file, program) == 0 || (strncmp(file, "draft-", strlen("draft-")) == 0 &&
                                          strcmp(file + strlen("draft-"), program) == 0);
}
