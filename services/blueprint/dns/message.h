/* DNS messages: a query is read and its response is written (RFC 1035; EDNS: RFC 6891).
 *
 * A name is text in lower case without the final dot. A byte that cannot be part of a host name or
 * service label is read as '?', so a dot within a label never looks like two labels.
 * Threads: any. Ownership: a query points into its bytes.
 */
#ifndef BP_DNS_MESSAGE_H
#define BP_DNS_MESSAGE_H

#include <chassis/buf.h>

enum { DNS_NAME_SIZE = 254 /* the longest name and its NUL */ };

enum dns_type {
    DNS_A = 1,
    DNS_NS = 2,
    DNS_CNAME = 5,
    DNS_SOA = 6,
    DNS_AAAA = 28,
    DNS_SRV = 33,
    DNS_OPT = 41,
    DNS_IXFR = 251,
    DNS_AXFR = 252,
    DNS_ANY = 255,
};
enum dns_code {
    DNS_NOERROR = 0,
    DNS_FORMERR = 1,
    DNS_SERVFAIL = 2,
    DNS_NXDOMAIN = 3,
    DNS_NOTIMP = 4,
    DNS_REFUSED = 5,
    DNS_BADVERS = 16,
};
enum dns_section { DNS_ANSWER, DNS_AUTHORITY, DNS_ADDITIONAL, DNS_SECTIONS };

struct dns_query {
    uint16_t id, flags;
    enum dns_code code;           /* other than NOERROR: the response, whatever the name */
    struct chassis_view question; /* as it was sent; empty if it could not be read */
    char name[DNS_NAME_SIZE];
    uint16_t type;
    uint16_t udp_bytes; /* that the client takes; 0 = it has no EDNS */
};
/* False: the bytes are no query and get no response. */
bool dns_query_read(struct chassis_view bytes, struct dns_query *ret_query);

/* Letters, digits, '-' and '_' in labels of 1 to 63 bytes, and not too long as a whole. */
bool dns_name_is_valid(const char *name);

struct dns_response {
    const struct dns_query *query;
    struct chassis_buf *out;
    size_t bytes_max;
    uint32_t ttl_s;
    uint16_t counts[DNS_SECTIONS];
    bool truncated;
};
/* `out` must be empty. Add records in the order of their sections. One that does not fit is left
 * out; unless it is an additional one, the response then counts as truncated. Names must be valid. */
void dns_response_begin(struct dns_response *response, const struct dns_query *query, bool tcp,
                        uint32_t ttl_s, struct chassis_buf *out);
/* `address` has 4 or 16 bytes. */
void dns_add_address(struct dns_response *response, enum dns_section section, const char *name,
                     struct chassis_view address);
/* An answer of type NS or CNAME. */
void dns_add_name(struct dns_response *response, enum dns_type type, const char *target);
void dns_add_srv(struct dns_response *response, uint16_t port, const char *target);
void dns_add_soa(struct dns_response *response, enum dns_section section, const char *zone,
                 const char *server, uint32_t serial);
void dns_response_end(struct dns_response *response, enum dns_code code);

#endif
