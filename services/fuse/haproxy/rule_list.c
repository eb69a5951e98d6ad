#include "fuse/haproxy/rule_list.h"

#include <string.h>

#define IS_AT_LIST " { var(txn.n) -m beg !%u/ }"

void fuse_rule_lists_fini(struct fuse_rule_lists *lists)
{
    chassis_buf_fini(&lists->steps);
    chassis_buf_fini(&lists->rules);
    fuse_condition_headers_fini(&lists->headers);
}

/* txn.s = the last step that held, txn.w = the route that wins. */
static void write_steps(struct fuse_rule_lists *l, const struct fuse_conditions *c)
{
    struct chassis_buf *out = &l->steps;
    unsigned route = ++l->n_long;
    size_t from = 0;
    for (unsigned done = 0, step = 0; done < c->n; step++, l->n_rules++) {
        bool last = c->n - done <= FUSE_CONDITIONS_OF_A_LINE;
        done = last ? c->n : done + FUSE_CONDITIONS_OF_A_LINE;
        if (last) {
            chassis_buf_printf(out, "    http-request set-var(txn.w) str(%u) if", route);
            chassis_buf_append_str(out, " !{ var(txn.w) -m found }");
        } else {
            chassis_buf_printf(out, "    http-request set-var(txn.s) str(%u.%u) if", route, step);
        }
        if (step == 0) {
            chassis_buf_printf(out, IS_AT_LIST, l->n_lists);
        } else {
            chassis_buf_printf(out, " { var(txn.s) -m str %u.%u }", route, step - 1);
        }
        chassis_buf_append(out, c->text.data + from, c->ends[done - 1] - from);
        chassis_buf_append_byte(out, '\n');
        from = c->ends[done - 1];
    }
}

static void refuse_undecided(struct fuse_rule_lists *l, const struct fuse_conditions *c)
{
    for (size_t at = 0, len; at < c->undecided.len; at += len, l->n_rules++) {
        const char *line = (const char *)c->undecided.data + at;
        len = strcspn(line, "\n") + 1;
        chassis_buf_printf(&l->rules,
                           "    http-request return status 400 content-type text/plain string"
                           " \"too complex for a route's regular expression\\n\""
                           " if" IS_AT_LIST "%.*s",
                           l->n_lists, (int)len, line);
    }
}

void fuse_rule_lists_add(struct fuse_rule_lists *l, struct fuse_rule rule)
{
    struct fuse_conditions conditions;
    fuse_conditions_init(&conditions, rule.to->route, rule.tests_path, &l->headers);
    if (rule.strict) {
        refuse_undecided(l, &conditions);
    }
    chassis_buf_printf(&l->rules, "    http-request set-var(txn.n) str(%s/%s) if" IS_AT_LIST,
                       rule.to->backend, rule.to->route->name, l->n_lists);
    if (conditions.n <= FUSE_CONDITIONS_OF_A_LINE) {
        chassis_buf_append_view(&l->rules, chassis_buf_view(&conditions.text));
    } else {
        write_steps(l, &conditions);
        chassis_buf_printf(&l->rules, " { var(txn.w) -m str %u }", l->n_long);
    }
    chassis_buf_append_byte(&l->rules, '\n');
    l->n_rules++;
    fuse_conditions_fini(&conditions);
}
