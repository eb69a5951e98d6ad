/* Several blocking calls at the same time. See docs/guide/calling.md.
 *
 *     struct chassis_fanout fanout = {0};
 *     CHASSIS_FANOUT_ADD(&fanout, catalog_get, catalog, get, NULL, NULL, &product, NULL);
 *     CHASSIS_FANOUT_ADD(&fanout, stock_count, stock, count, NULL, NULL, &level, NULL);
 *     CHASSIS_TRY(chassis_fanout_run(&fanout, err));
 *
 * Invariants: each call behaves as its _sync form does. One that fails does not cancel the others.
 * Threads: one at a time. Running blocks: only on workers and in tools.
 * Ownership: the request, the options and their headers are copied into the arena. The other
 * arguments are borrowed until the run. A fan-out that is never run needs no cleanup.
 */
#ifndef CHASSIS_FANOUT_H
#define CHASSIS_FANOUT_H

#include <chassis/client.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Zero is an empty one. The members are private. */
struct chassis_fanout {
    struct chassis_fanout_call *first, *last;
    struct chassis_error refusal; /* of the first call that could not be added */
};

/* Adds a call of a generated unary method, such as catalog_get. The further arguments are those of
 * catalog_get_sync: client, request, options, arena, the address for the response, and the call's own
 * error. The last four may be NULL. The response is NULL until the call has succeeded. */
#define CHASSIS_FANOUT_ADD(fanout, name, ...)                                                      \
    (0 ? (void)name##_sync(__VA_ARGS__) : chassis_fanout_add(fanout, &name##_method, __VA_ARGS__))
/* The same without the check of types. `ret_response` is the address of a pointer to a message. */
void chassis_fanout_add(struct chassis_fanout *fanout, const struct chassis_method *method,
                        struct chassis_client *client, const void *request,
                        const struct chassis_call_options *options, struct chassis_arena *arena,
                        void *ret_response, struct chassis_error *err);

/* Starts all calls and waits for all. Returns the first failure in the order of adding, or 0. The
 * fan-out is empty afterwards. */
int chassis_fanout_run(struct chassis_fanout *fanout, struct chassis_error *err);

/* The rest serves <chassis/strict.h>. */
#ifdef CHASSIS_STRICT
CHASSIS_HEED_(chassis_fanout_run)
#endif

#ifdef __cplusplus
}
#endif

#endif
