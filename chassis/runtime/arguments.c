#include "runtime/arguments.h"

#include <string.h>

bool chassis_runtime_take_flag(int *argc, char **argv, const char *word)
{
    for (int i = 1; i < *argc; i++) {
        if (strcmp(argv[i], word) == 0) {
            memmove(&argv[i], &argv[i + 1], (size_t)(*argc - i) * sizeof *argv);
            --*argc;
            return true;
        }
    }
    return false;
}

const char *chassis_runtime_take_value(int *argc, char **argv, const char *word)
{
    size_t len = strlen(word);
    for (int i = 1; i < *argc; i++) {
        if (strncmp(argv[i], word, len) != 0 || (argv[i][len] != '\0' && argv[i][len] != '=')) {
            continue;
        }
        bool next = argv[i][len] == '\0' && i + 1 < *argc;
        const char *value = argv[i][len] == '=' ? argv[i] + len + 1 : next ? argv[i + 1] : "";
        int n = next ? 2 : 1;
        memmove(&argv[i], &argv[i + n], (size_t)(*argc - i - n + 1) * sizeof *argv);
        *argc -= n;
        return value;
    }
    return NULL;
}
