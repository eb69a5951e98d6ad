/* The leader takes the dead changes of middleware from the machine to their stream. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hex.h"
#include "drasi/connectors/dead.h"
#include "drasi/node/node.h"

enum {
    WAITING_BYTES_MAX = 8 << 20,
    /* An older command is a replay of the log, and the stream would no longer know its id. */
    AGE_MAX_MS = 30 * 60 * 1000,
};

struct drs_dead_batch {
    struct chassis_arena arena;
    struct drs_dead_letter *letters;
    size_t n, bytes, lost;
};

static void batch_free(struct drs_dead_batch *batch)
{
    if (batch != NULL) {
        chassis_arena_fini(&batch->arena);
        free(batch);
    }
}

/* --- on the machine's thread --- */

/* Its dead changes would come back for ever. */
static bool reads_dead_stream(const struct drs_resource *source, struct chassis_arena *arena)
{
    struct drs_value body = drs_null();
    drs_json_parse(source->spec.body, arena, &body, NULL);
    return drs_value_same(drs_value_get(drs_value_get(body, "properties"), "stream"),
                          drs_text(chassis_view_str(DRS_DEAD_STREAM)));
}

static void add(struct drs_dead_batch *batch, const char *source,
                const struct drs_dead_change *change)
{
    struct chassis_arena *arena = &batch->arena;
    char reason[1024];
    snprintf(reason, sizeof reason, "query '%.*s': %s", CHASSIS_VIEW_ARG(change->query),
             change->reason);
    drs_dead_clean(reason, sizeof reason);
    struct drs_dead_letter letter = {
        chassis_arena_strdup(arena, source),
        chassis_arena_printf(arena, "%s/middleware/%" PRIu64 "/%" PRIu64 "/%" PRIu64, source,
                             change->id[0], change->id[1], change->id[2]),
        chassis_arena_strdup(arena, reason),
        drs_json_text(drs_map_value(change->element->properties), arena)};
    batch->letters = drs_grow(arena, batch->letters, batch->n, sizeof letter);
    batch->letters[batch->n++] = letter;
    batch->bytes += sizeof letter + strlen(letter.id) + strlen(reason) + letter.data.len;
}

void drs_dead_take(void *node, const struct drs_dead_change *change)
{
    struct drs_dead *dead = &((struct drs_node *)node)->dead;
    if (!atomic_load(&dead->leads) || change->time_ms < drs_node_time_ms(node) - AGE_MAX_MS) {
        return;
    }
    struct chassis_arena scratch;
    chassis_arena_init(&scratch, NULL, 0, 0);
    const char *source = chassis_arena_text(&scratch, change->source.spec.name);
    chassis_counter_add(drs_dead_counter(source), 1);
    if (!reads_dead_stream(&change->source, &scratch)) {
        pthread_mutex_lock(&dead->mutex);
        if (dead->waiting == NULL) {
            dead->waiting = chassis_base_zalloc(sizeof *dead->waiting);
            chassis_arena_init(&dead->waiting->arena, NULL, 0, 0);
        }
        if (dead->waiting->bytes < WAITING_BYTES_MAX) {
            add(dead->waiting, source, change);
        } else {
            dead->waiting->lost++;
        }
        pthread_mutex_unlock(&dead->mutex);
    }
    chassis_arena_fini(&scratch);
}

/* --- on a worker --- */

static void publish(void *data)
{
    struct drs_node *node = data;
    const struct drs_dead_batch *batch = node->dead.sending;
    struct chassis_logger *log = chassis_log_module("drasi");
    struct chassis_consensus_status status;
    char cluster_id[2 * sizeof status.cluster_id + 1] = "";
    chassis_consensus_status(node->replica.consensus, &status);
    hex_encode(status.cluster_id, sizeof status.cluster_id, cluster_id);
    if (drs_connector_now_ms() >= node->dead.quiet_until_ms) {
        chassis_log_warn(log, "middleware has failed for a change; all are in " DRS_DEAD_STREAM,
                         chassis_f_str("source", batch->letters[0].source),
                         chassis_f_str("reason", batch->letters[0].reason));
        drs_dead_prepare_for(node->replica.chassis, log);
        node->dead.quiet_until_ms = drs_connector_now_ms() + DRS_DEAD_QUIET_MS;
    }
    for (size_t i = 0; i < batch->n; i++) {
        drs_dead_publish(node->replica.chassis, cluster_id, &batch->letters[i]);
    }
    if (batch->lost != 0) {
        chassis_log_warn(log, "dead changes come too fast to be kept",
                         chassis_f_u64("count", batch->lost));
    }
}

/* --- on the loop --- */

static void published(void *data)
{
    struct drs_node *node = data;
    batch_free(node->dead.sending);
    node->dead.sending = NULL;
    if (node->running) {
        drs_dead_step(node);
    }
    drs_node_work_done(node);
}

void drs_dead_step(struct drs_node *node)
{
    struct drs_dead *dead = &node->dead;
    if (dead->sending != NULL) {
        return;
    }
    pthread_mutex_lock(&dead->mutex);
    dead->sending = dead->waiting;
    dead->waiting = NULL;
    pthread_mutex_unlock(&dead->mutex);
    if (dead->sending != NULL) {
        dead->work = (struct chassis_work){.run = publish, .done = published, .data = node};
        drs_node_work(node, &dead->work);
    }
}

void drs_dead_init(struct drs_dead *dead)
{
    pthread_mutex_init(&dead->mutex, NULL);
}

void drs_dead_fini(struct drs_dead *dead)
{
    batch_free(dead->waiting);
    pthread_mutex_destroy(&dead->mutex);
}
