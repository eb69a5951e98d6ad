#include "lib/raw_http.h"

#include "test.h"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <strings.h>
#include <sys/socket.h>

int raw_try_connect(uint16_t port)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in addr = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    if (connect(fd, (struct sockaddr *)&addr, sizeof addr) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

int raw_connect(uint16_t port)
{
    int fd = raw_try_connect(port);
    assert_true(fd >= 0);
    return fd;
}

static void send_all(int fd, const void *data, size_t len)
{
    const char *p = data;
    while (len != 0) {
        ssize_t n = send(fd, p, len, MSG_NOSIGNAL);
        if (n <= 0) {
            return; /* refused early: the answer says why */
        }
        p += n;
        len -= (size_t)n;
    }
}

void raw_send(int fd, const char *method, const char *path, const char *headers, const void *body,
              size_t len)
{
    struct chassis_buf head = {0};
    chassis_buf_printf(&head, "%s %s HTTP/1.1\r\nConnection: close\r\n", method, path);
    if (strcasestr(headers, "Host:") == NULL) {
        chassis_buf_append_str(&head, "Host: localhost\r\n");
    }
    if (body != NULL) {
        chassis_buf_printf(&head, "Content-Length: %zu\r\n", len);
    }
    chassis_buf_printf(&head, "%s\r\n", headers);
    send_all(fd, head.data, head.len);
    send_all(fd, body, len);
    chassis_buf_fini(&head);
}

static void unchunk(struct chassis_buf *body)
{
    struct chassis_buf whole = {0};
    const char *p = (const char *)body->data;
    const char *end = p + body->len;
    while (p < end) {
        char *after;
        size_t len = strtoul(p, &after, 16);
        p = after + 2;
        if (len == 0 || p + len > end) {
            break;
        }
        chassis_buf_append(&whole, p, len);
        p += len + 2;
    }
    chassis_buf_fini(body);
    *body = whole;
}

/* Reads more of the answer. False at the end of the connection. */
static bool read_more(int fd, struct raw_answer *a)
{
    char room[65536];
    ssize_t n = recv(fd, room, sizeof room, 0);
    chassis_buf_append(&a->body, room, n > 0 ? (size_t)n : 0);
    const char *all = (const char *)a->body.data;
    const char *blank = a->headers.len == 0 ? strstr(all, "\r\n\r\n") : NULL;
    if (blank != NULL) {
        sscanf(all, "HTTP/1.1 %d", &a->status);
        chassis_buf_append(&a->headers, all, (size_t)(blank + 4 - all));
        chassis_buf_consume(&a->body, a->headers.len);
    }
    return n > 0;
}

void raw_read(int fd, struct raw_answer *ret)
{
    *ret = (struct raw_answer){0};
    while (read_more(fd, ret)) {
    }
    close(fd);
    assert_true(ret->status != 0 || ret->headers.len + ret->body.len == 0);
    const char *encoding = raw_header(ret, "Transfer-Encoding");
    if (encoding != NULL && strcmp(encoding, "chunked") == 0) {
        unchunk(&ret->body);
    }
    chassis_buf_append_str(&ret->body, "");
}

void raw_read_one(int fd, struct raw_answer *ret)
{
    *ret = (struct raw_answer){0};
    while (poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, 30000) == 1 &&
           read_more(fd, ret)) {
        const char *length = raw_header(ret, "Content-Length");
        if (ret->headers.len != 0 &&
            (length == NULL || ret->body.len >= strtoul(length, NULL, 10))) {
            return;
        }
    }
    raw_free(ret);
    *ret = (struct raw_answer){0};
}

void raw_read_until(int fd, char *room, size_t size, const char *text)
{
    for (size_t n = strlen(room); text == NULL || strstr(room, text) == NULL;) {
        assert_true(n + 1 < size);
        ssize_t got = recv(fd, room + n, size - n - 1, 0);
        if (got <= 0) {
            assert_null(text);
            return;
        }
        room[n += (size_t)got] = '\0';
    }
}

void raw_free(struct raw_answer *answer)
{
    chassis_buf_fini(&answer->headers);
    chassis_buf_fini(&answer->body);
}

const char *raw_header(const struct raw_answer *answer, const char *name)
{
    /* If no thread-local variable is aligned, mold 1.10 may begin RELRO in an unmapped page. */
    static _Thread_local _Alignas(16) char value[4096];
    size_t len = strlen(name);
    const char *line = answer->headers.data != NULL ? (const char *)answer->headers.data : "";
    while ((line = strstr(line, "\r\n")) != NULL) {
        line += 2;
        if (strncasecmp(line, name, len) == 0 && line[len] == ':') {
            snprintf(value, sizeof value, "%.*s", (int)strcspn(line + len + 2, "\r"),
                     line + len + 2);
            return value;
        }
    }
    return NULL;
}

void raw_call(uint16_t port, const char *method, const char *path, const char *headers,
              const char *body, struct raw_answer *ret)
{
    int fd = raw_connect(port);
    raw_send(fd, method, path, headers, body, body != NULL ? strlen(body) : 0);
    raw_read(fd, ret);
}
