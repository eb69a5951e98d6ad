/* The text of an archive's manifest: see archive.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "archive.h"
#include "auth/auth.h"
#include "base/hex.h"
#include "deployment/deployment.h"
#include "host/words.h"

#define FIRST_LINE   "draft backup 2\n"
#define FIRST_LINE_1 "draft backup 1\n"

enum {
    HASH_DIGITS = 2 * CHASSIS_AUTH_MAC_LEN,
    LAST_LINE_LEN = sizeof "end \n" - 1 + HASH_DIGITS,
};

static const char *const note_words[ARCHIVE_NOTE_KINDS] = {"lacks",  "elsewhere", "gap",
                                                           "failed", "lacks",     "lacks"};

void archive_note(struct dctl *d, struct archive *a, enum archive_note_kind kind,
                  const char *service, const char *text)
{
    char **lines = NULL;
    deploy_add_line(d, &lines, &(size_t){0}, text);
    struct archive_note **end = &a->notes;
    for (; *end != NULL; end = &(*end)->next) {
        if (strcmp((*end)->text, lines[0]) == 0) {
            return;
        }
    }
    *end = chassis_arena_alloc(&d->arena, sizeof **end);
    **end = (struct archive_note){kind, service, lines[0], NULL};
}

void archive_print_notes(struct dctl *d, const struct archive *a, const char *service)
{
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        if (strcmp(n->service, service) == 0) {
            dctl_printf(d->err, "dctl: the archive lacks %s\n", n->text);
        }
    }
}

void archive_print_summary(struct dctl *d, const struct archive *a)
{
    struct host_words elsewhere = {0};
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        if (n->kind == ARCHIVE_ELSEWHERE || n->kind == ARCHIVE_DATA_ELSEWHERE) {
            host_words_add_once(d, &elsewhere, n->service);
        } else {
            dctl_printf(d->err, "dctl: the archive lacks %s\n", n->text);
        }
    }
    if (elsewhere.n != 0) {
        dctl_printf(d->err, "dctl: the other machines save what they have of %s\n",
                    host_words_join(d, &elsewhere, ", "));
    }
}

int archive_check_complete(const struct archive *a, struct chassis_error *err)
{
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        if (n->kind == ARCHIVE_GAP || n->kind == ARCHIVE_FAILED) {
            return chassis_error_set(err, CHASSIS_DATA_LOSS,
                                     "the archive is incomplete: it lacks %s", n->text);
        }
    }
    return 0;
}

bool archive_has_damaged_data(const struct archive *a, const char *service)
{
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        if (n->kind == ARCHIVE_GAP && strcmp(n->service, service) == 0 &&
            strncmp(n->text, ARCHIVE_RELEASE_GAP, strlen(ARCHIVE_RELEASE_GAP)) != 0) {
            return true;
        }
    }
    return false;
}

static void last_line(struct chassis_view before, char out[LAST_LINE_LEN + 1])
{
    uint8_t hash[CHASSIS_AUTH_MAC_LEN];
    char digits[HASH_DIGITS + 1];
    chassis_auth_sha256(before, hash);
    hex_encode(hash, sizeof hash, digits);
    snprintf(out, LAST_LINE_LEN + 1, "end %s\n", digits);
}

void manifest_print(const struct archive *a, struct chassis_buf *out)
{
    char end[LAST_LINE_LEN + 1];
    chassis_buf_printf(out, FIRST_LINE "time %" PRId64 "\nmachine %s\n", a->time_s, a->machine);
    for (size_t s = 0; s < MACHINE_SERVICES; s++) {
        if (a->has[s]) {
            chassis_buf_printf(out, "service %s\n", machine_services[s]);
        }
    }
    for (size_t i = 0; i < archive_n_members(a); i++) {
        const struct archive_member *m = archive_member(a, i);
        chassis_buf_printf(out, "member %s %s\n", m->address, m->name);
    }
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        chassis_buf_printf(out, "%s %s %s\n", note_words[n->kind], n->service, n->text);
    }
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        const char *kind = e->link ? "link" : "file";
        chassis_buf_printf(out, "%s %04o %s %s ", e->folder ? "folder" : kind, (unsigned)e->mode,
                           e->user, e->group);
        if (!e->folder) {
            chassis_buf_printf(out, "%" PRIu64 " %s ", e->bytes, e->hash);
        }
        chassis_buf_printf(out, "%s\n", e->path);
    }
    last_line(chassis_buf_view(out), end);
    chassis_buf_append_str(out, end);
}

/* "" at the end of the line. */
static const char *next_word(char **rest)
{
    return *rest != NULL ? strsep(rest, " ") : "";
}

static bool stays_inside(const char *path)
{
    for (const char *part = path;; part++) {
        size_t len = strcspn(part, "/");
        if (len <= 2 && strspn(part, ".") == len) { /* "", "." or ".." */
            return false;
        }
        part += len;
        if (*part == '\0') {
            return true;
        }
    }
}

static bool parse_entry(char *rest, const char *kind, struct archive *a)
{
    struct archive_entry e = {.folder = strcmp(kind, "folder") == 0,
                              .link = strcmp(kind, "link") == 0};
    e.mode = (mode_t)strtoul(next_word(&rest), NULL, 8) & 0777;
    e.user = next_word(&rest);
    e.group = next_word(&rest);
    if (!e.folder) {
        if (dctl_parse_number(next_word(&rest), &e.bytes) != 0) {
            return false;
        }
        e.hash = next_word(&rest);
    }
    e.path = rest;
    if (rest == NULL || !stays_inside(rest)) {
        return false;
    }
    chassis_buf_append(&a->entries, &e, sizeof e);
    return true;
}

static bool parse_service(const char *name, struct archive *a)
{
    for (size_t s = 0; s < MACHINE_SERVICES; s++) {
        if (strcmp(name, machine_services[s]) == 0) {
            a->has[s] = true;
            return true;
        }
    }
    return false;
}

static bool parse_line(struct dctl *d, char *rest, struct archive *a)
{
    const char *kind = next_word(&rest);
    if (rest == NULL) {
        return false;
    }
    if (strcmp(kind, "time") == 0) {
        a->time_s = strtoll(rest, NULL, 10);
        return true;
    }
    if (strcmp(kind, "machine") == 0) {
        a->machine = rest;
        return true;
    }
    for (enum archive_note_kind k = 0; k < ARCHIVE_NOTE_KINDS; k++) {
        if (strcmp(kind, note_words[k]) == 0) {
            const char *service = next_word(&rest);
            archive_note(d, a, k, service, rest != NULL ? rest : "");
            return true;
        }
    }
    if (strcmp(kind, "member") == 0) {
        struct archive_member m = {.address = next_word(&rest)};
        m.name = rest != NULL ? rest : "";
        chassis_buf_append(&a->members, &m, sizeof m);
        return true;
    }
    if (strcmp(kind, "service") == 0) {
        return parse_service(rest, a);
    }
    return machine_listed("folder,file,link", kind) && parse_entry(rest, kind, a);
}

int manifest_parse(struct dctl *d, char *text, struct archive *a, struct chassis_error *err)
{
    char end[LAST_LINE_LEN + 1];
    size_t len = strlen(text);
    if (len < strlen(FIRST_LINE) + LAST_LINE_LEN) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "its manifest is cut off");
    }
    len -= LAST_LINE_LEN;
    last_line(chassis_view(text, len), end);
    if (strcmp(text + len, end) != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "its manifest is damaged");
    }
    if (strncmp(text, FIRST_LINE, strlen(FIRST_LINE)) != 0 &&
        strncmp(text, FIRST_LINE_1, strlen(FIRST_LINE_1)) != 0) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "a later release has made it: upgrade the packages");
    }
    text[len] = '\0';
    unsigned number = 2;
    for (char *rest = text + strlen(FIRST_LINE); rest != NULL && *rest != '\0'; number++) {
        if (!parse_line(d, strsep(&rest, "\n"), a)) {
            return chassis_error_set(err, CHASSIS_CORRUPT, "line %u of its manifest is malformed",
                                     number);
        }
    }
    return 0;
}
