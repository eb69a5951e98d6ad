/* The keeper sees to it that this member has every file that has a row. It fetches what is lacking,
 * and first gives rows to the files that this instance kept by path.
 *
 * A lone instance that has never had another member keeps files by path, and its keeper rests.
 * Threads: as marked.
 */
#ifndef DRACO_OBJECTS_KEEPER_H
#define DRACO_OBJECTS_KEEPER_H

#include "draco/objects/file.h"

/* On the loop. */
void objects_keeper_start(void);
void objects_keeper_stop(void);
/* Appends what the check `objects` has to say. */
void objects_keeper_problem(struct chassis_buf *ret_why);
/* Any thread. Looks at all files again, not only at new ones. */
void objects_keeper_look_again(void);
/* Any thread. This copy is damaged. It is distrusted until it was fetched again. */
void objects_keeper_damaged(const struct objects_file *file);
bool objects_keeper_distrusts(const struct objects_file *file);

/* scrub.c, on the loop */
void objects_scrub_start(void);
void objects_scrub_stop(void);

/* takeover.c */
/* Any thread. Whether new files get rows. Once true, it stays so. `node` is that of a URL, or NULL. */
bool objects_are_replicated(const char *node);
/* Any thread. Around the rename of a file by path. False: it needs a row instead. */
bool objects_by_path_begin(void);
void objects_by_path_end(void);
/* Gives a row to every file by path, and then says so in the store. It blocks. */
int objects_take_over(const atomic_bool *stop, struct chassis_error *err);

#endif
