/* Results: one tree of values per result, printed as table, JSON or YAML.
 *
 * Invariants: a node has one parent at most; keys of a map keep their order.
 * Threads: one at a time. Ownership: nodes live in the arena they were made in.
 */
#ifndef DCTL_OUTPUT_H
#define DCTL_OUTPUT_H

#include "dctl.h"

enum dctl_kind {
    DCTL_NULL,
    DCTL_BOOL,
    DCTL_LITERAL, /* a number, as it is written */
    DCTL_TEXT,
    DCTL_LIST,
    DCTL_MAP,
};

struct dctl_node {
    enum dctl_kind kind;
    const char *key; /* in a map */
    bool boolean;
    struct chassis_view text; /* TEXT, LITERAL; a NUL follows */
    struct dctl_node *first, *last, *next;
    unsigned line; /* of the file it was read from; 0 = none */
};

struct dctl_node *dctl_map(struct chassis_arena *a);
struct dctl_node *dctl_list(struct chassis_arena *a);
/* Append to a map (key) or list (key NULL). Text is copied; NULL text becomes null. */
struct dctl_node *dctl_add(struct dctl_node *parent, const char *key, struct dctl_node *node);
struct dctl_node *dctl_add_text(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                const char *text);
struct dctl_node *dctl_add_view(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                struct chassis_view text);
struct dctl_node *dctl_add_u64(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                               uint64_t value);
struct dctl_node *dctl_add_bool(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                                bool value);
/* Adds a node that has another parent. The two share their children. */
void dctl_add_copy(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                   const struct dctl_node *node);
const struct dctl_node *dctl_find(const struct dctl_node *map, const char *key);
/* Removes the members with this key. Returns `map`. */
struct dctl_node *dctl_remove(struct dctl_node *map, const char *key);

/* A column of a table: the value at `key` of each row. */
struct dctl_column {
    const char *title; /* "KEY"; NULL ends the columns */
    const char *key;
    int width; /* of streamed tables, whose rows are not known ahead */
};

/* A list of maps as a table of `columns`, a map as lines of key and value; or JSON, or YAML.
 * The printing functions return DCTL_OK, so that a command can end with one. */
int dctl_print(struct dctl *d, const struct dctl_node *node, const struct dctl_column *columns);
/* The same with columns as text, each TITLE[=key][:width]: "NAME,KEPT IN=stream,STATE:12".
 * The default key is the title in lower case. */
int dctl_print_table(struct dctl *d, const struct dctl_node *list, const char *columns);
/* The node as JSON or YAML, or one formatted line in place of a table. */
int dctl_print_or(struct dctl *d, const struct dctl_node *node, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
int dctl_print_deleted(struct dctl *d, const char *name);
/* Sets the columns for dctl_print_next. */
void dctl_print_begin(struct dctl *d, const char *columns);
/* Prints the next result of a stream: a table row, a line of JSON or a YAML document. */
void dctl_print_next(struct dctl *d, const struct dctl_node *node);
char *dctl_json_text(struct chassis_arena *a, const struct dctl_node *node); /* on one line */
char *dctl_lower(struct chassis_arena *a, const char *text); /* a copy; changes ASCII only */
/* Append; `indent` < 0: on one line. */
void dctl_write_json(const struct dctl_node *node, int indent, struct chassis_buf *out);
/* Append, with a newline at the end. */
void dctl_write_yaml(const struct dctl_node *node, struct chassis_buf *out);

/* Appends untrusted text, made safe for a terminal. Control characters and invalid UTF-8 become
 * escapes such as \x1b. With `lines`, newlines and tabs are kept. */
void dctl_write_plain(struct chassis_view text, bool lines, struct chassis_buf *out);

/* json.c: JSON text to a tree. Depth is limited to 64. CHASSIS_MALFORMED names line and column. */
int dctl_json_parse(struct chassis_arena *a, struct chassis_view json, struct dctl_node **ret_node,
                    struct chassis_error *err);
/* The same for the next value of a lexer, so that lines count from the beginning of a file. */
struct lexer;
int dctl_json_take(struct lexer *l, struct dctl_node **ret_node);
/* Cut the first JSON value off `*text`: up to where its brackets are closed, or to white space. Empty
 * when there is none. */
struct chassis_view dctl_json_next(struct chassis_view *text);

#endif
