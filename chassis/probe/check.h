/* A health check as users write it: "tcp", "http:/PATH", "grpc" or "grpc:SERVICE".
 *
 * Threads: any. */
#ifndef CHASSIS_PROBE_CHECK_H
#define CHASSIS_PROBE_CHECK_H

#include <chassis/buf.h>
#include <chassis/error.h>

enum { HEALTH_CHECK_MAX = 160 }; /* bytes of its text */
enum health_check_kind { HEALTH_CHECK_TCP, HEALTH_CHECK_HTTP, HEALTH_CHECK_GRPC };

struct health_check {
    enum health_check_kind kind;
    char text[HEALTH_CHECK_MAX + 1];
    char host[HEALTH_CHECK_MAX + 1]; /* HTTP: the header Host; "" = the address */
};

/* CHASSIS_INVALID_ARGUMENT. */
int health_check_parse(struct chassis_view text, struct health_check *ret_check,
                       struct chassis_error *err);
/* Has no effect unless the check is by HTTP and `host` is a DNS name, without a wildcard. */
void health_check_set_host(struct health_check *check, struct chassis_view host);
/* The path or the service; "" = none. */
const char *health_check_argument(const struct health_check *check);
/* Which of a process's addresses the check is about. Empty if it lacks that one. */
struct chassis_view health_check_address(const struct health_check *check, struct chassis_view grpc,
                                         struct chassis_view http);

#endif
