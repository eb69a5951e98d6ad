#include "draco/rpc/warnings.h"

#include <strings.h>

#include "base/utf8.h"
#include "draco/adapters/adapters.h"
#include "draco/catalog/model.h"
#include "draco/http_json/http_json.h"
#include "draco/objects/objects.h"
#include "os/os.h"

enum { REGISTRY_MS = 3000 }; /* for all providers of one call */

void draco_warn(struct draco_warnings *w, const char *format, ...)
{
    struct chassis_error line;
    va_list args;
    va_start(args, format);
    chassis_error_setv(&line, CHASSIS_UNKNOWN, format, args);
    va_end(args);
    chassis_utf8_show(line.text, sizeof line.text);
    size_t i = 0;
    while (i < w->n && strcmp(w->texts[i], line.text) != 0) {
        i++;
    }
    if (i == w->n && w->n < DRACO_WARNINGS_MAX) {
        w->texts[w->n++] = chassis_arena_strdup(w->arena, line.text);
    }
}

static void warn_of_provider(struct draco_warnings *w, const char *extension, const EXT(Profile) *m)
{
    struct chassis_error why;
    uint64_t now_ns = chassis_os_monotonic_ns();
    if (w->n == DRACO_WARNINGS_MAX ||
        (w->good_provider != NULL && strcmp(w->good_provider, m->object_provider) == 0)) {
        return;
    }
    w->until_ns = w->until_ns != 0 ? w->until_ns : now_ns + REGISTRY_MS * CHASSIS_NS_PER_MS;
    uint64_t left_ms = w->until_ns > now_ns ? (w->until_ns - now_ns) / CHASSIS_NS_PER_MS : 0;
    if (draco_objects_check_provider(m->object_provider, extension, left_ms, &why) == 0) {
        w->good_provider = m->object_provider;
    } else {
        draco_warn(w, "profile '%s': %s", m->name, why.text);
    }
}

static void warn_of_adapter(struct draco_warnings *w, const EXT(Profile) *m)
{
    struct chassis_error why;
    uint64_t now_ns = chassis_os_monotonic_ns();
    w->until_ns = w->until_ns != 0 ? w->until_ns : now_ns + REGISTRY_MS * CHASSIS_NS_PER_MS;
    if (w->n < DRACO_WARNINGS_MAX && now_ns < w->until_ns &&
        draco_adapters_check(m->execution_model, (w->until_ns - now_ns) / CHASSIS_NS_PER_MS,
                             &why) != 0) {
        draco_warn(w, "profile '%s': %s", m->name, why.text);
    }
}

static void warn_of_profile(struct draco_warnings *w, const char *extension, const EXT(Profile) *m)
{
    struct chassis_error why;
    bool posted = strcasecmp(m->execution_model, "agent/v1") != 0 &&
                  strcasecmp(m->execution_mode, "Direct") != 0;
    warn_of_provider(w, extension, m);
    if (posted && strncasecmp(m->execution_model, "http-json/", strlen("http-json/")) != 0) {
        warn_of_adapter(w, m);
        return;
    }
    for (size_t i = 0; posted && i < m->n_extension_settings; i++) {
        const char *key = m->extension_settings[i]->key;
        if ((strcasecmp(key, "executionUrl") == 0 || strcasecmp(key, "validationUrl") == 0) &&
            draco_http_json_check_url(m->extension_settings[i]->value, &why) != 0) {
            draco_warn(w, "profile '%s': %s: %s", m->name, key, why.text);
        }
    }
}

static void warn_of_version(struct draco_warnings *w, const char *extension, const EXT(Version) *m)
{
    for (size_t i = 0; i < m->n_profiles; i++) {
        warn_of_profile(w, extension, m->profiles[i]);
    }
}

void draco_warn_of_profiles(struct draco_warnings *w, const ProtobufCMessage *message)
{
    if (message->descriptor == &draft__extensions__v1__profile__descriptor) {
        warn_of_profile(w, NULL, (const EXT(Profile) *)message);
    } else if (message->descriptor == &draft__extensions__v1__version__descriptor) {
        warn_of_version(w, NULL, (const EXT(Version) *)message);
    } else if (message->descriptor == &draft__extensions__v1__extension__descriptor) {
        const EXT(Extension) *m = (const EXT(Extension) *)message;
        for (size_t i = 0; i < m->n_versions; i++) {
            warn_of_version(w, m->name, m->versions[i]);
        }
    }
}

void draco_warn_of_attempts(struct draco_warnings *w, const EXT(Extension) *m)
{
    for (size_t i = 0; i < m->n_versions; i++) {
        for (size_t k = 0; k < m->versions[i]->n_profiles; k++) {
            const EXT(Profile) *p = m->versions[i]->profiles[k];
            if (p->attempts == 0 && strcasecmp(p->execution_mode, "Direct") != 0 &&
                strcasecmp(p->execution_model, draco_model_name(DRACO_MODEL_HTTP_SYNC)) != 0) {
                draco_warn(w,
                           "'attempts' is 0 or not set in profile '%s', so failed work is "
                           "repeated; write 1 for no repetition",
                           p->name);
                return;
            }
        }
    }
}

int draco_warn_of_name(struct draco_warnings *w, struct chassis_txn *txn,
                       const struct draco_extension *e, struct chassis_error *err)
{
    struct chassis_view rival;
    int r = draco_catalog_rival(txn, e->name, e->tenant, w->arena, &rival, err);
    if (r == 0 && rival.len != 0) {
        draco_warn(w, "tenant '%.*s' has the name '%.*s' already: other tenants write '%.*s/%.*s'",
                   CHASSIS_VIEW_ARG(rival), CHASSIS_VIEW_ARG(e->name), CHASSIS_VIEW_ARG(e->tenant),
                   CHASSIS_VIEW_ARG(e->name));
    } else if (r == 0 && memchr(e->name.data, '/', e->name.len) != NULL) {
        draco_warn(w, "a name with '/' is read as TENANT/NAME: write '%.*s/%.*s' for this one",
                   CHASSIS_VIEW_ARG(e->tenant), CHASSIS_VIEW_ARG(e->name));
    }
    return r;
}
