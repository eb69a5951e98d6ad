/* Sends each site its records; draft/site/v1/messages.proto has the protocol.
 *
 * The centre keeps no copy for a site, only hashes.
 */
#include <chassis/message.h>

#include "base/hash.h"
#include "catalyst/sites/centre/internal.h"
#include "draft/site/v1/messages.chassis.h"

#define SITE(name) Draft__Site__V1__##name
#define VACANT                                                                                     \
    "the centre's Blueprint has no record of any site, so this one keeps its copies: restore "     \
    "that Blueprint, or set any record below site/ or site-class/"

enum {
    UNANSWERED_BYTES_MAX = 64 << 20, /* of all sites: a change of a class goes out in waves */
    PASS_NS_PER_SITE = 100000,       /* the pause before a pass over all sites */
};

static int resolve(const struct cat_record_tree *tree, const struct cat_site *site,
                   struct cat_record_set *ret_set, struct chassis_error *err)
{
    const char *kinds[CAT_RECORD_KINDS_MAX];
    for (size_t i = 0; i < site->class->n_kinds; i++) {
        kinds[i] = site->class->kinds[i];
    }
    return cat_record_tree_resolve(tree, site->identity.name, site->class->routes.class_name, kinds,
                                   site->class->n_kinds, ret_set, err);
}

static bool is_missing(const struct cat_site_copying *copying, uint64_t digest)
{
    for (size_t i = 0; i < copying->n_missing; i++) {
        if (copying->missing[i] == digest) {
            return true;
        }
    }
    return false;
}

static void encode(const struct cat_record_set *set, const struct cat_site_copying *asked,
                   struct chassis_buf *out)
{
    SITE(Records) message = DRAFT__SITE__V1__RECORDS__INIT;
    SITE(CopiedRecord) records[CAT_RECORDS_MAX], *list[CAT_RECORDS_MAX];
    uint64_t digests[CAT_RECORDS_MAX];
    message.digests = digests;
    message.records = list;
    for (size_t i = 0; i < set->n; i++) {
        const struct cat_record *r = set->records[i];
        digests[message.n_digests++] = r->digest;
        if (asked != NULL && is_missing(asked, r->digest)) {
            records[i] = (SITE(CopiedRecord))DRAFT__SITE__V1__COPIED_RECORD__INIT;
            records[i].kind = (char *)(uintptr_t)r->kind;
            records[i].key = (char *)(uintptr_t)r->key;
            records[i].value =
                (ProtobufCBinaryData){r->value.len, (uint8_t *)(uintptr_t)r->value.data};
            list[message.n_records++] = &records[i];
        }
    }
    chassis_encode(&message, out);
}

/* After a failure a later refresh of the site tries again. */
static void send_due(struct cat_centre *c, const struct cat_record_tree *tree,
                     struct cat_site *site)
{
    struct cat_site_copying *copying = &site->copying;
    struct cat_record_set set;
    bool fills = copying->offer == site->wanted;
    bool has_it = copying->hash == site->wanted && copying->offer == 0 && copying->refused == 0;
    if (!copying->heard || has_it || (fills ? copying->filled : copying->offered) == site->wanted) {
        return;
    }
    if (fills && c->copying_bytes >= UNANSWERED_BYTES_MAX) {
        c->copying_waits = true;
        return;
    }
    if (resolve(tree, site, &set, NULL) != 0) {
        return;
    }
    struct chassis_buf bytes = {0};
    encode(&set, fills ? copying : NULL, &bytes);
    if (cat_links_send(c->links, site->identity.name, CAT_LINK_RECORDS, chassis_buf_view(&bytes),
                       NULL) == 0) {
        copying->refused = 0;
        copying->offered = site->wanted;
        copying->filled = fills ? site->wanted : 0;
        copying->bytes += bytes.len;
        c->copying_bytes += bytes.len;
    }
    chassis_buf_fini(&bytes);
}

/* So that the site's own status shows it too. An offer ends the refusal, also one of the set that the
 * site has. */
static void refuse(struct cat_centre *c, struct cat_site *site)
{
    struct cat_site_copying *copying = &site->copying;
    SITE(Records) message = DRAFT__SITE__V1__RECORDS__INIT;
    site->facts.records = CAT_RECORDS_FAILING;
    message.refusal = site->facts.records_problem;
    if (!copying->heard || message.refusal == NULL) {
        return;
    }
    uint64_t hash = chassis_fnv1a(message.refusal, strlen(message.refusal)) | 1;
    if (hash == copying->refused) {
        return;
    }
    struct chassis_buf bytes = {0};
    chassis_encode(&message, &bytes);
    if (cat_links_send(c->links, site->identity.name, CAT_LINK_RECORDS, chassis_buf_view(&bytes),
                       NULL) == 0) {
        copying->refused = hash;
        copying->offered = copying->filled = 0;
    }
    chassis_buf_fini(&bytes);
}

/* A set that is too large leaves `wanted` 0, and the reason among the site's facts. */
static void update_wanted(const struct cat_record_tree *tree, struct cat_site *site)
{
    struct chassis_error err = {0};
    struct cat_record_set set;
    uint64_t version =
        cat_record_tree_version(tree, site->identity.name, site->class->routes.class_name);
    if (version == site->wanted_version) {
        return;
    }
    site->wanted_version = version;
    site->wanted = resolve(tree, site, &set, &err) == 0 ? cat_record_set_hash(&set) : 0;
    cat_site_set_text(&site->facts.records_problem, err.text);
}

void cat_site_copy_records(struct cat_centre *c, struct cat_site *site)
{
    struct cat_site_facts *f = &site->facts;
    const struct cat_record_tree *tree = c->feed != NULL ? cat_feed_tree(c->feed) : NULL;
    if (tree == NULL) {
        f->records = c->feed != NULL ? CAT_RECORDS_UNKNOWN : CAT_RECORDS_CURRENT;
        return;
    }
    if (cat_feed_is_vacant(c->feed) && site->copying.hash > cat_digests_hash(NULL, 0)) {
        cat_site_set_text(&f->records_problem, VACANT);
        refuse(c, site);
        return;
    }
    update_wanted(tree, site);
    if (site->wanted == 0) {
        refuse(c, site);
        return;
    }
    if (f->state.records_hash == site->wanted) {
        f->records = cat_feed_is_current(c->feed) ? CAT_RECORDS_CURRENT : CAT_RECORDS_UNKNOWN;
    } else {
        cat_site_set_text(&f->records_problem, site->copying.problem);
        f->records = f->records_problem != NULL ? CAT_RECORDS_FAILING : CAT_RECORDS_PENDING;
    }
    send_due(c, tree, site);
}

static void on_pass(struct chassis_timer *timer)
{
    struct cat_centre *c = chassis_container_of(timer, struct cat_centre, copy);
    c->copying_waits = false;
    for (size_t i = 0; i < c->n_sites; i++) {
        cat_site_copy_records(c, c->sites[i]);
    }
}

void cat_centre_copy_records(void *centre)
{
    struct cat_centre *c = centre;
    if (c->copy.due_ns == 0 && c->closed == NULL) {
        c->copy.run = on_pass;
        chassis_post_after(c->options.loop, &c->copy, (uint64_t)c->n_sites * PASS_NS_PER_SITE);
    }
}

void cat_site_copying_answered(struct cat_centre *c, struct cat_site *site)
{
    c->copying_bytes -= site->copying.bytes;
    if (c->copying_waits && site->copying.bytes != 0) {
        cat_centre_copy_records(c);
    }
    site->copying.bytes = 0;
}

void cat_site_copying_reset(struct cat_centre *c, struct cat_site *site)
{
    cat_site_copying_answered(c, site);
    free(site->copying.missing);
    free(site->copying.problem);
    site->copying = (struct cat_site_copying){0};
}
