#include "http/files/names.h"

#include <string.h>
#include <strings.h>

#include "base/array.h"

#define UTF8 "; charset=utf-8"

/* Not from /etc/mime.types, which small images lack: every machine must give the same answer. */
static const struct {
    const char *extension, *type;
} types[] = {
    {"html", "text/html" UTF8},
    {"htm", "text/html" UTF8},
    {"js", "text/javascript" UTF8},
    {"mjs", "text/javascript" UTF8},
    {"css", "text/css" UTF8},
    {"txt", "text/plain" UTF8},
    {"log", "text/plain" UTF8},
    {"md", "text/markdown" UTF8},
    {"csv", "text/csv" UTF8},
    {"ics", "text/calendar" UTF8},
    {"vtt", "text/vtt" UTF8},
    {"json", "application/json"},
    {"map", "application/json"},
    {"webmanifest", "application/manifest+json"},
    {"wasm", "application/wasm"},
    {"xml", "application/xml"},
    {"xhtml", "application/xhtml+xml"},
    {"atom", "application/atom+xml"},
    {"rss", "application/rss+xml"},
    {"yaml", "application/yaml"},
    {"yml", "application/yaml"},
    {"pdf", "application/pdf"},
    {"zip", "application/zip"},
    {"gz", "application/gzip"},
    {"tar", "application/x-tar"},
    {"png", "image/png"},
    {"jpg", "image/jpeg"},
    {"jpeg", "image/jpeg"},
    {"gif", "image/gif"},
    {"svg", "image/svg+xml"},
    {"webp", "image/webp"},
    {"avif", "image/avif"},
    {"bmp", "image/bmp"},
    {"ico", "image/x-icon"},
    {"woff2", "font/woff2"},
    {"woff", "font/woff"},
    {"ttf", "font/ttf"},
    {"otf", "font/otf"},
    {"mp4", "video/mp4"},
    {"webm", "video/webm"},
    {"mov", "video/quicktime"},
    {"ts", "video/mp2t"},
    {"m3u8", "application/vnd.apple.mpegurl"},
    {"mpd", "application/dash+xml"},
    {"mp3", "audio/mpeg"},
    {"m4a", "audio/mp4"},
    {"ogg", "audio/ogg"},
    {"opus", "audio/ogg"},
    {"flac", "audio/flac"},
    {"wav", "audio/wav"},
};

bool http_name_is_public(const char *name)
{
    return name[0] != '.' && name[0] != '/' && strstr(name, "/.") == NULL &&
           strstr(name, "//") == NULL;
}

static const char *find_extension(const char *name)
{
    const char *dot = strrchr(name, '.');
    return dot != NULL && strchr(dot, '/') == NULL ? dot + 1 : NULL;
}

const char *http_media_type(const char *name)
{
    const char *extension = find_extension(name);
    for (size_t i = 0; extension != NULL && i < ARRAY_LEN(types); i++) {
        if (strcasecmp(extension, types[i].extension) == 0) {
            return types[i].type;
        }
    }
    return "application/octet-stream";
}

bool http_asks_for_page(const char *name, const char *accept)
{
    return http_names_html(accept) ||
           (find_extension(name) == NULL && (accept == NULL || strstr(accept, "*/*") != NULL));
}
