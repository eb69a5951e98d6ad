/* Events and rows must equal a fresh evaluation. A seed that fails is shortened and printed. */
#include <inttypes.h>

#include "random.h"
#include "sim/runner.h"
#include "test.h"

static struct trial total; /* its counts grow from seed to seed */
static uint64_t n_seeds;

static void shorten_and_tell(struct trial trial)
{
    static const size_t spans[] = {50, 10, 5, 1, 1};
    for (size_t i = 0; i < sizeof spans / sizeof spans[0]; i++) {
        for (size_t end = STEPS; end > 0; end -= spans[i]) {
            struct trial shorter = trial;
            memset(&shorter.left_out[end - spans[i]], true, spans[i]);
            if (memcmp(shorter.left_out, trial.left_out, STEPS) != 0 && !world_passes(&shorter)) {
                trial = shorter;
            }
        }
    }
    trial.tells = true;
    world_passes(&trial);
    fflush(stdout);
}

static bool passes(const struct sim_run *run)
{
    if (run->bug != NULL) {
        /* Only the seeds 3, 4, 7, 8 … have the newer operators. */
        uint64_t seed =
            run->bug->workload >= DRS_INJECTED_SLICE ? 2 * run->seed + run->seed % 2 : run->seed;
        bool ok = world_passes(&(struct trial){.seed = seed, .injected = run->bug->workload});
        assert_true(ok || world_passes(&(struct trial){.seed = seed})); /* it was the bug */
        return ok;
    }
    n_seeds++;
    total.seed = run->seed;
    bool ok = world_passes(&total);
    if (!ok) {
        shorten_and_tell(total);
    }
    return ok;
}

static bool summary(void)
{
    bool enough =
        n_seeds < 20 || (total.diffs > STEPS * n_seeds && total.too_costly < total.queries / 5);
    printf("  %" PRIu64 " queries (%" PRIu64 " ended as too costly), %" PRIu64
           " rows in events%s\n",
           total.queries, total.too_costly, total.diffs,
           enough ? "" : ": FAILED, too little was tried");
    return enough;
}

int main(int argc, char **argv)
{
    static struct sim_injected bugs[DRS_INJECTED_END];
    static struct sim_runner runner = {.name = "drasi_random",
                                       .seeds = SEEDS,
                                       .passes = passes,
                                       .summary = summary,
                                       .injected = bugs};
    for (unsigned bug = DRS_INJECTED_NONE + 1; bug < DRS_INJECTED_END; bug++) {
        bugs[runner.n_injected++] =
            (struct sim_injected){test_printf("drs_injected %u", bug), .workload = bug};
    }
    return sim_runner_main(&runner, argc, argv);
}
