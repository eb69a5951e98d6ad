#include "consensus/members/change_rules.h"

#include <stdio.h>

#include "base/host_port.h"
#include "consensus/peers/peer.h"
#include "consensus/members/reconcile.h"

enum { TOKEN_TTL_S = 24 * 3600, PATIENCE_MS = 2000 };

static bool is_word(const char *text, const char *forbidden)
{
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++) {
        if (*c <= ' ' || *c == 0x7f || strchr(forbidden, *c) != NULL) {
            return false;
        }
    }
    return text[0] != '\0';
}

int duty_check(const struct chassis_change *change, struct chassis_error *err)
{
    struct host_port address;
    bool adds = change->kind == CHASSIS_CHANGE_ADD;
    if (adds && !is_word(change->name, "@,")) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a member needs a name without spaces, '@' or ','");
    }
    if ((adds || change->kind == CHASSIS_CHANGE_UPDATE) &&
        (!is_word(change->address, "@,/") || !host_port_parse(change->address, &address) ||
         strcmp(address.host, "0.0.0.0") == 0 || strcmp(address.host, "::") == 0)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "given member URLs are invalid: '%s' is no host:port to dial",
                                 change->address);
    }
    return 0;
}

/* The duty has set its error. */
static enum duty_progress refuse_later(struct chassis_consensus *n, struct duty *d)
{
    uint64_t patience_ms = n->o.election_ms + (uint64_t)PATIENCE_MS;
    if (node_now(n) - d->arrived_ns >= patience_ms * CHASSIS_NS_PER_MS) {
        return DUTY_DONE;
    }
    chassis_error_clear(&d->error);
    return DUTY_WAITS;
}

static enum duty_progress submit(struct chassis_consensus *n, struct member_table *table)
{
    reconcile_submit(n, table);
    return DUTY_SUBMITTED;
}

static int check_address_free(const struct member_table *table, uint64_t id, const char *address,
                              struct chassis_error *err)
{
    for (unsigned i = 0; i < table->n; i++) {
        if (table->rows[i].id != id && strcmp(table->rows[i].address, address) == 0) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "Peer URLs already exists: member '%s' is at %s",
                                     table->rows[i].name, address);
        }
    }
    return 0;
}

static bool is_loopback(const char *text)
{
    struct host_port address;
    return host_port_split(chassis_view_str(text), &address) &&
           (strcmp(address.host, "localhost") == 0 || strcmp(address.host, "::1") == 0 ||
            strncmp(address.host, "127.", 4) == 0);
}

/* A lone node is "localhost" unless it is told otherwise. */
static int check_reachable(const struct chassis_consensus *n, const char *address,
                           struct chassis_error *err)
{
    return !node_alone(n) || !is_loopback(n->self->address) || is_loopback(address)
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "a member at %s could not dial '%s' at %s: start that node with "
                                   "a raft.host that other machines reach",
                                   address, n->self->name, n->self->address);
}

static int check_new(struct chassis_consensus *n, const struct chassis_change *c,
                     struct chassis_error *err)
{
    const struct member_table *table = &n->members.table;
    const struct member_row *row = member_table_named(table, c->name);
    if (check_address_free(table, 0, c->address, err) != 0) {
        return err->code;
    }
    if (row != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "there is a member '%s' already, at %s: remove or update it",
                                 row->name, row->address);
    }
    if (n->o.transport == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "this node cannot dial others");
    }
    if (table->n == CHASSIS_CONSENSUS_NODES_MAX) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "too many learner members in cluster: it has %d members, and that "
                                 "is the limit",
                                 CHASSIS_CONSENSUS_NODES_MAX);
    }
    return check_reachable(n, c->address, err);
}

static enum duty_progress add(struct chassis_consensus *n, struct duty *d,
                              struct member_table *table)
{
    static const uint8_t no_token[MEMBER_HASH_LEN];
    struct chassis_change *c = &d->change;
    const struct member_row *old = member_table_named(table, c->name);
    bool same = old != NULL && old->wanted != MEMBER_REMOVED && old->expires_s != 0 &&
                strcmp(old->address, c->address) == 0;
    if (same && (memcmp(c->token_sha256, no_token, MEMBER_HASH_LEN) == 0 ||
                 memcmp(c->token_sha256, old->token_sha256, MEMBER_HASH_LEN) == 0)) {
        c->id = old->id;
        return DUTY_DONE;
    }
    struct member_row *row;
    if (same && !old->started) {
        row = member_table_edit(table, old->id);
    } else if (check_new(n, c, &d->error) != 0) {
        return DUTY_DONE;
    } else {
        row = &table->rows[table->n++];
        *row = (struct member_row){.id = table->next_id++};
        memcpy(row->name, c->name, sizeof row->name);
        memcpy(row->address, c->address, sizeof row->address);
    }
    row->wanted = c->learner ? MEMBER_LEARNER : MEMBER_VOTER;
    memcpy(row->token_sha256, c->token_sha256, MEMBER_HASH_LEN);
    row->expires_s = chassis_consensus_time_ns(n) / (int64_t)CHASSIS_NS_PER_S +
                     (c->ttl_s != 0 ? c->ttl_s : TOKEN_TTL_S);
    return submit(n, table);
}

static enum duty_progress remove_member(struct chassis_consensus *n, struct duty *d,
                                        struct member_table *table, struct member_row *row)
{
    if (row->wanted == MEMBER_REMOVED) {
        return DUTY_WAITS;
    }
    if (reconcile_check_removal(n, row->id, d->arrived_index, &d->error) != 0) {
        return node_only_voter(n) ? DUTY_DONE : refuse_later(n, d);
    }
    row->wanted = MEMBER_REMOVED;
    return submit(n, table);
}

/* Confirms a move after a barrier, which takes the commit index to a majority. If only this leader
 * knew that the move is committed, the others would dial the old address after its death. */
static enum duty_progress confirm_move(struct chassis_consensus *n, struct duty *d)
{
    if (d->barrier_submitted) {
        return DUTY_DONE;
    }
    d->barrier_submitted = reconcile_submit_barrier(n);
    return DUTY_SUBMITTED;
}

static enum duty_progress update(struct chassis_consensus *n, struct duty *d,
                                 struct member_table *table, struct member_row *row)
{
    if (strcmp(row->address, d->change.address) == 0) {
        return confirm_move(n, d);
    }
    if (check_address_free(table, row->id, d->change.address, &d->error) != 0) {
        return DUTY_DONE;
    }
    if (node_alone(n) && n->members.configured.name[0] != '\0') {
        chassis_error_set(&d->error, CHASSIS_FAILED_PRECONDITION,
                          "'%s' is the only member: start it with another raft.host or port",
                          row->name);
        return DUTY_DONE;
    }
    /* Until it runs at the new address it does not count, and nothing could be taken back. */
    if (node_votes(n, row->id) && reconcile_check_move(n, row->id, &d->error) != 0) {
        return refuse_later(n, d);
    }
    if (row->id == n->identity.id) { /* the others would dial it in vain */
        reconcile_hand_over(n, "this node gets another address");
        return DUTY_WAITS;
    }
    memcpy(row->address, d->change.address, sizeof row->address);
    d->barrier_submitted = false; /* another request may have moved the member meanwhile */
    return submit(n, table);
}

static enum duty_progress promote(struct chassis_consensus *n, struct duty *d,
                                  struct member_table *table, struct member_row *row)
{
    struct peer *p = peer_find(n, row->id);
    raft_index match = 0;
    if (node_votes(n, row->id)) { /* done when it knows that, too */
        (void)raft_match_index(&n->raft, row->id, &match);
        return row->id == n->identity.id || match >= n->raft.configuration_committed_index
                   ? DUTY_DONE
                   : DUTY_WAITS;
    }
    if (!reconcile_in_step(n, p)) {
        chassis_error_set(&d->error, CHASSIS_FAILED_PRECONDITION,
                          "can only promote a learner member which is in sync with leader: '%s' %s",
                          row->name,
                          !reconcile_answers(n, row->id) ? "does not answer"
                          : p->member->missing != 0      ? "is not complete"
                                                         : "is behind");
        return refuse_later(n, d);
    }
    if (reconcile_check_majority(n, row->id, 0, &d->error) != 0) {
        return refuse_later(n, d);
    }
    row->wanted = MEMBER_VOTER;
    return submit(n, table);
}

enum duty_progress duty_advance(struct chassis_consensus *n, struct duty *d)
{
    struct member_table table = n->members.table;
    if (d->change.kind == CHASSIS_CHANGE_ADD) {
        return add(n, d, &table);
    }
    const struct member_row *found = member_table_find(&table, d->change.id);
    if (d->change.kind == CHASSIS_CHANGE_REMOVE) {
        return found == NULL ? DUTY_DONE
                             : remove_member(n, d, &table, member_table_edit(&table, found->id));
    }
    if (found == NULL || found->wanted == MEMBER_REMOVED) {
        chassis_error_set(&d->error, CHASSIS_NOT_FOUND, "member not found: '%s' was removed",
                          d->change.name);
        return DUTY_DONE;
    }
    struct member_row *row = member_table_edit(&table, found->id);
    return d->change.kind == CHASSIS_CHANGE_UPDATE ? update(n, d, &table, row)
                                                   : promote(n, d, &table, row);
}
