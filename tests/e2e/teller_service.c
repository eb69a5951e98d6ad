/* Both ends of a write that must not run twice. With BOOK, it is the service "book": it appends each
 * request to that file. Without, it is a "teller": it writes each word of a request to a book, one by a
 * blocking call and several by a fan-out. With FIBERS, its method allows fibers. */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <chassis/chassis.h>
#include <chassis/fanout.h>
#include <examples/echo/v1/echo.chassis.h>

#include "os/fibers.h"

enum { WORDS_MAX = 16 };

static int book_fd;
static struct chassis_client *books;

/* A word that begins with "fatal" kills the book between the write and its answer. One that begins with
 * "slow" stays there for a while, so that other faults find calls in that state. */
static int write_word(struct chassis_call *call, const echo_SpeakRequest *req,
                      echo_SpeakResponse *res, struct chassis_error *err)
{
    char row[256];
    int len =
        snprintf(row, sizeof row, "%.99s %.99s\n", req->input, chassis_call_peer(call)->actor);
    if (write(book_fd, row, (size_t)len) != len) {
        abort();
    }
    if (strncmp(req->input, "fatal", 5) == 0) {
        raise(SIGKILL);
    }
    if (strncmp(req->input, "slow", 4) == 0) {
        usleep(5000);
    }
    res->output = req->input;
    return 0;
}

/* Answers with "fiber" or "thread", and then for each word the book's answer, or "!" and a status. */
static int pass_words(struct chassis_call *call, const echo_SpeakRequest *req,
                      echo_SpeakResponse *res, struct chassis_error *err)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    char *rest = chassis_arena_strdup(arena, req->input);
    echo_SpeakResponse *answers[WORDS_MAX] = {0};
    struct chassis_error errors[WORDS_MAX] = {0};
    struct chassis_fanout fanout = {0};
    size_t n = 0;
    if (strchr(rest, ' ') == NULL) {
        (void)!echo_speak_sync(books, req, NULL, arena, &answers[n++], &errors[0]);
    } else {
        for (char *word; n < WORDS_MAX && (word = strsep(&rest, " ")) != NULL; n++) {
            CHASSIS_FANOUT_ADD(&fanout, echo_speak, books, echo_SpeakRequest(.input = word), NULL,
                               arena, &answers[n], &errors[n]);
        }
        (void)!chassis_fanout_run(&fanout, NULL);
    }
    res->output = os_is_on_fiber() ? "fiber" : "thread";
    for (size_t i = 0; i < n; i++) {
        res->output = answers[i] != NULL
                          ? chassis_arena_printf(arena, "%s %s", res->output, answers[i]->output)
                          : chassis_arena_printf(arena, "%s !%d", res->output, errors[i].code);
    }
    return 0;
}

int main(int argc, char **argv)
{
    const char *book = getenv("BOOK");
    const struct echo_functions functions = {.speak = book != NULL ? write_word : pass_words};
    const struct chassis_method_options options[] = {
        {"*", .access = CHASSIS_ACCESS_SERVICE, .allows_fibers = getenv("FIBERS") != NULL}, {0}};
    struct chassis *c = chassis_new(book != NULL ? "book" : "teller", argc, argv);
    struct chassis_service service = echo_service_from(&functions, NULL);
    service.options = options;
    chassis_with_rpc_handler(c, service);
    if (book != NULL) {
        book_fd = open(book, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    } else {
        books = chassis_target(c, "book");
    }
    chassis_register(c, "tests", NULL, 0);
    return chassis_run(c);
}
