/* Help, the reference and the manual page, from the table. */
#include <string.h>
#include <sys/param.h>

#include "base/array.h"
#include "base/assert.h"
#include "base/characters.h"
#include "commands.h"
#include "config/entry.h"
#include "config/man.h"
#include "dctl.h"
#include "cli/output.h"

static const char *const exit_codes = "0 done, 1 failed, 2 wrong usage, 3 not found, 4 the "
                                      "platform cannot be reached, 5 the context or a "
                                      "draft.yaml cannot be used";

static void option_text(const struct dctl_option *o, char out[96])
{
    int n = 0;
    if (o->letter != 0) {
        n = snprintf(out, 96, "-%c, ", o->letter);
    }
    snprintf(out + n, 96 - (size_t)n, "--%s%s%s", o->name, o->arg != NULL ? " " : "",
             o->arg != NULL ? o->arg : "");
}

static const char *const dashes = "Words behind -- are arguments, also where they begin with '-'.";

static void print_entry(FILE *out, const char *text, const char *help)
{
    int padding = 26 - (int)chassis_characters_count(chassis_view_str(text));
    fprintf(out, "  %s%*s  %s\n", text, padding > 0 ? padding : 0, "", help);
}

static void print_options(FILE *out, const struct dctl_option *table)
{
    for (; table != NULL && table->name != NULL; table++) {
        char text[96];
        option_text(table, text);
        print_entry(out, text, table->help);
    }
}

static void print_command(FILE *out, const struct dctl_command *c)
{
    fprintf(out, "dctl %s%s%s [options]\n\n  %s\n", c->name, c->args[0] != '\0' ? " " : "", c->args,
            c->help);
    for (const char *line = c->more; line != NULL && *line != '\0';) {
        size_t len = strcspn(line, "\n");
        fprintf(out, "  %.*s\n", (int)len, line);
        line += len + (line[len] == '\n');
    }
    if (c->options != NULL) {
        fputs("\nOptions\n", out);
        print_options(out, c->options);
    }
    fputs("\nOptions of every command\n", out);
    print_options(out, dctl_global_options);
    fprintf(out, "\n%s Exit codes: %s\n", dashes, exit_codes);
}

/* The commands below `group`; with "" all. */
static void print_commands(FILE *out, const char *group)
{
    size_t n = strlen(group);
    for (const struct dctl_table *t = dctl_tables; t->commands != NULL; t++) {
        for (const struct dctl_command *c = t->commands; c->name != NULL; c++) {
            char text[96];
            if (n != 0 && (strncmp(c->name, group, n) != 0 || c->name[n] != ' ')) {
                continue;
            }
            if (n != 0 && c == t->commands && t->task != NULL) {
                fprintf(out, "%s\n", t->task);
            }
            snprintf(text, sizeof text, "%s %s", c->name, c->args);
            print_entry(out, text, c->help);
        }
    }
}

static void print_group(FILE *out, const char *group)
{
    fprintf(out, "dctl %s%sCOMMAND [options]: works with the Draft platform\n\n", group,
            group[0] != '\0' ? " " : "");
    print_commands(out, group);
    fprintf(out, "\ndctl help %s%sCOMMAND has the options of one.\n", group,
            group[0] != '\0' ? " " : "");
    fputs("\nOptions of every command\n", out);
    print_options(out, dctl_global_options);
    fprintf(out, "\n%s\nColours only on a terminal and without NO_COLOR. Exit codes: %s\n", dashes,
            exit_codes);
}

/* The first command, from `c` on, whose first word is that of `name`. Its name is NULL if there is none. */
static const struct dctl_command *next_with_word(const struct dctl_command *c, const char *name)
{
    size_t n = strcspn(name, " ");
    while (c->name != NULL && (strcspn(c->name, " ") != n || strncmp(c->name, name, n) != 0)) {
        c++;
    }
    return c;
}

static void print_words(FILE *out, const struct dctl_table *t)
{
    for (const struct dctl_command *c = t->commands; c->name != NULL; c++) {
        int n = (int)strcspn(c->name, " ");
        if (next_with_word(dctl_commands(), c->name)->name == c->name) {
            CHASSIS_ASSERT(c->name[n] == '\0' || t->summary != NULL);
            fprintf(out, "  %-12.*s %s\n", n, c->name, c->name[n] == '\0' ? c->help : t->summary);
        }
    }
}

static void print_overview(FILE *out)
{
    static const char *const headings[SECTIONS_END] = {"Develop",   "Ship",     "Operate",
                                                       "Blueprint", "Catalyst", "Fuse",
                                                       "Draco",     "Drasi",    "dctl itself"};
    fputs("dctl COMMAND [options]: works with the Draft platform\n\n", out);
    for (enum dctl_section section = 0; section < SECTIONS_END; section++) {
        fprintf(out, "%s\n", headings[section]);
        for (const struct dctl_table *t = dctl_tables; t->commands != NULL; t++) {
            if (t->section == section) {
                print_words(out, t);
            }
        }
    }
    fputs(
        "\ndctl help COMMAND has its verbs and options, and dctl help --all lists every command.\n",
        out);
}

void dctl_help(FILE *out, const char *prefix)
{
    if (prefix[0] == '\0') {
        print_overview(out);
        return;
    }
    const struct dctl_command *c = dctl_commands();
    while (c->name != NULL && strcmp(c->name, prefix) != 0) {
        c++;
    }
    if (c->name == NULL) {
        print_group(out, prefix);
        return;
    }
    print_command(out, c);
    if (strchr(prefix, ' ') == NULL && next_with_word(c + 1, prefix)->name != NULL) {
        fputs("\nRelated commands\n", out);
        print_commands(out, prefix);
    }
}

static void markdown_options(FILE *out, const struct dctl_option *table)
{
    fputs("\n| option | meaning |\n|---|---|\n", out);
    for (; table->name != NULL; table++) {
        char text[96];
        option_text(table, text);
        fputs("| `", out);
        for (const char *p = text; *p != '\0'; p++) {
            fputs(*p == '|' ? "\\|" : (char[]){*p, '\0'}, out);
        }
        fprintf(out, "` | %s%s |\n", table->help, table->repeated ? " May be given again." : "");
    }
}

static void print_markdown(FILE *out)
{
    fputs("# dctl\n\nMade by `dctl docs` from the tables of commands in `tools/dctl`.\n\n"
          "## Options of every command\n",
          out);
    markdown_options(out, dctl_global_options);
    fprintf(out, "\n%s Exit codes: %s.\n", dashes, exit_codes);
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        fprintf(out, "\n## dctl %s\n\n    dctl %s%s%s\n\n%s\n", c->name, c->name,
                c->args[0] != '\0' ? " " : "", c->args, c->help);
        if (c->more != NULL) {
            fputs("\n", out);
            for (const char *line = c->more; *line != '\0';) {
                size_t len = strcspn(line, "\n");
                bool code = strncmp(line, "dctl ", 5) == 0;
                fprintf(out, "%s%.*s\n%s", code ? "    " : "", (int)len, line, code ? "\n" : "");
                line += len + (line[len] == '\n');
            }
        }
        if (c->options != NULL) {
            markdown_options(out, c->options);
        }
    }
}

static void man_options(struct chassis_buf *page, const struct dctl_option *table)
{
    for (; table != NULL && table->name != NULL; table++) {
        char text[96];
        option_text(table, text);
        chassis_man_item(page, text, table->help);
    }
}

static void man_command(struct dctl *d, struct chassis_buf *page, const struct dctl_command *c)
{
    chassis_man_text(page, ".SS", chassis_arena_printf(&d->arena, "dctl %s %s", c->name, c->args));
    chassis_man_text(page, ".PP", c->help);
    bool after_example = false;
    for (const char *line = c->more; line != NULL && *line != '\0';) {
        size_t len = strcspn(line, "\n");
        bool example = strncmp(line, "dctl ", 5) == 0;
        const char *prose = after_example ? ".PP" : "."; /* "." does nothing */
        chassis_man_text(page, example ? ".IP" : prose,
                         chassis_arena_strndup(&d->arena, line, len));
        after_example = example;
        line += len + (line[len] == '\n');
    }
    man_options(page, c->options);
}

static void print_man(struct dctl *d)
{
    struct chassis_buf page = {0};
    chassis_man_begin(&page, "dctl", 1, DRAFT_VERSION, "works with the Draft platform",
                      "COMMAND [ARGUMENT]... [OPTION]...");
    chassis_man_text(&page, ".SH OPTIONS", dashes);
    man_options(&page, dctl_global_options);
    chassis_buf_append_str(&page, ".SH COMMANDS\n");
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        man_command(d, &page, c);
    }
    chassis_man_text(&page, ".SH EXIT STATUS", exit_codes);
    chassis_man_text(&page, ".SH SEE ALSO", "draft-blueprint(8), draft-catalyst(8), draft-fuse(8)");
    fwrite(page.data, 1, page.len, d->out);
    chassis_buf_fini(&page);
}

/* Each row has a verb of dctl, then its synonyms. */
static const char *const verbs[] = {
    " set put store write add ",
    " get show read cat describe ",
    " del delete rm remove unset ",
    " delete del rm remove ",
    " list ls ",
    " watch follow ",
    " create add new make ",
    " add create new set apply ",
    " produce publish send push ",
    " consume subscribe receive pull read ",
    " status info health ",
    " backup save snapshot ",
};

/* The edit distance of two words. A synonym has distance 1. */
static unsigned word_distance(const char *ours, const char *given)
{
    char first[64], word[64];
    snprintf(first, sizeof first, " %s ", ours);
    snprintf(word, sizeof word, " %s ", given);
    for (size_t i = 0; i < ARRAY_LEN(verbs); i++) {
        if (strncmp(verbs[i], first, strlen(first)) == 0 && strcmp(ours, given) != 0 &&
            strstr(verbs[i], word) != NULL) {
            return 1;
        }
    }
    return chassis_config_distance(ours, given);
}

#define RESTORES "'machine restore', or a service's own option --restore FILE"

/* What people try, and what does it. */
static const char *const guesses[][2] = {
    {"extensions list", "'extensions search'"},
    {"extensions delete", "'extensions remove'"},
    {"extensions run", "'executions run'"},
    {"sources apply", "'queries apply'"},
    {"reactions apply", "'queries apply'"},
    {"backup", "'machine backup', or 'cluster backup'"},
    {"restore", RESTORES},
    {"cluster restore", RESTORES},
};

/* `first` and `second` are the given words, and the second may be empty. NULL if none is near. */
static const char *find_nearest_command(const char *first, const char *second)
{
    const char *best = NULL;
    unsigned least = 4;
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        char ours[2][32] = {"", ""};
        sscanf(c->name, "%31s %31s", ours[0], ours[1]);
        bool is_pair = ours[1][0] != '\0';
        unsigned a = word_distance(ours[0], first);
        unsigned b = is_pair && second[0] != '\0' ? word_distance(ours[1], second) : 0;
        if (is_pair && strcmp(ours[1], first) == 0) { /* the verb came first, or alone */
            a = MIN(word_distance(ours[0], second), 1);
            b = 0;
        }
        if (a <= 2 && b <= 2 && a + b < least) {
            least = a + b;
            best = c->name;
        }
    }
    return best;
}

int dctl_no_command(struct dctl *d, const char *given)
{
    char words[2][32] = {"", ""};
    sscanf(given, "%31s %31s", words[0], words[1]);
    for (size_t i = 0; i < ARRAY_LEN(guesses); i++) {
        if (strcmp(given, guesses[i][0]) == 0 || strcmp(words[0], guesses[i][0]) == 0) {
            return dctl_usage(d, "no command '%s'; did you mean %s?", given, guesses[i][1]);
        }
    }
    const char *near = find_nearest_command(words[0], words[1]);
    return near != NULL ? dctl_usage(d, "no command '%s'; did you mean '%s'?", given, near)
                        : dctl_usage(d, "no command '%s'", given);
}

static int cmd_docs(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    if (dctl_flag(d, "man")) {
        print_man(d);
    } else {
        print_markdown(d->out);
    }
    return DCTL_OK;
}

static int cmd_help(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    char name[64] = "";
    if (argc == 0 && dctl_flag(d, "all")) {
        print_group(d->out, "");
        return DCTL_OK;
    }
    if (argc != 0) {
        snprintf(name, sizeof name, "%s%s%s", argv[0], argc > 1 ? " " : "",
                 argc > 1 ? argv[1] : "");
    }
    size_t n = strlen(name);
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        if (n == 0 || (strncmp(c->name, name, n) == 0 && (c->name[n] == ' ' || c->name[n] == 0))) {
            dctl_help(d->out, name);
            return DCTL_OK;
        }
    }
    return dctl_no_command(d, name);
}

static int cmd_version(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "version", DRAFT_VERSION);
    return dctl_print_or(d, map, "dctl %s\n", DRAFT_VERSION);
}

/* clang-format off */
static const struct dctl_option docs_options[] = {
    {"man", 0, DCTL_FLAG, NULL, "As a manual page.", NULL, false},
    {0},
};

static const struct dctl_option help_options[] = {
    {"all", 0, DCTL_FLAG, NULL, "List every command.", NULL, false},
    {0},
};

const struct dctl_command dctl_help_commands[] = {
    {"docs", "", "Print the reference of all commands as Markdown.", NULL, 0, 0, docs_options,
     cmd_docs},
    {"version", "", "Print the version, as dctl --version does.", NULL, 0, 0, NULL, cmd_version},
    {"help", "[COMMAND…]", "Help for a command or a group.", NULL, 0, 2, help_options, cmd_help},
    {0},
};
/* clang-format on */
