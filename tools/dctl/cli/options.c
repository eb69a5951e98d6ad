/* The global options; parsing options, and their values. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/array.h"
#include "base/assert.h"
#include "base/json_text.h"
#include "base/spelling.h"
#include "base/view.h"
#include "config/entry.h"
#include "dctl.h"
#include "options.h"
#include "os/os.h"

static const char *const formats[] = {"table", "json", "yaml", NULL}; /* as in enum dctl_format */

const struct dctl_option dctl_global_options[] = {
    {"output", 'o', DCTL_CHOICE, "FORMAT", "How results are printed: table (default), json, yaml.",
     formats, false},
    {"endpoint", 0, DCTL_STRING, "HOST:PORT[,…]",
     "Where the command's service listens; else its variable, the context, the registry of a "
     "configured Blueprint, its port on 127.0.0.1. Blueprint: DRAFT_ENDPOINT, 2221. Catalyst: "
     "DRAFT_EVENTS_ENDPOINT, 2220. Fuse: DRAFT_ROUTES_ENDPOINT, 18000. Draco: "
     "DRAFT_EXTENSIONS_ENDPOINT, 2230. Drasi: DRAFT_QUERIES_ENDPOINT, 2240.",
     NULL, false},
    {"context", 0, DCTL_STRING, "NAME",
     "The project to act for, or a machine as ssh://[USER@]HOST; else the nearest draft.yaml "
     "upward, then the default context.",
     NULL, false},
    {"env", 0, DCTL_STRING, "ENVIRONMENT", "Call the platform of this environment of the project.",
     NULL, false},
    {"timeout", 0, DCTL_DURATION, "TIME",
     "Give up after this long: 500ms, 5s, 2m (10s; watches and streams: none).", NULL, false},
    {"ca", 0, DCTL_FILE, "FILE", "PEM certificates to trust; turns TLS on.", NULL, false},
    {"cert", 0, DCTL_FILE, "FILE", "PEM certificate of this client.", NULL, false},
    {"key", 0, DCTL_FILE, "FILE", "PEM key of this client.", NULL, false},
    {"server-name", 0, DCTL_STRING, "NAME", "Name to expect in the server's certificate.", NULL,
     false},
    {"token-file", 0, DCTL_FILE, "FILE",
     "Bearer token: of dctl access token create, a process, an agent or a user.", NULL, false},
    {"cluster-secret", 0, DCTL_FILE, "FILE", "Prove operator rights with the cluster's secret.",
     NULL, false},
    {"help", 'h', DCTL_FLAG, NULL, "Help for a command or a group.", NULL, false},
    {0},
};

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

int dctl_parse_option(struct dctl *d, int argc, char **argv, int *at)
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

bool dctl_value_follows(const char *word)
{
    const struct dctl_option *o =
        word[1] == '-' ? find_in(dctl_global_options, word + 2, strlen(word + 2), 0)
                       : (word[2] == '\0' ? find_in(dctl_global_options, "", 0, word[1]) : NULL);
    return o != NULL && o->value != DCTL_FLAG;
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

bool dctl_split(struct dctl *d, const char *text, char at, char **ret_left, char **ret_right)
{
    const char *found = strchr(text, at);
    if (found == NULL) {
        return false;
    }
    *ret_left = chassis_arena_strndup(&d->arena, text, (size_t)(found - text));
    *ret_right = chassis_arena_strdup(&d->arena, found + 1 + strspn(found + 1, " "));
    return true;
}

bool dctl_parse_time_ns(const char *text, uint64_t *ret_ns)
{
    int64_t seconds;
    int32_t nanos;
    uint64_t now_ns = (uint64_t)chassis_wall_ns(chassis_clock_posix());
    uint64_t ms;
    if (text_parse_timestamp(chassis_view_str(text), &seconds, &nanos) && seconds >= 0 &&
        (uint64_t)seconds < UINT64_MAX / 1000000000) {
        *ret_ns = (uint64_t)seconds * 1000000000 + (uint64_t)nanos;
        return true;
    }
    if (dctl_parse_duration_ms(text, &ms) == 0 && ms < now_ns / 1000000) {
        *ret_ns = now_ns - ms * 1000000;
        return true;
    }
    return false;
}
