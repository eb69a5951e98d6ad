/* WebSockets that echo, and obey texts such as "!close 4000 bye". Each `closed` is published to the
 * topic "closed". */
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <chassis/plugin/log_sink.h>
#include <chassis/websocket.h>

#include "sockets.h"

struct client {
    unsigned *n_messages; /* on the heap, so that a sanitizer sees a missing or early `closed` */
    unsigned n_sent, n_wanted;
};

static struct chassis_call *_Atomic held; /* a reference */

/* 16 KiB each, beginning with their number. */
static void send_many(struct chassis_call *call, void *data)
{
    struct client *client = chassis_call_state(call);
    char block[16 << 10] = "";
    for (; client->n_sent < client->n_wanted; client->n_sent++) {
        snprintf(block, sizeof block, "%u", client->n_sent);
        if (chassis_call_send_bytes(call, chassis_view(block, sizeof block)) != 0) {
            return;
        }
    }
}

static void release_held(bool aborts)
{
    struct chassis_call *call = held;
    held = NULL;
    if (aborts) {
        chassis_call_abort(call, &(struct chassis_error){.code = CHASSIS_PERMISSION_DENIED});
    }
    chassis_call_resume(call);
    chassis_call_unref(call);
}

static void publish_record(struct chassis_log_sink *sink, const struct chassis_log_record *record)
{
    chassis_websocket_publish("log", (struct chassis_websocket_message){record->json, false});
}

static void run_command(struct chassis_call *call, const char *command)
{
    struct client *client = chassis_call_state(call);
    char *rest;
    unsigned number = (unsigned)strtoul(command + strcspn(command, " "), &rest, 10);
    rest += *rest == ' ';
    if (strncmp(command, "close", 5) == 0) {
        chassis_websocket_close(call, number, rest);
    } else if (strncmp(command, "fail", 4) == 0) {
        chassis_call_fail(call, chassis_status_from_grpc((int)number), "%s", rest);
    } else if (strcmp(command, "finish") == 0) {
        chassis_call_finish(call);
    } else if (strcmp(command, "answer") == 0) {
        chassis_http_answer(call, 200, "text/plain", chassis_view_str("no frame"));
    } else if (strncmp(command, "subscribe", 9) == 0) {
        chassis_websocket_subscribe(call, rest);
    } else if (strncmp(command, "unsubscribe", 11) == 0) {
        chassis_websocket_unsubscribe(call, rest);
    } else if (strncmp(command, "publish", 7) == 0) {
        chassis_websocket_publish("all", chassis_websocket_text(rest));
    } else if (strcmp(command, "latin1") == 0) {
        int rc = chassis_websocket_send(call, chassis_websocket_text("caf\xe9"));
        chassis_websocket_send(call, chassis_websocket_text(chassis_status_name(rc)));
    } else if (strncmp(command, "header", 6) == 0) {
        chassis_websocket_send(call, chassis_websocket_text(chassis_call_metadata(call, rest)));
    } else if (strcmp(command, "protocol") == 0) {
        chassis_websocket_send(call, chassis_websocket_text(chassis_websocket_protocol(call)));
    } else if (strcmp(command, "thread") == 0) {
        char name[16] = "";
        prctl(PR_GET_NAME, name);
        chassis_websocket_send(call, chassis_websocket_text(name));
    } else if (strncmp(command, "burst", 5) == 0) {
        static const char block[100000];
        for (unsigned i = 0; i < number; i++) {
            chassis_websocket_publish(
                "all", (struct chassis_websocket_message){chassis_view(block, sizeof block), true});
        }
    } else if (strncmp(command, "work", 4) == 0) {
        usleep(number * 1000);
        chassis_log_info(chassis_log_module("sockets"), "worked");
    } else if (strcmp(command, "log") == 0) {
        static struct chassis_log_sink sink = {.write = publish_record};
        chassis_log_set_sink(&sink);
        chassis_websocket_subscribe(call, "log");
    } else if (strncmp(command, "many", 4) == 0) {
        client->n_wanted = number;
        chassis_call_on_writable(call, strcmp(rest, "/worker") != 0 ? send_many : NULL, NULL);
        send_many(call, NULL);
    } else if (strcmp(command, "hold") == 0) {
        chassis_call_hold(call);
        chassis_call_ref(call);
        held = call;
        chassis_websocket_send(call, chassis_websocket_text("held"));
    } else {
        release_held(strcmp(command, "abort") == 0);
    }
}

static void on_open(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct client *client = chassis_call_state(call);
    client->n_messages = calloc(1, sizeof *client->n_messages);
    chassis_call_set_header(call, "x-rest", chassis_view_str(request->rest));
    if (chassis_http_query(call, "do") != NULL) {
        run_command(call, chassis_http_query(call, "do"));
    }
}

static void on_message(struct chassis_call *call, struct chassis_websocket_message message)
{
    struct client *client = chassis_call_state(call);
    if (!message.binary && message.data.data[0] == '!') {
        run_command(call, (const char *)message.data.data + 1);
    } else {
        chassis_websocket_send(call, message);
    }
    ++*client->n_messages;
}

static void on_closed(struct chassis_call *call, unsigned code)
{
    struct client *client = chassis_call_state(call);
    char text[32];
    snprintf(text, sizeof text, "%u after %u", code, *client->n_messages);
    chassis_websocket_publish("closed", chassis_websocket_text(text));
    free(client->n_messages);
}

static void publish(struct chassis_call *call, const struct chassis_http_request *request)
{
    const struct chassis_websocket_message message = {request->body, true};
    char text[16];
    snprintf(text, sizeof text, "%d", chassis_websocket_publish(request->rest, message));
    chassis_http_answer(call, 200, "text/plain", chassis_view_str(text));
}

static void show_page(struct chassis_call *call, const struct chassis_http_request *request)
{
    chassis_http_answer(call, 200, "text/html", chassis_view_str("a page"));
}

void setup(struct chassis *c)
{
    static const char *const protocols[] = {"v2", "v1", NULL};
    struct chassis_websocket_route routes[] = {
        {.path = "/"},
        {.path = "/worker", .protocols = protocols},
        {.path = "/queue", .runs_on = CHASSIS_ON_QUEUE},
        {.path = "/loop", .runs_on = CHASSIS_ON_LOOP},
        {.path = "/small", .message_bytes_max = 100},
        {.path = "/pinged", .runs_on = CHASSIS_ON_QUEUE, .ping_interval_ms = 200},
        {.path = "/scoped", .scope = "chat"},
        {.path = "/operator", .access = CHASSIS_ACCESS_OPERATOR},
    };
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        routes[i].open = on_open;
        routes[i].message = on_message;
        routes[i].closed = on_closed;
        routes[i].state_bytes = sizeof(struct client);
        chassis_with_websocket(c, &routes[i]);
    }
    chassis_with_websocket(c, &(struct chassis_websocket_route){.path = "/deaf"});
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "POST", .path = "/publish", .handle = publish});
    chassis_with_http_route(
        c, &(struct chassis_http_route){.method = "GET", .path = "/", .handle = show_page});
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("sockets", argc, argv);
    setup(c);
    return chassis_run(c);
}
