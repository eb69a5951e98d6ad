#include "auth/mac.h"
#include "lib/system.h"

enum { THREADS = 4, MESSAGES = 20000 };

struct signer {
    struct chassis_mac_key *key;
    char message[8];
    unsigned wrong;
};

static void *sign_many(void *data)
{
    struct signer *signer = data;
    uint8_t wanted[CHASSIS_AUTH_MAC_LEN], mac[CHASSIS_AUTH_MAC_LEN];
    chassis_auth_mac(V("secret"), V(signer->message), wanted);
    for (unsigned i = 0; i < MESSAGES; i++) {
        chassis_mac_key_sign(signer->key, V(signer->message), mac);
        signer->wrong += memcmp(mac, wanted, sizeof mac) != 0;
    }
    return NULL;
}

static void threads_share_a_key(void **state)
{
    struct chassis_mac_key *key = chassis_mac_key_new(V("secret"));
    struct signer signers[THREADS];
    for (unsigned i = 0; i < THREADS; i++) {
        signers[i] = (struct signer){.key = key, .message = {(char)('a' + i)}};
    }
    test_join(test_spawn(THREADS, sign_many, signers, sizeof *signers));
    for (unsigned i = 0; i < THREADS; i++) {
        assert_int_equal(signers[i].wrong, 0);
    }
    chassis_mac_key_free(key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(threads_share_a_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
