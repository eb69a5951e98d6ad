/* draco_load --kind KIND --address HOST:PORT [--extension ID --version ID] [--seconds S] [--count N] */
#include "load.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include <chassis/buf.h>

#define NS_PER_S UINT64_C(1000000000)
enum { STALLED_S = 60 };

struct load load;
static struct chassis_buf births;    /* a uint64_t for each job; 0 = taken */
static struct chassis_buf latencies; /* a uint64_t for each job that ended */

static void payload_of(uint64_t number, char ret_payload[PAYLOAD + 1])
{
    snprintf(ret_payload, PAYLOAD + 1, "\"%0*" PRIu64 "\"", PAYLOAD - 2, number);
}

void job_new(char ret_payload[PAYLOAD + 1])
{
    uint64_t now = now_ns();
    chassis_buf_append(&births, &now, sizeof now);
    payload_of(load.created++, ret_payload);
}

uint64_t job_taken(const char *payload, size_t len)
{
    char expected[PAYLOAD + 1];
    uint64_t *born = (void *)births.data;
    uint64_t number = len == PAYLOAD ? strtoull(payload + 1, NULL, 10) : UINT64_MAX;
    payload_of(number, expected);
    if (number >= load.created || memcmp(payload, expected, PAYLOAD) != 0 || born[number] == 0) {
        die("a job is wrong or came twice: %.*s", (int)len, payload);
    }
    uint64_t began_ns = born[number];
    born[number] = 0;
    return began_ns;
}

void job_ended(uint64_t began_ns)
{
    uint64_t latency = now_ns() - began_ns;
    chassis_buf_append(&latencies, &latency, sizeof latency);
    load.ended++;
}

static int ascending(const void *a, const void *b)
{
    return *(const uint64_t *)a < *(const uint64_t *)b
               ? -1
               : *(const uint64_t *)a != *(const uint64_t *)b;
}

static void measure(void (*step)(void), double seconds)
{
    say("measuring");
    uint64_t began = now_ns(), now, moved = began;
    do {
        uint64_t before = load.ended;
        step();
        now = now_ns();
        moved = load.ended != before ? now : moved;
        load.stopping = (double)(now - began) / 1e9 >= seconds;
        if (now - moved > STALLED_S * NS_PER_S) {
            die("%" PRIu64 " jobs do not end", load.created - load.ended);
        }
    } while (!load.stopping || load.ended != load.created);
    say("measured");
    uint64_t *all = (void *)latencies.data;
    qsort(all, (size_t)load.ended, sizeof *all, ascending);
    printf("{\"ops\":%" PRIu64
           ",\"per_s\":%.1f,\"p50_ms\":%.3f,\"p99_ms\":%.3f,\"errors\":0,\"wrong\":0}\n",
           load.ended, (double)load.ended * 1e9 / (double)(now - began),
           (double)all[load.ended / 2] / 1e6, (double)all[load.ended * 99 / 100] / 1e6);
}

int main(int argc, char **argv)
{
    static const struct {
        const char *name;
        void (*step)(void);
    } kinds[] = {{"beanstalkd", beanstalkd_cycle},
                 {"draco", draco_cycle},
                 {"fill", draco_fill},
                 {"take", draco_take},
                 {"cancel", draco_cancel}};
    static char none[] = "";
    char *kind = none, *ignored;
    double seconds = 0;
    load.address = load.extension = load.version = none;
    const struct flag flags[] = {
        {"--kind", .text = &kind},
        {"--address", .text = &load.address},
        {"--extension", .text = &load.extension},
        {"--version", .text = &load.version},
        {"--count", .u64 = &load.count},
        {"--seconds", .real = &seconds},
        {"--http", .text = &ignored}, /* for load.mjs */
        {0},
    };
    flags_parse(flags, argc, argv);
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(kinds[i].name, kind) == 0) {
            measure(kinds[i].step, seconds);
            return 0;
        }
    }
    die("--kind is beanstalkd, draco, fill, take or cancel");
}
