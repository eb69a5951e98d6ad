/* dctl sites connect, and the targets that dctl sites join allows it. */
#include <errno.h>
#include <poll.h>
#include <stdatomic.h>
#include <sys/stat.h>
#include <unistd.h>

#include "catalyst/sites.h"
#include "catalyst/sites/target.h"
#include "member/member.h"

#define REACHABLE "catalyst.site.reachable"

enum { READ_BYTES = 16 << 10, POLL_MS = 100 };

static bool print_data(struct dctl_follower *f, const void *message, struct chassis_view encoded)
{
    const SITE(ConnectResponse) *res = message;
    atomic_int *error = f->data;
    for (size_t at = 0; at < res->data.len && *error == 0;) {
        struct pollfd out = {fileno(f->d->out), POLLOUT, 0};
        ssize_t n = write(out.fd, res->data.data + at, res->data.len - at);
        if (n >= 0) {
            at += (size_t)n;
        } else if (errno == EAGAIN || errno == EINTR) {
            poll(&out, 1, POLL_MS);
        } else {
            *error = -errno;
        }
    }
    return *error == 0;
}

/* Returns when the stream is over; or with -errno. */
static int send_input(struct dctl_duplex *duplex)
{
    SITE(ConnectRequest) req = SITE_INIT(CONNECT_REQUEST);
    uint8_t bytes[READ_BYTES];
    while (dctl_duplex_wait(duplex, req.eof ? POLL_MS : 0)) {
        if (req.eof || poll(&(struct pollfd){STDIN_FILENO, POLLIN, 0}, 1, POLL_MS) <= 0) {
            continue;
        }
        ssize_t n = read(STDIN_FILENO, bytes, sizeof bytes);
        if (n >= 0) {
            req.data = (ProtobufCBinaryData){(size_t)n, bytes};
            req.eof = n == 0;
            dctl_duplex_send(duplex, &req);
        } else if (errno != EAGAIN && errno != EINTR) {
            return -errno;
        }
    }
    return 0;
}

int sites_cmd_connect(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(ConnectRequest) req = SITE_INIT(CONNECT_REQUEST);
    atomic_int write_error = 0;
    struct dctl_follower f = {.message = print_data, .d = d, .data = &write_error};
    const struct chassis_call_options options = dctl_call_options(d, 0);
    req.name = argv[0];
    req.target = argv[1];
    if (dctl_duplex_open(d, &sites_connect_method, &options, &f, err) != 0) {
        return dctl_code_of(err);
    }
    dctl_duplex_send(f.duplex, &req);
    int read_error = send_input(f.duplex);
    int rc = dctl_duplex_close(f.duplex, read_error != 0 || write_error != 0, err);
    if (read_error != 0) {
        return chassis_error_code(err, read_error, "read standard input");
    }
    return write_error != 0 ? chassis_error_code(err, write_error, "write standard output") : rc;
}

static const char *reachable_line(struct dctl *d, struct chassis_error *err)
{
    const char *list = "", *entry;
    for (unsigned i = 0; (entry = dctl_repeated(d, "reach", i)) != NULL; i++) {
        entry = strcmp(entry, "ssh") == 0 ? "ssh=127.0.0.1:22" : entry;
        if (cat_site_target_parse(entry, &(struct cat_site_target){0}, err) != 0) {
            chassis_error_wrap(err, "--reach");
            return NULL;
        }
        list = MACHINE_TEXT(d, "%s%s\"%s\"", list, i != 0 ? ", " : "", entry);
    }
    return MACHINE_TEXT(d, "\n" REACHABLE ": [%s]\n", list);
}

/* The file is the operator's, so a line is only added, and only if Catalyst accepts the result. */
int sites_set_reachable(struct dctl *d, struct chassis_error *err)
{
    const char *yaml = machine_yaml(d, MACHINE_CATALYST),
               *draft = MACHINE_TEXT(d, "%s.reach", yaml);
    const char *line = reachable_line(d, err);
    const char *text = line != NULL ? host_read(d, yaml, err) : NULL;
    struct stat info;
    if (text == NULL) {
        return dctl_code_of(err);
    }
    if (strstr(text, line) != NULL) {
        return 0;
    }
    if (stat(yaml, &info) != 0 || (size_t)info.st_size != strlen(text) ||
        strstr(text, "reachable:") != NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "set " REACHABLE " in %s yourself, and leave out --reach", yaml);
    }
    struct chassis_view changed = chassis_view_str(MACHINE_TEXT(d, "%s%s", text, line));
    bool valid =
        host_write(draft, changed, 0640, true, err) == 0 &&
        machine_config_read(d, MACHINE_CATALYST, draft, &(struct machine_config){0}, err) == 0;
    unlink(draft);
    return valid ? host_write(yaml, changed, info.st_mode & 0777, true, err)
                 : chassis_error_wrap(err, "add " REACHABLE " to %s", yaml);
}
