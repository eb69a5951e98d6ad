#include "runtime/owner.h"

#include <unistd.h>

#include "log/file.h"

static void (*_Atomic report_to_program)(void);

void runtime_set_embedded(void (*give_up)(void))
{
    report_to_program = give_up;
}

bool runtime_is_embedded(void)
{
    return report_to_program != NULL;
}

void runtime_give_up(void)
{
    void (*report)(void) = report_to_program;
    chassis_log_file_flush();
    if (report == NULL) {
        _exit(1);
    }
    report();
}
