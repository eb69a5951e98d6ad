#include "fuse/haproxy/choice.h"

#include <stdio.h>

#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/haproxy/deadline.h"
#include "fuse/haproxy/files.h"
#include "fuse/haproxy/filters.h"

static void write_map(const struct fuse_choice *c, const char *kind,
                      const struct chassis_buf *lines)
{
    chassis_buf_append_str(c->out, fuse_files_add(c->plan, kind, "map", chassis_buf_view(lines)));
}

/* txn.v = the number of the virtual host. */
static void write_host_rules(const struct fuse_choice *c)
{
    struct chassis_buf *out = c->out;
    const struct fuse_lookup *l = c->lookup;
    bool named = l->hosts.len + l->wild.len != 0;
    const char *none_yet = named ? " if !{ var(txn.v) -m found }\n" : "\n";
    if (named) {
        chassis_buf_append_str(out, "    http-request set-var(txn.h) req.fhdr(host,1),host_only\n"
                                    "    http-request set-var(txn.h) 'var(txn.h),regsub(\\.$,)'"
                                    " if { var(txn.h) -m end . }\n");
    }
    if (l->hosts.len != 0) {
        chassis_buf_append_str(out, "    http-request set-var(txn.v) var(txn.h),map_str(");
        write_map(c, "hosts", &l->hosts);
        chassis_buf_append_str(out, ")\n");
    }
    if (l->wild.len != 0) {
        chassis_buf_append_str(out, "    http-request set-var(txn.t) var(txn.h),regsub(^.[^.]*,)");
        chassis_buf_append_str(out, none_yet);
    }
    for (unsigned labels = 127; labels > 0; labels--) {
        if ((l->wild_labels[labels / 8] & 1u << labels % 8) != 0) {
            chassis_buf_printf(
                out, "    http-request set-var(txn.v) var(txn.t),field(-1,.,%u),map_str(", labels);
            write_map(c, "wild", &l->wild);
            chassis_buf_printf(out, ")%s", none_yet);
        }
    }
    if (l->any_host != 0) {
        chassis_buf_printf(out, "    http-request set-var(txn.v) int(%u)%s", l->any_host, none_yet);
    }
    if (c->has_plain) {
        chassis_buf_append_str(out, "    http-request set-var(txn.v) var(txn.v),add(1)"
                                    " unless " FUSE_IS_HTTPS "\n");
    }
}

/* The key of the path at the root of the tree. */
#define PATH_KEY         "var(txn.v),concat(:,txn.k,?)"
#define REFUSE_AMBIGUOUS "    " FUSE_RULE_REFUSE_AMBIGUOUS " if "

static void refuse_listed(const struct fuse_choice *c, const char *condition, const char *key,
                          const char *kind, const struct chassis_buf *lines)
{
    if (lines->len != 0) {
        chassis_buf_printf(c->out, REFUSE_AMBIGUOUS "%s{ %s,map_beg(", condition, key);
        write_map(c, kind, lines);
        chassis_buf_append_str(c->out, ") -m found }\n");
    }
}

/* See ambiguous.h. txn.reading = the key of a reading, if the host is guarded and the path is not plain.
 * The path is cut, so that the key fits into a buffer; the path of a route is shorter. */
static void refuse_ambiguous(const struct fuse_choice *c)
{
#define NOT_PLAIN "{ var(txn.reading) -m found } "
    const struct fuse_lookup *l = c->lookup;
    if (l->guarded.len == 0) {
        return;
    }
    chassis_buf_append_str(
        c->out, "    http-request set-var-fmt(txn.reading)"
                " '%[var(txn.v)]:%[path,url_dec,bytes(0,1100),lower,regsub(\\x5c,/,g),hex]3F'"
                " if { var(txn.v),map_str(");
    write_map(c, "guarded", &l->guarded);
    chassis_buf_printf(c->out, ") -m found } { path -m reg '%s' }\n", FUSE_NOT_PLAIN);
    chassis_buf_printf(c->out, REFUSE_AMBIGUOUS NOT_PLAIN "{ path -m reg '%s' }\n", FUSE_MALFORMED);
    refuse_listed(c, NOT_PLAIN "{ path -m reg '" FUSE_AMBIGUOUS "' } ", "var(txn.reading)",
                  "ambiguous", &l->ambiguous);
    refuse_listed(c, NOT_PLAIN "{ path -m sub % } ", "var(txn.reading)", "escaped", &l->escaped);
    refuse_listed(c, "", PATH_KEY, "spellings", &l->spellings);
}

/* Sets txn.c to the text that a level examines. It stays unset if the request has none. */
static void write_text(unsigned level, const char *is_due, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "    http-request set-var(txn.c) ");
    switch (level) {
    case FUSE_LEVEL_SHAPE:
        chassis_buf_printf(out, "'path,regsub(\"[^/]+\",x,g)' if %s\n", is_due);
        break;
    case FUSE_LEVEL_VERB: /* without a verb the path stays, and is none */
        chassis_buf_printf(out, "'path,regsub(\"^.*[^/]:(?=[^/:]+$)\",)' if %s\n", is_due);
        break;
    case FUSE_LEVEL_METHOD: /* as a text: a variable garbles a method that HAProxy does not know */
        chassis_buf_printf(out, "method,concat() if %s\n", is_due);
        break;
    case FUSE_LEVEL_GRPC:
        chassis_buf_printf(out,
                           "str(g) if %s { req.fhdr(content-type,1) -m beg application/grpc+ }"
                           " || %s { req.fhdr(content-type,1) -m str application/grpc }"
                           " { req.fhdr_cnt(content-type) eq 1 }\n",
                           is_due, is_due);
        break;
    default:
        chassis_buf_printf(out, "path,field(%u,/) if %s\n", level - FUSE_LEVEL_SEGMENT + 1, is_due);
    }
}

static void write_level(const struct fuse_choice *c, unsigned level, const char *tree)
{
    char is_due[40];
    snprintf(is_due, sizeof is_due, "{ var(txn.n) -m beg ?%u. }", level);
    write_text(level, is_due, c->out);
    chassis_buf_printf(c->out,
                       "    http-request set-var(txn.n)"
                       " var(txn.n),concat(,txn.c,?),unset-var(txn.c),map_beg(%s) if %s\n",
                       tree, is_due);
}

/* txn.n = the node of the tree (lookup.h), txn.k = the path. Keys are joined by concat, which costs
 * less than set-var-fmt. */
static void write_tree_rules(const struct fuse_choice *c)
{
    const char *tree = fuse_files_add(c->plan, "tree", "map", chassis_buf_view(&c->lookup->tree));
    chassis_buf_printf(c->out,
                       "    http-request set-var(txn.k) path\n"
                       "    http-request set-var(txn.n) " PATH_KEY ",map_beg(%s)\n",
                       tree);
    for (unsigned level = FUSE_LEVEL_PATH + 1; level < FUSE_LEVELS; level++) {
        if ((c->lookup->levels >> level & 1) != 0) {
            write_level(c, level, tree);
        }
    }
}

/* Replaces a split in txn.n by its first backend whose bound is above the draw. */
static void write_draw(const struct fuse_choice *c)
{
#define IF_SPLIT " if { var(txn.n) -m beg s- }"
    struct chassis_buf *out = c->out;
    if (c->splits->len == 0) {
        return;
    }
    chassis_buf_printf(out,
                       "    http-request set-var(txn.d) rand(%d)" IF_SPLIT "\n"
                       "    http-request set-var(txn.x) var(txn.n),field(1,/),map_str(",
                       FUSE_DRAWS);
    write_map(c, "splits", c->splits);
    chassis_buf_append_str(out, ")" IF_SPLIT "\n");
    for (unsigned i = 1; i <= c->widest; i++) {
        chassis_buf_printf(out,
                           "    http-request set-var-fmt(txn.n)"
                           " %%[var(txn.x),field(%u,/)]/%%[var(txn.n),field(2,/)]" IF_SPLIT
                           " { var(txn.x),field(%u,/),sub(txn.d) -m int gt 0 }\n",
                           2 * i, 2 * i - 1);
    }
}

/* A request that the maps have decided skips the lists. */
static void write_lists(const struct fuse_choice *c)
{
    const struct fuse_rule_lists *lists = &c->lookup->lists;
    if (lists->rules.len == 0) {
        return;
    }
    chassis_buf_append_str(c->out, "    http-request allow unless { var(txn.n) -m beg ! }\n");
    chassis_buf_append_view(c->out, chassis_buf_view(&lists->headers.rules));
    chassis_buf_append_view(c->out, chassis_buf_view(&lists->steps));
    chassis_buf_append_view(c->out, chassis_buf_view(&lists->rules));
    chassis_buf_append_str(c->out, "    http-request set-var(txn.n) var(txn.n),field(3,/,2)"
                                   " if { var(txn.n) -m beg ! }\n");
    write_draw(c);
}

void fuse_choice_write(const struct fuse_choice *c)
{
#define USE_BACKEND "    use_backend %%[var(txn.n),field(1,/)]"
#define IS_TIMED    "{ var(txn.n) -m beg " FUSE_BACKEND_TIMED " }"
    struct chassis_buf *out = c->out;
    write_host_rules(c);
    write_tree_rules(c);
    refuse_ambiguous(c);
    write_draw(c);
    write_lists(c);
    chassis_buf_printf(out,
                       USE_BACKEND " if { var(txn.n) -m beg " FUSE_BACKEND_PLAIN " }\n" USE_BACKEND
                                   "-f%u if " IS_TIMED " !" FUSE_SECOND_PASS "\n" USE_BACKEND
                                   " if " IS_TIMED "\n",
                       c->number);
}
