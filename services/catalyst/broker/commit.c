/* Commits that the broker makes by itself, and that no caller waits for. */
#include <stdlib.h>

#include "catalyst/broker/internal.h"

struct own_commit {
    struct cat_commit commit;
    struct chassis_list link;
    struct cat_broker *broker;
    struct cat_sequel sequel;
};

static void on_durable(struct cat_commit *commit)
{
    struct own_commit *c = chassis_container_of(commit, struct own_commit, commit);
    struct cat_sequel sequel = c->sequel;
    bool follows = sequel.run != NULL && commit->status == 0;
    struct stream *s = follows ? cat_model_by_number(c->broker, sequel.stream) : NULL;
    c->broker->n_sequels -= sequel.run != NULL;
    chassis_list_remove(&c->link);
    free(c);
    if (s != NULL) {
        sequel.run(s, sequel.sequence);
    }
}

int cat_broker_commit(struct cat_broker *b, const struct cat_change *changes, size_t n,
                      struct cat_sequel sequel, struct chassis_error *err)
{
    struct own_commit *c = chassis_base_alloc(sizeof *c);
    *c = (struct own_commit){.commit.done = on_durable, .broker = b, .sequel = sequel};
    int rc = cat_catalog_commit(b->catalog, changes, n, &c->commit, err);
    if (rc != 0) {
        free(c);
        return rc;
    }
    chassis_list_append(&b->own_commits, &c->link);
    b->n_sequels += sequel.run != NULL;
    return 0;
}

int cat_broker_put(struct cat_broker *b, const struct cat_change *row, struct chassis_error *err)
{
    cat_catalog_set_urgent(b->catalog, true);
    int rc = cat_broker_commit(b, row, 1, (struct cat_sequel){0}, err);
    cat_catalog_set_urgent(b->catalog, false);
    return rc;
}

void cat_broker_commits_abandon(struct cat_broker *b)
{
    chassis_list_foreach_safe (link, &b->own_commits) {
        struct own_commit *c = chassis_list_entry(link, struct own_commit, link);
        chassis_buf_fini(&c->commit.payload);
        free(c);
    }
}
