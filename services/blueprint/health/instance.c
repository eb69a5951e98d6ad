#include "instance.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

enum { PROBING_MAX = 256, ASK_AGAIN_MS = 200, ASK_MARGIN_MS = 5000, WARN_S = 60 };

/* One probe and what follows from it. */
struct bp_attempt {
    struct bp_instance *instance;
    struct bp_probe_queue *queue;
    struct health_probe probe;
    char address[HOST_PORT_SIZE], tls_name[HOST_SIZE];
    struct chassis_tls_files tls;
    struct chassis_ask ask;
    uint64_t asked, question, give_up_ns;
    struct chassis_proposal proposal;
    bool failing; /* what is proposed */
};

static struct chassis_executor *loop_of(const struct bp_instance *in)
{
    return in->health->sd->options.loop;
}

static struct chassis_consensus *consensus_of(const struct bp_instance *in)
{
    return in->health->sd->options.consensus;
}

static bool is_mine(const struct bp_instance *in)
{
    return in->duty == BP_DUTY_SHARED || in->duty == BP_DUTY_ALONE;
}

void bp_instance_free(void *instance)
{
    struct bp_instance *in = instance;
    free(in->attempt);
    free(in);
}

static void rest(struct bp_instance *in, uint64_t ms)
{
    free(in->attempt);
    in->attempt = NULL;
    in->state = BP_INSTANCE_RESTING;
    chassis_cancel(loop_of(in), &in->timer);
    if (in->duty == BP_DUTY_GONE) {
        chassis_table_remove(&in->health->instances, &in->link);
        bp_instance_free(in);
    } else if (in->opinion == BP_OPINION_PENDING) {
        chassis_post_after(loop_of(in), &in->timer, 0);
    } else if (is_mine(in)) {
        chassis_post_after(loop_of(in), &in->timer, ms * CHASSIS_NS_PER_MS);
    }
}

/* ---- writing a finding ---- */

/* After a failure the next probe leads here again. */
static void on_written(struct chassis_proposal *proposal)
{
    struct bp_attempt *a = chassis_container_of(proposal, struct bp_attempt, proposal);
    struct bp_instance *in = a->instance;
    chassis_buf_fini(&proposal->result);
    if (in->health->stopping) {
        return;
    }
    if (proposal->status == 0) {
        in->failing = a->failing;
        chassis_log_info(in->health->log,
                         a->failing ? "a process fails its check" : "a process passes its check",
                         chassis_f_str("pid", in->pid), chassis_f_str("address", a->address),
                         chassis_f_str("problem", a->failing ? a->probe.problem : ""));
    }
    rest(in, in->check.interval_ms);
}

static void write_finding(struct bp_instance *in, bool failing)
{
    if (failing == in->failing) {
        rest(in, in->check.interval_ms);
        return;
    }
    struct bp_attempt *a = in->attempt;
    struct chassis_consensus_status status;
    chassis_consensus_status(consensus_of(in), &status);
    const struct chassis_consensus_member *self = replica_member(&status, status.id);
    const char *node = self != NULL ? self->name : "";
    struct chassis_buf reason = {0};
    chassis_buf_printf(&reason, "probe %.60s by %s: %.120s", a->probe.check.text, node,
                       failing ? a->probe.problem : "passing");
    struct bp_sd_set_probed command = {.actor = chassis_view_str(node),
                                       .pid = chassis_view_str(in->pid),
                                       .reason = chassis_buf_view(&reason),
                                       .incarnation = in->incarnation,
                                       .probed = failing ? BP_SD_FAILING : BP_SD_PASSING};
    in->state = BP_INSTANCE_WRITING;
    a->failing = failing;
    replica_propose(consensus_of(in), &a->proposal, &bp_sd_set_probed_layout, &command, loop_of(in),
                    on_written);
    chassis_buf_fini(&reason);
}

/* ---- the second opinion ---- */

static void on_answer(struct chassis_ask *ask)
{
    struct bp_attempt *a = chassis_container_of(ask, struct bp_attempt, ask);
    struct bp_instance *in = a->instance;
    unsigned opinion = ask->status == 0 && ask->answer.len == 1 ? ask->answer.data[0] : 0;
    chassis_buf_fini(&ask->answer);
    if (in->health->stopping) {
        return;
    }
    if (opinion == BP_OPINION_PENDING && chassis_now_ns(loop_of(in)) < a->give_up_ns) {
        chassis_post_after(loop_of(in), &in->timer, ASK_AGAIN_MS * CHASSIS_NS_PER_MS);
    } else if (opinion == BP_OPINION_FAILING) {
        write_finding(in, true);
    } else if (opinion == BP_OPINION_PASSING) {
        chassis_counter_add(in->health->unconfirmed, 1);
        chassis_log_warn(in->health->log, "this node cannot reach a process, but another one can",
                         chassis_f_str("pid", in->pid), chassis_f_str("address", a->address),
                         chassis_f_str("problem", a->probe.problem));
        in->streak.failures = 0;
        write_finding(in, false);
    } else {
        rest(in, in->check.interval_ms);
    }
}

static void ask(struct bp_instance *in)
{
    struct bp_attempt *a = in->attempt;
    struct bp_question question = {chassis_view_str(in->pid), a->question};
    a->ask = (struct chassis_ask){.executor = loop_of(in), .done = on_answer};
    record_encode(&bp_question_layout, chassis_consensus_version(consensus_of(in)), &question,
                  &a->ask.question);
    chassis_consensus_ask_node(consensus_of(in), a->asked, &a->ask);
}

static void confirm(struct bp_instance *in)
{
    struct chassis_consensus_status status;
    uint64_t others[CHASSIS_CONSENSUS_NODES_MAX];
    unsigned n = 0;
    chassis_consensus_status(consensus_of(in), &status);
    for (unsigned i = 0; i < status.n_members; i++) {
        const struct chassis_consensus_member *member = &status.members[i];
        if (member->id != status.id && member->connected && !member->learner) {
            others[n++] = member->id;
        }
    }
    if (in->duty == BP_DUTY_ALONE || n == 0) { /* a node that is cut off cannot write */
        write_finding(in, true);
        return;
    }
    struct bp_attempt *a = in->attempt;
    in->state = BP_INSTANCE_CONFIRMING;
    a->asked = others[in->n_confirmations++ % n];
    a->question = ++in->health->last_question;
    a->give_up_ns = chassis_now_ns(loop_of(in)) +
                    (uint64_t)(in->check.timeout_ms + ASK_MARGIN_MS) * CHASSIS_NS_PER_MS;
    ask(in);
}

enum bp_opinion bp_instance_opinion(struct bp_instance *in, uint64_t question)
{
    if (in->state == BP_INSTANCE_CONFIRMING) { /* two nodes ask each other */
        return BP_OPINION_FAILING;
    }
    if (question != in->question && in->duty != BP_DUTY_GONE) {
        in->question = question;
        in->opinion = BP_OPINION_PENDING;
        if (in->state == BP_INSTANCE_RESTING) {
            chassis_post_after(loop_of(in), &in->timer, 0);
        }
    }
    return in->opinion;
}

/* ---- probing ---- */

static void start_due(struct bp_probe_queue *queue);

static void judge(struct bp_instance *in, const struct health_probe *probe)
{
    struct bp_health *h = in->health;
    bool success = probe->problem[0] == '\0';
    if (probe->not_attempted) {
        chassis_counter_add(h->errors, 1);
        chassis_log_error(h->log, "cannot probe a process", chassis_f_str("pid", in->pid),
                          chassis_f_str("problem", probe->problem));
        in->opinion = BP_OPINION_NONE;
        rest(in, in->check.interval_ms);
        return;
    }
    chassis_counter_add(success ? h->successes : h->failures, 1);
    if (in->opinion == BP_OPINION_PENDING) {
        in->opinion = success ? BP_OPINION_PASSING : BP_OPINION_FAILING;
    }
    switch (is_mine(in) ? bp_streak_add(&in->streak, success, in->failing) : BP_SUSPECT_NOTHING) {
    case BP_SUSPECT_NOTHING:
        rest(in, in->check.interval_ms);
        break;
    case BP_SUSPECT_FAILING:
        confirm(in);
        break;
    case BP_SUSPECT_PASSING:
        write_finding(in, false);
        break;
    }
}

static void on_probed(struct health_probe *probe)
{
    const struct bp_attempt *a = chassis_container_of(probe, struct bp_attempt, probe);
    struct bp_probe_queue *queue = a->queue;
    if (!a->instance->health->stopping) {
        queue->n_probing--;
        judge(a->instance, probe);
        start_due(queue);
    }
}

static void start_probe(struct bp_instance *in, struct bp_probe_queue *queue)
{
    struct bp_health *h = in->health;
    struct chassis_error err = {0};
    if (h->prober == NULL && health_prober_open(&h->prober, &err) != 0) {
        struct health_probe failed = {.not_attempted = true};
        snprintf(failed.problem, sizeof failed.problem, "%.190s", chassis_error_text(&err));
        judge(in, &failed);
        return;
    }
    struct bp_attempt *a = in->attempt = chassis_base_zalloc(sizeof *a);
    a->instance = in;
    a->queue = queue;
    host_port_join(in->check.at.host, in->check.at.port, a->address, sizeof a->address);
    memcpy(a->tls_name, in->check.tls_name, sizeof a->tls_name);
    a->tls = h->tls;
    a->tls.server_name = a->tls_name;
    a->probe = (struct health_probe){.check = in->check.check,
                                     .address = a->address,
                                     .tls = a->tls_name[0] != '\0' ? &a->tls : NULL,
                                     .timeout_ms = in->check.timeout_ms,
                                     .executor = loop_of(in),
                                     .done = on_probed};
    in->state = BP_INSTANCE_PROBING;
    queue->n_probing++;
    health_probe_start(h->prober, &a->probe);
}

static void note_delay(const struct bp_instance *in)
{
    struct bp_health *h = in->health;
    uint64_t now_ns = chassis_now_ns(loop_of(in));
    uint64_t waited_ms = (now_ns - in->due_ns) / CHASSIS_NS_PER_MS;
    if (waited_ms <= in->check.interval_ms) {
        return;
    }
    chassis_counter_add(h->late, 1);
    if (now_ns >= h->warn_ns) {
        h->warn_ns = now_ns + WARN_S * CHASSIS_NS_PER_S;
        chassis_log_warn(h->log, "probes are late: too many wait for processes that do not answer",
                         chassis_f_u64("waited_ms", waited_ms));
    }
}

static void start_due(struct bp_probe_queue *queue)
{
    while (queue->n_probing < PROBING_MAX && !chassis_list_empty(&queue->due)) {
        struct bp_instance *in = chassis_list_entry(queue->due.next, struct bp_instance, due);
        chassis_list_remove(&in->due);
        note_delay(in);
        start_probe(in, queue);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct bp_instance *in = chassis_container_of(timer, struct bp_instance, timer);
    if (in->state == BP_INSTANCE_CONFIRMING) {
        ask(in);
        return;
    }
    struct bp_probe_queue *queue = in->failing ? &in->health->failing : &in->health->passing;
    in->state = BP_INSTANCE_DUE;
    in->due_ns = chassis_now_ns(loop_of(in));
    chassis_list_append(&queue->due, &in->due);
    start_due(queue);
}

struct bp_instance *bp_instance_new(struct bp_health *health, struct chassis_view pid)
{
    struct bp_instance *in = chassis_base_zalloc(sizeof *in);
    in->health = health;
    in->timer.run = on_timer;
    memcpy(in->pid, pid.data, pid.len);
    return in;
}

void bp_instance_set_duty(struct bp_instance *in, enum bp_instance_duty duty)
{
    if (duty == in->duty) {
        return;
    }
    in->duty = duty;
    in->streak = (struct bp_streak){0};
    if (in->state == BP_INSTANCE_DUE) {
        chassis_list_remove(&in->due);
        in->state = BP_INSTANCE_RESTING;
    }
    if (in->state == BP_INSTANCE_RESTING) { /* the hash spreads the probes over the interval */
        rest(in, in->link.hash % in->check.interval_ms);
    }
}
