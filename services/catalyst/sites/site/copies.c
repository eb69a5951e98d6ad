/* The set of records that this site should have; draft/site/v1/messages.proto has the protocol.
 *
 *     row: version 1 · a draft.site.v1.Records with all records
 */
#include "base/bytes.h"
#include "base/utf8.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/site/internal.h"

enum { ROW_VERSION = 1, ARENA_MAX = 2 << 20 };

static struct chassis_view row_key(void)
{
    return chassis_view_str("centre");
}

void cat_copies_tell(struct cat_own_site *s)
{
    struct cat_copies *c = &s->copies;
    SITE(RecordsState) state = SITE_INIT(RECORDS_STATE);
    SITE(Notice) notice = SITE_INIT(NOTICE);
    state.hash = c->hash;
    state.applied = c->applied;
    state.problem = c->problem;
    state.offer = c->offer;
    state.missing = c->missing;
    state.n_missing = c->n_missing;
    state.undone = c->undone;
    state.undone_key = c->undone_key;
    if (c->undone != 0) {
        state.undone_age_ms = (chassis_now_ns(s->loop) - c->undone_ns) / CHASSIS_NS_PER_MS;
    }
    notice.records = &state;
    c->untold = !s->connected || cat_own_site_send(s, CAT_LINK_REPORT, &notice) != 0;
}

/* ---- from a message to a set ---- */

/* Takes each record from the message, or else from the present set. What neither has is missing. */
static int assemble(struct cat_copies *c, const SITE(Records) * message, struct cat_record_set *set,
                    struct chassis_error *err)
{
    struct cat_record_set sent = {0};
    size_t bytes = 0;
    bool twice = false;
    c->n_missing = 0;
    if (message->n_digests > CAT_RECORDS_MAX || message->n_records > CAT_RECORDS_MAX) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "there are too many records");
    }
    for (; sent.n < message->n_records; sent.n++) {
        const SITE(CopiedRecord) *r = message->records[sent.n];
        sent.records[sent.n] =
            cat_record_new(r->kind, r->key, chassis_view(r->value.data, r->value.len));
    }
    for (size_t i = 0; i < message->n_digests; i++) {
        const struct cat_record *r = cat_record_set_by_digest(&sent, message->digests[i]);
        r = r != NULL ? r : cat_record_set_by_digest(&c->set, message->digests[i]);
        if (r == NULL) {
            c->missing[c->n_missing++] = message->digests[i];
            continue;
        }
        twice |= cat_record_set_find(set, r->kind, r->key) != NULL;
        bytes += r->bytes;
        set->records[set->n++] = cat_record_new(r->kind, r->key, r->value);
    }
    cat_record_set_clear(&sent);
    if (twice || bytes > CAT_RECORDS_BYTES_MAX) {
        c->n_missing = 0;
        return chassis_error_set(err, CHASSIS_MALFORMED,
                                 "the records are too large, or one is there twice");
    }
    return 0;
}

/* Makes the message's set the present one, or notes what is missing of it. */
static int adopt(struct cat_copies *c, struct chassis_view bytes, struct chassis_error *err)
{
    struct cat_record_set set = {0};
    struct chassis_arena arena;
    SITE(Records) *message = NULL;
    chassis_arena_init(&arena, NULL, 0, ARENA_MAX);
    int rc = draft__site__v1__records__decode(bytes, &arena, &message, err);
    snprintf(c->refusal, sizeof c->refusal, "%s", rc == 0 ? message->refusal : "");
    chassis_utf8_show(c->refusal, sizeof c->refusal);
    if (c->refusal[0] != '\0') {
        chassis_arena_fini(&arena);
        return 0;
    }
    if (rc == 0) {
        rc = assemble(c, message, &set, err);
        c->offer = c->n_missing != 0 ? cat_digests_hash(message->digests, message->n_digests) : 0;
    }
    if (rc == 0 && c->n_missing == 0 && cat_record_set_hash(&set) != c->hash) {
        cat_record_set_clear(&c->set);
        c->set = set;
        c->hash = cat_record_set_hash(&set);
        set.n = 0;
    }
    cat_record_set_clear(&set);
    chassis_arena_fini(&arena);
    return rc;
}

void cat_copies_take(struct cat_own_site *s, struct chassis_view records)
{
    struct cat_copies *c = &s->copies;
    struct chassis_error err = {0};
    uint64_t before = c->hash;
    if (adopt(c, records, &err) != 0) {
        chassis_log_warn(s->log, "records of the centre are refused", chassis_f_err(&err));
    }
    if (c->refusal[0] != '\0') {
        chassis_log_warn(s->log, "the centre sends no records", chassis_f_str("why", c->refusal));
    }
    if (c->hash == before) {
        cat_copies_tell(s);
        return;
    }
    c->applied = false;
    c->checked = 0;
    c->untold = true; /* the first attempt tells, however it ends */
    cat_copies_start(s);
}

/* ---- the row ---- */

int cat_copies_load(struct cat_own_site *s, struct chassis_error *err)
{
    struct cat_copies *c = &s->copies;
    struct chassis_view row;
    uint8_t version = 0;
    if (cat_catalog_get(cat_broker_catalog(s->options.broker), CAT_ROW_SITE_RECORDS, row_key(),
                        &row) != 0) {
        return 0;
    }
    struct chassis_reader reader = chassis_reader(row);
    int rc =
        cat_row_version(&reader, "the row of the centre's records", ROW_VERSION, &version, err);
    if (rc != 0) {
        return rc;
    }
    if (version == 0 || adopt(c, chassis_view(row.data + 1, row.len - 1), NULL) != 0 ||
        c->n_missing != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "the row of the centre's records is malformed");
    }
    c->stored = c->hash;
    return 0;
}

static void on_stored(struct cat_commit *commit)
{
    struct cat_own_site *s = chassis_container_of(commit, struct cat_own_site, copies.commit);
    s->copies.stored = commit->status == 0 ? s->copies.storing : 0;
    s->copies.storing = 0;
    if (s->closed == NULL) {
        cat_copies_start(s);
    }
    cat_own_site_release(s);
}

/* A full disk must not keep out the configuration that would cure it. */
int cat_copies_store(struct cat_own_site *s, struct chassis_error *err)
{
    struct cat_copies *c = &s->copies;
    struct cat_catalog *catalog = cat_broker_catalog(s->options.broker);
    SITE(Records) message = SITE_INIT(RECORDS);
    SITE(CopiedRecord) records[CAT_RECORDS_MAX], *list[CAT_RECORDS_MAX];
    uint64_t digests[CAT_RECORDS_MAX];
    struct chassis_buf row = {0};
    for (size_t i = 0; i < c->set.n; i++) {
        const struct cat_record *r = c->set.records[i];
        records[i] = (SITE(CopiedRecord))SITE_INIT(COPIED_RECORD);
        records[i].kind = UNCONST(r->kind);
        records[i].key = UNCONST(r->key);
        records[i].value = (ProtobufCBinaryData){r->value.len, (uint8_t *)(uintptr_t)r->value.data};
        list[i] = &records[i];
        digests[i] = r->digest;
    }
    message.digests = digests;
    message.records = list;
    message.n_digests = message.n_records = c->set.n;
    chassis_buf_append_byte(&row, ROW_VERSION);
    chassis_encode(&message, &row);

    const struct cat_change change = {CAT_ROW_SITE_RECORDS, row_key(), chassis_buf_view(&row)};
    c->commit = (struct cat_commit){.done = on_stored};
    cat_catalog_set_urgent(catalog, true);
    int rc = cat_catalog_commit(catalog, &change, 1, &c->commit, err);
    cat_catalog_set_urgent(catalog, false);
    chassis_buf_fini(&row);
    if (rc == 0) {
        c->storing = c->hash;
        s->holds++;
    }
    return rc;
}
