#include "consensus/identity.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "auth/auth.h"
#include "auth/keyring.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/host_port.h"
#include "base/prng.h"
#include "config/redact.h"

static const char identity_magic[] = "DRFTNODE";
enum { IDENTITY_FORMAT = 4, IDENTITY_FORMAT_ENTERED = 5 };

int identity_member(const char *text, struct chassis_consensus_member *ret_member,
                    struct chassis_error *err)
{
    memset(ret_member, 0, sizeof *ret_member);
    const char *at = strchr(text, '@');
    struct host_port address;
    size_t name_len = at != NULL ? (size_t)(at - text) : 0;
    if (name_len >= sizeof ret_member->name ||
        (at != NULL && strlen(at + 1) >= sizeof ret_member->address)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "member '%s' is too long (name: 63 bytes, address: %d)",
                                 config_quote_value(text).text, CHASSIS_CONSENSUS_ADDRESS_MAX - 1);
    }
    if (name_len == 0 || !host_port_split(chassis_view_str(at + 1), &address) ||
        !address.has_port || address.host[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "member '%s' is not of the form name@host:port",
                                 config_quote_value(text).text);
    }
    memcpy(ret_member->name, text, name_len);
    snprintf(ret_member->address, sizeof ret_member->address, "%s", at + 1);
    return 0;
}

static int member_cmp(const void *a, const void *b)
{
    return strcmp(((const struct chassis_consensus_member *)a)->name,
                  ((const struct chassis_consensus_member *)b)->name);
}

int identity_members(const char *const *texts, unsigned n, struct identity *ret_identity,
                     struct chassis_error *err)
{
    if (n == 0 || n > CHASSIS_CONSENSUS_NODES_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "a cluster has 1 to %d members, not %u",
                                 CHASSIS_CONSENSUS_NODES_MAX, n);
    }
    ret_identity->n_members = n;
    for (unsigned i = 0; i < n; i++) {
        int rc = identity_member(texts[i], &ret_identity->members[i], err);
        if (rc != 0) {
            return rc;
        }
    }
    qsort(ret_identity->members, n, sizeof ret_identity->members[0], member_cmp);
    for (unsigned i = 0; i < n; i++) {
        ret_identity->members[i].id = i + 1;
        for (unsigned j = 0; j < i; j++) {
            if (strcmp(ret_identity->members[i].name, ret_identity->members[j].name) == 0 ||
                strcmp(ret_identity->members[i].address, ret_identity->members[j].address) == 0) {
                return chassis_error_set(
                    err, CHASSIS_CONFIG, "members '%s@%s' and '%s@%s' share a name or an address",
                    ret_identity->members[j].name, ret_identity->members[j].address,
                    ret_identity->members[i].name, ret_identity->members[i].address);
            }
        }
    }
    return 0;
}

static void members_text(const struct identity *id, struct chassis_buf *out)
{
    for (unsigned i = 0; i < id->n_members; i++) {
        chassis_buf_printf(out, "%s%s@%s", i != 0 ? "," : "", id->members[i].name,
                           id->members[i].address);
    }
}

static void identity_encode(const struct identity *id, struct chassis_buf *out)
{
    chassis_buf_append(out, id->cluster_id, sizeof id->cluster_id);
    chassis_buf_append_le64(out, id->id);
    chassis_buf_append_le64(out, id->boot);
    chassis_buf_append_le32(out, id->n_members);
    for (unsigned i = 0; i < id->n_members; i++) {
        chassis_buf_append_le64(out, id->members[i].id);
        chassis_buf_append_block(out, chassis_view_str(id->members[i].name));
        chassis_buf_append_block(out, chassis_view_str(id->members[i].address));
    }
    chassis_buf_append(out, id->origin, sizeof id->origin); /* from format 2 on */
    chassis_buf_append_byte(out, id->joined);               /* from format 3 on */
    chassis_buf_append_le32(out, id->n_starts);             /* from format 4 on */
    for (unsigned i = 0; i < id->n_starts; i++) {
        chassis_buf_append_le64(out, id->starts[i]);
    }
    if (id->entered) { /* format 5 */
        chassis_buf_append(out, id->secret_check, sizeof id->secret_check);
    }
}

static int identity_decode(struct chassis_view payload, struct identity *id)
{
    struct chassis_reader r = chassis_reader(payload);
    struct chassis_view cluster = chassis_read_bytes(&r, sizeof id->cluster_id);
    if (!r.bad) {
        memcpy(id->cluster_id, cluster.data, sizeof id->cluster_id);
    }
    id->id = chassis_read_le64(&r);
    id->boot = chassis_read_le64(&r);
    id->n_members = chassis_read_le32(&r);
    if (r.bad || id->n_members == 0 || id->n_members > CHASSIS_CONSENSUS_NODES_MAX) {
        return CHASSIS_CORRUPT;
    }
    for (unsigned i = 0; i < id->n_members; i++) {
        id->members[i].id = chassis_read_le64(&r);
        small_read_text(&r, id->members[i].name, sizeof id->members[i].name);
        small_read_text(&r, id->members[i].address, sizeof id->members[i].address);
    }
    if (!r.bad && chassis_reader_left(&r) >= sizeof id->origin) {
        memcpy(id->origin, chassis_read_bytes(&r, sizeof id->origin).data, sizeof id->origin);
        id->joined = chassis_reader_left(&r) != 0 && chassis_read_byte(&r) != 0;
        id->n_starts = chassis_reader_left(&r) != 0 ? chassis_read_le32(&r) : 0;
        for (unsigned i = 0; i < id->n_starts && i < IDENTITY_STARTS_MAX; i++) {
            id->starts[i] = chassis_read_le64(&r);
        }
        id->entered = chassis_reader_left(&r) != 0;
    }
    if (id->entered) {
        small_read_array(&r, id->secret_check, sizeof id->secret_check);
    }
    return r.bad || chassis_reader_left(&r) != 0 || id->n_starts > IDENTITY_STARTS_MAX
               ? CHASSIS_CORRUPT
               : 0;
}

/* All nodes have the same list and secret, so they derive the same cluster id independently. A
 * cluster restored from a backup has its own origin. So its id differs from the old cluster's, even
 * with the same list and secret. */
static void derive_cluster_id(struct identity *id, struct chassis_view secret)
{
    static const uint8_t first[IDENTITY_ORIGIN_LEN];
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    struct chassis_buf text = {0};
    chassis_buf_append_str(&text, "draft cluster 1\n");
    members_text(id, &text);
    if (memcmp(id->origin, first, sizeof first) != 0) {
        chassis_buf_append_str(&text, "\nrestored\n");
        chassis_buf_append(&text, id->origin, sizeof id->origin);
    }
    chassis_auth_mac(secret.len != 0 ? secret : chassis_view_str("draft"), chassis_buf_view(&text),
                     mac);
    memcpy(id->cluster_id, mac, sizeof id->cluster_id);
    chassis_buf_fini(&text);
}

int identity_founding_id(const char *const *members, unsigned n, struct chassis_view secret,
                         uint8_t ret_id[16], struct chassis_error *err)
{
    struct identity *id = chassis_base_zalloc(sizeof *id);
    int rc = identity_members(members, n, id, err);
    if (rc == 0) {
        derive_cluster_id(id, secret);
        memcpy(ret_id, id->cluster_id, sizeof id->cluster_id);
    }
    free(id);
    return rc;
}

static bool has_moved_member(const struct identity *stored, const struct identity *given)
{
    for (unsigned i = 0; i < stored->n_members; i++) {
        for (unsigned j = 0; j < given->n_members; j++) {
            const struct chassis_consensus_member *was = &stored->members[i],
                                                  *is = &given->members[j];
            if (strcmp(was->name, is->name) == 0 && strcmp(was->address, is->address) != 0) {
                return true;
            }
        }
    }
    return false;
}

/* A list with more or fewer names is ignored. One that moves a member is refused, because the node
 * would go on dialing the old address. */
static int check_list(const struct identity *stored, const struct identity *given,
                      const struct identity_options *o, const char *path, struct chassis_error *err)
{
    const char *own_name = stored->members[stored->id - 1].name;
    struct chassis_buf was = {0}, is = {0};
    members_text(stored, &was);
    members_text(given, &is);
    int rc = 0;
    if (stored->n_members != 1 && has_moved_member(stored, given)) {
        rc = chassis_error_set(err, CHASSIS_CONFIG,
                               "the member list was fixed at first start as '%.150s' and is now "
                               "'%.150s': give the first one again, and change members with "
                               "`dctl cluster` ('%s')",
                               (const char *)was.data, (const char *)is.data, path);
    } else if (stored->n_members != 1 && strcmp(own_name, o->name) != 0) {
        rc = chassis_error_set(err, CHASSIS_CONFIG,
                               "'%s' belongs to node '%s', not to '%s': check the data directory",
                               path, own_name, o->name);
    } else if (o->log != NULL && !chassis_view_eq(chassis_buf_view(&was), chassis_buf_view(&is))) {
        chassis_log_warn(o->log, "raft.members is ignored: it counts only at the first start",
                         chassis_f_view("members", chassis_buf_view(&was)),
                         chassis_f_str("advice", "change members with `dctl cluster`"));
    }
    chassis_buf_fini(&was);
    chassis_buf_fini(&is);
    return rc;
}

static int find_self(struct identity *id, const char *name, struct chassis_error *err)
{
    for (unsigned i = 0; i < id->n_members; i++) {
        if (strcmp(id->members[i].name, name) == 0) {
            id->id = id->members[i].id;
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_CONFIG, "this node, '%s', is not in the member list",
                             name);
}

uint64_t identity_new_boot(void)
{
    uint32_t incarnation;
    chassis_base_random_bytes(&incarnation, sizeof incarnation);
    return (uint64_t)((incarnation & 0xffffff) | 1) << 32 | 1;
}

static int identity_given(const char *name, const char *const *members, unsigned n_members,
                          struct identity *given, struct chassis_error *err)
{
    int rc = identity_members(members, n_members, given, err);
    return rc != 0 ? rc : find_self(given, name, err);
}

static int identity_write(struct chassis_disk *disk, const char *path, const struct identity *id,
                          struct chassis_error *err)
{
    struct chassis_buf payload = {0};
    identity_encode(id, &payload);
    int rc = small_file_write(disk, path, identity_magic,
                              id->entered ? IDENTITY_FORMAT_ENTERED : IDENTITY_FORMAT,
                              chassis_buf_view(&payload), err);
    chassis_buf_fini(&payload);
    return rc;
}

int identity_read(struct chassis_disk *disk, const char *path, struct identity *ret_stored,
                  struct chassis_error *err)
{
    struct chassis_buf payload = {0};
    int rc = small_file_read(disk, path, identity_magic, IDENTITY_FORMAT_ENTERED, &payload, err);
    if (rc == 0) {
        rc = identity_decode(chassis_buf_view(&payload), ret_stored);
        if (rc != 0 || ret_stored->id == 0 ||
            (ret_stored->id > ret_stored->n_members && !ret_stored->entered)) {
            rc = chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged at offset %d", path,
                                   SMALL_FILE_HEADER_LEN);
        }
    }
    chassis_buf_fini(&payload);
    return rc;
}

int identity_create(struct chassis_disk *disk, const char *directory,
                    const struct identity_options *o, const uint8_t origin[IDENTITY_ORIGIN_LEN],
                    struct identity *ret_identity, struct chassis_error *err)
{
    struct identity *given = chassis_base_zalloc(sizeof *given);
    char path[512];
    snprintf(path, sizeof path, "%s/identity", directory);
    memcpy(given->origin, origin, sizeof given->origin);
    int rc = identity_given(o->name, o->members, o->n_members, given, err);
    if (rc == 0) {
        derive_cluster_id(given, o->secret);
        given->boot = o->first_boot - 1;
        rc = identity_write(disk, path, given, err);
    }
    if (rc == 0) {
        *ret_identity = *given;
    }
    free(given);
    return rc;
}

static void digest_secret(struct chassis_view secret, uint8_t out[16])
{
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_mac(secret, chassis_view_str("draft member 1\n"), mac);
    memcpy(out, mac, 16);
}

int identity_enter(struct chassis_disk *disk, const char *directory, uint64_t id,
                   const struct identity_options *o, struct chassis_error *err)
{
    const struct member_row *row = member_table_find(o->table, id);
    struct identity *given = chassis_base_zalloc(sizeof *given);
    char path[640];
    snprintf(path, sizeof path, "%s/identity", directory);
    memcpy(given->cluster_id, o->table->cluster_id, sizeof given->cluster_id);
    given->id = given->members[0].id = id;
    given->boot = o->first_boot - 1;
    given->n_members = 1;
    memcpy(given->members[0].name, row->name, sizeof row->name);
    memcpy(given->members[0].address, row->address, sizeof row->address);
    given->entered = true;
    digest_secret(o->secret, given->secret_check);
    int rc = identity_write(disk, path, given, err);
    free(given);
    return rc;
}

int identity_join(struct chassis_disk *disk, const char *directory, bool anew,
                  struct identity *identity, struct chassis_error *err)
{
    struct identity *stored = chassis_base_zalloc(sizeof *stored);
    char path[512];
    snprintf(path, sizeof path, "%s/identity", directory);
    int rc = identity_read(disk, path, stored, err);
    if (rc == 0) {
        stored->joined = identity->joined = true;
        if (anew) {
            stored->starts[stored->n_starts - 1] |= IDENTITY_ANEW;
            identity->starts[identity->n_starts - 1] |= IDENTITY_ANEW;
        }
        rc = identity_write(disk, path, stored, err);
    }
    free(stored);
    return rc;
}

/* A single node may run under another name, but the cluster id rests on the first one. */
int identity_rewrite(struct chassis_disk *disk, const char *directory,
                     const struct identity *identity, struct chassis_error *err)
{
    struct identity *stored = chassis_base_alloc(sizeof *stored);
    char path[512];
    snprintf(path, sizeof path, "%s/identity", directory);
    *stored = *identity;
    stored->members[0] = identity->first;
    int rc = identity_write(disk, path, stored, err);
    free(stored);
    return rc;
}

void identity_withdraw(struct chassis_disk *disk, const char *directory,
                       const struct identity *identity)
{
    struct identity *stored = chassis_base_zalloc(sizeof *stored);
    struct chassis_error err = {0};
    char path[512];
    snprintf(path, sizeof path, "%s/identity", directory);
    if (identity->n_starts != 0 && identity_read(disk, path, stored, &err) == 0 &&
        stored->n_starts == identity->n_starts &&
        !(stored->starts[stored->n_starts - 1] & IDENTITY_ANEW)) {
        stored->n_starts--;
        (void)identity_write(disk, path, stored, &err);
    }
    free(stored);
}

static void add_start(struct identity *id, const struct identity *stored, uint64_t start)
{
    unsigned skip = stored->n_starts == IDENTITY_STARTS_MAX;
    id->n_starts = stored->n_starts - skip;
    memcpy(id->starts, stored->starts + skip, id->n_starts * sizeof id->starts[0]);
    id->starts[id->n_starts++] = start & ~(uint64_t)IDENTITY_ANEW;
}

static bool is_rotated_secret(const struct identity *stored, const struct identity_options *o)
{
    struct keyring_secrets secrets;
    if (o->keyring == NULL) {
        return false;
    }
    keyring_get(o->keyring, &secrets);
    bool rotated = keyring_is_for(&secrets, stored->cluster_id);
    keyring_wipe(&secrets);
    return rotated;
}

bool identity_accepts(const struct identity *identity, const struct keyring_secrets *secrets)
{
    struct identity *derived = chassis_base_alloc(sizeof *derived);
    *derived = *identity;
    derived->members[0] = identity->first;
    if (identity->entered) {
        digest_secret(keyring_secret(secrets, 0), derived->secret_check);
    } else {
        derive_cluster_id(derived, keyring_secret(secrets, 0));
    }
    bool same = memcmp(derived->secret_check, identity->secret_check, 16) == 0 &&
                memcmp(derived->cluster_id, identity->cluster_id, 16) == 0;
    free(derived);
    return same || keyring_is_for(secrets, identity->cluster_id);
}

/* The members have changed, so the list that is given does not count. */
static int check_member(const struct identity *stored, const struct identity_options *o,
                        struct identity *derived, const char *path, struct chassis_error *err)
{
    const struct member_row *row = member_table_find(o->table, stored->id);
    if (row == NULL || memcmp(o->table->cluster_id, stored->cluster_id, 16) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'%s' and the file 'members' beside it are of different nodes",
                                 path);
    }
    if (o->table->n != 1 && strcmp(row->name, o->name) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' belongs to node '%s', not to '%s': check raft.node-id and "
                                 "the data directory",
                                 path, row->name, o->name);
    }
    *derived = *stored;
    if (is_rotated_secret(stored, o)) {
        return 0;
    }
    if (stored->entered) {
        digest_secret(o->secret, derived->secret_check);
    } else {
        derive_cluster_id(derived, o->secret);
    }
    return memcmp(derived->secret_check, stored->secret_check, 16) == 0 &&
                   memcmp(derived->cluster_id, stored->cluster_id, 16) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "the cluster secret is not the one of the first start ('%s')",
                                   path);
}

/* The cluster has the members of its first start. A single one may change its name and address, as
 * no peer depends on them. The cluster id keeps the first ones. */
static int check_first(const struct identity *stored, const struct identity_options *o,
                       struct identity *given, const char *path, struct chassis_error *err)
{
    if (stored->entered) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the file 'members' beside '%s' is missing",
                                 path);
    }
    int rc = identity_given(o->name, o->members, o->n_members, given, err);
    if (rc == 0 && (stored->n_members != 1 || given->n_members != 1)) {
        rc = check_list(stored, given, o, path, err);
    }
    if (rc != 0) {
        return rc;
    }
    *given = *stored;
    if (is_rotated_secret(stored, o)) {
        return 0;
    }
    derive_cluster_id(given, o->secret);
    if (memcmp(stored->cluster_id, given->cluster_id, sizeof given->cluster_id) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "the cluster secret is not the one of the first start ('%s')",
                                 path);
    }
    return 0;
}

/* A single node takes its present name and address from its entry in the list. */
static void rename_single(struct identity *id, const struct identity_options *o)
{
    for (unsigned i = 0; i < o->n_members; i++) {
        struct chassis_consensus_member member;
        if (identity_member(o->members[i], &member, NULL) == 0 &&
            strcmp(member.name, o->name) == 0) {
            id->members[0] = member;
            id->members[0].id = 1;
        }
    }
}

/* On a full disk the file cannot grow. Only peers compare the list of starts, so a single node then
 * goes on under its last one. */
static int write_start(struct chassis_disk *disk, const char *path,
                       const struct identity_options *o, const struct identity *stored,
                       struct identity *id, struct chassis_error *err)
{
    bool single = (o->table != NULL ? o->table->n : id->n_members) == 1;
    add_start(id, stored, o->start);
    int rc = identity_write(disk, path, id, err);
    if ((rc != -ENOSPC && rc != -EDQUOT) || !single || stored->n_starts == 0) {
        return rc;
    }
    chassis_error_clear(err);
    id->n_starts = stored->n_starts;
    memcpy(id->starts, stored->starts, sizeof id->starts);
    return identity_write(disk, path, id, err);
}

int identity_open(struct chassis_disk *disk, const char *directory,
                  const struct identity_options *o, struct identity *ret_identity,
                  struct chassis_error *err)
{
    struct identity *given = chassis_base_zalloc(sizeof *given);
    struct identity *stored = chassis_base_zalloc(sizeof *stored);
    char path[512];
    snprintf(path, sizeof path, "%s/identity", directory);
    int rc = identity_read(disk, path, stored, err);
    if (rc == CHASSIS_NOT_FOUND && o->table == NULL) {
        chassis_error_clear(err);
        rc = identity_given(o->name, o->members, o->n_members, given, err);
        if (rc == 0) {
            derive_cluster_id(given, o->secret);
        }
        given->boot = o->first_boot;
    } else if (rc == 0) {
        rc = o->table != NULL ? check_member(stored, o, given, path, err)
                              : check_first(stored, o, given, path, err);
        given->boot = stored->boot + 1;
    }
    if (rc == 0) {
        rc = write_start(disk, path, o, stored, given, err);
    }
    if (rc == 0) {
        *ret_identity = *given;
        ret_identity->first = given->members[0];
        if (given->n_members == 1 && o->table == NULL) {
            rename_single(ret_identity, o);
        }
    }
    free(given);
    free(stored);
    return rc;
}
