#include "stop.h"

#include <signal.h>
#include <stdatomic.h>
#include <stddef.h>

#include "base/array.h"

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};
static struct sigaction before[ARRAY_LEN(signals)];
static atomic_bool asked;

static void on_signal(int number)
{
    asked = true;
}

void dctl_stop_catch(void)
{
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        sigaction(signals[i], NULL, &before[i]);
        if (before[i].sa_handler != SIG_IGN) {
            sigaction(signals[i], &action, NULL);
        }
    }
}

bool dctl_stop_asked(void)
{
    return asked;
}

bool dctl_stop_release(void)
{
    for (size_t i = 0; i < ARRAY_LEN(signals); i++) {
        sigaction(signals[i], &before[i], NULL);
    }
    return atomic_exchange(&asked, false);
}
