#include "controller.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "instance.h"

enum { FOLLOW_MS = 1000 };

CONFIG_TABLE(bp_health_config, bp_health_options, BP_HEALTH_KEYS);

static int admit(void *data, struct bp_sd_details *details, const struct bp_sd_sender *sender,
                 const char **ret_warning, struct chassis_error *err)
{
    const struct bp_health *h = data;
    struct bp_check check;
    int rc = bp_check_of(details, &check, err);
    if (rc <= 0) {
        return rc;
    }
    struct chassis_consensus_status status;
    chassis_consensus_status(h->sd->options.consensus, &status);
    struct bp_check_origin origin = {sender->ip, sender->local, status.id, h->networks,
                                     h->n_networks};
    const char *why = "not all nodes of Blueprint run a release that has checks";
    if (status.version >= BP_SD_VERSION_FINDINGS) {
        details->probed_by = bp_check_admit(&check, &origin, &why);
    }
    *ret_warning = details->probed_by == 0 ? why : NULL;
    return 0;
}

static uint32_t hash_of(struct chassis_view pid)
{
    return (uint32_t)chassis_fnv1a(pid.data, pid.len);
}

static struct bp_instance *find(const struct bp_health *h, struct chassis_view pid)
{
    struct bp_instance *in = chassis_table_chain(&h->instances, hash_of(pid));
    while (in != NULL && !chassis_view_eq(chassis_view_str(in->pid), pid)) {
        in = in->link.next;
    }
    return in;
}

int bp_health_answer(struct bp_health *h, struct chassis_view encoded,
                     struct chassis_buf *ret_answer)
{
    struct bp_question question;
    int rc = h->sd == NULL || h->stopping
                 ? CHASSIS_UNAVAILABLE
                 : record_decode(&bp_question_layout, encoded, NULL, &question, NULL);
    if (rc == 0) {
        struct bp_instance *in = find(h, question.pid);
        chassis_buf_append_byte(ret_answer, in != NULL
                                                ? (uint8_t)bp_instance_opinion(in, question.number)
                                                : BP_OPINION_NONE);
    }
    return rc;
}

/* ---- following the register ---- */

struct reading {
    struct bp_health *health;
    uint64_t self;
    int64_t share;
};

static int take(const struct bp_sd_process *process, void *data)
{
    struct reading *r = data;
    struct bp_health *h = r->health;
    struct chassis_error ignored = {0}; /* the check was valid when it was reported */
    struct bp_check check;
    if (process->left_ns != 0 || bp_check_of(&process->details, &check, &ignored) != 1) {
        return 0;
    }
    struct bp_instance *in = find(h, process->pid);
    if (in == NULL) {
        in = bp_instance_new(h, process->pid);
        chassis_table_add(&h->instances, &in->link, hash_of(process->pid));
    }
    in->incarnation = process->incarnation;
    in->round = h->round;
    in->check = check;
    in->failing = process->findings.probed != BP_SD_PASSING;
    uint64_t by = process->details.probed_by;
    bool mine = bp_prober_of(&h->probers, process->pid, by) == r->self;
    r->share += mine;
    bp_instance_set_duty(in, !mine                  ? BP_DUTY_NONE
                             : by == BP_SD_ANY_NODE ? BP_DUTY_SHARED
                                                    : BP_DUTY_ALONE);
    return 0;
}

static int read_checked(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct reading *r = data;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = bp_lookup_each(&r->health->sd->lookup, txn,
                            &(struct bp_sd_filter){BP_SD_FILTER_PROBED, chassis_view_str("")},
                            chassis_view_str(""), &arena, take, r, err);
    chassis_arena_fini(&arena);
    return rc;
}

static void drop_the_rest(struct bp_health *h)
{
    for (struct bp_instance *in = chassis_table_next(&h->instances, NULL), *next; in != NULL;
         in = next) {
        next = chassis_table_next(&h->instances, in);
        if (in->round != h->round) {
            bp_instance_set_duty(in, BP_DUTY_GONE);
        }
    }
}

/* Reads the checked processes again if the register or the cluster has changed. */
static void follow(struct chassis_timer *timer)
{
    struct bp_health *h = chassis_container_of(timer, struct bp_health, timer);
    struct chassis_consensus_status status;
    struct replica_position tail;
    struct chassis_error err = {0};
    chassis_post_after(h->sd->options.loop, timer, FOLLOW_MS * CHASSIS_NS_PER_MS);
    chassis_consensus_status(h->sd->options.consensus, &status);
    struct bp_probers probers = bp_probers_of(&status);
    if (!bp_lookup_position(&h->sd->lookup, &tail) ||
        (tail.revision == h->read.revision && tail.sub == h->read.sub &&
         probers.n == h->probers.n &&
         memcmp(probers.ids, h->probers.ids, sizeof probers.ids) == 0)) {
        return;
    }
    struct reading r = {.health = h, .self = status.id};
    h->probers = probers;
    h->round++;
    if (replica_store_read(h->sd->options.consensus, read_checked, &r, &err) != 0) {
        chassis_log_error(h->log, "cannot read the processes to probe", chassis_f_err(&err));
        h->read = (struct replica_position){0, 0};
        return;
    }
    h->read = tail;
    drop_the_rest(h);
    chassis_gauge_set(h->share, r.share);
}

/* ---- lifecycle ---- */

static struct chassis_counter *probes_counter(const char *result)
{
    return chassis_counter("blueprint_health_probes_total", "Probes of processes by this node.",
                           &(struct chassis_label){"result", result}, 1);
}

int bp_health_configure(struct bp_health *h, const struct bp_health_options *options,
                        struct chassis_error *err)
{
    h->networks = chassis_base_zalloc((options->networks.n + 1) * sizeof *h->networks);
    for (; h->n_networks < options->networks.n; h->n_networks++) {
        const char *text = options->networks.items[h->n_networks];
        if (!ip_network_parse(text, &h->networks[h->n_networks])) {
            return chassis_error_set(
                err, CHASSIS_CONFIG,
                "blueprint.health.networks: '%s' is no IP address or network (10.0.0.0/8)", text);
        }
    }
    return 0;
}

void bp_health_start(struct bp_health *h, const struct bp_health_options *options, struct bp_sd *sd)
{
    h->sd = sd;
    h->tls = options->tls;
    h->log = chassis_log_module("blueprint.health");
    h->last_question = (uint64_t)chassis_wall_ns(sd->options.clock); /* unlike any earlier one */
    h->share =
        chassis_gauge("blueprint_health_instances", "Processes that this node probes.", NULL, 0);
    h->successes = probes_counter("success");
    h->failures = probes_counter("failure");
    h->errors = probes_counter("error");
    h->unconfirmed =
        chassis_counter("blueprint_health_unconfirmed_total",
                        "Failures of probes that a second node did not share.", NULL, 0);
    h->late =
        chassis_counter("blueprint_health_probes_late_total",
                        "Probes that waited for others for longer than their interval.", NULL, 0);
    chassis_list_init(&h->passing.due);
    chassis_list_init(&h->failing.due);
    h->timer.run = follow;
    chassis_post_after(sd->options.loop, &h->timer, FOLLOW_MS * CHASSIS_NS_PER_MS);
    sd->admit = admit;
    sd->admit_data = h;
}

void bp_health_stop(struct bp_health *h)
{
    h->stopping = true;
    if (h->sd == NULL) {
        return;
    }
    chassis_cancel(h->sd->options.loop, &h->timer);
    for (struct bp_instance *in = NULL; (in = chassis_table_next(&h->instances, in)) != NULL;) {
        chassis_cancel(h->sd->options.loop, &in->timer);
    }
    health_prober_close(h->prober);
    h->prober = NULL;
}

void bp_health_fini(struct bp_health *h)
{
    chassis_table_fini(&h->instances, bp_instance_free);
    free(h->networks);
}
