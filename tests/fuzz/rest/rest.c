/* Four lines: a template, a path, a query and a body. What is read as a request decodes, and is
 * checked against its rules. Each input also runs with 200 seeded changes of one byte. */
#include "proto/rest.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/utf8.h"
#include "library/v1/rules.chassis.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_request(const struct rest_request *request)
{
    const ProtobufCMessageDescriptor *type = &library__v1__rules__descriptor;
    struct chassis_buf encoded = {0};
    struct chassis_error err = {0};
    struct chassis_arena arena;
    Library__V1__Rules *message;
    chassis_arena_init(&arena, NULL, 0, 1 << 24);
    if (rest_read(type, request, NULL, &arena, &encoded, &err) == 0) {
        int rc = library__v1__rules__decode(chassis_buf_view(&encoded), &arena, &message, &err);
        CHASSIS_ASSERT(rc == 0 || rc == CHASSIS_TOO_LARGE);
        if (rc == 0 && library__v1__rules__validate(message, &err) != 0) {
            CHASSIS_ASSERT(chassis_utf8_valid(chassis_view_str(err.text)));
        }
    }
    chassis_buf_fini(&encoded);
    chassis_arena_fini(&arena);
}

static void run(char *text)
{
    const char *lines[4];
    for (int i = 0; i < 4; i++) {
        lines[i] = text != NULL ? strsep(&text, "\n") : "";
    }
    struct path_template pattern;
    struct chassis_view values[TEMPLATE_SEGMENTS_MAX], path = chassis_view_str(lines[1]);
    if (template_parse(lines[0], &pattern, NULL) != 0 || !template_match(&pattern, path, values)) {
        return;
    }
    CHASSIS_ASSERT(template_compare(&pattern, &pattern) == 0);
    static const char *const bodies[] = {"", "*", "plain", "stock"};
    for (int i = 0; i < 4; i++) {
        struct chassis_rest_binding binding = {"POST", lines[0], bodies[i], ""};
        read_request(&(struct rest_request){&binding, &pattern, path, chassis_view_str(lines[2]),
                                            chassis_view_str(lines[3]), 0, NULL, NULL, NULL});
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char signs[] = "%/:&=.*{}+\"0a\xc3";
    uint64_t seed = chassis_fnv1a(data, size);
    char *text = chassis_base_zalloc(size + 1);
    for (int round = 0; size != 0 && round <= 200; round++) {
        memcpy(text, data, size);
        seed = seed * 6364136223846793005U + 1;
        if (round != 0) {
            text[(seed >> 33) % size] = signs[(seed >> 20) % (sizeof signs - 1)];
        }
        run(text);
    }
    free(text);
    return 0;
}
