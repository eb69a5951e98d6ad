#include "ignored.h"

#include <string.h>

#include "base/array.h"
#include "output.h"

static const struct rule {
    const char *command, *option;
    enum { WITH, WITHOUT } ignored;
    const char *other;
} rules[] = {
    {"events consume", "member", WITHOUT, "group"},
    {"events consume", "answer", WITHOUT, "group"},
    {"events consume", "delay", WITHOUT, "group"},
    {"events consume", "reason", WITHOUT, "group"},
    {"events produce", "content-type", WITHOUT, "type"},
    {"kv txn", "if", WITH, "file"},
    {"kv txn", "then", WITH, "file"},
    {"kv txn", "else", WITH, "file"},
    {"access denied", "commands", WITH, "clear"},
    {"routes add", "expect", WITH, "dry-run"},
    {"machine upgrade", "backups", WITH, "no-backup"},
    {"machine backup", "skip", WITHOUT, "env"},
    {"machine restore", "skip", WITHOUT, "env"},
    {"machine notify", "skip", WITHOUT, "env"},
    {"machine follow", "environment", WITH, "stop"},
};

void dctl_warn_of_ignored(const struct dctl *d)
{
    for (const struct rule *r = rules; r != rules + ARRAY_LEN(rules); r++) {
        if (strcmp(r->command, d->command->name) == 0 && dctl_flag(d, r->option) &&
            dctl_flag(d, r->other) == (r->ignored == WITH)) {
            dctl_printf(d->err, "dctl: warning: --%s has no effect %s --%s\n", r->option,
                        r->ignored == WITH ? "with" : "without", r->other);
        }
    }
}
