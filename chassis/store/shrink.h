/* Gives the room of a store's free pages back to the file system. The file keeps its length and gets
 * holes. Unlike a copy, that needs no free space, and readers go on.
 *
 * Both functions take an engine (see chassis_checked_engine). Only LMDB has a file.
 */
#ifndef CHASSIS_STORE_SHRINK_H
#define CHASSIS_STORE_SHRINK_H

#include <chassis/plugin/repository.h>

/* The bytes that the file takes on its disk, or 0. Any thread. */
uint64_t chassis_store_file_bytes(struct chassis_store *engine);

/* Makes at most `holes_max` holes, and returns CHASSIS_BUSY if more are to be made. It fails on a file
 * system without holes. On the writer's thread, between two write transactions. */
int chassis_store_shrink(struct chassis_store *engine, unsigned holes_max);

#endif
