#include "net/first_bytes.h"

#include <string.h>
#include <sys/param.h>

#include "base/view.h"

enum { RECORD_HEAD = 5, HANDSHAKE = 22, CLIENT_HELLO = 1, RANDOM_LEN = 32, ALPN = 16 };

/* Takes `len` bytes from the front. If there are fewer, takes nothing and empties `from`. */
static struct chassis_view take(struct chassis_view *from, size_t len)
{
    if (len > from->len) {
        from->len = len = 0;
    }
    struct chassis_view part = chassis_view(from->data, len);
    *from = chassis_view(from->data + len, from->len - len);
    return part;
}

static size_t take_number(struct chassis_view *from, size_t bytes)
{
    struct chassis_view digits = take(from, bytes);
    size_t number = 0;
    for (size_t i = 0; i < digits.len; i++) {
        number = number << 8 | digits.data[i];
    }
    return number;
}

/* RFC 8446, 3.4: a length of `bytes` bytes, then the content. */
static struct chassis_view take_vector(struct chassis_view *from, size_t bytes)
{
    size_t len = take_number(from, bytes);
    return take(from, len);
}

/* Finds "h2" in the ALPN extension (RFC 7301, 3.1) of a ClientHello (RFC 8446, 4.1.2). One that
 * takes several records counts as having none. */
static bool offers_h2(struct chassis_view record)
{
    if (take_number(&record, 1) != CLIENT_HELLO) {
        return false;
    }
    struct chassis_view hello = take_vector(&record, 3);
    take(&hello, 2 + RANDOM_LEN);
    take_vector(&hello, 1); /* session id */
    take_vector(&hello, 2); /* cipher suites */
    take_vector(&hello, 1); /* compression methods */
    for (struct chassis_view extensions = take_vector(&hello, 2); extensions.len != 0;) {
        size_t type = take_number(&extensions, 2);
        struct chassis_view body = take_vector(&extensions, 2), names = take_vector(&body, 2);
        while (type == ALPN && names.len != 0) {
            if (chassis_view_is(take_vector(&names, 1), "h2")) {
                return true;
            }
        }
    }
    return false;
}

static enum net_protocol under_tls(struct chassis_view first)
{
    if (first.data[0] != HANDSHAKE) {
        return NET_HTTP1;
    }
    if (first.len < RECORD_HEAD) {
        return NET_UNDECIDED;
    }
    take(&first, RECORD_HEAD - 2);
    size_t len = take_number(&first, 2);
    if (len > NET_TLS_RECORD_MAX) {
        return NET_HTTP1;
    }
    if (first.len < len) {
        return NET_UNDECIDED;
    }
    return offers_h2(take(&first, len)) ? NET_HTTP2 : NET_HTTP1;
}

enum net_protocol net_protocol_of(struct chassis_view first, bool tls)
{
    static const char preface[] = "PRI *"; /* RFC 9113, 3.4 */
    if (first.len == 0) {
        return NET_UNDECIDED;
    }
    if (first.data[0] == NET_PEER_BYTE) {
        return NET_PEER;
    }
    if (tls) {
        return under_tls(first);
    }
    size_t len = MIN(first.len, sizeof preface - 1);
    if (memcmp(first.data, preface, len) != 0) {
        return NET_HTTP1;
    }
    return len == sizeof preface - 1 ? NET_HTTP2 : NET_UNDECIDED;
}
