#include "consensus/recovery/recover.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#include "base/hex.h"
#include "base/prng.h"
#include "consensus/apply_run.h"
#include "consensus/members/configuration.h"
#include "consensus/core.h"
#include "consensus/members/join.h"
#include "consensus/records_options.h"
#include "consensus/recovery/staging.h"
#include "consensus/recovery/survivor.h"

/* All that are here, this node first. */
struct survivors {
    struct survivor self;
    unsigned n;
    struct proof all[CHASSIS_CONSENSUS_NODES_MAX];
    const struct proof *certain; /* that has applied most */
};

/* --- words --- */

static void print_cluster(const uint8_t id[16], struct chassis_buf *out)
{
    char digits[33];
    hex_encode(id, 16, digits);
    chassis_buf_append_str(out, digits);
}

static void print_applied(const struct proof *p, struct chassis_buf *out)
{
    char text[32];
    struct tm tm;
    time_t seconds = (time_t)p->time_s;
    if (p->revision != 0) {
        chassis_buf_printf(out, "revision %" PRIu64, p->revision);
    } else {
        chassis_buf_printf(out, "entry %" PRIu64, p->applied_index);
    }
    if (seconds != 0 && gmtime_r(&seconds, &tm) != NULL &&
        strftime(text, sizeof text, "%FT%TZ", &tm) != 0) {
        chassis_buf_printf(out, " (%s)", text);
    }
}

static const char *name_of(const struct chassis_consensus *n, uint64_t id)
{
    const struct member_row *row = member_table_find(&n->members.table, id);
    return row != NULL ? row->name : "?";
}

int chassis_consensus_log_end(struct chassis_consensus *n, struct chassis_buf *out,
                              struct chassis_error *err)
{
    struct survivor s;
    int rc = survivor_read(n, &s, err);
    if (rc != 0) {
        return rc;
    }
    chassis_buf_printf(out, "member %" PRIu64 " '%s' of cluster ", s.own.member, n->o.name);
    print_cluster(n->identity.cluster_id, out);
    chassis_buf_printf(out,
                       ": the log ends with entry %" PRIu64 " of term %" PRIu64 "\napplied up to ",
                       s.own.last_index, s.own.last_term);
    print_applied(&s.own, out);
    chassis_buf_append_str(out, "\nproof: ");
    proof_print(&s.own, n->identity.cluster_id, chassis_buf_view(&n->secret), out);
    chassis_buf_append_byte(out, '\n');
    return 0;
}

/* --- who is here --- */

static bool is_here(const struct survivors *s, uint64_t id)
{
    for (unsigned i = 0; i < s->n; i++) {
        if (s->all[i].member == id) {
            return true;
        }
    }
    return false;
}

static unsigned count_here(const struct survivors *s, const struct voters *voters)
{
    unsigned here = 0;
    for (unsigned i = 0; i < voters->n; i++) {
        here += is_here(s, voters->ids[i]);
    }
    return here;
}

static int add_proof(struct chassis_consensus *n, struct survivors *s, const char *text,
                     struct chassis_error *err)
{
    struct proof p;
    int rc = proof_parse(text, n->identity.cluster_id, chassis_buf_view(&n->secret), &p, err);
    if (rc != 0) {
        return rc;
    }
    if (proof_is_longer(&p, &s->self.own)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "node '%s' has a longer log (term %" PRIu64 ", entry %" PRIu64
                                 "): run --recover there",
                                 name_of(n, p.member), p.last_term, p.last_index);
    }
    /* Rarely the longer log ends with entries that a later leader has given up. */
    if (!survivor_has(n, &s->self, p.applied_index, p.applied_term)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "node '%s' has applied entry %" PRIu64
                                 ", which this log lacks: run "
                                 "--recover there, without the proof of this node",
                                 name_of(n, p.member), p.applied_index);
    }
    if (!is_here(s, p.member) && s->n < CHASSIS_CONSENSUS_NODES_MAX) {
        s->all[s->n] = p;
        s->certain = p.applied_index > s->certain->applied_index ? &s->all[s->n] : s->certain;
        s->n++;
    }
    return 0;
}

/* Whether every majority of the voters includes a survivor. */
static bool in_every_majority(const struct survivors *s, const struct voters *voters)
{
    return voters->n - count_here(s, voters) < voters->n / 2 + 1;
}

static int check_minority(const struct survivors *s, struct chassis_buf *out,
                          struct chassis_error *err)
{
    const struct voters *newest = &s->self.newest;
    unsigned here = count_here(s, newest);
    if (newest->n == 1 && newest->ids[0] == s->self.own.member) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this node is the only voter, so it needs no other: start it");
    }
    if (here > newest->n / 2) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%u of %u voters are here, which is a majority: start them, and "
                                 "remove the others with `dctl cluster remove`",
                                 here, newest->n);
    }
    chassis_buf_printf(out, "%u of %u voters %s here%s\n", here, newest->n,
                       here == 1 ? "is" : "are",
                       s->n > 1 ? ", and this node has the longest log" : "");
    return 0;
}

/* The longest log does not make a node complete: it may still have been fetching older records.
 * Running survivors give them to each other without a leader (members.c). */
static int check_complete(const struct survivors *s, uint64_t missing, struct chassis_error *err)
{
    if (missing == 0 || s->n == 1) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "this node lacks %" PRIu64
                             " records, which another survivor may have: "
                             "start all survivors, wait until this one has fetched them, stop them "
                             "and begin again with new proofs. If none has them, run --recover "
                             "here without proofs",
                             missing);
}

/* Until a configuration is known to be committed, the one before may have decided instead. */
static void print_losses(const struct survivors *s, uint64_t missing, struct chassis_buf *out)
{
    const struct voters *newest = &s->self.newest, *before = &s->self.before;
    bool settled = newest->index <= s->certain->applied_index || before->n == 0;
    if (missing != 0) {
        chassis_buf_printf(out, "%" PRIu64 " records are lost, which this node had not fetched\n",
                           missing);
    }
    if (in_every_majority(s, newest) && (settled || in_every_majority(s, before))) {
        chassis_buf_printf(out,
                           "no %sacknowledged write is lost, unless the voters were changed "
                           "while all these nodes were away\n",
                           missing != 0 ? "other " : "");
    } else if (s->certain->applied_index == 0) { /* as with a store in memory */
        chassis_buf_append_str(out, "acknowledged writes that this log lacks may be lost\n");
    } else {
        chassis_buf_append_str(out, "writes acknowledged after ");
        print_applied(s->certain, out);
        chassis_buf_append_str(out, " may be lost\n");
    }
}

/* --- the new cluster --- */

/* It leaves the state of the new cluster in `txn`. */
static int advance(struct chassis_consensus *n, const struct survivors *s, struct chassis_txn *txn,
                   const struct checkpoint_header *h, struct chassis_buf *notes,
                   struct chassis_error *err)
{
    const struct chassis_state_machine *m = n->o.machine;
    const struct chassis_consensus_records *records = n->o.records;
    int rc = survivor_apply_rest(n, &s->self, txn, err);
    if (rc != 0) {
        return rc;
    }
    uint64_t missing = records != NULL ? records->count_missing(records->data, txn) : 0;
    rc = check_complete(s, missing, err);
    if (rc != 0) {
        return rc;
    }
    print_losses(s, missing, notes);
    uint32_t version = atomic_load(&n->version.cluster);
    struct chassis_recovery recovery = {
        .version = version_service(version), .level = version_level(version), .notes = notes};
    rc = m->ops->recover != NULL ? m->ops->recover(m->data, txn, &recovery, err) : 0;
    if (rc != 0) {
        return rc;
    }
    rc = dedupe_store(n->applier.dedupe, txn, h->index);
    rc = rc != 0 ? rc : apply_write_meta(txn, n->own_table, h->index, h->term);
    return rc != 0 ? chassis_error_code(err, rc, "write to the store") : 0;
}

static int write_identity(struct chassis_consensus *n, const struct survivor *s, const char *folder,
                          const struct checkpoint_header *h, struct chassis_error *err)
{
    struct member_table table = {.revision = 1, .next_id = s->next_id, .n = 1};
    struct member_row *row = &table.rows[0];
    *row = (struct member_row){.id = n->identity.id, .wanted = MEMBER_VOTER, .started = true};
    snprintf(row->name, sizeof row->name, "%s", n->o.name);
    memcpy(row->address, n->self->address, sizeof row->address);
    memcpy(table.cluster_id, h->cluster_id, sizeof table.cluster_id);
    struct chassis_consensus_entry entry = {n->disk, folder, row->id, &table,
                                            .secret = chassis_buf_view(&n->secret)};
    int rc = chassis_consensus_enter(&entry, err);
    return rc != 0 ? rc : core_create_term(n->disk, folder, h->term, err);
}

/* The store's transaction is never committed: it holds entries that the old cluster has not. */
static int write_cluster(struct chassis_consensus *n, const struct survivors *all,
                         const char *folder, struct chassis_buf *out, struct chassis_error *err)
{
    const struct survivor *s = &all->self;
    const struct chassis_state_machine *m = n->o.machine;
    uint64_t term =
        n->raft.current_term > s->own.last_term ? n->raft.current_term : s->own.last_term;
    struct checkpoint_header h = {.index = s->own.last_index + 1, .term = term + 1};
    struct chassis_txn *txn;
    int rc = chassis_store_begin(n->store, true, &txn, err);
    if (rc != 0) {
        return rc;
    }
    chassis_base_random_bytes(h.cluster_id, sizeof h.cluster_id);
    h.configuration_index = h.index;
    configuration_encode_voter(n->identity.id, &h.configuration);
    rc = advance(n, all, txn, &h, out, err);
    rc = rc != 0 ? rc : checkpoint_write(n->disk, folder, &h, txn, m->table_versions, err);
    uint64_t revision = rc == 0 && m->ops->revision != NULL ? m->ops->revision(m->data, txn) : 0;
    chassis_txn_abort(txn);
    chassis_buf_append_str(out, "new cluster ");
    print_cluster(h.cluster_id, out);
    chassis_buf_printf(out, ": member %" PRIu64 " '%s' alone, at ", n->identity.id, n->o.name);
    print_applied(&(struct proof){.applied_index = h.index, .revision = revision}, out);
    chassis_buf_append_byte(out, '\n');
    rc = rc != 0 ? rc : write_identity(n, s, folder, &h, err);
    checkpoint_header_fini(&h);
    return rc;
}

int chassis_consensus_recover(struct chassis_consensus *n, const char *const *proofs,
                              unsigned n_proofs, struct chassis_buf *out, struct chassis_error *err)
{
    char folder[STAGING_PATH_SIZE];
    struct survivors s = {.n = 1, .certain = &s.all[0]};
    int rc = survivor_read(n, &s.self, err);
    s.all[0] = s.self.own;
    for (unsigned i = 0; rc == 0 && i < n_proofs; i++) {
        rc = add_proof(n, &s, proofs[i], err);
    }
    rc = rc != 0 ? rc : check_minority(&s, out, err);
    rc = rc != 0 ? rc : staging_begin(n->disk, n->directory, folder, err);
    rc = rc != 0 ? rc : write_cluster(n, &s, folder, out, err);
    rc = rc != 0 ? rc : staging_commit(n->disk, n->directory, err);
    if (rc != 0) {
        staging_abort(n->disk, n->directory);
        return rc;
    }
    n->met_peers = true; /* the file "identity" is not this run's any more */
    rc = staging_finish(n->disk, n->directory, err);
    return rc != 0 ? chassis_error_wrap(err, "the next start completes the recovery") : 0;
}
