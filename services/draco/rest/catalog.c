/* /catalog: what clients see of extensions. */
#include "base/json_text.h"
#include "base/view.h"
#include "draco/rest/internal.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/search.h"

static void open_member(const char *name, char bracket, struct chassis_buf *out)
{
    draco_json_member(name, NULL, out);
    chassis_buf_append_byte(out, (uint8_t)bracket);
}

static void open_item(const void *message, const char *members, struct chassis_buf *out)
{
    text_print_comma(out);
    chassis_buf_append_byte(out, '{');
    draco_json_members(message, members, out);
}

static void print_extension_url(struct rest_state *s, const char *id)
{
    const struct draco_catalog_path path = {.extension_id = chassis_view_str(id)};
    draco_json_member("getExtensionDetailUrl", rest_url(s, "/catalog", &path, REST_EXTENSION),
                      &s->out);
}

static int print_page(struct chassis_txn *txn, void *state, struct chassis_error *err)
{
    struct rest_state *s = state;
    EXT(SearchResponse) page;
    int r = draco_catalog_search(txn, &s->search, NULL, s->arena, &page, err);
    if (r != 0) {
        return r;
    }
    chassis_buf_printf(
        &s->out, "{\"pageIndex\":%u,\"pageSize\":%zu,\"totalPages\":%u,\"totalResults\":%u",
        s->search.page_index, page.n_results,
        (page.total_results + s->search.page_size - 1) / s->search.page_size, page.total_results);
    open_member("results", '[', &s->out);
    for (size_t i = 0; i < page.n_results; i++) {
        open_item(page.results[i],
                  "id name owner publisherName description category subcategory tags", &s->out);
        print_extension_url(s, page.results[i]->id);
        chassis_buf_append_byte(&s->out, '}');
    }
    chassis_buf_append_str(&s->out, "]}");
    return 0;
}

static void print_extension(struct rest_state *s, const EXT(Extension) *m)
{
    open_item(
        m,
        "id name owner publisherName copyrightNotice extensionLogoUrl=logoUrl "
        "extensionCoverImageUrl=coverImageUrl category subcategory additionalInformationUrls tags",
        &s->out);
    chassis_buf_append_str(&s->out, ",\"clientRequirements\":[],\"availableVersions\":[");
    for (size_t i = 0; i < m->n_versions; i++) {
        s->path.version_id = chassis_view_str(m->versions[i]->id);
        open_item(m->versions[i], "id version releaseNotes", &s->out);
        draco_json_member("getVersionDetailUrl", rest_url(s, "/catalog", &s->path, REST_VERSION),
                          &s->out);
        chassis_buf_printf(&s->out, ",\"isCurrent\":%s}", i == 0 ? "true" : "false");
    }
    chassis_buf_append_str(&s->out, "]}");
}

static void print_entry(const char *name, const void *message, const char *members,
                        struct chassis_buf *out)
{
    open_member(name, '{', out);
    draco_json_members(message, members, out);
    chassis_buf_append_byte(out, '}');
}

static void print_version(struct rest_state *s, const EXT(Version) *m)
{
    struct chassis_buf *out = &s->out;
    open_item(
        m,
        "id version releaseNotes requestTypeName responseTypeName getRequestTypeUrl=requestTypeUrl "
        "getResponseTypeUrl=responseTypeUrl isLongRunning supportsValidation",
        out);
    print_extension_url(s, m->extension_id);
    chassis_buf_append_str(out, ",\"executionProfiles\":{");
    for (size_t i = 0; i < m->n_profiles; i++) {
        print_entry(m->profiles[i]->name, m->profiles[i],
                    "description executionMode supportedPriorities clientConfiguration", out);
    }
    chassis_buf_append_str(out, "},\"inputObjects\":{");
    for (size_t i = 0; i < m->n_input_objects; i++) {
        print_entry(m->input_objects[i]->name, m->input_objects[i],
                    "description objectTypeName objectTypeUrl isRequired maxBytes", out);
    }
    chassis_buf_append_str(out, "},\"outputObjects\":{");
    for (size_t i = 0; i < m->n_output_objects; i++) {
        print_entry(m->output_objects[i]->name, m->output_objects[i],
                    "description objectTypeName objectTypeUrl", out);
    }
    chassis_buf_append_str(out, "}}");
}

static int print_detail(struct chassis_txn *txn, void *state, struct chassis_error *err)
{
    struct rest_state *s = state;
    struct draco_extension e;
    struct draco_version v;
    struct record_list versions;
    int r = draco_catalog_extension(txn, s->path.extension_id, s->arena, &e, err);
    if (r == 0 && !e.is_active) {
        r = chassis_error_set(err, CHASSIS_NOT_FOUND, "[E104]: extension '%.*s' is inactive",
                              DRACO_SHOWN(e.id));
    } else if (r == 0 && s->level == REST_EXTENSION) {
        if ((r = draco_catalog_versions(txn, e.id, s->arena, &versions, err)) == 0) {
            print_extension(s, draco_extension_message(s->arena, &e, versions, false));
        }
    } else if (r == 0 &&
               (r = draco_catalog_version(txn, e.id, s->path.version_id, s->arena, &v, err)) == 0) {
        if (!v.is_active) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND, "[E106]: version '%.*s' is inactive",
                                     DRACO_SHOWN(v.id));
        }
        print_version(s, draco_version_message(s->arena, &v, false));
    }
    return r;
}

static uint32_t number(const struct rest_state *s, const char *name, int64_t usual, int min,
                       int max, struct chassis_error *err)
{
    struct chassis_view text = chassis_view_str(chassis_http_query(s->call, name));
    if (text.len != 0 && !text_parse_i64(text, min, max, &usual)) {
        draco_mistake(err, CHASSIS_INVALID_ARGUMENT, "'%s' must be a number from %d to %d.", name,
                      min, max);
    }
    return (uint32_t)usual;
}

static int parse_search(struct rest_state *s, const char *path, struct chassis_error *err)
{
    struct chassis_view q = chassis_view_str(chassis_http_query(s->call, "q"));
    struct chassis_view category = rest_segment(&path), subcategory = rest_segment(&path);
    if (path[0] != '\0') {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no such route");
    }
    if (q.len == 0 && category.len == 0) {
        draco_mistake(err, CHASSIS_INVALID_ARGUMENT, "'q' is required.");
    }
    s->search.q = chassis_arena_text(s->arena, q);
    s->search.category = chassis_arena_text(s->arena, category);
    s->search.subcategory = chassis_arena_text(s->arena, subcategory);
    s->search.page_index = number(s, "pageIndex", 0, 0, INT32_MAX, err);
    s->search.page_size = number(s, "pageSize", DRACO_PAGE_SIZE, 1, DRACO_PAGE_SIZE_MAX, err);
    return err->code;
}

void rest_catalog(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct rest_state *s = rest_begin(call, DRACO_CLIENT);
    struct chassis_error err = {0};
    const char *path = request->rest;
    if (s == NULL) {
        return;
    }
    s->print = rest_word(&path, "search") ? print_page : print_detail;
    if (s->print == print_page && parse_search(s, path, &err) != 0) {
        rest_fail(call, 0, &err);
    } else if (s->print == print_page ||
               (rest_word(&path, "extensions") && rest_path_parse(path, &s->path, &s->level) &&
                (s->level == REST_EXTENSION || s->level == REST_VERSION))) {
        replica_barrier(call, rest_print);
    } else {
        rest_no_route(call, NULL);
    }
}
