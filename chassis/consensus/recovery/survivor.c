#include "consensus/recovery/survivor.h"

#include "base/array.h"
#include "consensus/apply_run.h"

enum { READ_BYTES = 1 << 20 };

struct scan {
    struct chassis_consensus *n;
    uint64_t next;
    int (*each)(struct scan *scan, const struct chassis_journal_record *record);
    int status;
    struct survivor *survivor;
    struct chassis_txn *txn;
    struct chassis_error *err;
};

static int on_record(const struct chassis_journal_record *record, void *data)
{
    struct scan *s = data;
    s->status = s->each(s, record);
    s->next = record->index + 1;
    return s->status != 0;
}

static int scan_to(struct scan *s, uint64_t last)
{
    while (s->status == 0 && s->next <= last) {
        uint64_t before = s->next;
        int rc = chassis_journal_read(s->n->journal, s->n->log_stream, s->next, READ_BYTES,
                                      on_record, s, s->err);
        if (s->status == 0 && s->next == before) {
            return rc < 0 ? rc
                          : chassis_error_set(s->err, CHASSIS_CORRUPT, "the log lacks entry %llu",
                                              (unsigned long long)before);
        }
    }
    return s->status;
}

/* --- reading --- */

static int see_configuration(struct survivor *s, uint64_t index, struct chassis_view encoded,
                             struct chassis_error *err)
{
    struct raft_buffer bytes = {(void *)(uintptr_t)encoded.data, encoded.len};
    struct raft_configuration conf;
    if (raft_configuration_decode(&bytes, &conf) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "the configuration of entry %llu is malformed",
                                 (unsigned long long)index);
    }
    s->before = s->newest;
    s->newest = (struct voters){.index = index};
    for (unsigned i = 0; i < conf.n && i < ARRAY_LEN(s->newest.ids); i++) {
        if (conf.servers[i].role == RAFT_VOTER) {
            s->newest.ids[s->newest.n++] = conf.servers[i].id;
        }
        s->next_id = conf.servers[i].id >= s->next_id ? conf.servers[i].id + 1 : s->next_id;
    }
    raft_configuration_close(&conf);
    return 0;
}

static int see_entry(struct scan *scan, const struct chassis_journal_record *record)
{
    struct survivor *s = scan->survivor;
    struct member_table table;
    struct envelope e;
    if (record->type == RAFT_CHANGE && record->index > scan->n->checkpoint_index) {
        return see_configuration(s, record->index, record->payload, scan->err);
    }
    if (record->type != RAFT_COMMAND || envelope_decode(record->payload, &e) != 0) {
        return 0;
    }
    if (record->index <= s->own.applied_index && e.time_ns > 0) {
        s->own.time_s = (uint64_t)e.time_ns / CHASSIS_NS_PER_S;
    }
    if (e.kind == ENVELOPE_MEMBERS && member_table_decode(e.command, &table) &&
        table.next_id > s->next_id) {
        s->next_id = table.next_id;
    }
    return 0;
}

static int read_revision(struct chassis_consensus *n, uint64_t *ret_revision,
                         struct chassis_error *err)
{
    const struct chassis_state_machine *m = n->o.machine;
    struct chassis_txn *txn;
    int rc = m->ops->revision != NULL ? chassis_store_begin(n->store, false, &txn, err) : 0;
    if (rc == 0 && m->ops->revision != NULL) {
        *ret_revision = m->ops->revision(m->data, txn);
        chassis_txn_abort(txn);
    }
    return rc;
}

int survivor_read(struct chassis_consensus *n, struct survivor *s, struct chassis_error *err)
{
    struct chassis_journal_stream log = chassis_journal_stream(n->journal, n->log_stream);
    uint64_t c = n->checkpoint_index, applied = n->applier.applied;
    /* As at a start: an installed checkpoint voids a log that does not lead to it. */
    bool void_log = log.last_index <= c ||
                    (log.first_index <= c &&
                     chassis_journal_term(n->journal, n->log_stream, c) != n->checkpoint_term);
    *s = (struct survivor){.own = {n->identity.id, void_log ? n->checkpoint_term : log.last_term,
                                   void_log ? c : log.last_index, n->applier.term,
                                   .applied_index = applied},
                           .next_id = n->members.table.next_id};
    if (s->own.last_index == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "node '%s' has no log: it is no survivor", n->o.name);
    }
    if (applied > s->own.last_index || (!void_log && log.first_index > c + 1)) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "log, checkpoint and store in '%s' do not fit together: start the "
                                 "node to see why, or use another survivor",
                                 n->directory);
    }
    int rc = c != 0 ? see_configuration(s, n->checkpoint_conf_index,
                                        chassis_buf_view(&n->checkpoint_conf), err)
                    : 0;
    struct scan scan = {n, log.first_index, see_entry, .survivor = s, .err = err};
    rc = rc != 0 || (void_log && log.last_index != c) ? rc : scan_to(&scan, log.last_index);
    return rc != 0 ? rc : read_revision(n, &s->own.revision, err);
}

bool survivor_has(struct chassis_consensus *n, const struct survivor *s, uint64_t index,
                  uint64_t term)
{
    return index <= s->own.applied_index ||
           (index <= s->own.last_index &&
            chassis_journal_term(n->journal, n->log_stream, index) == term);
}

/* --- applying --- */

/* What concerns the old members is left out. */
static int apply_entry(struct scan *scan, const struct chassis_journal_record *record)
{
    struct apply_entry e = {.entry = {.index = record->index, .term = record->term},
                            .type = record->type};
    if (record->type != RAFT_COMMAND) {
        return 0;
    }
    int rc = envelope_decode(record->payload, &e.envelope);
    if (rc != 0) {
        return chassis_error_code(scan->err, rc, "decode the entry at log index %llu",
                                  (unsigned long long)record->index);
    }
    rc = node_check_version(scan->n, envelope_version(&e.envelope), scan->err);
    if (rc == 0 && e.envelope.kind != ENVELOPE_MEMBERS) {
        e.entry.time_ns = e.envelope.time_ns;
        e.entry.command = e.envelope.command;
        apply_entry_run(scan->n, scan->txn, &e);
    }
    return rc;
}

int survivor_apply_rest(struct chassis_consensus *n, const struct survivor *s,
                        struct chassis_txn *txn, struct chassis_error *err)
{
    struct scan scan = {n, s->own.applied_index + 1, apply_entry, .txn = txn, .err = err};
    return scan_to(&scan, s->own.last_index);
}
