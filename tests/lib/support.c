/* The functions of test.h. */
#include <netinet/in.h>
#include <pthread.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "base/assert.h"
#include "base/prng.h"
#include "test.h"

void test_check_text(const char *text, const char *part, bool wanted, const char *file, int line)
{
    if (text == NULL || (strstr(text, part) != NULL) != wanted) {
        print_error("'%s' is %s '%s'\n", part, wanted ? "not in" : "in", text ? text : "(null)");
        _fail(file, line);
    }
}

void test_check_status(int code, const struct chassis_error *err, int wanted, const char *part,
                       const char *file, int line)
{
    const char *text = err != NULL ? err->text : "";
    if (code != wanted || strstr(text, part) == NULL) {
        print_error("got %d (%s) '%s', wanted %d (%s) '%s'\n", code, chassis_status_name(code),
                    text, wanted, chassis_status_name(wanted), part);
        _fail(file, line);
    }
}

void test_check_views(struct chassis_view a, struct chassis_view b, const char *file, int line)
{
    if (!chassis_view_eq(a, b)) {
        print_error("'%.*s' (%zu bytes) != '%.*s' (%zu bytes)\n", CHASSIS_VIEW_ARG(a), a.len,
                    CHASSIS_VIEW_ARG(b), b.len);
        _fail(file, line);
    }
}

/* Each block is an allocation of its own, so AddressSanitizer sees an overrun. The list keeps the
 * blocks reachable for LeakSanitizer. */
void *test_alloc(size_t len)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static struct chassis_buf blocks;
    void *block = chassis_base_zalloc(len);
    pthread_mutex_lock(&lock);
    chassis_buf_append(&blocks, &block, sizeof block);
    pthread_mutex_unlock(&lock);
    return block;
}

struct chassis_buf *test_buf(void)
{
    struct chassis_buf *buf = test_alloc(sizeof *buf);
    chassis_buf_reserve(buf, 1);
    buf->data[0] = '\0';
    return buf;
}

struct chassis_arena *test_arena(void)
{
    struct chassis_arena *arena = test_alloc(sizeof *arena);
    chassis_arena_init(arena, NULL, 0, 0);
    return arena;
}

char *test_vprintf(const char *format, va_list args)
{
    struct chassis_buf *text = test_buf();
    chassis_buf_vprintf(text, format, args);
    return (char *)text->data;
}

char *test_printf(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = test_vprintf(format, args);
    va_end(args);
    return text;
}

char *test_text(struct chassis_view view)
{
    return test_printf("%.*s", CHASSIS_VIEW_ARG(view));
}

char *test_repeat(const char *part, size_t times)
{
    size_t len = strlen(part);
    char *text = test_alloc(len * times + 1);
    for (size_t i = 0; i < times; i++) {
        memcpy(text + i * len, part, len);
    }
    return text;
}

char *test_json(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    char *text = test_vprintf(format, args);
    va_end(args);
    for (char *c = strchr(text, '\''); c != NULL; c = strchr(c, '\'')) {
        *c = '"';
    }
    return text;
}

static char directory[256];

int test_dir_setup(void **state)
{
    test_tmpdir(directory);
    return 0;
}

int test_dir_teardown(void **state)
{
    test_rmtree(test_dir());
    directory[0] = '\0';
    return 0;
}

const char *test_dir(void)
{
    CHASSIS_ASSERT(directory[0] != '\0');
    return directory;
}

char *test_path(const char *name)
{
    return test_printf("%s/%s", test_dir(), name);
}

struct chassis_view test_read_file(const char *path)
{
    struct chassis_buf *content = test_buf();
    char room[4096];
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        fail_msg("cannot read %s", path);
        return chassis_buf_view(content);
    }
    for (size_t n; (n = fread(room, 1, sizeof room, file)) > 0;) {
        chassis_buf_append(content, room, n);
    }
    fclose(file);
    return chassis_buf_view(content);
}

const char *test_write_file(const char *path, struct chassis_view content)
{
    FILE *file = fopen(path, "wb");
    assert_non_null(file);
    assert_true(content.len == 0 || fwrite(content.data, content.len, 1, file) == 1);
    assert_ok(fclose(file));
    return path;
}

int test_shell(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    int status = system(test_vprintf(format, args));
    va_end(args);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

const char *test_dead_address(void)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_ok(bind(fd, (struct sockaddr *)&at, len));
    assert_ok(getsockname(fd, (struct sockaddr *)&at, &len));
    return test_printf("127.0.0.1:%u", ntohs(at.sin_port));
}

/* Returns the bound socket, or -1. */
static int bound(const struct sockaddr *address, size_t len)
{
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_true(fd >= 0);
    if (bind(fd, address, (socklen_t)len) != 0) {
        close(fd);
        return -1;
    }
    return fd;
}

/* The range and the name of a claim are those of free_port in processes.py. */
uint16_t test_free_port(void)
{
    char range[32] = "";
    FILE *file = fopen("/proc/sys/net/ipv4/ip_local_port_range", "re");
    assert_non_null(file);
    assert_non_null(fgets(range, sizeof range, file));
    assert_ok(fclose(file));
    unsigned long end = strtoul(range, NULL, 10);
    end = end > 12000 ? end : 32768;
    for (unsigned tries = 0; tries < 1000; tries++) {
        uint32_t random;
        chassis_base_random_bytes(&random, sizeof random);
        uint16_t port = (uint16_t)(10000 + random % (end - 10000));
        if (port % 1000 < 2) { /* of ./dev up */
            continue;
        }
        struct sockaddr_un name = {.sun_family = AF_UNIX};
        int len = snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "draft-test-port-%u", port);
        int claim = bound((void *)&name, offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)len);
        if (claim < 0) {
            continue;
        }
        struct sockaddr_in at = {.sin_family = AF_INET,
                                 .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                 .sin_port = htons(port)};
        int probe = bound((void *)&at, sizeof at);
        if (probe >= 0) {
            close(probe);
            return port; /* the claim stays open */
        }
        close(claim);
    }
    fail_msg("no free port below %lu", end);
    return 0;
}
