#include "consensus/members/configuration.h"

#include <stdio.h>

#include "base/assert.h"

static struct raft_server *server_of(const struct chassis_consensus *n, uint64_t id)
{
    const struct raft_configuration *c = &n->raft.configuration;
    for (unsigned i = 0; i < c->n; i++) {
        if (c->servers[i].id == id) {
            return &c->servers[i];
        }
    }
    return NULL;
}

bool configuration_has(const struct chassis_consensus *n, uint64_t id)
{
    return server_of(n, id) != NULL;
}

/* The addresses must differ, and nothing dials them. So the number serves as the address. */
static void add(struct raft_configuration *c, uint64_t id, int role)
{
    char address[24];
    snprintf(address, sizeof address, "%llu", (unsigned long long)id);
    CHASSIS_ASSERT(raft_configuration_add(c, id, address, role) == 0);
}

void configuration_encode(const struct raft_configuration *configuration, struct chassis_buf *out)
{
    struct raft_buffer encoded;
    CHASSIS_ASSERT(raft_configuration_encode(configuration, &encoded) == 0);
    chassis_buf_append(out, encoded.base, encoded.len);
    raft_free(encoded.base);
}

/* libraft keeps the progress of members by their place, so the order must stay. */
static void copy_with(const struct chassis_consensus *n, uint64_t id, enum configuration_role role,
                      struct raft_configuration *ret)
{
    const struct raft_configuration *now = &n->raft.configuration;
    int given = role == CONFIGURATION_VOTER ? RAFT_VOTER : RAFT_STANDBY;
    raft_configuration_init(ret);
    for (unsigned i = 0; i < now->n; i++) {
        if (now->servers[i].id != id) {
            add(ret, now->servers[i].id, now->servers[i].role);
        } else if (role != CONFIGURATION_ABSENT) {
            add(ret, id, given);
        }
    }
    if (role != CONFIGURATION_ABSENT && !configuration_has(n, id)) {
        add(ret, id, given);
    }
}

void configuration_encode_with(const struct chassis_consensus *n, uint64_t id,
                               enum configuration_role role, struct chassis_buf *out)
{
    struct raft_configuration c;
    copy_with(n, id, role, &c);
    configuration_encode(&c, out);
    raft_configuration_close(&c);
}

void configuration_encode_voter(uint64_t id, struct chassis_buf *out)
{
    struct raft_configuration c;
    raft_configuration_init(&c);
    add(&c, id, RAFT_VOTER);
    configuration_encode(&c, out);
    raft_configuration_close(&c);
}

struct raft_event configuration_committed(const struct chassis_consensus *n)
{
    struct raft_event event = {.type = RAFT_CONFIGURATION,
                               .configuration.index = n->raft.configuration_uncommitted_index};
    copy_with(n, 0, CONFIGURATION_ABSENT, &event.configuration.conf);
    return event;
}

/* A candidate asks only those that vote in its own configuration, and Raft lets a node answer
 * whatever its own configuration says (dissertation, 4.1). libraft refuses as a learner. An only
 * voter that lost its leadership while it promoted a second one would never be elected again. */
struct configuration_step configuration_before_step(struct chassis_consensus *n,
                                                    const struct raft_event *event)
{
    struct configuration_step step = {.followed =
                                          n->role != RAFT_CANDIDATE && n->role != RAFT_LEADER};
    if (event->type == RAFT_RECEIVE && event->receive.message->type == RAFT_REQUEST_VOTE) {
        struct raft_server *self = server_of(n, n->identity.id);
        if (self != NULL && self->role == RAFT_STANDBY) {
            step.learner = self;
            self->role = RAFT_VOTER;
        }
    }
    return step;
}

/* An only voter makes itself leader in the term that it has. After a crash it could then write
 * another entry with the index and term of one that only a learner still has. So it takes a new term. */
void configuration_after_step(struct chassis_consensus *n, struct configuration_step step,
                              struct raft_update *update)
{
    if (step.learner != NULL) {
        step.learner->role = RAFT_STANDBY;
    }
    if (!step.followed || raft_state(&n->raft) != RAFT_LEADER || n->members.table.revision == 0) {
        return;
    }
    n->raft.current_term++;
    n->raft.voted_for = n->identity.id;
    update->flags |= RAFT_UPDATE_CURRENT_TERM;
    for (unsigned i = 0; i < update->messages.n; i++) {
        if (update->messages.batch[i].type == RAFT_APPEND_ENTRIES) {
            update->messages.batch[i].append_entries.term = n->raft.current_term;
        }
    }
}
