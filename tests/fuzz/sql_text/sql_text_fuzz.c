/* Times from a database, and the statements of a migration. */
#include <stdlib.h>

#include "base/assert.h"
#include "sql/scan.h"
#include "sql/times.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    int64_t time_us, again_us;
    if (sql_time_parse(chassis_view(data, size), &time_us)) {
        char printed[SQL_TIME_SIZE];
        sql_time_print(time_us, printed);
        CHASSIS_ASSERT(sql_time_parse(chassis_view_str(printed), &again_us) && again_us == time_us);
    }
    char *text = strndup(size != 0 ? (const char *)data : "", size);
    const char *end, *last = text + strlen(text);
    for (const char *p = sql_statement_begin(text); p != NULL; p = sql_statement_begin(end)) {
        (void)sql_kind_of(p);
        end = sql_statement_end(p);
        CHASSIS_ASSERT(end > p && (end == last || (end < last && *end == ';')));
    }
    free(text);
    return 0;
}
