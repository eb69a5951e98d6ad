/* What the tests of timers share. */
#ifndef TESTS_DRASI_MACHINE_TIMERS_H
#define TESTS_DRASI_MACHINE_TIMERS_H

#include "script.h"

#define UNPAID "MATCH (o:O) WHERE drasi.trueFor(o.open, duration('PT15S')) RETURN elementId(o)"

static inline void pass(int64_t ms)
{
    rig.now_ms += ms;
    rig_settle(&rig);
}

static inline const char *first_warning(const char *name)
{
    struct drs_resource q = rig_resource(&rig, DRS_KIND_QUERY, name);
    struct drs_explanation e;
    assert_int_equal(drs_read_explanation(rig_txn(&rig), &q.spec, &rig.arena, &e, NULL), 0);
    return e.n_warnings != 0 ? e.warnings[0] : "";
}

#endif
