/* From the files of a folder to the numbered steps for one database and engine. Threads: any. */
#ifndef CHASSIS_SQL_MIGRATION_FILES_H
#define CHASSIS_SQL_MIGRATION_FILES_H

#include <chassis/sql.h>

struct sql_step {
    const char *path;
    const char *text; /* UTF-8 with '\n'; a section Down is blank */
    const char
        *checksum; /* SHA-256 of the file's text without white space at its end, in hexadecimal */
    bool in_transaction;
};

struct sql_steps {
    struct sql_step *items; /* the first has the number 1 */
    size_t n;
};

struct chassis_view sql_migration_database(const char *path);
/* `files` may be NULL. CHASSIS_CONFIG for a bad name or text, a gap, or a number with two files. */
int sql_migration_steps(const struct chassis_sql_migration *files, const char *database,
                        const char *engine, struct chassis_arena *arena,
                        struct sql_steps *ret_steps, struct chassis_error *err);
size_t sql_line_at(const char *text, size_t offset);

#endif
