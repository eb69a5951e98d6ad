#include "machine.h"

static void leadership(struct replica *replica, bool leader)
{
    bp_kv_leadership(&bp_of(replica)->kv, leader);
    bp_sd_leadership(&bp_of(replica)->sd, leader);
}

static int ask(struct replica *replica, struct chassis_view question,
               struct chassis_buf *ret_answer)
{
    return bp_sd_ask(&bp_of(replica)->sd, question, ret_answer);
}

/* Compaction counts in revisions, so it must not be left behind the jump. */
static int recover(struct replica *replica, struct replica_change *change,
                   const struct chassis_recovery *recovery, struct chassis_error *err)
{
    return bp_kv_compact_to(change, change->revision);
}

static void restored(struct replica *replica)
{
    bp_rules_restored(&bp_of(replica)->rules);
}

void bp_blueprint_init(struct blueprint *b)
{
    b->schema = bp_schema;
    b->schema.data = &b->rules;
    bp_rules_init(&b->rules);
    b->replica = (struct replica){.schema = &b->schema,
                                  .leadership = leadership,
                                  .ask = ask,
                                  .recover = recover,
                                  .restored = restored};
    bp_history_init(&b->history);
}

void bp_blueprint_start(struct blueprint *b, const struct bp_kv_options *kv,
                        const struct bp_sd_options *sd)
{
    bp_kv_start(&b->kv, &b->replica, kv);
    bp_sd_start(&b->sd, sd);
}

void bp_blueprint_stop(struct blueprint *b)
{
    bp_kv_stop(&b->kv);
    bp_sd_stop(&b->sd);
}
