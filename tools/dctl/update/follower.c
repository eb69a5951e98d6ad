#include "follower.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "apps/apps.h"
#include "base/array.h"
#include "base/hex.h"
#include "base/text.h"
#include "base/view.h"
#include "member/member.h"
#include "pause.h"
#include "host/words.h"

enum { FORMAT = 1, FILE_MAX = 4 * UPDATE_BYTES_MAX };

static const char *const phases[] = {"pending", "applied", "failed"};

bool follower_has_name(const struct dctl_node *list, const char *name)
{
    const struct dctl_node *n = list->first;
    while (n != NULL && strcmp((const char *)n->text.data, name) != 0) {
        n = n->next;
    }
    return n != NULL;
}

const char *follower_phase_word(const struct follower_state *state)
{
    return state->held && !state->begun && state->phase == FOLLOWER_PENDING ? "held"
                                                                            : phases[state->phase];
}

int follower_lock(struct dctl *d, struct chassis_error *err)
{
    if (geteuid() != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "run this command as root");
    }
    if (host_make_folder(d, FOLLOWER_FOLDER, 0755, err) != 0) {
        return dctl_code_of(err);
    }
    int fd = open(FOLLOWER_FOLDER "/lock", O_RDONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s/lock'", FOLLOWER_FOLDER);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        close(fd);
        return chassis_error_set(err, CHASSIS_BUSY,
                                 "dctl machine pull is running: see journalctl -u draft-pull");
    }
    return fd;
}

static int damaged(const char *path, struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "'%s' is damaged: run dctl machine follow with the URL again", path);
}

/* The text of a member, or of a number. `otherwise` if the map lacks it. */
static const char *text_of(const struct dctl_node *map, const char *key, const char *otherwise)
{
    const struct dctl_node *node = dctl_find(map, key);
    return node != NULL && (node->kind == DCTL_TEXT || node->kind == DCTL_LITERAL)
               ? (const char *)node->text.data
               : otherwise;
}

/* NULL if the member is no list of nodes of that kind. */
static struct dctl_node *list_of(const struct dctl_node *map, const char *key, enum dctl_kind kind)
{
    struct dctl_node *list = map->first;
    while (list != NULL && strcmp(list->key, key) != 0) {
        list = list->next;
    }
    if (list == NULL || list->kind != DCTL_LIST) {
        return NULL;
    }
    for (const struct dctl_node *n = list->first; n != NULL; n = n->next) {
        if (n->kind != kind) {
            return NULL;
        }
    }
    return list;
}

static int read_map(struct dctl *d, const char *path, struct dctl_node **ret_map,
                    struct chassis_error *err)
{
    struct chassis_buf text = {0};
    uint64_t format = 0;
    int rc = chassis_text_load(path, FILE_MAX, &text, err);
    if (rc != 0) {
        return rc == CHASSIS_MALFORMED ? damaged(path, err) : rc;
    }
    if (dctl_json_parse(&d->arena, chassis_arena_take(&d->arena, &text), ret_map, err) != 0 ||
        (*ret_map)->kind != DCTL_MAP ||
        dctl_parse_number(text_of(*ret_map, "format", ""), &format) != 0) {
        return damaged(path, err);
    }
    return format == FORMAT ? 0
                            : chassis_error_set(err, CHASSIS_BAD_VERSION,
                                                "'%s' was written by a later dctl", path);
}

static struct dctl_node *new_map(struct dctl *d)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_u64(&d->arena, map, "format", FORMAT);
    return map;
}

static int write_map(struct dctl *d, const char *path, const struct dctl_node *map,
                     struct chassis_error *err)
{
    const char *text = MACHINE_TEXT(d, "%s\n", dctl_json_text(&d->arena, map));
    return host_write(path, chassis_view_str(text), 0600, false, err);
}

static struct dctl_node *map_of(struct dctl *d, const struct follower_source *source)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = new_map(d);
    dctl_add_text(a, map, "url", source->url);
    dctl_add_text(a, map, "environment", source->environment);
    struct dctl_node *keys = dctl_add(map, "public_keys", dctl_list(a));
    for (size_t i = 0; i < source->n_keys; i++) {
        char digits[2 * CHASSIS_AUTH_PUBLIC_KEY_LEN + 1];
        hex_encode(source->keys[i].bytes, CHASSIS_AUTH_PUBLIC_KEY_LEN, digits);
        dctl_add_text(a, keys, NULL, digits);
    }
    dctl_add_text(a, map, "ca", source->tls.ca);
    dctl_add_text(a, map, "certificate", source->tls.certificate);
    dctl_add_text(a, map, "key", source->tls.key);
    if (source->also != NULL) {
        dctl_add_copy(a, map, "also", source->also);
    }
    return map;
}

static const char *checksum_of(struct dctl *d, const struct follower_source *source)
{
    return release_hash(d, chassis_view_str(dctl_json_text(&d->arena, map_of(d, source))));
}

int follower_source_read(struct dctl *d, struct follower_source *ret_source,
                         struct chassis_error *err)
{
    struct dctl_node *map = NULL;
    int rc = read_map(d, FOLLOWER_SOURCE, &map, err);
    if (rc == -ENOENT) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "this machine follows no updates: see dctl help machine follow");
    }
    if (rc != 0) {
        return rc;
    }
    struct follower_source s = {.url = text_of(map, "url", ""),
                                .environment = text_of(map, "environment", ""),
                                .also = list_of(map, "also", DCTL_TEXT),
                                .tls = {.ca = text_of(map, "ca", NULL),
                                        .certificate = text_of(map, "certificate", NULL),
                                        .key = text_of(map, "key", NULL)}};
    const struct dctl_node *keys = list_of(map, "public_keys", DCTL_TEXT);
    for (const struct dctl_node *n = keys != NULL ? keys->first : NULL; n != NULL; n = n->next) {
        if (s.n_keys == UPDATE_KEYS_MAX || !hex_decode(n->text.data, CHASSIS_AUTH_PUBLIC_KEY_LEN,
                                                       HEX_LOWER_CASE, s.keys[s.n_keys++].bytes)) {
            return damaged(FOLLOWER_SOURCE, err);
        }
    }
    const char *checksum = text_of(map, "checksum", NULL); /* early files have none */
    if (s.n_keys == 0 || s.url[0] == '\0' || !deploy_is_name(s.environment) ||
        (checksum != NULL && strcmp(checksum, checksum_of(d, &s)) != 0)) {
        return damaged(FOLLOWER_SOURCE, err);
    }
    *ret_source = s;
    return 0;
}

int follower_source_write(struct dctl *d, const struct follower_source *source,
                          struct chassis_error *err)
{
    struct dctl_node *map = map_of(d, source);
    dctl_add_text(&d->arena, map, "checksum", checksum_of(d, source));
    return write_map(d, FOLLOWER_SOURCE, map, err);
}

static int verify(struct dctl *d, const struct follower_source *source, struct chassis_view file,
                  struct update *ret_update, struct chassis_error *err)
{
    struct update u;
    if (update_read(d, file, source->keys, source->n_keys, &u, err) != 0) {
        return dctl_code_of(err);
    }
    if (strcmp(u.environment, source->environment) != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED,
                                 "it is for the environment '%s', and this machine follows '%s'",
                                 u.environment, source->environment);
    }
    *ret_update = u;
    return 0;
}

int follower_fetch(struct download *dl, const struct follower_source *source,
                   struct update *ret_update, struct chassis_error *err)
{
    struct chassis_buf file = {0};
    int rc = download_file(dl, UPDATE_FILE, UPDATE_BYTES_MAX, &file, err);
    if (rc == 0 && verify(dl->d, source, chassis_buf_view(&file), ret_update, err) != 0) {
        rc = chassis_error_wrap(err, "%s/" UPDATE_FILE " is refused", dl->source);
    }
    chassis_buf_fini(&file);
    return rc;
}

void follower_remove_parts(struct dctl *d, const struct update *update)
{
    struct host_words names = {0};
    (void)host_list_folder(d, APP_BLOBS, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i];
        if (strlen(name) > RELEASE_DIGEST_DIGITS &&
            strncmp(name + RELEASE_DIGEST_DIGITS, ".part", strlen(".part")) == 0 &&
            !update_has_blob(update, name)) {
            unlink(DCTL_TEXT(d, APP_BLOBS "/%s", name));
        }
    }
}

static const char *trust_of(struct dctl *d, const struct follower_source *source)
{
    struct chassis_buf all = {0};
    chassis_buf_printf(&all, "%s\n", source->environment);
    for (size_t i = 0; i < source->n_keys; i++) {
        chassis_buf_append(&all, source->keys[i].bytes, sizeof source->keys[i].bytes);
    }
    return release_hash(d, chassis_arena_take(&d->arena, &all));
}

static void add_floor(struct dctl *d, struct follower_state *s, const char *trust, const char *text)
{
    uint64_t floor = 0;
    (void)dctl_parse_number(text, &floor);
    if (strcmp(trust, s->trust) != 0) {
        dctl_add_u64(&d->arena, s->floors, trust, floor);
    } else if (floor > s->floor) {
        s->floor = floor;
    }
}

/* Otherwise a switch to another environment and back would admit an old update. */
static void read_floors(struct dctl *d, const struct dctl_node *map, struct follower_state *s)
{
    const struct dctl_node *floors = dctl_find(map, "floors");
    s->floors = dctl_map(&d->arena);
    add_floor(d, s, text_of(map, "trust", ""), text_of(map, "floor", ""));
    if (floors == NULL || floors->kind != DCTL_MAP) {
        return;
    }
    for (const struct dctl_node *n = floors->first; n != NULL; n = n->next) {
        add_floor(d, s, n->key, text_of(floors, n->key, ""));
    }
}

int follower_state_read(struct dctl *d, const struct follower_source *source,
                        struct follower_state *ret_state, struct chassis_error *err)
{
    struct follower_state s = {.services = dctl_list(&d->arena),
                               .events = dctl_list(&d->arena),
                               .environments = dctl_list(&d->arena),
                               .displaced = dctl_list(&d->arena),
                               .trust = trust_of(d, source),
                               .held = source->held,
                               .failure = "",
                               .refusal = ""};
    struct dctl_node *map = NULL;
    int rc = read_map(d, FOLLOWER_STATE, &map, err);
    if (rc == -ENOENT) {
        chassis_error_clear(err);
        *ret_state = s;
        return 0;
    }
    if (rc != 0) {
        return rc;
    }
    size_t phase = 0;
    while (phase < ARRAY_LEN(phases) && strcmp(phases[phase], text_of(map, "phase", "")) != 0) {
        phase++;
    }
    s.services = list_of(map, "services", DCTL_TEXT);
    struct dctl_node *environments = list_of(map, "environments", DCTL_TEXT);
    s.environments = environments != NULL ? environments : s.environments;
    struct dctl_node *displaced = list_of(map, "displaced", DCTL_TEXT);
    s.displaced = displaced != NULL ? displaced : s.displaced;
    s.events = list_of(map, "events", DCTL_MAP);
    s.refusal = text_of(map, "refusal", "");
    if (phase == ARRAY_LEN(phases) || s.services == NULL || s.events == NULL ||
        dctl_parse_number(text_of(map, "deployment", ""), &s.deployment) != 0) {
        return damaged(FOLLOWER_STATE, err);
    }
    if (verify(d, source, chassis_view_str(text_of(map, "update", "")), &s.update,
               &(struct chassis_error){0}) == 0) {
        s.phase = (enum follower_phase)phase;
        s.failure = text_of(map, "failure", "");
        s.floor = s.update.number;
        const struct dctl_node *begun = dctl_find(map, "begun");
        s.begun = begun != NULL && begun->boolean;
        verify(d, source, chassis_view_str(text_of(map, "applied", "")), &s.applied,
               &(struct chassis_error){0});
    }
    /* After a repair under a hold, the floor is that of the held update. */
    if (strcmp(text_of(map, "trust", ""), s.trust) == 0 && (s.update.number == 0 || s.begun)) {
        add_floor(d, &s, s.trust, text_of(map, "floor", ""));
    }
    if (source->also != NULL) {
        read_floors(d, map, &s);
    }
    *ret_state = s;
    return 0;
}

static const char *result_word(struct dctl *d, const struct follower_state *state)
{
    for (size_t i = 0; state->phase == FOLLOWER_APPLIED && i < state->update.n_deployments; i++) {
        const deploy_deployment *wanted = state->update.deployments[i];
        deploy_state *app;
        if (app_state_read(d, wanted->service, &app, &(struct chassis_error){0}) == 0 &&
            app->good != NULL && app->good->deployment->restores != 0 &&
            !deploy_same(d, app->good->deployment, wanted)) {
            return "rolled back";
        }
    }
    return follower_phase_word(state);
}

/* A renamed service may register under its former name. */
static bool is_in_use(struct dctl *d, const char *registered_name)
{
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        deploy_state *app;
        if (app_state_read(d, *service, &app, &(struct chassis_error){0}) == 0 &&
            app->good != NULL && strcmp(app->good->registered_name, registered_name) == 0) {
            return true;
        }
    }
    return false;
}

/* That these are gone is no trouble of the site. */
static void add_removed(struct dctl *d, struct dctl_node *map)
{
    struct dctl_node *list = dctl_list(&d->arena);
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        deploy_state *app;
        if (app_state_read(d, *service, &app, &(struct chassis_error){0}) == 0 &&
            app->good == NULL && app->n_kept != 0 && !is_in_use(d, app->kept[0]->registered_name)) {
            dctl_add_text(&d->arena, list, NULL, app->kept[0]->registered_name);
        }
    }
    if (list->first != NULL) {
        dctl_add(map, "removed", list);
    }
}

void follower_result_write(struct dctl *d, const struct follower_state *state)
{
    struct chassis_arena *a = &d->arena;
    struct chassis_error ignored = {0}; /* the machine may have no Catalyst */
    struct dctl_node *map = dctl_map(a);
    bool refused = state->refusal[0] != '\0';
    if (state->update.number == 0 && !refused) {
        unlink(FOLLOWER_RESULT);
        return;
    }
    dctl_add_text(a, map, "environment", state->update.environment);
    dctl_add_u64(a, map, "number", state->update.number);
    dctl_add_text(a, map, "state", refused ? "refused" : result_word(d, state));
    const char *reason = refused ? state->refusal : state->failure, *outage = outage_text(d);
    bool both = reason[0] != '\0' && outage[0] != '\0';
    dctl_add_text(a, map, "reason", MACHINE_TEXT(d, "%s%s%s", reason, both ? "; " : "", outage));
    add_removed(d, map);
    const char *text = MACHINE_TEXT(d, "%s\n", dctl_json_text(a, map));
    const char *before = host_read(d, FOLLOWER_RESULT, NULL);
    if (before == NULL || strcmp(before, text) != 0) {
        host_write(FOLLOWER_RESULT, chassis_view_str(text), 0640, true, &ignored);
    }
}

int follower_state_write(struct dctl *d, const struct follower_state *state,
                         struct chassis_error *err)
{
    struct chassis_arena *a = &d->arena;
    struct dctl_node *map = new_map(d);
    dctl_add_text(a, map, "phase", phases[state->phase]);
    dctl_add_bool(a, map, "begun", state->begun);
    dctl_add_u64(a, map, "deployment", state->deployment);
    dctl_add_u64(a, map, "floor", state->floor);
    dctl_add_text(a, map, "trust", state->trust);
    if (state->floors != NULL) {
        dctl_add_copy(a, map, "floors", state->floors);
    }
    dctl_add_copy(a, map, "services", state->services);
    dctl_add_copy(a, map, "environments", state->environments);
    dctl_add_copy(a, map, "displaced", state->displaced);
    dctl_add_text(a, map, "failure", state->failure);
    dctl_add_text(a, map, "refusal", state->refusal);
    dctl_add_copy(a, map, "events", state->events);
    dctl_add_text(a, map, "update", state->update.text);
    if (state->phase != FOLLOWER_APPLIED && state->applied.number != 0) {
        dctl_add_text(a, map, "applied", state->applied.text);
    }
    int rc = write_map(d, FOLLOWER_STATE, map, err);
    if (rc == 0) {
        follower_result_write(d, state);
    }
    return rc;
}

/* Whether a service of the update has lost its state or its release. After a failure only a damaged
 * state counts, because that is so once, and a failed update is not repeated. */
static bool has_lost_service(struct dctl *d, const struct follower_state *s)
{
    for (size_t i = 0; i < s->update.n_deployments; i++) {
        deploy_state *app;
        int rc =
            app_state_read(d, s->update.deployments[i]->service, &app, &(struct chassis_error){0});
        bool lost = rc == 0 && s->phase == FOLLOWER_APPLIED && app->trial == NULL &&
                    (app->good != NULL ? !app_unit_exists(d, app->good) : app->last_number == 0);
        if (rc == CHASSIS_CORRUPT || lost) {
            return true;
        }
    }
    return false;
}

/* False after a rollback on this machine, which applying the update again would take back. */
static bool has_new_secret(struct dctl *d, const struct follower_state *s)
{
    bool changed = false;
    for (size_t i = 0; s->phase == FOLLOWER_APPLIED && i < s->update.n_deployments; i++) {
        const deploy_deployment *wanted = s->update.deployments[i];
        deploy_state *app;
        if (app_state_read(d, wanted->service, &app, &(struct chassis_error){0}) != 0 ||
            app->good == NULL || !deploy_same(d, app->good->deployment, wanted)) {
            return false;
        }
        changed = changed || app->secrets_changed;
    }
    return changed;
}

bool follower_needs_repair(struct dctl *d, const struct follower_state *state)
{
    return has_lost_service(d, state) || has_new_secret(d, state);
}

/* False if a later update or a rollback has switched a service, which a repair would take back. */
static bool runs_only(struct dctl *d, const struct follower_state *s)
{
    for (const struct dctl_node *n = s->services->first; n != NULL; n = n->next) {
        const char *service = (const char *)n->text.data;
        const deploy_deployment *wanted = update_find(&s->update, service);
        deploy_state *app;
        if (deploy_is_name(service) &&
            app_state_read(d, service, &app, &(struct chassis_error){0}) == 0 &&
            app->good != NULL &&
            (wanted == NULL || !deploy_same(d, app->good->deployment, wanted))) {
            return false;
        }
    }
    return true;
}

bool follower_repairs_under_hold(struct dctl *d, struct follower_state *state)
{
    if (!state->held || state->update.number == 0) {
        return false;
    }
    if (state->phase != FOLLOWER_PENDING) {
        return follower_needs_repair(d, state);
    }
    if (state->begun) {
        return true;
    }
    struct follower_state before = *state;
    before.update = state->applied;
    before.phase = FOLLOWER_APPLIED;
    if (!follower_needs_repair(d, &before) || !runs_only(d, &before)) {
        return false;
    }
    *state = before;
    return true;
}
