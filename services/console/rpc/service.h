/* The handlers of ConsoleService that have a file of their own. They run on workers. */
#ifndef CONSOLE_RPC_SERVICE_H
#define CONSOLE_RPC_SERVICE_H

#include "console/rpc/caller.h"
#include "draft/console/v1/console.chassis.h"

#define CONSOLE(name)      Draft__Console__V1__##name
#define CONSOLE_INIT(name) DRAFT__CONSOLE__V1__##name##__INIT

/* For a field of an answer, which is only read. */
static inline char *console_text(const char *text)
{
    return (char *)(uintptr_t)text;
}

void console_rpc_overview(struct chassis_call *call, const CONSOLE(OverviewRequest) * req);
void console_rpc_trace(struct chassis_call *call, const CONSOLE(TraceRequest) * req);
void console_rpc_traces(struct chassis_call *call, const CONSOLE(TracesRequest) * req);

#endif
