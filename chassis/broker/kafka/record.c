#include "broker/kafka/record.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/base64.h"
#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"

/* The length of a literal is known to the compiler. Each record makes dozens of comparisons. */
#define IS(view, literal)                                                                          \
    ((view).len == sizeof(literal) - 1 && memcmp((view).data, literal, sizeof(literal) - 1) == 0)

enum { READ_ATTRIBUTES_MAX = 1024 };

static const int64_t ns_per_s = CHASSIS_NS_PER_S;

static struct chassis_view find_attribute(const struct chassis_event *event, const char *name)
{
    for (size_t i = 0; i < event->n_attributes; i++) {
        if (chassis_view_is(event->attributes[i].name, name)) {
            return event->attributes[i].value;
        }
    }
    return (struct chassis_view){0};
}

/* OpenTelemetry's agents read and write these two headers without the prefix. */
static bool is_trace(struct chassis_view name)
{
    return IS(name, "traceparent") || IS(name, "tracestate");
}

static bool is_structured(struct chassis_view content_type)
{
    static const char prefix[] = "application/cloudevents";
    return content_type.len >= sizeof prefix - 1 &&
           chassis_view_is_nocase(chassis_view(content_type.data, sizeof prefix - 1), prefix);
}

/* --- writing --- */

struct chassis_view kafka_event_key(const struct chassis_event *event)
{
    struct chassis_view key = find_attribute(event, "partitionkey");
    return key.len != 0 ? key : event->subject;
}

void kafka_event_shorten(struct chassis_event *event)
{
    struct chassis_view *const texts[] = {&event->id, &event->source, &event->type, &event->subject,
                                          &event->content_type};
    for (size_t i = 0; i < ARRAY_LEN(texts); i++) {
        if (texts[i]->len > KAFKA_SHORT_LEN) {
            size_t len = KAFKA_SHORT_LEN;
            while (len != 0 && (texts[i]->data[len] & 0xc0) == 0x80) {
                len--;
            }
            texts[i]->len = len;
        }
    }
    event->data.len = 0;
    event->n_attributes = 0;
}

void kafka_record_write(const struct chassis_event *event,
                        void (*add)(void *data, struct chassis_view name,
                                    struct chassis_view value),
                        void *data)
{
    /* In `content-type`, that of a CloudEvent would make readers take the data for the event. */
    const char *type_header =
        is_structured(event->content_type) ? "ce_datacontenttype" : "content-type";
    struct chassis_buf text = {0};
    chassis_buf_reserve(&text, 64);
    int64_t nanos = event->time_ns % ns_per_s; /* they count forward, also before 1970 */
    text_print_timestamp(event->time_ns / ns_per_s - (nanos < 0), (nanos + ns_per_s) % ns_per_s,
                         &text);
    const struct chassis_event_attribute fields[] = {
        {chassis_view_str("ce_specversion"), chassis_view_str("1.0")},
        {chassis_view_str("ce_id"), event->id},
        {chassis_view_str("ce_source"), event->source},
        {chassis_view_str("ce_type"), event->type},
        {chassis_view_str("ce_time"), chassis_view(text.data + 1, text.len - 2)}, /* no quotes */
        {chassis_view_str("ce_subject"), event->subject},
        {chassis_view_str(type_header), event->content_type}};
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (fields[i].value.len != 0) {
            add(data, fields[i].name, fields[i].value);
        }
    }
    for (size_t i = 0; i < event->n_attributes; i++) {
        const struct chassis_event_attribute *a = &event->attributes[i];
        if (a->value.len == 0) {
            continue;
        }
        chassis_buf_clear(&text);
        chassis_buf_append_str(&text, "ce_");
        chassis_buf_append_view(&text, a->name);
        add(data, chassis_buf_view(&text), a->value);
        if (is_trace(a->name)) {
            add(data, a->name, a->value);
        }
    }
    chassis_buf_fini(&text);
}

/* --- reading --- */

struct reader {
    struct chassis_arena *arena;
    struct chassis_event *event;
    struct chassis_event_attribute *attributes;
    size_t room;
    bool has_version;
};

static void append_attribute(struct reader *r, struct chassis_view name, struct chassis_view value)
{
    struct chassis_event *e = r->event;
    if (e->n_attributes == r->room) {
        r->room = r->room != 0 ? 2 * r->room : 2;
        r->attributes = chassis_arena_alloc(r->arena, r->room * sizeof *r->attributes);
        if (e->n_attributes != 0) {
            memcpy(r->attributes, e->attributes, e->n_attributes * sizeof *r->attributes);
        }
        e->attributes = r->attributes;
    }
    r->attributes[e->n_attributes++] = (struct chassis_event_attribute){
        chassis_arena_copy(r->arena, name), chassis_arena_copy(r->arena, value)};
}

/* A time that is invalid, or too far away for `time_ns`, is left out. */
static int64_t parse_time(struct chassis_view text)
{
    int64_t seconds, limit = INT64_MAX / ns_per_s;
    int32_t nanos;
    return text_parse_timestamp(text, &seconds, &nanos) && seconds > -limit && seconds < limit
               ? seconds * ns_per_s + nanos
               : 0;
}

static int set_attribute(struct reader *r, struct chassis_view name, struct chassis_view value,
                         struct chassis_error *err)
{
    struct chassis_event *e = r->event;
    if (value.len == 0) {
        return 0;
    }
    if (IS(name, "specversion")) {
        r->has_version = true;
        return 0;
    }
    if (IS(name, "time")) {
        e->time_ns = parse_time(value);
        return 0;
    }
    struct chassis_view *field = IS(name, "id")                ? &e->id
                                 : IS(name, "source")          ? &e->source
                                 : IS(name, "type")            ? &e->type
                                 : IS(name, "subject")         ? &e->subject
                                 : IS(name, "datacontenttype") ? &e->content_type
                                                               : NULL;
    if (!chassis_utf8_valid(value) || (field == NULL && !chassis_utf8_valid(name))) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "an attribute is not UTF-8 text");
    }
    if (field != NULL) {
        *field = chassis_arena_copy(r->arena, value);
    } else if (e->n_attributes < READ_ATTRIBUTES_MAX) {
        append_attribute(r, name, value);
    } else {
        return chassis_error_set(err, CHASSIS_MALFORMED, "it has more than %d attributes",
                                 READ_ATTRIBUTES_MAX);
    }
    return 0;
}

static int check_required(const struct reader *r, struct chassis_error *err)
{
    const struct chassis_event *e = r->event;
    return r->has_version && e->id.len != 0 && e->source.len != 0 && e->type.len != 0
               ? 0
               : chassis_error_set(err, CHASSIS_MALFORMED,
                                   "it lacks one of specversion, id, source and type");
}

static int read_binary(struct reader *r, const struct kafka_record *record,
                       struct chassis_view content_type, struct chassis_error *err)
{
    for (size_t i = 0; i < record->n_headers; i++) {
        struct chassis_view name = record->headers[i].name;
        if (name.len > 3 && memcmp(name.data, "ce_", 3) == 0) {
            CHASSIS_TRY(set_attribute(r, chassis_view(name.data + 3, name.len - 3),
                                      record->headers[i].value, err));
        }
    }
    CHASSIS_TRY(set_attribute(r, chassis_view_str("datacontenttype"), content_type, err));
    r->event->data = chassis_arena_copy(r->arena, record->value);
    return check_required(r, err);
}

/* Whether a media type is "…/json" or "…+json", with any parameters. */
static bool is_json(struct chassis_view type)
{
    size_t end = 0;
    while (end < type.len && type.data[end] != ';' && type.data[end] != ' ') {
        end++;
    }
    return end > 5 && (type.data[end - 5] == '/' || type.data[end - 5] == '+') &&
           chassis_view_is_nocase(chassis_view(type.data + end - 4, 4), "json");
}

/* Reads one member of the JSON object. `data` gets the text of the member of that name. */
static int read_member(struct reader *r, struct lexer *l, struct chassis_view *data)
{
    struct chassis_view name, value;
    CHASSIS_TRY(lex_string(l, &name));
    CHASSIS_TRY(lex_expect(l, ':'));
    char first = lex_peek(l);
    if (first == '"' && !IS(name, "data")) {
        CHASSIS_TRY(lex_string(l, &value));
    } else {
        const uint8_t *start = l->p;
        CHASSIS_TRY(lex_skip_verbatim(l));
        value = chassis_view(start, first != 'n' ? (size_t)(l->p - start) : 0);
    }
    if (IS(name, "data")) {
        *data = value;
        return 0;
    }
    if (!IS(name, "data_base64")) {
        return set_attribute(r, name, value, l->err);
    }
    struct chassis_buf bytes = {0};
    bool valid = base64_decode(value, BASE64_LENIENT, &bytes);
    r->event->data = chassis_arena_take(r->arena, &bytes);
    return valid ? 0 : lex_fail(l, CHASSIS_MALFORMED, "data_base64 is not base64");
}

static int read_structured(struct reader *r, struct chassis_view text, struct chassis_error *err)
{
    struct chassis_event *e = r->event;
    struct chassis_view data = {0};
    struct lexer l = lex_init(text, r->arena, err);
    CHASSIS_TRY(lex_expect(&l, '{'));
    do {
        CHASSIS_TRY(read_member(r, &l, &data));
    } while (lex_take(&l, ','));
    CHASSIS_TRY(lex_expect(&l, '}'));
    if (!lex_at_end(&l)) {
        return lex_fail(&l, CHASSIS_MALFORMED, "text follows the event");
    }
    if (data.len != 0 && e->content_type.len == 0) {
        e->content_type = chassis_view_str("application/json");
    }
    if (data.len != 0 && data.data[0] == '"' && !is_json(e->content_type)) {
        l = lex_init(data, r->arena, err);
        CHASSIS_TRY(lex_string_with_nul(&l, &data));
    }
    if (data.len != 0 || e->data.len == 0) {
        e->data = chassis_arena_copy(r->arena, data);
    }
    return check_required(r, err);
}

/* Adds an attribute with the letters and digits of `name`, so that the event can be published again.
 * Bytes that are no text come in base64, under a name that ends so. A later header wins, as in Java. */
static void add_part(struct reader *r, const char *prefix, struct chassis_view name,
                     struct chassis_view value)
{
    struct chassis_buf own = {0}, encoded = {0};
    chassis_buf_append_str(&own, prefix);
    for (size_t i = 0; i < name.len && own.len < KAFKA_NAME_LEN_MAX - strlen("base64"); i++) {
        uint8_t lower = name.data[i] | 0x20;
        if ((lower >= 'a' && lower <= 'z') || (name.data[i] >= '0' && name.data[i] <= '9')) {
            chassis_buf_append_byte(&own, lower);
        }
    }
    if (!chassis_utf8_valid(value)) {
        chassis_buf_append_str(&own, "base64");
        base64_encode(value, BASE64_PADDED, &encoded);
        value = chassis_buf_view(&encoded);
    }
    if (find_attribute(r->event, (const char *)own.data).len == 0) {
        append_attribute(r, chassis_buf_view(&own), value);
    }
    chassis_buf_fini(&own);
    chassis_buf_fini(&encoded);
}

/* Returns the number of headers for which the event has no room. */
static size_t add_other_parts(struct reader *r, const struct kafka_record *record, bool plain)
{
    size_t n_dropped = 0;
    if (record->key.len != 0 && !chassis_view_eq(record->key, kafka_event_key(r->event))) {
        add_part(r, "recordkey", chassis_view(NULL, 0), record->key);
    }
    for (size_t i = record->n_headers; i-- > 0;) {
        struct chassis_view name = record->headers[i].name;
        bool is_read = (!plain && name.len > 3 && memcmp(name.data, "ce_", 3) == 0) ||
                       IS(name, "content-type") || is_trace(name);
        if (is_read || record->headers[i].value.len == 0) {
            continue;
        }
        if (r->event->n_attributes < READ_ATTRIBUTES_MAX) {
            add_part(r, "header", name, record->headers[i].value);
        } else {
            n_dropped++;
        }
    }
    return n_dropped;
}

static const char plain_source[] = "/kafka";

bool kafka_event_is_plain(const struct chassis_event *event)
{
    return event->source.data == (const uint8_t *)plain_source;
}

/* The id has the timestamp, because a topic that is created again reuses its offsets. */
static void read_plain(struct reader *r, const struct kafka_record *record,
                       struct chassis_view content_type)
{
    struct chassis_event *e = r->event;
    e->id = chassis_view_str(chassis_arena_printf(r->arena, "%s:%" PRId32 ":%" PRId64 ":%" PRId64,
                                                  record->topic, record->partition, record->offset,
                                                  record->timestamp_ms));
    e->source = chassis_view_str(plain_source);
    e->type = chassis_arena_copy(
        r->arena,
        chassis_view_str(record->plain_type != NULL ? record->plain_type : record->topic));
    e->data = chassis_arena_copy(r->arena, record->value);
    (void)set_attribute(r, chassis_view_str("subject"), record->key, NULL); /* if it is text */
    (void)set_attribute(r, chassis_view_str("datacontenttype"), content_type, NULL);
}

int kafka_record_read(const struct kafka_record *record, struct chassis_arena *arena,
                      struct chassis_event *event, struct chassis_error *err)
{
    struct chassis_view content_type = {0};
    bool binary = false;
    for (size_t i = 0; i < record->n_headers; i++) {
        const struct chassis_event_attribute *h = &record->headers[i];
        content_type = IS(h->name, "content-type") ? h->value : content_type;
        binary = binary || IS(h->name, "ce_specversion");
    }
    struct reader r = {.arena = arena, .event = event};
    *event = (struct chassis_event){0};
    int rc = 0;
    if (is_structured(content_type) && is_json(content_type)) {
        rc = read_structured(&r, record->value, err);
    } else if (binary) {
        rc = read_binary(&r, record, content_type, err);
    } else if (is_structured(content_type)) {
        rc = chassis_error_set(err, CHASSIS_MALFORMED, "its format is not JSON");
    }
    bool plain = rc != 0 || !r.has_version;
    if (plain) {
        struct kafka_record untyped =
            *record; /* an invalid CloudEvent is not what the table means */
        untyped.plain_type = NULL;
        r = (struct reader){.arena = arena, .event = event};
        *event = (struct chassis_event){0};
        read_plain(&r, rc != 0 ? &untyped : record, content_type);
    }
    bool traced = find_attribute(event, "traceparent").len != 0;
    for (size_t i = 0; !traced && i < record->n_headers; i++) {
        if (is_trace(record->headers[i].name)) {
            (void)set_attribute(&r, record->headers[i].name, record->headers[i].value, NULL);
        }
    }
    size_t n_dropped = add_other_parts(&r, record, plain);
    if (n_dropped != 0) {
        append_attribute(&r, chassis_view_str("droppedheaders"),
                         chassis_view_str(chassis_arena_printf(arena, "%zu", n_dropped)));
    }
    int64_t ms = record->timestamp_ms;
    event->stored_ns = ms > 0 && ms < INT64_MAX / 1000000 ? (uint64_t)ms * CHASSIS_NS_PER_MS : 0;
    event->time_ns = plain ? (int64_t)event->stored_ns : event->time_ns;
    event->sequence = (uint64_t)record->offset + 1;
    if (rc == 0 && n_dropped != 0) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "%zu headers are beyond the limit of %d",
                                 n_dropped, READ_ATTRIBUTES_MAX);
    }
    return rc != 0 ? CHASSIS_MALFORMED : 0;
}
