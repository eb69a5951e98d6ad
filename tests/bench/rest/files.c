/* Serves the folder $BENCH_FILES. */
#include <stdlib.h>

#include <chassis/chassis.h>
#include <chassis/files.h>

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("files", argc, argv);
    chassis_with_folder(c,
                        &(struct chassis_folder){.path = "/", .directory = getenv("BENCH_FILES")});
    return chassis_run(c);
}
