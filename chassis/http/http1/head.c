/* Refuses ambiguous request heads, against request smuggling (RFC 9112, 11.2). libmicrohttpd 0.9.75
 * accepts heads that proxies parse differently: a space before a colon, folded lines, two lengths,
 * a length with chunks. The two could disagree on where a request ends, so a body could pass for
 * the next request. */
#include <strings.h>

#include "base/view.h"
#include "http/http1/internal.h"

struct head {
    const char *next; /* where the next field must begin */
    const char *coding;
    unsigned hosts, lengths, codings;
    const char *fault;
};

/* RFC 9110, 5.6.2: the characters of a field name, as bits. */
static bool is_token(const char *text, size_t len)
{
    static const uint64_t allowed[2] = {0x3ff6cfa00000000, 0x57ffffffc7fffffe};
    for (size_t i = 0; i < len; i++) {
        uint8_t c = (uint8_t)text[i];
        if (c >= 128 || (allowed[c >> 6] >> (c & 63) & 1) == 0) {
            return false;
        }
    }
    return len != 0;
}

/* Where the line after a value begins. libmicrohttpd 1.0 ends a value at its trailing white space
 * and leaves the rest of the line as it was; 0.9 overwrites CR and LF. */
static const char *next_line(const char *value_end)
{
    const char *rest = value_end + 1 + strspn(value_end + 1, " \t");
    return rest[0] == '\r' && rest[1] == '\n' ? rest + 2 : value_end + 2;
}

/* libmicrohttpd splits lines in place. So each field must start right after the previous one's CR
 * LF. If not, the previous line was folded, held a NUL or had another ending. */
static enum MHD_Result check_field(void *data, enum MHD_ValueKind kind, const char *key,
                                   size_t key_len, const char *value, size_t value_len)
{
    struct head *head = data;
    struct chassis_view name = chassis_view(key, key_len);
    if (key != head->next || (value_len != 0 && memchr(value, '\r', value_len) != NULL)) {
        head->fault = "a line of the head is folded, holds a NUL or CR, or does not end with CR LF";
    } else if (!is_token(key, key_len)) {
        head->fault = "a header's name is followed by a space or holds a character it may not have";
    }
    head->next = next_line(value + value_len);
    if (chassis_view_is_nocase(name, "Host")) {
        head->hosts++;
    } else if (chassis_view_is_nocase(name, "Content-Length")) {
        head->lengths++;
    } else if (chassis_view_is_nocase(name, "Transfer-Encoding")) {
        head->codings++;
        head->coding = value;
    }
    return head->fault == NULL ? MHD_YES : MHD_NO;
}

const char *http_head_fault(const struct http_exchange *x, const char *method, const char *version)
{
    struct head head = {.next = version + strlen(version) + 2};
    MHD_get_connection_values_n(x->connection, MHD_HEADER_KIND, check_field, &head);
    size_t size = MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)
                      ->header_size;
    if (head.fault != NULL) {
        return head.fault;
    }
    if (head.next + 2 != method + size) {
        return "the last line of the head is folded, holds a NUL or does not end with CR LF";
    }
    if (head.hosts > 1 || (head.hosts == 0 && !x->old)) {
        return "a request has one Host header";
    }
    if (head.codings + head.lengths > 1) {
        return "a request has one Content-Length or one Transfer-Encoding";
    }
    if (head.codings != 0 && (x->old || strcasecmp(head.coding, "chunked") != 0)) {
        return "the one Transfer-Encoding that is known is chunked, in HTTP/1.1";
    }
    return NULL;
}
