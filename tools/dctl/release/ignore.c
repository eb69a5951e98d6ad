/* The ignore list of a folder, in the syntax of gitignore(5): see folder.h. */
#include <errno.h>
#include <fnmatch.h>
#include <limits.h>

#include "base/text.h"
#include "base/view.h"
#include "folder.h"

enum { LIST_MAX = 64 << 10 };

int release_ignore_read(struct dctl *d, const char *folder, struct host_words *patterns,
                        struct chassis_error *err)
{
    struct chassis_buf text = {0};
    int rc = chassis_text_load(RELEASE_TEXT(d, "%s/.draftignore", folder), LIST_MAX, &text, err);
    char *rest = RELEASE_TEXT(d, ".git\n.env\n.env.*\n__pycache__\n/.draftignore\n%.*s",
                              CHASSIS_VIEW_ARG(text));
    chassis_buf_fini(&text);
    if (rc != 0 && rc != -ENOENT) {
        return rc;
    }
    chassis_error_clear(err);
    while (rest != NULL) {
        char *line = strsep(&rest, "\n");
        line += strspn(line, " \t");
        size_t len = strlen(line);
        while (len > 1 && strchr(" \t", line[len - 1]) != NULL && line[len - 2] != '\\') {
            line[--len] = '\0';
        }
        if (len == 0 || line[0] == '#') {
            continue;
        }
        if (strstr(line, " #") != NULL) { /* git would silently match nothing */
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "%s/.draftignore: give the comment of '%s' a line of its own",
                                     folder, line);
        }
        const char *sign = line[0] == '!' ? "!" : "", *pattern = line + strlen(sign);
        pattern += strncmp(pattern, "./", 2) == 0;
        const char *slash = strchr(pattern, '/');
        bool anchored = slash != NULL && slash[1] != '\0';
        host_words_add(
            d, patterns,
            RELEASE_TEXT(d, "%s%s%s", sign, anchored ? "" : "**/", pattern + (pattern[0] == '/')));
    }
    return 0;
}

/* Compares one part of the path at a time. */
static bool matches(const char *pattern, const char *name, bool is_folder)
{
    char wanted[NAME_MAX + 1], part[NAME_MAX + 1];
    const char *pattern_end = strchrnul(pattern, '/'), *name_end = strchrnul(name, '/');
    if (strncmp(pattern, "**/", 3) == 0) {
        return matches(pattern + 3, name, is_folder) ||
               (*name_end != '\0' && matches(pattern, name_end + 1, is_folder));
    }
    snprintf(wanted, sizeof wanted, "%.*s", (int)(pattern_end - pattern), pattern);
    snprintf(part, sizeof part, "%.*s", (int)(name_end - name), name);
    if (fnmatch(wanted, part, 0) != 0) {
        return false;
    }
    if (*name_end == '\0') {
        return *pattern_end == '\0' || (is_folder && pattern_end[1] == '\0');
    }
    return strcmp(pattern, "**") == 0 ||
           (*pattern_end != '\0' && matches(pattern_end + 1, name_end + 1, is_folder));
}

bool release_is_ignored(const struct host_words *patterns, const char *name, bool is_folder)
{
    for (size_t i = patterns->n; i-- != 0;) {
        bool negated = patterns->items[i][0] == '!';
        if (matches(patterns->items[i] + negated, name, is_folder)) {
            return !negated;
        }
    }
    return false;
}
