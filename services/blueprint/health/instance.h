/* The check of one process on one node.
 *
 *   RESTING ──its time, or a question──▶ DUE ──▶ PROBING ──▶ RESTING
 *                                                   │ third failure
 *                                                   ▼
 *                                              CONFIRMING ──▶ WRITING ──▶ RESTING
 *
 * A node answers a question at once, so the asking node repeats it until the other one has probed.
 * Threads: the loop. Ownership: an instance that is gone frees itself when it next rests. */
#ifndef BP_HEALTH_INSTANCE_H
#define BP_HEALTH_INSTANCE_H

#include "controller.h"

enum bp_instance_state {
    BP_INSTANCE_RESTING,
    BP_INSTANCE_DUE,
    BP_INSTANCE_PROBING,
    BP_INSTANCE_CONFIRMING,
    BP_INSTANCE_WRITING,
};
enum bp_instance_duty {
    BP_DUTY_NONE,   /* another node probes it */
    BP_DUTY_SHARED, /* this node probes it, and another confirms */
    BP_DUTY_ALONE,
    BP_DUTY_GONE, /* it has left the register, or asks for no check any more */
};
enum bp_opinion { BP_OPINION_NONE, BP_OPINION_PENDING, BP_OPINION_PASSING, BP_OPINION_FAILING };

struct bp_instance {
    struct chassis_table_link link; /* first */
    struct bp_health *health;
    char pid[BP_SD_PID_MAX + 1];
    uint64_t incarnation, round;
    struct bp_check check;
    bool failing; /* the stored finding */
    enum bp_instance_state state;
    enum bp_instance_duty duty;
    struct bp_streak streak;
    struct chassis_timer timer;
    struct chassis_list due;
    uint64_t due_ns;
    struct bp_attempt *attempt; /* NULL while it rests or is due */
    unsigned n_confirmations;   /* each goes to another node */
    /* Of a question from another node. */
    uint64_t question;
    enum bp_opinion opinion;
};

struct bp_instance *bp_instance_new(struct bp_health *health, struct chassis_view pid);
/* Only while nothing is under way, or when the loop has ended. */
void bp_instance_free(void *instance);
/* BP_DUTY_GONE may free the instance. */
void bp_instance_set_duty(struct bp_instance *instance, enum bp_instance_duty duty);
/* This node's opinion for that question. The first call starts a probe. */
enum bp_opinion bp_instance_opinion(struct bp_instance *instance, uint64_t question);

/* Between nodes, never stored. The answer is one byte, an enum bp_opinion. */
#define BP_QUESTION_FIELDS(FIELD, RECORD, LIST, LOCAL)                                             \
    FIELD(pid, TEXT, 2, BP_SD_PID_MAX)                                                             \
    FIELD(number, U64, 2, 0)
RECORD_DEFINE(bp_question, 90, "question for a second opinion", BP_QUESTION_FIELDS);

#endif
