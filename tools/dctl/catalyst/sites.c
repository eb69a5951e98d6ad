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

static int set_class(struct dctl *d, char *name, struct chassis_error *err)
{
    SITE(SetClassRequest) req = SITE_INIT(SET_CLASS_REQUEST);
    SITE(SiteClass) class = SITE_INIT(SITE_CLASS);
    SITE(SetClassResponse) * res;
    class.name = name;
    class.up = listed(d, "up", &class.n_up);
    class.down = listed(d, "down", &class.n_down);
    class.kinds = listed(d, "type", &class.n_kinds);
    class.silence_ms = dctl_duration_ms(d, "silence", 0);
    if (dctl_flag(d, "silence") && class.silence_ms == 0) {
        return dctl_usage(d, "--silence is at least 1s");
    }
    for (size_t i = 0; i < class.n_kinds; i++) {
        if (dctl_type_name(class.kinds[i])[0] == '\0') {
            return dctl_usage(d, "--type is text, bytes, or the full name of a message");
        }
        class.kinds[i] = kind_of(d, class.kinds[i]);
    }
    req.class_ = &class;
    if (DCTL_READ(d, sites_set_class, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    const SITE(SiteClass) *set = res->class_ != NULL ? res->class_ : &class;
    return dctl_print_or(
        d, class_row(d, set), "class %s: up %s, down %s, records %s, silence %s\n", name,
        joined(d, set->up, set->n_up, false), joined(d, set->down, set->n_down, false),
        joined(d, set->kinds, set->n_kinds, true), sites_duration(d, set->silence_ms));
}

static int cmd_class(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    if (argc == 2 && strcmp(argv[0], "set") == 0) {
        return set_class(d, argv[1], err);
    }
    if (dctl_flag(d, "up") || dctl_flag(d, "down") || dctl_flag(d, "type") ||
        dctl_flag(d, "silence")) {
        return dctl_usage(d, "these options belong to: sites class set NAME");
    }
    if (argc == 1 && strcmp(argv[0], "list") == 0) {
        SITE(ListClassesRequest) req = SITE_INIT(LIST_CLASSES_REQUEST);
        return dctl_print_all(d, &sites_list_classes_method, &req, "classes", class_row,
                              "NAME,SITES,UP,DOWN,RECORDS,SILENCE", err);
    }
    if (argc != 2 || strcmp(argv[0], "remove") != 0) {
        return dctl_usage(d, "sites class takes: set NAME, list, or remove NAME");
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

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    SITE(AddRequest) req = SITE_INIT(ADD_REQUEST);
    SITE(AddResponse) * res;
    req.name = argv[0];
    req.class_ = dctl_field(d, "class");
    if (DCTL_WRITE(d, sites_add, &req, &res, err) != 0) {
        return dctl_code_of(err);
    }
    if (res->replaced) {
        dctl_printf(d->err, "dctl: the earlier key of '%s' is void now\n", req.name);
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
static const struct dctl_option class_options[] = {
    {"up", 0, DCTL_STRING, "STREAM", "Copy this stream from each site to the centre.", NULL, true},
    {"down", 0, DCTL_STRING, "STREAM",
     "Copy the events of this stream to the site that their attribute site or siteclass names.", NULL, true},
    {"type", 0, DCTL_STRING, "TYPE",
     "Copy the records of this type: text (default), bytes, or a message's full name.", NULL, true},
    {"silence", 0, DCTL_DURATION, "TIME", "A site that is not heard for this long is reported (15m).", NULL, false},
    {0},
};
static const struct dctl_option add_options[] = {
    {"class", 0, DCTL_STRING, "CLASS", "Its class; needed for a new site.", NULL, false},
    {0},
};
static const struct dctl_option join_options[] = {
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
    {"sites class", "VERB [NAME]", "Set, list or remove the classes of sites.",
     "dctl sites class set shop --up readings --up alarms --down commands\n"
     "dctl sites class list\n"
     "dctl sites class remove shop\n"
     "set replaces the whole class, so name all of its streams.", 1, 2, class_options, cmd_class},
    {"sites add", "NAME", "Add a site and print its file, which holds its key.",
     "dctl sites add shop-7 --class shop > shop-7.site\n"
     "A site that exists gets a new key, and its old one stops working.", 1, 1, add_options, cmd_add},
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
    {0},
};
/* clang-format on */
