#include "base/siphash.h"

#include <string.h>

#include "base/bytes.h"

static uint64_t rotl(uint64_t v, unsigned by)
{
    return v << by | v >> (64 - by);
}

static void rounds(uint64_t v[4], unsigned n)
{
    for (; n > 0; n--) {
        v[0] += v[1];
        v[1] = rotl(v[1], 13) ^ v[0];
        v[0] = rotl(v[0], 32);
        v[2] += v[3];
        v[3] = rotl(v[3], 16) ^ v[2];
        v[0] += v[3];
        v[3] = rotl(v[3], 21) ^ v[0];
        v[2] += v[1];
        v[1] = rotl(v[1], 17) ^ v[2];
        v[2] = rotl(v[2], 32);
    }
}

static void absorb(uint64_t v[4], uint64_t word)
{
    v[3] ^= word;
    rounds(v, 2);
    v[0] ^= word;
}

static void absorb_text(uint64_t v[4], struct chassis_view text)
{
    const uint8_t *p = text.data;
    size_t left = text.len;
    uint64_t word;
    for (; left >= 8; left -= 8, p += 8) {
        memcpy(&word, p, 8);
        absorb(v, word);
    }
    word = (uint64_t)text.len << 56; /* each text ends with its length: "a","bc" is not "ab","c" */
    for (size_t i = 0; i < left; i++) {
        word |= (uint64_t)p[i] << 8 * i;
    }
    absorb(v, word);
}

void chassis_siphash(const uint8_t key[16], const struct chassis_view *texts, size_t n,
                     uint64_t ret_hash[2])
{
    uint64_t k0 = chassis_get_le64(key), k1 = chassis_get_le64(key + 8);
    uint64_t v[4] = {k0 ^ 0x736f6d6570736575ULL, k1 ^ 0x646f72616e646f6dULL ^ 0xee,
                     k0 ^ 0x6c7967656e657261ULL, k1 ^ 0x7465646279746573ULL};
    for (size_t i = 0; i < n; i++) {
        absorb_text(v, texts[i]);
    }
    v[2] ^= 0xee;
    rounds(v, 4);
    ret_hash[0] = v[0] ^ v[1] ^ v[2] ^ v[3];
    v[1] ^= 0xdd;
    rounds(v, 4);
    ret_hash[1] = v[0] ^ v[1] ^ v[2] ^ v[3];
}
