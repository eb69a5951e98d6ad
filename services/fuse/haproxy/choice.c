#include "fuse/haproxy/choice.h"

#include "fuse/control_plane/ambiguous.h"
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
    static const char none_yet[] = " if !{ var(txn.v) -m found }\n";
    chassis_buf_append_str(
        out,
        "    http-request set-var(txn.h) req.fhdr(host),host_only\n"
        "    http-request set-var(txn.h) 'var(txn.h),regsub(\\.$,)' if { var(txn.h) -m end . }\n");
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
        chassis_buf_printf(out, "    http-request set-var(txn.v) str(%u)%s", l->any_host, none_yet);
    }
    if (c->has_plain) {
        chassis_buf_append_str(out, "    http-request set-var(txn.v) var(txn.v),add(1)"
                                    " unless " FUSE_IS_HTTPS "\n");
    }
}

#define REFUSE_AMBIGUOUS                                                                           \
    "    http-request return status 400 content-type text/plain string \"ambiguous path\\n\" if "

static void refuse_ambiguous(const struct fuse_choice *c)
{
    struct chassis_buf *out = c->out;
    if (c->lookup->guarded.len != 0) {
        const char *map =
            fuse_files_add(c->plan, "guarded", "map", chassis_buf_view(&c->lookup->guarded));
        chassis_buf_printf(
            out, REFUSE_AMBIGUOUS "{ var(txn.v),map_str(%s) -m found } { path -m reg '%s' }\n", map,
            FUSE_AMBIGUOUS "|" FUSE_MALFORMED);
        chassis_buf_printf(
            out, REFUSE_AMBIGUOUS "{ var(txn.v),map_str(%s) -m str %d } { path -m sub %% }\n", map,
            FUSE_REFUSES_ESCAPES);
    }
    if (c->lookup->spellings.len != 0) {
        chassis_buf_append_str(out, REFUSE_AMBIGUOUS "{ var(txn.k),map_beg(");
        write_map(c, "spellings", &c->lookup->spellings);
        chassis_buf_append_str(out, ") -m found }\n");
    }
}

/* txn.n = the place of the path (lookup.h). */
static void write_path_rules(const struct fuse_choice *c)
{
    struct chassis_buf *out = c->out;
    const struct fuse_lookup *l = c->lookup;
    chassis_buf_append_str(out, "    http-request set-var-fmt(txn.k) %[var(txn.v)]:%[path]\n");
    if (l->exact.len != 0) {
        chassis_buf_append_str(out, "    http-request set-var(txn.n) var(txn.k),map_str(");
        write_map(c, "exact", &l->exact);
        chassis_buf_append_str(out, ")\n");
    }
    if (l->prefix.len != 0) {
        chassis_buf_append_str(out, "    http-request set-var(txn.n) var(txn.k),map_beg(");
        write_map(c, "prefix", &l->prefix);
        chassis_buf_append_str(out, ") if !{ var(txn.n) -m found }\n");
    }
    if (l->classes.len == 0) {
        return;
    }
    static const char open[] = " if { var(txn.n) -m beg ? }";
    chassis_buf_printf(out,
                       "    http-request set-var(txn.g) str(g)%s"
                       " { req.fhdr(content-type,1) -m beg application/grpc+ }\n"
                       "    http-request set-var(txn.g) str(g)%s"
                       " { req.fhdr(content-type,1) -m str application/grpc }"
                       " { req.fhdr_cnt(content-type) eq 1 }\n",
                       open, open);
    for (unsigned i = 0; i < 2; i++) {
        chassis_buf_printf(out,
                           "    http-request set-var-fmt(txn.c) %%[var(txn.n)].%%[var(txn.g)]%s%s\n"
                           "    http-request set-var(txn.n) var(txn.c),map_str(",
                           i == 0 ? ".%[method]" : "", open);
        write_map(c, "classes", &l->classes);
        chassis_buf_printf(out, ")%s\n", open);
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

/* A request that the maps have decided skips the rules. */
void fuse_choice_write(const struct fuse_choice *c)
{
    struct chassis_buf *out = c->out;
    write_host_rules(c);
    write_path_rules(c);
    refuse_ambiguous(c);
    write_draw(c);
    if (c->lookup->rules.len != 0) {
        chassis_buf_append_str(out, "    http-request allow unless { var(txn.n) -m beg ! }\n");
    }
    chassis_buf_append_view(out, chassis_buf_view(&c->lookup->headers.rules));
    chassis_buf_append_view(out, chassis_buf_view(&c->lookup->steps));
    chassis_buf_append_view(out, chassis_buf_view(&c->lookup->rules));
    if (c->lookup->rules.len != 0) {
        write_draw(c);
    }
    chassis_buf_append_str(
        out,
        "    use_backend %[var(txn.n),field(1,/)] if { var(txn.n) -m beg " FUSE_BACKEND_PLAIN " }\n"
        "    use_backend %[var(txn.n),field(1,/)]" FUSE_PASS_SUFFIX
        " if { var(txn.n) -m beg " FUSE_BACKEND_TIMED " }\n");
}
