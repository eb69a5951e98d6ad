/* The limit on bytes, against a model that knows the size of every event. */
#include <sys/param.h>

#include "fixture.h"
#include "lib/rounds.h"

enum { SEEDS = TEST_ROUNDS(60), STEPS = 80, BATCH_MAX = 200 };
static struct chassis_prng prng;
static struct cat_stream_config config;
static uint64_t through[STEPS * BATCH_MAX + 1]; /* stored bytes through each sequence */
static uint64_t last, kept;                     /* events from `kept` on must be there */

static uint64_t below(uint64_t n)
{
    return chassis_prng_below(&prng, n);
}

static uint64_t bytes_from(uint64_t first)
{
    return through[last] - through[first - 1];
}

/* Returns whether an event was accepted. */
static bool publish(void)
{
    static char text[20000];
    static unsigned id;
    memset(text, 'x', sizeof text);
    struct post *post = post_new("s");
    uint64_t before = last, rarity = 1 << below(9);
    for (uint64_t left = 1 + below(MIN(rarity * 20, BATCH_MAX)); left != 0; left--) {
        uint32_t i = post_grow(post);
        struct cat_event_parts parts = {.id = V(id_of(id++)), .source = V("/"), .type = V("a")};
        parts.data_kind = CAT_DATA_TEXT;
        parts.data = chassis_view(text, below(rarity) == 0 ? sizeof text >> below(5) : 1);
        cat_event_build(&parts, &post->bytes[i]);
        cat_event_parse(chassis_buf_view(&post->bytes[i]), &post->events[i].event, NULL);
    }
    post_send(post);
    post_wait(post);
    for (uint32_t i = 0; i < post->publish.n_events; i++) {
        if (post->events[i].status == 0) {
            assert_int_equal(post->events[i].sequence, ++last);
            through[last] = through[last - 1] + 64 + roundup(post->bytes[i].len, 8);
        }
    }
    post_free(post);
    return last > before;
}

static void what_fits_is_kept_and_the_limit_holds(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        chassis_prng_init(&prng, seed);
        fixture_begin(seed, 4 << 20);
        config = make_stream(.name = V("s"), .bytes_max = 1 << 20);
        last = 0, kept = 1;
        for (unsigned step = 0, settled = 1; step < STEPS; step++) {
            uint64_t action = below(30);
            bool admitted = action >= 13 && publish() && settled;
            if (action < 4) {
                fixture_reopen(action < 2);
            } else if (action < 10) {
                config.bytes_max = action < 7 ? 10000u << below(9) : config.bytes_max;
                config.when_full = below(2) == 0 ? CAT_REFUSE_NEW : CAT_DISCARD_OLD;
                assert_int_equal(stream_update(&config), 0);
            } else if (action < 12) {
                kept += below(last + 2 - kept);
                assert_int_equal(stream_purge("s", kept, 0, NULL), 0);
            } else if (action == 12) {
                assert_int_equal(stream_delete("s"), 0);
                stream_made(config);
                last = 0, kept = 1;
            }
            bool drops = config.when_full != CAT_REFUSE_NEW;
            while (drops && bytes_from(kept) > config.bytes_max) {
                kept++;
            }
            settled = below(2) == 0; /* or the next step meets the background read */
            fixture_run_ms(settled ? 1500 : 0);
            uint64_t first = info_of("s").log.first, bytes = bytes_from(first);
            uint64_t most = config.bytes_max + config.bytes_max / (drops ? 30 : 8);
            if (first > kept || (bytes > most && (drops ? settled : admitted))) {
                fail_msg("seed %u, step %u: %d events lost, %u of %u bytes", seed, step,
                         (int)(first - kept), (unsigned)bytes, (unsigned)config.bytes_max);
            }
        }
        fixture_end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(what_fits_is_kept_and_the_limit_holds)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
