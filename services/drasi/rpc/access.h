/* Who a caller is and what it may do. The methods are public to the chassis and are checked here.
 *
 * Threads: any. Ownership: a caller lives as long as its call.
 */
#ifndef DRASI_RPC_ACCESS_H
#define DRASI_RPC_ACCESS_H

#include "access/rules.h"
#include "drasi/node/node.h"

enum drs_right { DRS_MAY_MANAGE, DRS_MAY_WRITE, DRS_MAY_READ };

struct drs_caller {
    enum chassis_access access;
    const struct chassis_view *scopes; /* of its token */
    size_t n_scopes;
    int64_t expires_s; /* 0: it has no such token */
    /* The call of a registered process under access rules, which has no scopes; else NULL. */
    struct chassis_call *process_call;
};

/* The access rules know a source NAME as the stream drasi.NAME. */
struct drs_source_need {
    struct access_need need; /* it points into `stream` */
    char stream[sizeof "drasi." + DRS_RESOURCE_NAME_MAX];
};

/* CHASSIS_UNAUTHENTICATED. */
int drs_authenticate(struct chassis_call *call, struct drs_caller *ret_caller,
                     struct chassis_error *err);
/* `name` is the source or query. CHASSIS_PERMISSION_DENIED names the scope that is needed.
 * CHASSIS_UNAUTHENTICATED once the token has expired, so streams ask again. */
int drs_authorize(const struct drs_caller *caller, enum drs_right right, const char *name,
                  struct chassis_error *err);
/* Whether the caller needs rights on the names of sources: it is a process, and the rules are strict. */
bool drs_needs_source_rights(const struct drs_caller *caller);
void drs_source_need_init(struct drs_source_need *need, enum access_right right,
                          struct chassis_view source);

#endif
