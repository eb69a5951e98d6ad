#include "sql/holds.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/prng.h"
#include "base/siphash.h"

/* The highest bits stand for the topic, and are 0 without one. A collision only holds up more. */
enum { TOPIC_SHIFT = 40 };
#define OF_KEY ((UINT64_C(1) << TOPIC_SHIFT) - 1)

struct hold {
    struct chassis_table_link link;
    uint64_t key;
    int64_t first;
};

static uint8_t hash_secret[16];

static void choose_secret(void)
{
    chassis_base_random_bytes(hash_secret, sizeof hash_secret);
}

uint64_t sql_hash_key(const struct chassis_event *event, const char *topic)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, choose_secret);
    struct chassis_view key = chassis_event_attribute(event, "partitionkey");
    key = key.len != 0 ? key : event->subject;
    uint64_t hash[2];
    chassis_siphash(hash_secret, &key, 1, hash);
    uint64_t of_topic = topic != NULL ? chassis_crc32c(0, topic, strlen(topic)) | 1 : 0;
    return key.len != 0 ? ((hash[0] | UINT64_C(1) << 32) & OF_KEY) | of_topic << TOPIC_SHIFT : 0;
}

static struct hold *find_hold(const struct sql_holds *holds, uint64_t key)
{
    struct hold *hold = chassis_table_chain(&holds->keys, (uint32_t)key);
    while (hold != NULL && hold->key != key) {
        hold = hold->link.next;
    }
    return hold;
}

void sql_holds_add(struct sql_holds *holds, uint64_t key, int64_t n)
{
    struct hold *hold = find_hold(holds, key);
    if (hold != NULL) {
        hold->first = MIN(hold->first, n);
    } else if (key != 0) {
        hold = chassis_base_alloc(sizeof *hold);
        *hold = (struct hold){.key = key, .first = n};
        chassis_table_add(&holds->keys, &hold->link, (uint32_t)key);
    }
}

bool sql_holds_block(const struct sql_holds *holds, uint64_t key, int64_t n)
{
    const struct hold *own = find_hold(holds, key), *everywhere = find_hold(holds, key & OF_KEY);
    return (own != NULL && own->first < n) || (everywhere != NULL && everywhere->first < n);
}

/* Without a key, the number stands for one. Bit 32 tells it from the hashes. */
static uint64_t choose_row_key(uint64_t key, int64_t n)
{
    return key != 0 ? key : (uint32_t)n;
}

void sql_holds_add_row(struct sql_holds *holds, uint64_t key, int64_t n)
{
    sql_holds_add(holds, choose_row_key(key, n), n);
}

bool sql_holds_have_row(const struct sql_holds *holds, uint64_t key, int64_t n)
{
    return sql_holds_block(holds, choose_row_key(key, n), n + 1);
}

void sql_holds_clear(struct sql_holds *holds)
{
    chassis_table_fini(&holds->keys, free);
    *holds = (struct sql_holds){0};
}
