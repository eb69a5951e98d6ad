/* <chassis/json.h>: a tree in an arena, whose leaves are printed already. */
#include <chassis/json.h>

#include <inttypes.h>
#include <math.h>

#include <chassis/message.h>

#include "base/default_arena.h"
#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "proto/json_print.h"

struct document {
    struct chassis_arena *arena;
    struct chassis_error mistake; /* the first */
};

struct chassis_json {
    struct document *document;
    const char *name; /* NULL in an array */
    const char *text; /* a whole value, or "{" or "[" */
    unsigned depth;
    struct chassis_json *first, *last, *next;
};

static bool is_object(const struct chassis_json *json)
{
    return strcmp(json->text, "{") == 0;
}

static int arena_full(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "the JSON fills its arena");
}

static struct chassis_json *root_new(struct chassis_arena *arena, const char *bracket)
{
    if (arena_use_default(&arena, NULL) != 0) {
        return NULL;
    }
    struct document *document = chassis_arena_zalloc(arena, sizeof *document);
    struct chassis_json *json = document != NULL ? chassis_arena_alloc(arena, sizeof *json) : NULL;
    if (json != NULL) {
        document->arena = arena;
        *json = (struct chassis_json){.document = document, .text = bracket, .depth = 1};
    }
    return json;
}

struct chassis_json *chassis_json_new(struct chassis_arena *arena)
{
    return root_new(arena, "{");
}

struct chassis_json *chassis_json_new_array(struct chassis_arena *arena)
{
    return root_new(arena, "[");
}

static void refuse(struct chassis_json *in, const char *name, const char *why)
{
    if (in != NULL && in->document->mistake.code == 0) {
        chassis_error_set(&in->document->mistake, CHASSIS_INVALID_ARGUMENT, "JSON '%s': %s",
                          name != NULL       ? name
                          : in->name != NULL ? in->name
                                             : "",
                          why);
    }
}

static struct chassis_json *add(struct chassis_json *to, const char *name, const char *text)
{
    if (to == NULL || to->document->mistake.code != 0) {
        return NULL;
    }
    if (name != NULL && !chassis_utf8_valid(chassis_view_str(name))) {
        refuse(to, NULL, "the name of a member is not UTF-8");
        return NULL;
    }
    if (is_object(to) != (name != NULL) || to->depth > LEX_DEPTH_MAX) {
        refuse(to, name,
               to->depth > LEX_DEPTH_MAX ? "is nested deeper than 64 levels"
               : name != NULL            ? "an item of an array has no name"
                                         : "a member of an object needs a name");
        return NULL;
    }
    struct chassis_arena *arena = to->document->arena;
    struct chassis_json made = {.document = to->document,
                                .name = name != NULL ? chassis_arena_strdup(arena, name) : NULL,
                                .text = chassis_arena_strdup(arena, text),
                                .depth = to->depth + 1};
    struct chassis_json *json = chassis_arena_alloc(arena, sizeof *json);
    if (json == NULL || made.text == NULL || (name != NULL && made.name == NULL)) {
        arena_full(&to->document->mistake);
        return NULL;
    }
    *json = made;
    *(to->last != NULL ? &to->last->next : &to->first) = json;
    to->last = json;
    return json;
}

/* Frees `printed`. */
static void add_printed(struct chassis_json *to, const char *name, struct chassis_buf *printed)
{
    add(to, name, printed->len != 0 ? (const char *)printed->data : "null");
    chassis_buf_fini(printed);
}

void chassis_json_add_text(struct chassis_json *to, const char *name, const char *text)
{
    struct chassis_buf printed = {0};
    if (text != NULL && !chassis_utf8_valid(chassis_view_str(text))) {
        refuse(to, name, "the text is not UTF-8");
    } else if (text != NULL) {
        text_print_string(chassis_view_str(text), &printed);
    }
    add_printed(to, name, &printed);
}

void chassis_json_add_int(struct chassis_json *to, const char *name, int64_t number)
{
    struct chassis_buf printed = {0};
    chassis_buf_printf(&printed, "%" PRId64, number);
    add_printed(to, name, &printed);
}

void chassis_json_add_double(struct chassis_json *to, const char *name, double number)
{
    struct chassis_buf printed = {0};
    if (!isfinite(number)) {
        refuse(to, name, "the number is not finite");
    }
    text_print_double(number, &printed);
    add_printed(to, name, &printed);
}

void chassis_json_add_bool(struct chassis_json *to, const char *name, bool truth)
{
    add(to, name, truth ? "true" : "false");
}

TAKES_DEAD_STACK void chassis_json_add_message(struct chassis_json *to, const char *name,
                                               const void *message)
{
    struct chassis_buf printed = {0};
    struct chassis_error why = {0};
    if (message != NULL && json_print_outgoing(message, DEAD_STACK(), &printed, &why) != 0) {
        refuse(to, name, why.text);
    }
    add_printed(to, name, &printed);
}

struct chassis_json *chassis_json_add_object(struct chassis_json *to, const char *name)
{
    return add(to, name, "{");
}

struct chassis_json *chassis_json_add_array(struct chassis_json *to, const char *name)
{
    return add(to, name, "[");
}

static void print(const struct chassis_json *json, struct chassis_buf *out)
{
    chassis_buf_append_str(out, json->text);
    for (const struct chassis_json *m = json->first; m != NULL; m = m->next) {
        if (m->name != NULL) {
            text_print_key(chassis_view_str(m->name), out);
        } else {
            text_print_comma(out);
        }
        print(m, out);
    }
    chassis_buf_append_str(out, is_object(json) ? "}" : strcmp(json->text, "[") == 0 ? "]" : "");
}

int chassis_json_finish(const struct chassis_json *json, struct chassis_view *ret_text,
                        struct chassis_error *err)
{
    if (json == NULL) {
        return arena_full(err);
    }
    const struct chassis_error *mistake = &json->document->mistake;
    if (mistake->code != 0) {
        return chassis_error_set(err, mistake->code, "%s", mistake->text);
    }
    struct chassis_buf printed = {0};
    print(json, &printed);
    const char *text = chassis_arena_text(json->document->arena, chassis_buf_view(&printed));
    chassis_buf_fini(&printed);
    if (text == NULL) {
        return arena_full(err);
    }
    *ret_text = chassis_view_str(text);
    return 0;
}
