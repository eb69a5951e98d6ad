/* Fits the stored nodes to changed filters. A load would lose all that are not retained. */
#include "drasi/connectors/sources/feed.h"
#include "drasi/mqtt/client.h"

struct fitting {
    struct drs_list patterns;
    struct chassis_buf changes; /* encoded, one after the other */
    size_t n_nodes;
};

/* False for a node from the time when the source had another kind. A level may be named `topic`. */
static bool is_of_topic(const struct drs_element *node, struct chassis_arena *arena)
{
    struct drs_value topic = drs_map_get(node->properties, chassis_view_str("topic"));
    return topic.type == DRS_TEXT &&
           strstr(chassis_arena_printf(arena, "/%.*s/", CHASSIS_VIEW_ARG(node->id)),
                  chassis_arena_printf(arena, "/%.*s/", CHASSIS_VIEW_ARG(topic.text))) != NULL;
}

static bool fit_node(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct fitting *f = data;
    struct drs_entry topic = {chassis_view_str("topic"), drs_text(node->id)};
    struct drs_change change = {DRS_INSERT, .element = *node};
    bool own = is_of_topic(node, arena);
    f->n_nodes += own;
    change.element.properties = drs_map_with(node->properties, topic, arena);
    if (!own || !mqtt_topic_match(f->patterns, node->id, arena, &change.element.properties)) {
        change = (struct drs_change){DRS_DELETE, .element = {.id = node->id}};
    } else if (drs_value_same(drs_map_value(change.element.properties),
                              drs_map_value(node->properties))) {
        return true;
    }
    drs_change_encode(&change, &f->changes);
    return true;
}

static int add_change(struct drs_feed *feed, struct chassis_reader *in, struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct drs_change change = drs_change_decode(in, &arena);
    int rc = drs_feed_add(
        feed,
        &(struct drs_feed_change){change.operation, .label = drs_property(feed->connector, "label"),
                                  .id = change.element.id, .properties = change.element.properties},
        err);
    chassis_arena_fini(&arena);
    return rc;
}

int mqtt_fit_nodes(struct drs_feed *feed, size_t *ret_n_nodes, struct chassis_error *err)
{
    struct drs_connector *c = feed->connector;
    struct fitting f = {.patterns = drs_value_get(c->properties, "topics").list};
    int rc = drs_feed_scan(feed, drs_property(c, "label"), fit_node, &f, err);
    struct chassis_reader in = chassis_reader(chassis_buf_view(&f.changes));
    while (rc == 0 && chassis_reader_left(&in) != 0) {
        rc = add_change(feed, &in, err);
    }
    chassis_buf_fini(&f.changes);
    if (rc != 0) {
        return rc;
    }
    *ret_n_nodes = f.n_nodes;
    drs_feed_end_set(feed);
    return drs_feed_commit(feed, false, err);
}
