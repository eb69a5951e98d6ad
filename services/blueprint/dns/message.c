#include "message.h"

#include <string.h>

enum {
    HEADER_BYTES = 12,
    OPT_BYTES = 11,
    LABEL_MAX = 63,
    POINTER = 0xc0,
    CLASS_IN = 1,
    CLASS_ANY = 255,
    UDP_BYTES = 512,
    EDNS_BYTES = 1232, /* fits the smallest packet of IPv6 */
    FLAG_RESPONSE = 0x8000,
    FLAG_OPCODE = 0x7800,
    FLAG_AUTHORITATIVE = 0x0400,
    FLAG_TRUNCATED = 0x0200,
    FLAG_RECURSION_DESIRED = 0x0100,
    FLAG_CHECKING_DISABLED = 0x0010,
};

static uint16_t get16(const uint8_t *p)
{
    return (uint16_t)(p[0] << 8 | p[1]);
}

static char name_byte(uint8_t byte)
{
    if (byte >= 'A' && byte <= 'Z') {
        return (char)(byte - 'A' + 'a');
    }
    bool usual = (byte >= 'a' && byte <= 'z') || (byte >= '0' && byte <= '9');
    return (char)(usual || byte == '-' || byte == '_' ? byte : '?');
}

bool dns_name_is_valid(const char *name)
{
    size_t label = 0, len = strlen(name);
    for (size_t i = 0; i < len; i++) {
        if (name[i] == '.' ? label == 0
                           : name_byte((uint8_t)name[i]) == '?' || label == LABEL_MAX) {
            return false;
        }
        label = name[i] == '.' ? 0 : label + 1;
    }
    return label != 0 && len < DNS_NAME_SIZE;
}

/* ---- reading: these return the offset after what they read, or 0 if it is malformed ---- */

/* The first name of a message has nothing before it that a pointer could name. */
static size_t read_name(struct chassis_view m, size_t at, char name[DNS_NAME_SIZE])
{
    size_t len = 0;
    for (; at < m.len && m.data[at] != 0; at += 1u + m.data[at]) {
        size_t label = m.data[at];
        if (label > LABEL_MAX || at + label >= m.len || len + (len != 0) + label >= DNS_NAME_SIZE) {
            return 0;
        }
        if (len != 0) {
            name[len++] = '.';
        }
        for (size_t i = 1; i <= label; i++) {
            name[len++] = name_byte(m.data[at + i]);
        }
    }
    name[len] = '\0';
    return at < m.len ? at + 1 : 0;
}

/* Pointers are not followed. */
static size_t skip_name(struct chassis_view m, size_t at)
{
    while (at < m.len && m.data[at] != 0 && m.data[at] <= LABEL_MAX) {
        at += 1u + m.data[at];
    }
    if (at >= m.len) {
        return 0;
    }
    return m.data[at] == 0 ? at + 1 : m.data[at] >= POINTER ? at + 2 : 0;
}

static size_t read_record(struct chassis_view m, size_t start, struct dns_query *q)
{
    size_t at = skip_name(m, start);
    if (at == 0 || at + 10 > m.len || at + 10 + get16(m.data + at + 8) > m.len) {
        return 0;
    }
    if (get16(m.data + at) == DNS_OPT) {
        if (q->udp_bytes != 0 || m.data[start] != 0) {
            return 0;
        }
        uint16_t bytes = get16(m.data + at + 2);
        q->udp_bytes = bytes < UDP_BYTES ? UDP_BYTES : bytes < EDNS_BYTES ? bytes : EDNS_BYTES;
        q->code = m.data[at + 5] != 0 ? DNS_BADVERS : q->code;
    }
    return at + 10 + get16(m.data + at + 8);
}

bool dns_query_read(struct chassis_view m, struct dns_query *q)
{
    if (m.len < HEADER_BYTES || (get16(m.data + 2) & FLAG_RESPONSE) != 0) {
        return false;
    }
    *q = (struct dns_query){.id = get16(m.data), .flags = get16(m.data + 2)};
    size_t at = get16(m.data + 4) == 1 ? read_name(m, HEADER_BYTES, q->name) : 0;
    at = at != 0 && at + 4 <= m.len ? at + 4 : 0;
    if (at != 0) {
        uint16_t class = get16(m.data + at - 2);
        q->question = chassis_view(m.data + HEADER_BYTES, at - HEADER_BYTES);
        q->type = get16(m.data + at - 4);
        if ((class != CLASS_IN && class != CLASS_ANY) || q->type == DNS_AXFR ||
            q->type == DNS_IXFR) {
            q->code = DNS_REFUSED;
        }
    }
    unsigned records = (unsigned)get16(m.data + 6) + get16(m.data + 8) + get16(m.data + 10);
    for (; at != 0 && records != 0; records--) {
        at = read_record(m, at, q);
    }
    q->code = (q->flags & FLAG_OPCODE) != 0 ? DNS_NOTIMP : at == 0 ? DNS_FORMERR : q->code;
    return true;
}

/* ---- writing ---- */

static void set16(uint8_t *p, size_t value)
{
    p[0] = (uint8_t)(value >> 8);
    p[1] = (uint8_t)value;
}

static void put16(struct chassis_buf *out, size_t value)
{
    uint8_t bytes[2];
    set16(bytes, value);
    chassis_buf_append(out, bytes, sizeof bytes);
}

static void put32(struct chassis_buf *out, uint32_t value)
{
    put16(out, value >> 16);
    put16(out, value & 0xffff);
}

static void put_name(struct chassis_buf *out, const char *name)
{
    while (*name != '\0') {
        size_t len = strcspn(name, ".");
        chassis_buf_append_byte(out, (uint8_t)len);
        chassis_buf_append(out, name, len);
        name += len + (name[len] == '.');
    }
    chassis_buf_append_byte(out, 0);
}

void dns_response_begin(struct dns_response *r, const struct dns_query *query, bool tcp,
                        uint32_t ttl_s, struct chassis_buf *out)
{
    const uint8_t header[HEADER_BYTES] = {0};
    size_t bytes = tcp ? UINT16_MAX : query->udp_bytes != 0 ? query->udp_bytes : UDP_BYTES;
    *r = (struct dns_response){.query = query,
                               .out = out,
                               .bytes_max = bytes - (query->udp_bytes != 0 ? OPT_BYTES : 0),
                               .ttl_s = ttl_s};
    chassis_buf_append(out, header, sizeof header);
    chassis_buf_append_view(out, query->question);
}

struct record {
    size_t start, data; /* offsets */
};

static struct record begin_record(struct dns_response *r, const char *name, enum dns_type type)
{
    struct record record = {.start = r->out->len};
    if (strcmp(name, r->query->name) == 0) {
        put16(r->out, POINTER << 8 | HEADER_BYTES);
    } else {
        put_name(r->out, name);
    }
    put16(r->out, type);
    put16(r->out, CLASS_IN);
    put32(r->out, r->ttl_s);
    put16(r->out, 0);
    record.data = r->out->len;
    return record;
}

static void end_record(struct dns_response *r, enum dns_section section, struct record record)
{
    if (r->out->len > r->bytes_max || r->truncated) {
        r->out->len = record.start;
        r->truncated = r->truncated || section != DNS_ADDITIONAL;
    } else {
        set16(r->out->data + record.data - 2, r->out->len - record.data);
        r->counts[section]++;
    }
}

void dns_add_address(struct dns_response *r, enum dns_section section, const char *name,
                     struct chassis_view address)
{
    struct record record = begin_record(r, name, address.len == 4 ? DNS_A : DNS_AAAA);
    chassis_buf_append_view(r->out, address);
    end_record(r, section, record);
}

void dns_add_name(struct dns_response *r, enum dns_type type, const char *target)
{
    struct record record = begin_record(r, r->query->name, type);
    put_name(r->out, target);
    end_record(r, DNS_ANSWER, record);
}

void dns_add_srv(struct dns_response *r, uint16_t port, const char *target)
{
    struct record record = begin_record(r, r->query->name, DNS_SRV);
    put16(r->out, 0); /* priority */
    put16(r->out, 1); /* weight */
    put16(r->out, port);
    put_name(r->out, target);
    end_record(r, DNS_ANSWER, record);
}

void dns_add_soa(struct dns_response *r, enum dns_section section, const char *zone,
                 const char *server, uint32_t serial)
{
    struct record record = begin_record(r, zone, DNS_SOA);
    put_name(r->out, server);
    put_name(r->out, ""); /* no mailbox */
    put32(r->out, serial);
    put32(r->out, 3600); /* refresh, retry and expiry are for secondaries, and there are none */
    put32(r->out, 600);
    put32(r->out, 86400);
    put32(r->out, r->ttl_s); /* of an answer without records (RFC 2308) */
    end_record(r, section, record);
}

void dns_response_end(struct dns_response *r, enum dns_code code)
{
    const struct dns_query *q = r->query;
    if (q->udp_bytes != 0) {
        put_name(r->out, "");
        put16(r->out, DNS_OPT);
        put16(r->out, EDNS_BYTES);
        put32(r->out, (uint32_t)code >> 4 << 24);
        put16(r->out, 0);
        r->counts[DNS_ADDITIONAL]++;
    }
    unsigned flags = q->flags & (FLAG_OPCODE | FLAG_RECURSION_DESIRED | FLAG_CHECKING_DISABLED);
    flags |= code == DNS_NOERROR || code == DNS_NXDOMAIN ? FLAG_AUTHORITATIVE : 0;
    flags |= r->truncated ? FLAG_TRUNCATED : 0;
    set16(r->out->data, q->id);
    set16(r->out->data + 2, FLAG_RESPONSE | flags | (code & 0xf));
    set16(r->out->data + 4, q->question.len != 0);
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        set16(r->out->data + 6 + 2 * section, r->counts[section]);
    }
}
