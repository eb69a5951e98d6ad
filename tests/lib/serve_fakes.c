/* Starts the three fakes, prints their addresses and serves until a signal ends it. */
#include <stdio.h>
#include <unistd.h>

#include "lib/fake.h"

int main(void)
{
    printf("%s %s %s\n", fake_address(fake_blueprint_start()), fake_address(fake_catalyst_start()),
           fake_address(fake_fuse_start()));
    fflush(stdout);
    return pause();
}
