/* Finds labels that a Debezium source lacks. Such a source does not know its tables, and an empty
 * table is normal. So a label counts as present if a topic is named after it, unless the rows show
 * that topics and labels differ. */
#include "drasi/machine/facts.h"
#include "drasi/machine/read.h"

enum { LABELS_MAX = 1024, LABELS_SHOWN = 3 };

/* The table's name without its database and schema, or the same part of a topic's name. */
static struct chassis_view strip_schema(struct chassis_view name)
{
    size_t at = name.len;
    while (at != 0 && name.data[at - 1] != '.') {
        at--;
    }
    return chassis_view(name.data + at, name.len - at);
}

static bool has_topic(struct drs_value topics, struct chassis_view label)
{
    for (size_t i = 0; topics.type == DRS_LIST && i < topics.list.count; i++) {
        struct drs_value topic = topics.list.items[i];
        if (topic.type == DRS_TEXT &&
            chassis_view_eq(strip_schema(topic.text), strip_schema(label))) {
            return true;
        }
    }
    return false;
}

struct search {
    struct chassis_view label;
    const char *others; /* some labels that exist, in quotes */
    size_t n_others;
    bool may_exist;
};

static void search_source(struct drs_origins *o, const struct drs_origin *origin, struct search *s)
{
    struct chassis_buf next = {0};
    bool is_renamed = false;
    for (size_t n = 0; o->status == 0 && !s->may_exist; n++) {
        o->status = drs_read_next_label(o->txn, origin->number, &next, o->err);
        struct chassis_view other = chassis_buf_view(&next);
        if (other.len == 0) {
            break;
        }
        s->may_exist = n == LABELS_MAX || chassis_view_eq(other, s->label);
        is_renamed |= chassis_view_eq(strip_schema(other), strip_schema(s->label)) ||
                      (chassis_view_starts_with(strip_schema(other), strip_schema(s->label)) &&
                       !has_topic(origin->topics, other));
        if (s->n_others++ < LABELS_SHOWN) {
            s->others = chassis_arena_printf(o->arena, "%s%s'%.*s'", s->others,
                                             s->n_others > 1 ? ", " : "", CHASSIS_VIEW_ARG(other));
        }
    }
    chassis_buf_fini(&next);
    s->may_exist |= !is_renamed && has_topic(origin->topics, s->label);
}

const char *drs_origins_check_label(struct drs_origins *o, struct chassis_view label)
{
    struct search s = {label, .others = ""};
    for (size_t i = 0; i < o->n; i++) {
        if (!o->items[i].is_debezium) {
            return NULL;
        }
    }
    for (size_t i = 0; i < o->n; i++) {
        search_source(o, &o->items[i], &s);
    }
    if (s.may_exist || s.n_others == 0) {
        return NULL;
    }
    return chassis_arena_printf(o->arena,
                                "no node has the label '%.*s': unless that table is empty, use a "
                                "label that the rows have, such as %s",
                                CHASSIS_VIEW_ARG(label), s.others);
}
