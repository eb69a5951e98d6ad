#include "consensus/recovery/verify.h"

#include <stdio.h>

#include "auth/keyring.h"
#include "consensus/checkpoint/checkpoint.h"
#include "consensus/identity.h"
#include "journal/slots.h"

static int verify_term(struct chassis_disk *disk, const char *directory, struct chassis_error *err)
{
    char path[600];
    struct chassis_file *file;
    struct chassis_slots *slots;
    struct chassis_buf value = {0};
    snprintf(path, sizeof path, "%s/term", directory);
    if (disk->ops->open(disk, path, CHASSIS_DISK_READ, &file) != 0) {
        return 0; /* never started: opening the slots would make it */
    }
    disk->ops->close(file);
    int rc = chassis_slots_open(disk, path, &slots, &value, err);
    if (rc == 0) {
        chassis_slots_close(slots);
    }
    chassis_buf_fini(&value);
    return rc;
}

static int verify_checkpoint(struct chassis_disk *disk, const char *directory, unsigned n_sealed,
                             struct chassis_error *err)
{
    struct checkpoint_header header = {0};
    uint64_t index = 0;
    char path[512];
    int rc = checkpoint_newest(disk, directory, false, &index, err);
    if (rc == 0 && index != 0) {
        checkpoint_path(directory, index, path);
        rc = checkpoint_verify(disk, path, n_sealed, &header, err);
        checkpoint_header_fini(&header);
    }
    return rc;
}

static int read_identity(struct chassis_disk *disk, const char *directory,
                         struct identity *ret_identity, struct chassis_error *err)
{
    char path[600];
    snprintf(path, sizeof path, "%s/identity", directory);
    return identity_read(disk, path, ret_identity, err);
}

static int verify_identity(struct chassis_disk *disk, const char *directory,
                           struct chassis_error *err)
{
    struct identity identity;
    int rc = read_identity(disk, directory, &identity, err);
    return rc == CHASSIS_NOT_FOUND ? 0 : rc;
}

int chassis_consensus_verify_secret(struct chassis_disk *disk, const char *directory,
                                    const char *secret, struct chassis_error *err)
{
    struct identity identity;
    struct keyring_secrets secrets;
    struct chassis_error ignored = {0}; /* chassis_consensus_verify reports it */
    if (read_identity(disk, directory, &identity, &ignored) != 0) {
        return 0;
    }
    int rc = keyring_read(secret, &secrets, err);
    if (rc != 0) {
        return rc;
    }
    identity.first = identity.members[0]; /* as identity_open does */
    bool accepted = identity_accepts(&identity, &secrets);
    keyring_wipe(&secrets);
    return accepted ? 0
                    : chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is not this cluster's secret",
                                        secret);
}

void chassis_consensus_verify(struct chassis_disk *disk, const char *directory, unsigned n_sealed,
                              void (*fault)(const char *text, void *data), void *data)
{
    struct chassis_error err = {0};
    struct member_table members;
    if (verify_identity(disk, directory, &err) != 0) {
        fault(chassis_error_text(&err), data);
    }
    if (member_table_read(disk, directory, &members, &err) != 0) {
        fault(chassis_error_text(&err), data);
    }
    if (verify_term(disk, directory, &err) != 0) {
        fault(chassis_error_text(&err), data);
    }
    if (verify_checkpoint(disk, directory, n_sealed, &err) != 0) {
        fault(chassis_error_text(&err), data);
    }
}
