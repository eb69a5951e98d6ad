/* dctl sites: classes, keys, joining and calls. sites_show.c has list and show. */
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hex.h"
#include "catalyst/sites.h"
#include "catalyst/sites/file.h"
#include "cli/value.h"
#include "member/member.h"
#include "os/disk.h"

#define TYPE_PREFIX "type.googleapis.com/"
#define TEXT_TYPE   "core.registry.key_value.v1.Value"
#define BYTES_TYPE  "google.protobuf.BytesValue"

static bool may_ask(struct dctl *d)
{
    return !dctl_flag(d, "yes") && isatty(STDIN_FILENO) && isatty(fileno(d->err));
}

static int confirm(struct dctl *d, struct chassis_error *err)
{
    char answer[64];
    fputs("Go on? [y/N] ", d->err);
    fflush(d->err);
    if (fgets(answer, sizeof answer, stdin) != NULL && (answer[0] == 'y' || answer[0] == 'Y')) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "nothing was changed");
}

/* ---- classes ---- */

static const char *short_type(const char *kind)
{
    const char *name = dctl_type_name(kind);
    if (strcmp(name, TEXT_TYPE) == 0) {
        return "text";
    }
    return strcmp(name, BYTES_TYPE) == 0 ? "bytes" : name;
}

static char *kind_of(struct dctl *d, const char *type)
{
    if (strcmp(type, "text") == 0 || strcmp(type, "bytes") == 0) {
        type = type[0] == 't' ? TEXT_TYPE : BYTES_TYPE;
    }
    return chassis_arena_printf(&d->arena, "%s%s", strchr(type, '/') != NULL ? "" : TYPE_PREFIX,
                                type);
}

static const char *joined(struct dctl *d, char *const *items, size_t n, bool kinds)
{
    const char *text = "-";
    for (size_t i = 0; i < n; i++) {
        const char *item = kinds ? short_type(items[i]) : items[i];
        text = i == 0 ? item : chassis_arena_printf(&d->arena, "%s,%s", text, item);
    }
    return text;
}

static struct dctl_node *class_row(struct dctl *d, const void *item)
{
    const SITE(SiteClass) *c = item;
    struct chassis_arena *a = &d->arena;
    if (d->format != DCTL_TABLE) {
        return dctl_message_node(a, c);
    }
    struct dctl_node *row = dctl_map(a);
    dctl_add_text(a, row, "name", c->name);
    dctl_add_u64(a, row, "sites", c->sites);
    dctl_add_text(a, row, "up", joined(d, c->up, c->n_up, false));
    dctl_add_text(a, row, "down", joined(d, c->down, c->n_down, false));
    dctl_add_text(a, row, "records", joined(d, c->kinds, c->n_kinds, true));
    dctl_add_text(a, row, "silence", sites_duration(d, c->silence_ms));
    return row;
}

/* The values of an option. Each may be a list with commas, as a class is printed. */
static char **listed(struct dctl *d, const char *option, size_t *ret_n)
{
    size_t n, n_values;
    char **values = dctl_fields(d, option, &n_values);
    char *rest = chassis_arena_strdup(&d->arena, joined(d, values, n_values, false));
    char **items = chassis_arena_alloc(&d->arena, (strlen(rest) + 1) * sizeof *items);
    for (n = 0; n_values != 0 && rest != NULL; n++) {
        items[n] = strsep(&rest, ",");
    }
    *ret_n = n;
    return items;
}

static bool has_item(char *const *items, size_t n, const char *item)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(items[i], item) == 0) {
            return true;
        }
    }
    return false;
}

/* Returns 0 or the exit code. */
static int class_of_options(struct dctl *d, SITE(SiteClass) * class)
{
    class->up = listed(d, "up", &class->n_up);
    class->down = listed(d, "down", &class->n_down);
    class->kinds = listed(d, "type", &class->n_kinds);
    class->silence_ms = dctl_duration_ms(d, "silence", 0);
    if (dctl_flag(d, "silence") && class->silence_ms == 0) {
        return dctl_usage(d, "--silence is at least 1s");
    }
    for (size_t i = 0; i < class->n_kinds; i++) {
        if (dctl_type_name(class->kinds[i])[0] == '\0') {
            return dctl_usage(d, "--type is text, bytes, or the full name of a message");
        }
        class->kinds[i] = kind_of(d, class->kinds[i]);
    }
    return 0;
}

/* The result is NULL if there is no such class. */
static int get_class(struct dctl *d, const char *name, const SITE(SiteClass) * *ret_class,
                     struct chassis_error *err)
{
    SITE(ListClassesRequest) req = SITE_INIT(LIST_CLASSES_REQUEST);
    SITE(ListClassesResponse) * res;
    if (DCTL_READ(d, sites_list_classes, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    *ret_class = NULL;
    for (size_t i = 0; i < res->n_classes; i++) {
        if (strcmp(res->classes[i]->name, name) == 0) {
            *ret_class = res->classes[i];
        }
    }
    return 0;
}

static void append_dropped(struct chassis_buf *text, const char *what, char *const *old,
                           size_t n_old, char *const *kept, size_t n_kept)
{
    for (size_t i = 0; i < n_old; i++) {
        if (!has_item(kept, n_kept, old[i])) {
            chassis_buf_printf(text, "%s%s %s", text->len != 0 ? ", " : "", what,
                               short_type(old[i]));
        }
    }
}

static int confirm_replacement(struct dctl *d, const SITE(SiteClass) * old,
                               const SITE(SiteClass) * class, struct chassis_error *err)
{
    struct chassis_buf dropped = {0};
    char *text_kind = kind_of(d, "text");
    if (old == NULL) {
        return 0;
    }
    append_dropped(&dropped, "up", old->up, old->n_up, class->up, class->n_up);
    append_dropped(&dropped, "down", old->down, old->n_down, class->down, class->n_down);
    append_dropped(&dropped, "records", old->kinds, old->n_kinds,
                   class->n_kinds != 0 ? class->kinds : &text_kind,
                   class->n_kinds != 0 ? class->n_kinds : 1);
    if (dropped.len == 0) {
        return 0;
    }
    dctl_printf(d->err,
                "dctl: set replaces class '%s', and drops: %s\n"
                "dctl: to change single settings, use dctl sites class update\n",
                old->name, (const char *)dropped.data);
    chassis_buf_fini(&dropped);
    return old->sites != 0 && may_ask(d) ? confirm(d, err) : 0;
}

/* Puts the old items before the new ones, except those of --drop. The centre ignores repetitions. */
static void keep_items(struct dctl *d, char *const *old, size_t n_old, char ***items,
                       size_t *n_items)
{
    size_t n = 0, n_dropped;
    char **dropped = listed(d, "drop", &n_dropped);
    char **all = chassis_arena_alloc(&d->arena, (n_old + *n_items + 1) * sizeof *all);
    for (size_t i = 0; i < n_old; i++) {
        if (!has_item(dropped, n_dropped, old[i])) {
            all[n++] = old[i];
        }
    }
    memcpy(all + n, *items, *n_items * sizeof *all);
    *items = all;
    *n_items += n;
}

static int merge_class(struct dctl *d, const SITE(SiteClass) * old, SITE(SiteClass) * class,
                       struct chassis_error *err)
{
    size_t n_dropped;
    char **dropped = listed(d, "drop", &n_dropped);
    if (old == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "no class '%s': see dctl sites class list",
                                 class->name);
    }
    for (size_t i = 0; i < n_dropped; i++) {
        if (!has_item(old->up, old->n_up, dropped[i]) &&
            !has_item(old->down, old->n_down, dropped[i])) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND, "class '%s' has no stream '%s'",
                                     old->name, dropped[i]);
        }
    }
    keep_items(d, old->up, old->n_up, &class->up, &class->n_up);
    keep_items(d, old->down, old->n_down, &class->down, &class->n_down);
    keep_items(d, old->kinds, old->n_kinds, &class->kinds, &class->n_kinds);
    class->silence_ms = class->silence_ms != 0 ? class->silence_ms : old->silence_ms;
    return 0;
}

static int set_class(struct dctl *d, char *name, bool merges, struct chassis_error *err)
{
    SITE(SetClassRequest) req = SITE_INIT(SET_CLASS_REQUEST);
    SITE(SiteClass) class = SITE_INIT(SITE_CLASS);
    SITE(SetClassResponse) * res;
    const SITE(SiteClass) *old = NULL;
    class.name = name;
    if (class_of_options(d, &class) != 0) {
        return DCTL_USAGE;
    }
    if (get_class(d, name, &old, err) != 0 ||
        (merges ? merge_class(d, old, &class, err) : confirm_replacement(d, old, &class, err)) !=
            0) {
        return dctl_code_of(err);
    }
    req.class_ = &class;
    if (DCTL_READ(d, sites_set_class, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    const SITE(SiteClass) *set = res->class_ != NULL ? res->class_ : &class;
    sites_warn_of_class(d, set);
    return dctl_print_or(
        d, class_row(d, set), "class %s: up %s, down %s, records %s, silence %s\n", name,
        joined(d, set->up, set->n_up, false), joined(d, set->down, set->n_down, false),
        joined(d, set->kinds, set->n_kinds, true), sites_duration(d, set->silence_ms));
}

static int set_stream(struct dctl *d, const char *name, char *stream, struct chassis_error *err)
{
    const SITE(SiteClass) *class = NULL;
    if (get_class(d, name, &class, err) != 0) {
        return dctl_code_of(err);
    }
    if (class == NULL || !(has_item(class->up, class->n_up, stream) ||
                           has_item(class->down, class->n_down, stream))) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "no class '%s' with a stream '%s': see dctl sites class list",
                                 name, stream);
    }
    return sites_set_stream(d, class, stream, err);
}

static int cmd_class(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    bool is_stream = argc == 3 && strcmp(argv[0], "stream") == 0;
    if (!is_stream && sites_has_stream_options(d)) {
        return dctl_usage(d, "these options belong to: sites class stream NAME STREAM");
    }
    if (argc == 2 && strcmp(argv[0], "update") == 0) {
        return set_class(d, argv[1], true, err);
    }
    if (dctl_flag(d, "drop")) {
        return dctl_usage(d, "--drop belongs to: sites class update NAME");
    }
    if (argc == 2 && strcmp(argv[0], "set") == 0) {
        return set_class(d, argv[1], false, err);
    }
    if (dctl_flag(d, "up") || dctl_flag(d, "down") || dctl_flag(d, "type") ||
        dctl_flag(d, "silence")) {
        return dctl_usage(d, "these options belong to: sites class set NAME");
    }
    if (is_stream) {
        return set_stream(d, argv[1], argv[2], err);
    }
    if (argc == 1 && strcmp(argv[0], "list") == 0) {
        SITE(ListClassesRequest) req = SITE_INIT(LIST_CLASSES_REQUEST);
        return dctl_print_all(d, &sites_list_classes_method, &req, "classes", class_row,
                              "NAME,SITES,UP,DOWN,RECORDS,SILENCE", err);
    }
    if (argc != 2 || strcmp(argv[0], "remove") != 0) {
        return dctl_usage(
            d,
            "sites class takes: set NAME, update NAME, stream NAME STREAM, list, or remove NAME");
    }
    SITE(RemoveClassRequest) req = SITE_INIT(REMOVE_CLASS_REQUEST);
    SITE(RemoveClassResponse) * res;
    req.name = argv[1];
    return DCTL_WRITE(d, sites_remove_class, &req, &res, err) != 0
               ? dctl_code_of(err)
               : dctl_print_deleted(d, req.name);
}

/* ---- keys ---- */

/* The shell has made the file with its umask. */
static void protect_output(struct dctl *d)
{
    struct stat info;
    int fd = fileno(d->out);
    if (fd >= 0 && fstat(fd, &info) == 0 && S_ISREG(info.st_mode)) {
        (void)fchmod(fd, info.st_mode & S_IRWXU);
    }
}

/* Any error is left to the call that follows. */
static int confirm_new_key(struct dctl *d, char *name, struct chassis_error *err)
{
    SITE(GetRequest) req = SITE_INIT(GET_REQUEST);
    SITE(GetResponse) * res;
    struct chassis_error ignored = {0};
    req.name = name;
    if (!may_ask(d) || DCTL_READ(d, sites_get, &req, &res, &ignored) != 0 || res->site == NULL ||
        !res->site->connected) {
        return 0;
    }
    dctl_printf(d->err, "dctl: site '%s' is connected, and another key locks its board out\n",
                name);
    return confirm(d, err);
}

/* A centre of release 0.6.0 does not name the identity. */
static void report_void_key(struct dctl *d, const char *name, const char *identity)
{
    dctl_printf(d->err, "dctl: the earlier key of '%s' is void now%s%s\n", name,
                identity[0] != '\0' ? "; to undo that: dctl sites admit " : "", identity);
}

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(AddRequest) req = SITE_INIT(ADD_REQUEST);
    SITE(AddResponse) * res;
    req.name = argv[0];
    req.class_ = dctl_field(d, "class");
    if (confirm_new_key(d, req.name, err) != 0 || DCTL_WRITE(d, sites_add, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    if (res->replaced) {
        report_void_key(d, req.name, res->earlier_identity);
    }
    protect_output(d);
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s", res->file);
        return DCTL_OK;
    }
    struct dctl_node *map = dctl_map(&d->arena);
    char *key = chassis_arena_alloc(&d->arena, 2 * res->key.len + 1);
    hex_encode(res->key.data, res->key.len, key);
    dctl_add_text(&d->arena, map, "identity", res->identity);
    dctl_add_text(&d->arena, map, "key", key);
    struct dctl_node *addresses = dctl_add(map, "addresses", dctl_list(&d->arena));
    for (size_t i = 0; i < res->n_addresses; i++) {
        dctl_add_text(&d->arena, addresses, NULL, res->addresses[i]);
    }
    dctl_add_bool(&d->arena, map, "replaced", res->replaced);
    dctl_add_text(&d->arena, map, "file", res->file);
    return dctl_print(d, map, NULL);
}

static int cmd_admit(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(AdmitRequest) req = SITE_INIT(ADMIT_REQUEST);
    SITE(AdmitResponse) * res;
    char *name = chassis_arena_printf(&d->arena, "%.*s", (int)strcspn(argv[0], "/"), argv[0]);
    req.identity = argv[0];
    req.class_ = dctl_field(d, "class");
    if (confirm_new_key(d, name, err) != 0 || DCTL_WRITE(d, sites_admit, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    if (res->earlier_identity[0] != '\0' && strcmp(res->earlier_identity, req.identity) != 0) {
        report_void_key(d, name, res->earlier_identity);
    }
    return dctl_print_or(d, dctl_message_node(&d->arena, res), "%s is admitted\n", req.identity);
}

static int cmd_move(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(MoveRequest) req = SITE_INIT(MOVE_REQUEST);
    SITE(MoveResponse) * res;
    req.name = argv[0];
    req.class_ = argv[1];
    if (DCTL_READ(d, sites_move, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    return dctl_print_or(d, dctl_message_node(&d->arena, &req), "%s is in class %s\n", req.name,
                         req.class_);
}

static int cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(RemoveRequest) req = SITE_INIT(REMOVE_REQUEST);
    SITE(RemoveResponse) * res;
    req.name = argv[0];
    return DCTL_WRITE(d, sites_remove, &req, &res, err) != 0 ? dctl_code_of(err)
                                                             : dctl_print_deleted(d, req.name);
}

/* ---- joining ---- */

/* Refuses a machine whose Catalyst would ignore the file. If its configuration cannot be read, the
 * restart shows why. */
static int check_would_be_read(struct dctl *d, struct chassis_error *err)
{
    const char *yaml = machine_yaml(d, MACHINE_CATALYST);
    struct machine_config config = {0};
    if (machine_config_read(d, MACHINE_CATALYST, yaml, &config, &(struct chassis_error){0}) != 0) {
        return 0;
    }
    if (config.centre) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine is part of a centre (catalyst.sites.port), which "
                                 "cannot be a site: run this command on the board");
    }
    if (config.site_file != NULL && strcmp(config.site_file, MACHINE_SITE) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "catalyst.site.file names '%s': remove that key, or use --to",
                                 config.site_file);
    }
    return 0;
}

static int install(struct dctl *d, struct chassis_view text, struct chassis_error *err)
{
    if (access(machine_yaml(d, MACHINE_CATALYST), F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "there is no %s: install draft-catalyst, or use --to",
                                 machine_yaml(d, MACHINE_CATALYST));
    }
    int lock = machine_lock(err);
    if (lock < 0) {
        return lock;
    }
    int rc = check_would_be_read(d, err);
    if (rc == 0 && dctl_flag(d, "reach")) {
        rc = sites_set_reachable(d, err);
    }
    if (rc == 0) {
        rc = host_write(MACHINE_SITE, text, 0640, true, err);
    }
    if (rc == 0 && host_systemctl(d, "try-restart", machine_unit(d, MACHINE_CATALYST), err) != 0) {
        rc = chassis_error_wrap(err, "%s is in place, but Catalyst has not read it", MACHINE_SITE);
    }
    close(lock);
    return rc;
}

/* It calls nobody, so it works without a network. */
static int cmd_join(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    const char *to = dctl_string(d, "to");
    struct cat_site_file file;
    struct chassis_view text;
    if (to != NULL && dctl_flag(d, "reach")) {
        return dctl_usage(d, "with --to, set catalyst.site.reachable in place of --reach");
    }
    if (dctl_read_text(d, dctl_file_input(d, argv[0]), &text, err) != 0) {
        return dctl_code_of(err);
    }
    if (cat_site_file_parse(text, &file, err) != 0) {
        return chassis_error_wrap(err, "%s", dctl_file_name(argv[0]));
    }
    if ((to != NULL ? host_write(to, text, 0600, false, err) : install(d, text, err)) != 0) {
        return dctl_code_of(err);
    }
    if (to != NULL) {
        dctl_printf(d->err, "dctl: restart Catalyst with catalyst.site.file: %s\n", to);
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "site", file.identity.name);
    dctl_add_text(&d->arena, map, "class", file.routes.class_name);
    dctl_add_text(&d->arena, map, "file", to != NULL ? to : MACHINE_SITE);
    return dctl_print_or(d, map, "this is site %s of class %s; it dials %s%s\n", file.identity.name,
                         file.routes.class_name, file.addresses[0],
                         file.n_addresses > 1 ? " and others" : "");
}

/* ---- calls ---- */

static int cmd_call(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(CallRequest) req = SITE_INIT(CALL_REQUEST);
    SITE(CallResponse) * res;
    struct chassis_view json;
    struct dctl_node *tree;
    if (dctl_read_text(d, dctl_field_or(d, "data", "{}"), &json, err) != 0) {
        return dctl_code_of(err);
    }
    if (dctl_json_parse(&d->arena, json, &tree, err) != 0) {
        return chassis_error_wrap(err, "--data");
    }
    req.site = argv[0];
    req.service = argv[1];
    req.method = argv[2] + (argv[2][0] == '/');
    req.json = dctl_json_text(&d->arena, tree);
    if (DCTL_WRITE(d, sites_call, &req, &res, err) != 0) {
        return chassis_error_wrap(err, "%s: %s", req.method, chassis_status_name(err->code));
    }
    if (dctl_json_parse(&d->arena, chassis_view_str(res->json), &tree, err) != 0) {
        return chassis_error_wrap(err, "the answer");
    }
    d->format = d->format == DCTL_TABLE ? DCTL_JSON : d->format;
    return dctl_print(d, tree, NULL);
}

/* clang-format off */
static const char *const when_full[] = {"discard-old", "discard-confirmed", "refuse-new", NULL};
static const struct dctl_option class_options[] = {
    {"up", 0, DCTL_STRING, "STREAM", "Copy this stream from each site to the centre.", NULL, true},
    {"down", 0, DCTL_STRING, "STREAM",
     "Copy the events of this stream to the site that their attribute site or siteclass names.", NULL, true},
    {"type", 0, DCTL_STRING, "TYPE",
     "Copy the records of this type: text (default), bytes, or a message's full name.", NULL, true},
    {"silence", 0, DCTL_DURATION, "TIME", "A site that is not heard for this long is reported (15m).", NULL, false},
    {"drop", 0, DCTL_STRING, "STREAM", "With update: stop copying this stream.", NULL, true},
    {"take", 0, DCTL_STRING, "RULE", "With stream: the events that it takes at each site.", NULL, true},
    {"max-age", 0, DCTL_DURATION, "TIME", "With stream: older events go.", NULL, false},
    {"max-bytes", 0, DCTL_SIZE, "SIZE", "With stream: of all its events.", NULL, false},
    {"max-events", 0, DCTL_NUMBER, "COUNT", "With stream: of all its events.", NULL, false},
    {"when-full", 0, DCTL_CHOICE, "WHAT", "With stream: discard-old, discard-confirmed or refuse-new.", when_full, false},
    {"reset", 0, DCTL_FLAG, NULL, "With stream: forget the earlier settings. Sites keep what they have.", NULL, false},
    {"yes", 0, DCTL_FLAG, NULL, "Do not ask on a terminal.", NULL, false},
    {0},
};
static const struct dctl_option add_options[] = {
    {"class", 0, DCTL_STRING, "CLASS", "Its class; needed for a new site.", NULL, false},
    {"yes", 0, DCTL_FLAG, NULL, "Do not ask on a terminal.", NULL, false},
    {0},
};
static const struct dctl_option join_options[] = {
    {"reach", 0, DCTL_STRING, "TARGET", "Let the centre's operators connect to this: ssh, or NAME=IP:PORT.", NULL, true},
    {"to", 0, DCTL_FILE, "FILE", "Without the packages: only check the file, and copy it there.", NULL, false},
    {0},
};
static const char *const findings[] = {"any", "unseen", "silent", "unhealthy", "behind", "lost", "twice", "changed", NULL};
static const struct dctl_option list_options[] = {
    {"class", 0, DCTL_STRING, "CLASS", "Only the sites of this class.", NULL, false},
    {"finding", 0, DCTL_CHOICE, "KIND",
     "Only those with a finding, and its reason: any, unseen, silent, unhealthy, behind, lost, twice, changed.", findings, false},
    {"releases", 0, DCTL_FLAG, NULL, "Show what runs there, and the last deployment.", NULL, false},
    {0},
};
static const struct dctl_option call_options[] = {
    {"data", 'd', DCTL_STRING, "JSON", "The request ({}); @FILE, or - for standard input.", NULL, false},
    {0},
};

const struct dctl_command dctl_sites_commands[] = {
    {"sites class", "VERB [NAME] [STREAM]", "Set, update, list or remove the classes of sites.",
     "dctl sites class set shop --up readings --up alarms --down commands\n"
     "dctl sites class update shop --silence 1h --drop alarms\n"
     "dctl sites class stream shop readings --take 'type=reading.>' --max-bytes 8MiB\n"
     "dctl sites class list\n"
     "dctl sites class remove shop\n"
     "set replaces the whole class. update adds to it, and keeps the rest.", 1, 3, class_options, cmd_class},
    {"sites add", "NAME", "Add a site and print its file, which holds its key.",
     "dctl sites add shop-7 --class shop > shop-7.site\n"
     "A site that exists gets a new key, and its old one stops working.", 1, 1, add_options, cmd_add},
    {"sites admit", "IDENTITY", "Let a board in again with the key that it has.",
     "dctl sites admit shop-7/5f0c2a71d0be3f9c --class shop\n"
     "dctl sites list names the boards that are refused. Do not admit one that was stolen.", 1, 1, add_options, cmd_admit},
    {"sites join", "FILE", "Make this board the site of a file; - is standard input.",
     "Run it as root. It writes /etc/draft/site and restarts Catalyst. It needs no network.", 1, 1,
     join_options, cmd_join},
    {"sites list", "[PREFIX]", "List sites with their health and backlogs.", NULL, 0, 1, list_options, sites_cmd_list},
    {"sites show", "NAME", "Show a site's streams, processes and findings.", NULL, 1, 1, NULL, sites_cmd_show},
    {"sites move", "NAME CLASS", "Put a site into another class; it keeps its key.", NULL, 2, 2, NULL, cmd_move},
    {"sites remove", "NAME", "End a site's link and void its key; its events stay.", NULL, 1, 1, NULL, cmd_remove},
    {"sites call", "NAME SERVICE METHOD", "Call a method at a site, if the site allows it.",
     "dctl sites call shop-7 till shop.v1.Till/Total -d '{}'\n"
     "The site lists what may be called in catalyst.site.callable. A call is never repeated.", 3, 3,
     call_options, cmd_call},
    {"sites connect", "NAME TARGET", "Join standard input and output to a port at a site.",
     "ssh -o 'ProxyCommand dctl sites connect %n ssh' shop-7.site\n"
     "The site lists its targets in catalyst.site.reachable.", 2, 2, NULL, sites_cmd_connect},
    {0},
};
/* clang-format on */
