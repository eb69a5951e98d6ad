/* What a certificate is revoked by: its serial number, its holder, its machine and its authority.
 *
 * The serial number of a certificate that Draft signs has 20 bytes: "DRFT", the generation of the
 * list of revocations at that moment (5 bytes, big-endian), and 11 random ones. So "signed before a
 * revocation" depends on no clock, and holds for whatever a machine signs from stale data.
 *
 * Threads: any.
 */
#ifndef CHASSIS_AUTH_CERTIFICATE_ID_H
#define CHASSIS_AUTH_CERTIFICATE_ID_H

#include "auth/auth.h"

/* A machine's certificate has this name and then the machine's. Other certificates whose keys lie
 * on the machine NAME have the name "NAME" CERTIFICATE_MACHINE_SUFFIX. */
#define CERTIFICATE_MACHINE_HOLDER "draft-machine"
#define CERTIFICATE_MACHINE_SUFFIX "." CERTIFICATE_MACHINE_HOLDER
#define CERTIFICATE_GENERATION_MAX ((UINT64_C(1) << 40) - 1)

enum {
    CERTIFICATE_SERIAL_LEN = 20,
    CERTIFICATE_SERIAL_SIZE = 65, /* as text; longer ones are cut */
    CERTIFICATE_HASH_SIZE = 9,
    CERTIFICATE_MACHINE_SIZE = 64,
};

struct certificate_id {
    char serial[CERTIFICATE_SERIAL_SIZE]; /* hexadecimal, lower case, without leading zeros */
    char holder[CHASSIS_AUTH_CALLER_SIZE];
    char machine[CERTIFICATE_MACHINE_SIZE]; /* "" = none */
    /* Hashes of the two distinguished names, as openssl x509 -issuer_hash prints them. */
    char issuer[CERTIFICATE_HASH_SIZE], subject[CERTIFICATE_HASH_SIZE];
    bool has_generation;
    uint64_t generation;
    int64_t begins_s, ends_s;
};

struct x509_st;
void certificate_id_of(struct x509_st *certificate, struct certificate_id *ret_id);
/* False if there is no certificate. Of several the first counts. */
bool certificate_id_of_pem(struct chassis_view pem, struct certificate_id *ret_id);
/* Cuts the next certificate off `*pem`, with the text before it. False after the last. */
bool certificate_id_next(struct chassis_view *pem, struct chassis_view *ret_text,
                         struct certificate_id *ret_id);

void certificate_serial_make(uint64_t generation, uint8_t ret_serial[CERTIFICATE_SERIAL_LEN]);
/* Of hexadecimal digits in either case, with or without colons. */
bool certificate_serial_parse(const char *text, char ret_serial[CERTIFICATE_SERIAL_SIZE]);

#endif
