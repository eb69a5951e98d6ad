/* The join file: what a new node needs to enter the clusters of one or more services. With
 * certificates it is called an invitation. It is YAML, and keys that are not known are ignored.
 *
 *   name: n4
 *   address: 10.0.0.4
 *   expires: 1797716649
 *   token: 64 hexadecimal digits
 *   services:
 *     blueprint: {cluster: 32 hexadecimal digits, member: 4, ask: [10.0.0.1:2221]}
 *   ca, certificate, key: PEM, optional
 *
 * Threads: any. Ownership: the texts of a file that was read live until join_file_fini. Those of a
 * file to be written are borrowed.
 */
#ifndef CHASSIS_CONFIG_JOIN_FILE_H
#define CHASSIS_CONFIG_JOIN_FILE_H

#include <stdint.h>

#include "config/yaml.h"

enum { JOIN_TOKEN_LEN = 32, JOIN_SERVICES_MAX = 32, JOIN_ASK_MAX = 9 };

struct join_service {
    const char *name;    /* of the program */
    const char *cluster; /* its id */
    uint64_t member;
    const char *ask[JOIN_ASK_MAX]; /* gRPC addresses of members */
    unsigned n_ask;
};

struct join_file {
    const char *name;
    const char *address; /* the host of the new node */
    int64_t expires_s;   /* since the epoch */
    uint8_t token[JOIN_TOKEN_LEN];
    struct join_service services[JOIN_SERVICES_MAX];
    unsigned n_services;
    const char *ca, *certificate, *key; /* NULL = none */
    struct chassis_yaml *yaml;          /* of a file that was read, for further keys */
};

/* CHASSIS_MALFORMED with the key that is wrong. No error repeats the token. `origin` names the text
 * in errors. */
int join_file_parse(struct chassis_view text, const char *origin, struct join_file *ret_file,
                    struct chassis_error *err);
int join_file_load(const char *path, struct join_file *ret_file, struct chassis_error *err);
void join_file_fini(struct join_file *file);
/* NULL if the file has no such service. */
const struct join_service *join_file_service(const struct join_file *file, const char *name);
/* Appends the text. Further keys may be appended to it. */
void join_file_print(const struct join_file *file, struct chassis_buf *out);

#endif
