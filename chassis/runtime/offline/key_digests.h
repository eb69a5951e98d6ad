/* The digests of a node's key files. A secret has no checksum, so only they show that a digit has
 * changed. The first digest of a file is kept, because a start cannot know whether a change was meant.
 *
 * They are in the small file KEY_DIGESTS_FILE in the data directory, where a repair leaves them. Its
 * payload has for each key: a block with its name, a byte that says whether it was in the data
 * directory, and the SHA-256 of its file. A name is that of a shared file (cluster/service.h), or of a
 * file in such a folder, as "keys/0.pem". So the configuration says where a key is now.
 * Threads: one at a time; blocking.
 */
#ifndef CHASSIS_RUNTIME_OFFLINE_KEY_DIGESTS_H
#define CHASSIS_RUNTIME_OFFLINE_KEY_DIGESTS_H

#include <limits.h>

#include <chassis/chassis.h>

#define KEY_DIGESTS_FILE "key-digests"

void key_digests_find_path(const struct chassis *c, char ret_path[PATH_MAX]);
/* Adds the check `key_files`, which is degraded while a noted key has changed or the newest is gone. */
void key_digests_add_check(struct chassis *c);
/* Notes all keys that the service uses now, and logs each one that has changed or is gone. False if they
 * were not saved, which is logged; the service works without. */
bool key_digests_note(struct chassis *c, const char *const *names, size_t n);
/* Reports each noted key that has changed or vanished as CHASSIS_CORRUPT, and what cannot be compared
 * with another code. */
typedef void key_digests_report(const struct chassis_error *err, void *data);
void key_digests_verify(struct chassis *c, key_digests_report *report, void *data);
/* Whether that file, or another one of the same key, has changed or vanished since it was noted. */
bool key_digests_is_damaged(struct chassis *c, const char *name);
/* Whether a file that is made anew may have that content: false if another one is noted. */
bool key_digests_allow(const struct chassis *c, const char *name, struct chassis_view content);

#endif
