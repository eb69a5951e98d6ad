#include "draco/rest/path.h"

#include <strings.h>

#include "base/percent.h"

static const char *const parts[DRACO_PARTS] = {"objects/input", "objects/output", "profiles",
                                               "services"};

struct chassis_view rest_segment(const char **path)
{
    struct chassis_view segment = chassis_view(*path, strcspn(*path, "/"));
    *path += segment.len + ((*path)[segment.len] == '/');
    return segment;
}

bool rest_word(const char **path, const char *word)
{
    size_t len = strlen(word);
    if (strncasecmp(*path, word, len) != 0 || ((*path)[len] != '/' && (*path)[len] != '\0')) {
        return false;
    }
    *path += len + ((*path)[len] == '/');
    return true;
}

bool rest_path_parse(const char *text, struct draco_catalog_path *ret_path,
                     enum rest_level *ret_level)
{
    struct draco_catalog_path path = {0};
    enum rest_level level = REST_EXTENSIONS;
    bool good = true;
    while (good && *text != '\0') {
        level++;
        if (level == REST_EXTENSION) {
            good = (path.extension_id = rest_segment(&text)).len != 0;
        } else if (level == REST_VERSIONS) {
            good = rest_word(&text, "versions");
        } else if (level == REST_VERSION) {
            good = (path.version_id = rest_segment(&text)).len != 0;
        } else if (level == REST_PARTS) {
            while (path.part < DRACO_PARTS && !rest_word(&text, parts[path.part])) {
                path.part++;
            }
            good = path.part < DRACO_PARTS;
        } else {
            path.name = chassis_view_str(text); /* that of a service has a '/' */
            text += path.name.len;
        }
    }
    if (good) {
        *ret_path = path;
        *ret_level = level;
    }
    return good;
}

void rest_path_print(const struct draco_catalog_path *path, enum rest_level level,
                     struct chassis_buf *out)
{
    const struct chassis_view segments[] = {chassis_view_str("extensions"),      path->extension_id,
                                            chassis_view_str("versions"),        path->version_id,
                                            chassis_view_str(parts[path->part]), path->name};
    for (unsigned i = 0; i <= level; i++) {
        chassis_buf_append_byte(out, '/');
        percent_encode(segments[i], i == REST_PARTS ? "/" : "-._", out);
    }
}
