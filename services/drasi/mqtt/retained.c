/* Retained messages beyond the broker's queue.
 *
 * A broker sends the retained messages through the queue of the session, and drops those that do not
 * fit without a word: Mosquitto all but 1,020. Messages with QoS 0 bypass that queue. So a second
 * connection fetches them again that way, and the source takes those that the session has not had.
 */
#include <search.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "drasi/connectors/sources/feed.h"
#include "drasi/mqtt/client.h"
#include "replica/store.h"

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static uint64_t hash_of_topic(const struct mqtt_message *m)
{
    return chassis_fnv1a(m->topic.data, m->topic.len);
}

static uint64_t hash_of_both(const struct mqtt_message *m)
{
    return hash_of_topic(m) * 31 + chassis_fnv1a(m->payload.data, m->payload.len);
}

static bool has(const struct mqtt_seen *seen, uint64_t hash)
{
    return tfind(&hash, &seen->hashes, compare) != NULL;
}

void mqtt_seen_add(struct mqtt_seen *seen, const struct mqtt_message *message)
{
    uint64_t hash = message->retained ? hash_of_both(message) : hash_of_topic(message);
    seen->n_retained += message->retained;
    if (!has(seen, hash)) {
        uint64_t *kept = chassis_base_alloc(sizeof *kept);
        *kept = hash;
        CHASSIS_ASSERT(tsearch(kept, &seen->hashes, compare) != NULL);
    }
}

bool mqtt_seen_covers(const struct mqtt_seen *seen, const struct mqtt_message *retained)
{
    return has(seen, hash_of_topic(retained)) || has(seen, hash_of_both(retained));
}

void mqtt_seen_clear(struct mqtt_seen *seen)
{
    tdestroy(seen->hashes, free);
    *seen = (struct mqtt_seen){0};
}

struct lookup {
    uint64_t source;
    const struct drs_feed_change *change;
    bool same;
};

static bool compare_node(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct lookup *l = data;
    struct drs_element given = {.id = node->id, .properties = l->change->properties};
    given = drs_element_merge(NULL, &given, arena); /* without its nulls */
    l->same = drs_value_same(drs_map_value(node->properties), drs_map_value(given.properties));
    return false;
}

static int read_node(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct lookup *l = data;
    return drs_read_node(txn, l->source, l->change->id, false, compare_node, l, err);
}

static void note_topic(struct mqtt_doubts *doubts, struct chassis_view topic)
{
    if (doubts->first[0] == '\0') {
        snprintf(doubts->first, sizeof doubts->first, "%.*s", CHASSIS_VIEW_ARG(topic));
        chassis_utf8_show(doubts->first, sizeof doubts->first);
    }
}

int mqtt_compare(const struct drs_feed *feed, const struct mqtt_message *retained,
                 struct chassis_arena *arena, struct mqtt_doubts *doubts, struct chassis_error *err)
{
    struct drs_connector *c = feed->connector;
    struct drs_feed_change change = {0};
    mqtt_message_read(retained, drs_value_get(c->properties, "topics").list, arena, &change);
    doubts->n_retained++;
    if (change.problem != NULL || change.id.len > DRS_ID_BYTES_MAX) {
        return 0;
    }
    struct lookup l = {c->spec.id, &change, false};
    int rc = replica_store_read(c->consensus, read_node, &l, err);
    if (rc == 0 && !l.same) {
        doubts->n_differing++;
        note_topic(doubts, change.id);
    }
    return rc;
}

struct count {
    const struct mqtt_seen *seen;
    struct mqtt_doubts *doubts;
};

static bool count_node(void *data, const struct drs_element *node, struct chassis_arena *arena)
{
    struct count *count = data;
    if (!has(count->seen, hash_of_topic(&(struct mqtt_message){.topic = node->id}))) {
        count->doubts->n_unretained++;
        note_topic(count->doubts, node->id);
    }
    return true;
}

int mqtt_count_unretained(struct drs_feed *feed, const struct mqtt_seen *seen,
                          struct mqtt_doubts *doubts, struct chassis_error *err)
{
    struct count count = {seen, doubts};
    return drs_feed_scan(feed, drs_property(feed->connector, "label"), count_node, &count, err);
}
