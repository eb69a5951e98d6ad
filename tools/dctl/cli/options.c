/* From argv to a command, its options and its arguments, by the tables of commands. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/array.h"
#include "base/spelling.h"
#include "base/assert.h"
#include "base/view.h"
#include "config/entry.h"
#include "dctl.h"

int dctl_usage(struct dctl *d, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    fputs("dctl: ", d->err);
    dctl_vprintf(d->err, format, args);
    va_end(args);
    if (d->command != NULL) {
        fprintf(d->err, "\ntry: dctl help %s\n", d->command->name);
    } else {
        fputs("\ntry: dctl help\n", d->err);
    }
    return DCTL_USAGE;
}

int dctl_parse_number(const char *text, uint64_t *ret_number)
{
    bool valid = chassis_view_decimal(chassis_view_str(text), UINT64_MAX, ret_number);
    return valid ? 0 : CHASSIS_INVALID_ARGUMENT;
}

static int parse_size(const char *text, uint64_t *ret_bytes)
{
    return amount_parse_bytes(text, ret_bytes) ? 0 : CHASSIS_INVALID_ARGUMENT;
}

int dctl_parse_duration_ms(const char *text, uint64_t *ret_ms)
{
    bool valid = strspn(text, "0123456789") <= 12 && amount_parse_ms(text, 1000, ret_ms);
    return valid ? 0 : CHASSIS_INVALID_ARGUMENT;
}

/* Is `name` a whole word (or several) at the beginning of `command`? */
static bool has_words(const char *command, const char *name)
{
    size_t n = strlen(name);
    return strncmp(command, name, n) == 0 && (command[n] == '\0' || command[n] == ' ');
}

static const struct dctl_option *find_in(const struct dctl_option *table, const char *name,
                                         size_t len, char letter)
{
    for (; table != NULL && table->name != NULL; table++) {
        if (letter != 0
                ? table->letter == letter
                : strlen(table->name) == len && spelling_same_part(table->name, name, len)) {
            return table;
        }
    }
    return NULL;
}

static const struct dctl_option *find_option(const struct dctl_command *command, const char *name,
                                             size_t len, char letter)
{
    const struct dctl_option *o =
        find_in(command != NULL ? command->options : NULL, name, len, letter);
    return o != NULL ? o : find_in(dctl_global_options, name, len, letter);
}

/* -1 if `value` is none of the option's choices. */
static int index_of_choice(const struct dctl_option *o, const char *value)
{
    for (int i = 0; o->choices[i] != NULL; i++) {
        if (strcmp(o->choices[i], value) == 0) {
            return i;
        }
    }
    return -1;
}

static int check_value(struct dctl *d, const struct dctl_option *o, const char *value)
{
    uint64_t n;
    if (o->value == DCTL_NUMBER && dctl_parse_number(value, &n) != 0) {
        return dctl_usage(d, "--%s takes a number, not '%s'", o->name, value);
    }
    if (o->value == DCTL_DURATION && dctl_parse_duration_ms(value, &n) != 0) {
        return dctl_usage(d, "--%s takes a time such as 500ms, 5s or 2m, not '%s'", o->name, value);
    }
    if (o->value == DCTL_SIZE && parse_size(value, &n) != 0) {
        return dctl_usage(d, "--%s takes bytes or a size such as 64MiB or 2GiB, not '%s'", o->name,
                          value);
    }
    /* One command has a format of its own: a header for firmware. */
    bool header = strcmp(value, "c") == 0 && d->command != NULL &&
                  strcmp(d->command->name, "devices add") == 0;
    if (o->value == DCTL_CHOICE && index_of_choice(o, value) < 0 && !header) {
        return dctl_usage(d, "--%s cannot be '%s'", o->name, value);
    }
    return 0;
}

static int take(struct dctl *d, const struct dctl_option *o, const char *value)
{
    if (d->n_given == DCTL_GIVEN_MAX) {
        return dctl_usage(d, "more than %d options", DCTL_GIVEN_MAX);
    }
    int rc = value != NULL ? check_value(d, o, value) : 0;
    if (rc == 0) {
        d->given[d->n_given++] = (struct dctl_given){o, value};
    }
    return rc;
}

/* The option most similar to `name` (up to its '='); NULL if none is close. */
static const char *nearest_option(const struct dctl_command *command, const char *name)
{
    const struct dctl_option *tables[] = {command != NULL ? command->options : NULL,
                                          dctl_global_options};
    const char *best = NULL;
    unsigned least = 3;
    char text[64];
    snprintf(text, sizeof text, "%.*s", (int)strcspn(name, "="), name);
    for (int i = 0; i < 2; i++) {
        for (const struct dctl_option *o = tables[i]; o != NULL && o->name != NULL; o++) {
            unsigned distance = chassis_config_distance(o->name, text);
            if (distance < least) {
                least = distance;
                best = o->name;
            }
        }
    }
    return best;
}

/* Options begin with '-' and no digit: -5 is a value. */
static bool is_option(const char *word)
{
    return word[0] == '-' && word[1] != '\0' && strchr("0123456789.", word[1]) == NULL;
}

/* argv[*at] is an option: take it with its value, moving *at to the last word used. */
static int parse_option(struct dctl *d, int argc, char **argv, int *at)
{
    const char *word = argv[*at], *value = NULL;
    const struct dctl_option *o;
    if (word[1] == '-') {
        const char *name = word + 2;
        const char *equals = strchr(name, '=');
        size_t len = equals != NULL ? (size_t)(equals - name) : strlen(name);
        o = find_option(d->command, name, len, 0);
        value = equals != NULL ? equals + 1 : NULL;
    } else {
        o = find_option(d->command, "", 0, word[1]);
        value = word[2] != '\0' ? word + 2 : NULL;
    }
    if (o == NULL) {
        const char *near = word[1] == '-' ? nearest_option(d->command, word + 2) : NULL;
        const char *of = d->command != NULL ? d->command->name : "dctl";
        return near != NULL
                   ? dctl_usage(d, "no option '%s' for %s; did you mean '--%s'?", word, of, near)
                   : dctl_usage(
                         d, "no option '%s' for %s; a value that begins with '-' goes behind --",
                         word, of);
    }
    if (o->value == DCTL_FLAG) {
        return value == NULL ? take(d, o, NULL) : dctl_usage(d, "--%s takes no value", o->name);
    }
    if (value == NULL) {
        if (*at + 1 >= argc) {
            return dctl_usage(d, "--%s needs a value: %s", o->name, o->arg);
        }
        value = argv[++*at];
    }
    return take(d, o, value);
}

/* True if this option, given before the command, has its value in the next word. */
static bool value_follows(const char *word)
{
    const struct dctl_option *o =
        word[1] == '-' ? find_in(dctl_global_options, word + 2, strlen(word + 2), 0)
                       : (word[2] == '\0' ? find_in(dctl_global_options, "", 0, word[1]) : NULL);
    return o != NULL && o->value != DCTL_FLAG;
}

/* The command is the first one or two words that are not options. They are marked in `used`. For a
 * command group alone ("kv"), fills `group` and returns NULL. */
static const struct dctl_command *find_command(int argc, char **argv, bool *used, char group[64])
{
    int first = 0, second = 0;
    for (int i = 1; i < argc && second == 0; i++) {
        if (is_option(argv[i])) {
            i += value_follows(argv[i]);
        } else if (first == 0) {
            first = i;
        } else {
            second = i;
        }
    }
    group[0] = '\0';
    if (first == 0) {
        return NULL;
    }
    char both[64];
    snprintf(both, sizeof both, "%s%s%s", argv[first], second != 0 ? " " : "",
             second != 0 ? argv[second] : "");
    const struct dctl_command *single = NULL;
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        if (strcmp(c->name, both) == 0) {
            used[first] = used[second] = true;
            return c;
        }
        if (strcmp(c->name, argv[first]) == 0) {
            single = c;
        } else if (has_words(c->name, argv[first])) {
            snprintf(group, 64, "%s", argv[first]);
        }
    }
    if (single != NULL) {
        used[first] = true;
    } else if (group[0] == '\0' || second != 0) {
        snprintf(group, 64, "?%.62s", both);
    }
    return single;
}

/* No command was named: prints the help if it was requested, else a usage error. */
static int without_command(struct dctl *d, const char *group)
{
    if (group[0] == '?') {
        return dctl_no_command(d, group + 1);
    }
    bool help = dctl_flag(d, "help");
    dctl_help(help ? d->out : d->err, group);
    return help ? DCTL_OK : DCTL_USAGE;
}

int dctl_dispatch(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    char group[64];
    bool *used = chassis_arena_zalloc(&d->arena, (size_t)argc * sizeof *used);
    char **rest = chassis_arena_zalloc(&d->arena, ((size_t)argc + 1) * sizeof *rest);
    int n = 0;
    /* Only as the first word: some commands have an option of that name. */
    static char version[] = "version";
    if (argc > 1 && strcmp(argv[1], "--version") == 0) {
        char **words = chassis_arena_zalloc(&d->arena, ((size_t)argc + 1) * sizeof *words);
        argv = memcpy(words, argv, (size_t)argc * sizeof *words);
        argv[1] = version;
    }
    d->command = find_command(argc, argv, used, group);
    bool options_end = false;
    for (int i = 1; i < argc; i++) {
        if (used[i]) {
            continue;
        }
        if (!options_end && strcmp(argv[i], "--") == 0) {
            options_end = true;
        } else if (!options_end && is_option(argv[i])) {
            if (d->command == NULL && group[0] == '?') {
                break; /* report the unknown command instead */
            }
            int rc = parse_option(d, argc, argv, &i);
            if (rc != 0) {
                return rc;
            }
        } else {
            rest[n++] = argv[i];
        }
    }
    if (d->command == NULL) {
        return without_command(d, group);
    }
    if (dctl_flag(d, "help")) {
        dctl_help(d->out, d->command->name);
        return DCTL_OK;
    }
    if (n < (int)d->command->args_min || n > (int)d->command->args_max) {
        return dctl_usage(d, n < (int)d->command->args_min ? "%s needs %s" : "%s takes only %s",
                          d->command->name,
                          d->command->args[0] != '\0' ? d->command->args : "options");
    }
    d->format = dctl_choice(d, "output", DCTL_TABLE, DCTL_TABLE);
    return d->command->run(d, n, rest, err);
}

static const struct dctl_given *find_given(const struct dctl *d, const char *name, unsigned nth)
{
    CHASSIS_ASSERT(find_option(d->command, name, strlen(name), 0) != NULL);
    unsigned seen = 0;
    for (unsigned i = 0; i < d->n_given; i++) {
        if (strcmp(d->given[i].option->name, name) == 0 && seen++ == nth) {
            return &d->given[i];
        }
    }
    return NULL;
}

const char *dctl_repeated(const struct dctl *d, const char *name, unsigned nth)
{
    const struct dctl_given *g = find_given(d, name, nth);
    return g != NULL ? g->value : NULL;
}

const char *dctl_string(const struct dctl *d, const char *name)
{
    const char *value = NULL;
    for (unsigned i = 0; dctl_repeated(d, name, i) != NULL; i++) {
        value = dctl_repeated(d, name, i);
    }
    return value;
}

bool dctl_flag(const struct dctl *d, const char *name)
{
    return find_given(d, name, 0) != NULL;
}

uint64_t dctl_number(const struct dctl *d, const char *name, uint64_t otherwise)
{
    uint64_t n;
    return dctl_flag(d, name) && dctl_parse_number(dctl_string(d, name), &n) == 0 ? n : otherwise;
}

uint64_t dctl_size(const struct dctl *d, const char *name, uint64_t otherwise)
{
    uint64_t n;
    return dctl_flag(d, name) && parse_size(dctl_string(d, name), &n) == 0 ? n : otherwise;
}

uint64_t dctl_duration_ms(const struct dctl *d, const char *name, uint64_t otherwise)
{
    uint64_t n;
    return dctl_flag(d, name) && dctl_parse_duration_ms(dctl_string(d, name), &n) == 0 ? n
                                                                                       : otherwise;
}

int dctl_check_32_bits(struct dctl *d, const char *const *names)
{
    for (; *names != NULL; names++) {
        enum dctl_value kind = find_option(d->command, *names, strlen(*names), 0)->value;
        uint64_t n = kind == DCTL_DURATION ? dctl_duration_ms(d, *names, 0)
                     : kind == DCTL_SIZE   ? dctl_size(d, *names, 0)
                                           : dctl_number(d, *names, 0);
        if (n > UINT32_MAX) {
            return dctl_usage(d, "--%s: '%s' is too large", *names, dctl_string(d, *names));
        }
    }
    return 0;
}

int dctl_choice(const struct dctl *d, const char *name, int first, int otherwise)
{
    const struct dctl_given *g = find_given(d, name, 0);
    int index = g != NULL ? index_of_choice(g->option, dctl_string(d, name)) : -1;
    return index >= 0 ? first + index : otherwise;
}

char *dctl_field_or(struct dctl *d, const char *name, const char *otherwise)
{
    const char *value = dctl_flag(d, name) ? dctl_string(d, name) : otherwise;
    return value != NULL ? chassis_arena_strdup(&d->arena, value) : NULL;
}

char *dctl_field(struct dctl *d, const char *name)
{
    return dctl_field_or(d, name, "");
}

char **dctl_fields(struct dctl *d, const char *name, size_t *ret_n)
{
    char **values = chassis_arena_alloc(&d->arena, DCTL_GIVEN_MAX * sizeof *values);
    unsigned n = 0;
    for (const char *value; (value = dctl_repeated(d, name, n)) != NULL; n++) {
        values[n] = chassis_arena_strdup(&d->arena, value);
    }
    *ret_n = n;
    return values;
}
