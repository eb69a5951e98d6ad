/* Writes the showcase's resources as files, for clients that are to judge them, as they are given
 * to a client of this name and version:
 *
 *     fuse_xds_dump FOLDER PORT PORT PORT "gRPC C-core linux" "C-core 29.0.0"
 */
#include "fuse/xds/resources/workaround.h"
#include "showcase.h"

struct dump {
    const char *folder;
    bool no_ring_hash;
};

static void dump(enum fuse_type type, const char *name, void *data)
{
    const struct dump *d = data;
    struct chassis_view bytes = world_bytes(type, name);
    struct chassis_buf *without = test_buf();
    if (type == FUSE_CLUSTER && d->no_ring_hash) {
        fuse_workaround_trim(bytes, (struct fuse_trim){.ring_hash = true}, without);
        bytes = chassis_buf_view(without);
    }
    test_write_file(showcase_path(d->folder, type, name), bytes);
}

int main(int argc, char **argv)
{
    uint16_t ports[SHOWCASE_PORTS];
    if (argc != 4 + SHOWCASE_PORTS) {
        fprintf(stderr, "usage: %s FOLDER PORT PORT PORT CLIENT VERSION\n", argv[0]);
        return 2;
    }
    for (unsigned i = 0; i < SHOWCASE_PORTS; i++) {
        ports[i] = (uint16_t)strtoul(argv[2 + i], NULL, 10);
    }
    world_set_up(NULL);
    showcase_fill(ports);
    struct dump d = {argv[1], fuse_workaround_fears_ring_hash(argv[argc - 2], argv[argc - 1])};
    showcase_each(dump, &d);
    return world_tear_down(NULL);
}
