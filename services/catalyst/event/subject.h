/* Patterns of names (sources, types, subjects), and an index that finds the streams whose patterns an
 * event matches without looking at all of them.
 *
 * A name's tokens are separated by '.' or '/'. In a pattern
 *     *       as a token stands for one token of at least one character,
 *     >       as the last token for the rest of the name, at least one character,
 *     text*   as the end of the pattern for everything that begins so, separators included,
 * and everything else stands for itself, separators too: "a.b" is not "a/b".
 *     orders.*.created   orders.eu.created, not orders.created
 *     /sensors/>         /sensors/7 and /sensors/7/temperature, not /sensors/
 *     com.example*       com.example, com.examples.x
 *
 * Invariants: matching takes time linear in the name; an index never misses what cat_subject_match
 * matches.
 * Threads: matching: any; an index has one owner (also for lookups).
 * Ownership: an index copies the patterns.
 */
#ifndef CAT_EVENT_SUBJECT_H
#define CAT_EVENT_SUBJECT_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/error.h>

enum { CAT_SUBJECT_PATTERN_MAX = 255 }; /* bytes */

/* 0, or CHASSIS_INVALID_ARGUMENT with the reason: empty, too long, control characters, or a
 * misplaced '*' or '>'. */
int cat_subject_valid(struct chassis_view pattern, struct chassis_error *err);
/* True if a name matches a valid pattern. An empty name matches none. */
bool cat_subject_match(struct chassis_view pattern, struct chassis_view name);
/* True if a name that begins with `prefix` can match. */
bool cat_subject_may_begin(struct chassis_view pattern, struct chassis_view prefix);
/* True if the pattern has no wildcard. */
bool cat_subject_is_exact(struct chassis_view pattern);

struct cat_subject_index;

struct cat_subject_index *cat_subject_index_new(void);
void cat_subject_index_free(struct cat_subject_index *index);
/* Adds a rule for `id`, which may have many. All non-empty patterns must match, so a rule without
 * patterns matches every event. Invalid patterns are refused. */
int cat_subject_index_add(struct cat_subject_index *index, uint32_t id, struct chassis_view source,
                          struct chassis_view type, struct chassis_view subject,
                          struct chassis_error *err);
/* Forget all rules of an id; fine if it has none. */
void cat_subject_index_remove(struct cat_subject_index *index, uint32_t id);
/* Calls `each` once for every id with a matching rule, in any order. This costs a few lookups, plus
 * the rules that share a literal prefix with the event. `each` must not change the index. */
void cat_subject_index_match(struct cat_subject_index *index, struct chassis_view source,
                             struct chassis_view type, struct chassis_view subject,
                             void (*each)(void *data, uint32_t id), void *data);
/* Rules in the index. */
size_t cat_subject_index_count(const struct cat_subject_index *index);

#endif
