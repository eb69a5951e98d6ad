#include "broker/kafka/losses.h"

#include "broker/kafka/settings.h"

uint64_t kafka_losses_count(const struct kafka_losses *losses, enum kafka_loss kind,
                            uint64_t now_ns)
{
    return now_ns < losses->of[kind].last_ns + 3600 * CHASSIS_NS_PER_S ? losses->of[kind].n : 0;
}

bool kafka_losses_add(struct kafka_losses *losses, enum kafka_loss kind, uint64_t n,
                      uint64_t now_ns)
{
    n += kafka_losses_count(losses, kind, now_ns);
    losses->of[kind].n = n;
    losses->of[kind].last_ns = now_ns;
    return (n & (n - 1)) == 0;
}

/* The text has no count, because the log gets each change of a check. */
void kafka_losses_describe(const struct kafka_losses *losses, enum kafka_loss kind,
                           const char *topic, const char *group, uint64_t now_ns,
                           struct chassis_buf *out)
{
    if (kafka_losses_count(losses, kind, now_ns) == 0) {
        return;
    }
    chassis_buf_printf(out, "in the last hour, the subscription to '%s%s%s' has ", topic,
                       group != NULL ? "/" : "", group != NULL ? group : "");
    switch (kind) {
    case KAFKA_LOSS_GAP:
        chassis_buf_append_str(out,
                               "lost events that Kafka no longer had: the log has their place");
        break;
    case KAFKA_LOSS_DEAD_LETTER:
        chassis_buf_append_str(out, "made dead letters: the log has their reasons");
        break;
    case KAFKA_LOSS_BACKLOG:
        chassis_buf_append_str(out,
                               "skipped the topic's earlier records, because its group is new or "
                               "Kafka has forgotten it: the log says how to read them");
        break;
    case KAFKA_LOSS_PLAIN:
        chassis_buf_printf(out,
                           "skipped records that are no valid CloudEvents: give plain ones a type "
                           "by 'plain:TYPE=%s' in " KAFKA_KEY "topics",
                           topic);
        break;
    case KAFKA_LOSS_FOREIGN:
        chassis_buf_append_str(
            out, "skipped events for which it has no handler, beside a member that is no Draft "
                 "service: handle all types of that member, or use another group");
        break;
    case KAFKA_LOSS_KINDS:
        break;
    }
}
