#include "catalyst/sites/file.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "auth/auth.h"
#include "base/array.h"
#include "base/hex.h"
#include "base/view.h"

enum { ID_DIGITS = 16, CHECK_BYTES = 4 };

/* ---- names and keys ---- */

int cat_site_name_check(const char *field, const char *name, struct chassis_error *err)
{
    size_t n = 0;
    while (isalnum((unsigned char)name[n]) || (n != 0 && memchr("._-", name[n], 3) != NULL)) {
        n++;
    }
    if (n != 0 && n <= CAT_SITE_NAME_MAX && name[n] == '\0') {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                             "%s '%.80s': must be 1 to %d letters, digits, '.', '_' and '-', "
                             "beginning with a letter or digit",
                             field, name, CAT_SITE_NAME_MAX);
}

bool cat_site_identity_parse(const char *text, struct cat_site_identity *ret_identity)
{
    struct cat_site_identity identity = {0};
    size_t n = strcspn(text, "/");
    if (n > CAT_SITE_NAME_MAX || strlen(text) != n + 1 + ID_DIGITS) {
        return false;
    }
    memcpy(identity.name, text, n);
    if (cat_site_name_check("", identity.name, NULL) != 0 ||
        !hex_number(text + n + 1, ID_DIGITS, HEX_LOWER_CASE, &identity.id)) {
        return false;
    }
    *ret_identity = identity;
    return true;
}

void cat_site_identity_text(const struct cat_site_identity *identity,
                            char ret_text[CAT_LINK_IDENTITY_MAX + 1])
{
    snprintf(ret_text, CAT_LINK_IDENTITY_MAX + 1, "%s/%016" PRIx64, identity->name, identity->id);
}

void cat_site_key(struct chassis_view secret, const struct cat_site_identity *identity,
                  uint8_t ret_key[CAT_LINK_KEY_LEN])
{
    char name[CAT_LINK_IDENTITY_MAX + 1], text[CAT_LINK_IDENTITY_MAX + 32];
    cat_site_identity_text(identity, name);
    snprintf(text, sizeof text, "draft-site-v1\n%s", name);
    chassis_auth_mac(secret, chassis_view_str(text), ret_key);
}

static void check_of(const struct cat_site_file *file, char ret_text[2 * CHECK_BYTES + 1])
{
    char identity[CAT_LINK_IDENTITY_MAX + 1];
    uint8_t mac[CHASSIS_AUTH_MAC_LEN];
    cat_site_identity_text(&file->identity, identity);
    chassis_auth_mac(chassis_view(file->key, sizeof file->key), chassis_view_str(identity), mac);
    hex_encode(mac, CHECK_BYTES, ret_text);
}

/* ---- writing ---- */

static void write_streams(const struct cat_link_routes *routes, bool up, struct chassis_buf *out)
{
    const char *before = " ";
    chassis_buf_append_str(out, up ? "up:" : "down:");
    for (uint32_t i = 0; i < routes->n; i++) {
        if (routes->list[i].up == up) {
            chassis_buf_printf(out, "%s%s", before, routes->list[i].stream);
            before = ", ";
        }
    }
    chassis_buf_append_byte(out, '\n');
}

void cat_site_file_write(const struct cat_site_file *file, struct chassis_buf *out)
{
    char identity[CAT_LINK_IDENTITY_MAX + 1], key[2 * CAT_LINK_KEY_LEN + 1];
    char check[2 * CHECK_BYTES + 1];
    check_of(file, check);
    cat_site_identity_text(&file->identity, identity);
    chassis_buf_printf(out,
                       "# Keep this file secret. On the board: dctl sites join FILE\n"
                       "format: 1\nidentity: %s\ncentre:",
                       identity);
    for (size_t i = 0; i < file->n_addresses; i++) {
        chassis_buf_printf(out, "%s %s", i != 0 ? "," : "", file->addresses[i]);
    }
    chassis_buf_printf(out, "\nclass: %s\n", file->routes.class_name);
    write_streams(&file->routes, true, out);
    write_streams(&file->routes, false, out);
    hex_encode(file->key, sizeof file->key, key);
    chassis_buf_printf(out, "check: %s\nkey: %s\n", check, key);
    explicit_bzero(key, sizeof key);
}

/* ---- reading ---- */

static int malformed(struct chassis_error *err, const char *text)
{
    return chassis_error_set(err, CHASSIS_MALFORMED, "%s", text);
}

int cat_site_file_add_address(struct cat_site_file *file, const char *address,
                              struct chassis_error *err)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]%";
    struct host_port parts;
    if (file->n_addresses == CAT_DIALER_ADDRESSES_MAX) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "there are more than %d addresses",
                                 CAT_DIALER_ADDRESSES_MAX);
    }
    if (strlen(address) >= HOST_PORT_SIZE || address[strspn(address, allowed)] != '\0' ||
        !host_port_parse(address, &parts)) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "address %zu is not HOST:PORT",
                                 file->n_addresses + 1);
    }
    strcpy(file->addresses[file->n_addresses++], address);
    return 0;
}

static int add_stream(struct cat_link_routes *routes, const char *name, bool up,
                      struct chassis_error *err)
{
    if (routes->n == CAT_LINK_ROUTES_MAX || strlen(name) > CAT_NAME_MAX) {
        return malformed(err, "there are too many streams, or a name is too long");
    }
    for (uint32_t i = 0; i < routes->n; i++) {
        if (strcmp(routes->list[i].stream, name) == 0) {
            return malformed(err, "a stream is named twice");
        }
    }
    routes->list[routes->n].up = up;
    strcpy(routes->list[routes->n++].stream, name);
    return 0;
}

enum field { FORMAT, IDENTITY, CENTRE, CLASS, UP, DOWN, CHECK, KEY, FIELDS };
static const char *const fields[FIELDS] = {"format", "identity", "centre", "class",
                                           "up",     "down",     "check",  "key"};

static int read_list(struct cat_site_file *file, enum field field, char *value,
                     struct chassis_error *err)
{
    char *rest = NULL;
    for (const char *item = strtok_r(value, ", \t", &rest); item != NULL;
         item = strtok_r(NULL, ", \t", &rest)) {
        int rc = field == CENTRE ? cat_site_file_add_address(file, item, err)
                                 : add_stream(&file->routes, item, field == UP, err);
        if (rc != 0) {
            return rc;
        }
    }
    return field == CENTRE && file->n_addresses == 0 ? malformed(err, "there is no address") : 0;
}

static int read_value(struct cat_site_file *file, enum field field, char *value,
                      struct chassis_error *err)
{
    switch (field) {
    case FORMAT:
        if (value[0] == '\0' || value[strspn(value, "0123456789")] != '\0') {
            return malformed(err, "the format is no number");
        }
        return strcmp(value, "1") == 0
                   ? 0
                   : chassis_error_set(err, CHASSIS_BAD_VERSION,
                                       "the format is not 1: upgrade this machine");
    case IDENTITY:
        return cat_site_identity_parse(value, &file->identity)
                   ? 0
                   : malformed(err, "the identity is not NAME/ID");
    case CLASS:
        if (cat_site_name_check("", value, NULL) != 0) {
            return malformed(err, "that is not the name of a class");
        }
        strcpy(file->routes.class_name, value);
        return 0;
    case KEY:
        return strlen(value) == 2 * sizeof file->key &&
                       hex_decode(value, sizeof file->key, HEX_ANY_CASE, file->key)
                   ? 0
                   : malformed(err, "the key is not 64 hexadecimal digits");
    case CHECK: /* it needs the key */
        return 0;
    case CENTRE:
    case UP:
    case DOWN:
    case FIELDS:
        break;
    }
    return read_list(file, field, value, err);
}

static char *trim(char *text)
{
    text += strspn(text, " \t");
    for (size_t n = strlen(text); n != 0 && isspace((unsigned char)text[n - 1]); n--) {
        text[n - 1] = '\0';
    }
    return text;
}

/* As in YAML, a comment begins a line or follows white space. */
static void cut_comment(char *line)
{
    for (char *at = line; (at = strchr(at, '#')) != NULL; at++) {
        if (at == line || at[-1] == ' ' || at[-1] == '\t') {
            *at = '\0';
            return;
        }
    }
}

static char *unquote(char *value)
{
    size_t n = strlen(value);
    if (n < 2 || (value[0] != '"' && value[0] != '\'') || value[n - 1] != value[0]) {
        return value;
    }
    value[n - 1] = '\0';
    return value + 1;
}

/* `seen` has the value of each field, or NULL. */
static int read_line(struct cat_site_file *file, char *line, char *seen[FIELDS],
                     struct chassis_error *err)
{
    cut_comment(line);
    const char *name = trim(strsep(&line, ":"));
    if (line == NULL && (name[0] == '\0' || strcmp(name, "---") == 0 || strcmp(name, "...") == 0)) {
        return 0;
    }
    for (enum field field = FORMAT; field < FIELDS && line != NULL; field++) {
        if (strcmp(name, fields[field]) != 0) {
            continue;
        }
        if (seen[field] != NULL) {
            return chassis_error_set(err, CHASSIS_MALFORMED, "'%s' is there twice", name);
        }
        seen[field] = unquote(trim(line));
        return read_value(file, field, seen[field], err);
    }
    return malformed(err, "that is no line of a file that dctl sites add prints");
}

static int read_lines(struct cat_site_file *file, char *text, struct chassis_error *err)
{
    char *seen[FIELDS] = {0}, check[2 * CHECK_BYTES + 1];
    for (unsigned number = 1; text != NULL; number++) {
        int rc = read_line(file, strsep(&text, "\n"), seen, err);
        if (rc != 0) {
            chassis_error_wrap(err, "line %u", number);
            return rc;
        }
    }
    for (enum field field = FORMAT; field < FIELDS; field++) {
        if (seen[field] == NULL && field != CHECK) {
            return chassis_error_set(err, CHASSIS_MALFORMED,
                                     "the line '%s' is missing: the file is empty or incomplete",
                                     fields[field]);
        }
    }
    check_of(file, check);
    return seen[CHECK] == NULL || strcasecmp(seen[CHECK], check) == 0
               ? 0
               : malformed(err, "identity, key and check do not match: one of them was changed");
}

/* Mail and chat programs put no-break and zero-width spaces into a text. */
static void copy_plainly(struct chassis_view text, char *out)
{
    for (size_t at = 0; at < text.len;) {
        struct chassis_view rest = chassis_view(text.data + at, text.len - at);
        if (chassis_view_starts_with(rest, chassis_view_str("\xc2\xa0"))) {
            *out++ = ' ';
            at += 2;
        } else if (chassis_view_starts_with(rest, chassis_view_str("\xe2\x80\x8b"))) {
            at += 3;
        } else {
            *out++ = (char)text.data[at++];
        }
    }
}

int cat_site_file_parse(struct chassis_view text, struct cat_site_file *ret_file,
                        struct chassis_error *err)
{
    struct cat_site_file file = {0};
    char copy[CAT_SITE_FILE_MAX + 1] = "";
    if (text.len > CAT_SITE_FILE_MAX) {
        return malformed(err, "that is too long for a site file");
    }
    copy_plainly(text, copy);
    int rc = read_lines(&file, copy, err);
    if (rc == 0) {
        *ret_file = file;
    }
    explicit_bzero(copy, text.len);
    explicit_bzero(file.key, sizeof file.key);
    return rc;
}
