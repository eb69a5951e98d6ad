/* The digests of the key files that a node last read. A secret has no checksum, so only they show that
 * a digit has changed.
 *
 * They are in the small file `key-digests` in the storage's folder, and so move with the data. Its
 * payload has two blocks for each file: the path and the SHA-256 of its bytes. The path is relative to
 * the data directory if the file is in there, and otherwise absolute.
 * Threads: one at a time; blocking.
 */
#ifndef CHASSIS_RUNTIME_OFFLINE_KEY_DIGESTS_H
#define CHASSIS_RUNTIME_OFFLINE_KEY_DIGESTS_H

#include <chassis/chassis.h>

/* Notes all key files that the service uses now, and logs each one that has changed. `directory` is the
 * storage's folder. A failure is only logged, because the service works without the digests. */
void key_digests_note(struct chassis *c, const char *directory, const char *const *files, size_t n);
/* Reports each noted file that has changed or vanished as CHASSIS_CORRUPT, and one that cannot be read
 * with its -errno. */
typedef void key_digests_report(const struct chassis_error *err, void *data);
void key_digests_verify(const char *data_directory, const char *directory,
                        key_digests_report *report, void *data);

#endif
