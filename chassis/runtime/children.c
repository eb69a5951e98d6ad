#include "runtime/children.h"

#include <pthread.h>
#include <signal.h>

#include "base/array.h"

/* The loop's handler would pass a child's signal on to the parent, through the pipe that they share. */
static void reset_in_child(void)
{
    static const int stopping[] = {SIGTERM, SIGINT, SIGHUP};
    for (size_t i = 0; i < ARRAY_LEN(stopping); i++) {
        if (signal(stopping[i], SIG_DFL) == SIG_IGN) {
            signal(stopping[i], SIG_IGN);
        }
    }
    sigset_t none;
    sigemptyset(&none);
    pthread_sigmask(SIG_SETMASK, &none, NULL);
}

static void install(void)
{
    pthread_atfork(NULL, NULL, reset_in_child);
}

void children_reset_signals(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, install);
}
