#include "rpc/grpc_env.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <grpc/grpc_security.h>
#include <grpc/support/log.h>
#include <grpc/support/time.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include <chassis/log.h>

#include "base/host_port.h"
#include "os/os.h"
#include "proto/message.h"

static void log_from_grpc(gpr_log_func_args *args)
{
    enum chassis_log_level level = args->severity == GPR_LOG_SEVERITY_ERROR  ? CHASSIS_LOG_WARN
                                   : args->severity == GPR_LOG_SEVERITY_INFO ? CHASSIS_LOG_DEBUG
                                                                             : CHASSIS_LOG_TRACE;
    chassis_log_at(chassis_log_module("rpc.grpc"), level, args->message,
                   chassis_f_str("file", args->file), chassis_f_i64("line", args->line));
}

/* Debian builds Abseil with lock-order checks. They take a tenth of gRPC's time per message and
 * help only gRPC's developers. Nothing happens if the symbol is missing. OnDeadlockCycle::kIgnore
 * is 0. */
static void skip_lock_order_checks(void)
{
    for (int abi = '3'; abi <= '9'; abi++) { /* Debian 12 has debian3, Debian 13 debian7 */
        char name[96];
        snprintf(name, sizeof name,
                 "_ZN4absl7debian%c29SetMutexDeadlockDetectionModeENS0_15OnDeadlockCycleE", abi);
        void (*set_mode)(int) = NULL;
        void *found = dlsym(RTLD_DEFAULT, name);
        memcpy(&set_mode, &found, sizeof set_mode);
        if (set_mode != NULL) {
            set_mode(0);
        }
    }
}

/* Use the system resolver (getaddrinfo on a separate thread), like other programs. c-ares costs
 * memory and leaks some. A setting in the environment wins. */
static void set_up_once(void)
{
    setenv("GRPC_DNS_RESOLVER", "native", 0);
    gpr_set_log_function(log_from_grpc);
    skip_lock_order_checks();
}

void rpc_grpc_ref(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, set_up_once);
    grpc_init();
}

void rpc_grpc_unref(void)
{
    grpc_shutdown();
}

/* ---- addresses ---- */

static bool host_is_local(const char *host)
{
    struct in_addr a4;
    struct in6_addr a6;
    if (strcmp(host, "localhost") == 0) {
        return true;
    }
    if (inet_pton(AF_INET, host, &a4) == 1) {
        return ntohl(a4.s_addr) >> 24 == 127;
    }
    if (inet_pton(AF_INET6, host, &a6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&a6) || (IN6_IS_ADDR_V4MAPPED(&a6) && a6.s6_addr[12] == 127);
    }
    return false;
}

bool rpc_address_is_local(const char *address)
{
    if (strncmp(address, "unix:", 5) == 0 || strncmp(address, "unix-abstract:", 14) == 0) {
        return true;
    }
    struct host_port parts;
    return host_port_split(chassis_view_str(address), &parts) && host_is_local(parts.host);
}

bool rpc_peer_is_local(const char *peer_uri)
{
    if (strncmp(peer_uri, "ipv4:", 5) == 0) { /* a transport has written it, so it is canonical */
        return strncmp(peer_uri + 5, "127.", 4) == 0;
    }
    struct host_port peer;
    return host_port_of_peer(peer_uri, &peer) ? host_is_local(peer.host)
                                              : strncmp(peer_uri, "unix", 4) == 0;
}

/* ---- bytes ---- */

void rpc_bytes_init(struct rpc_bytes *bytes, grpc_byte_buffer *buffer)
{
    grpc_byte_buffer_reader reader;
    bytes->slice = grpc_empty_slice();
    if (buffer != NULL && grpc_byte_buffer_reader_init(&reader, buffer)) {
        grpc_slice *first = NULL;
        if (buffer->data.raw.slice_buffer.count == 1 &&
            grpc_byte_buffer_reader_peek(&reader, &first)) {
            bytes->slice = grpc_slice_ref(*first);
        } else {
            bytes->slice = grpc_byte_buffer_reader_readall(&reader);
        }
        grpc_byte_buffer_reader_destroy(&reader);
    }
    bytes->view = rpc_slice_view(&bytes->slice);
}

void rpc_bytes_fini(struct rpc_bytes *bytes)
{
    grpc_slice_unref(bytes->slice);
}

grpc_slice rpc_slice_of(const void *message, struct chassis_view encoded)
{
    if (message == NULL) {
        return grpc_slice_from_copied_buffer((const char *)encoded.data, encoded.len);
    }
    grpc_slice slice = grpc_slice_malloc(chassis_message_size(message));
    protobuf_c_message_pack(message, GRPC_SLICE_START_PTR(slice));
    return slice;
}

/* ---- arguments and headers ---- */

grpc_arg rpc_arg_int(const char *key, size_t value)
{
    return (grpc_arg){.type = GRPC_ARG_INTEGER,
                      .key = (char *)(uintptr_t)key,
                      .value.integer = (int)MIN(value, INT32_MAX)};
}

grpc_metadata rpc_metadata_of(const char *key, struct chassis_view value)
{
    return (grpc_metadata){.key = grpc_slice_from_copied_string(key),
                           .value = rpc_slice_of(NULL, value)};
}

void rpc_metadata_fini(grpc_metadata *items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        grpc_slice_unref(items[i].key);
        grpc_slice_unref(items[i].value);
    }
}

size_t rpc_metadata_bytes(const grpc_metadata *items, size_t n)
{
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bytes += GRPC_SLICE_LENGTH(items[i].key) + GRPC_SLICE_LENGTH(items[i].value) + 32;
    }
    return bytes;
}

/* ---- time ---- */

gpr_timespec rpc_deadline(uint64_t monotonic_ns)
{
    if (monotonic_ns == UINT64_MAX) {
        return gpr_inf_future(GPR_CLOCK_MONOTONIC);
    }
    uint64_t now = chassis_os_monotonic_ns();
    int64_t left = monotonic_ns > now ? (int64_t)(monotonic_ns - now) : 0;
    return gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_nanos(left, GPR_TIMESPAN));
}
