/* The middleware decoder: it turns an encoded text into the text that it stands for. */
#include "base/base64.h"
#include "base/hex.h"
#include "base/utf8.h"
#include "drasi/middleware/stage.h"

enum encoding { BASE64, BASE64URL, HEX, URL, JSON_ESCAPE };

struct decoder {
    enum encoding encoding;
    struct chassis_view target, output;
    uint64_t bytes_max;
    bool strips_quotes, skips_errors;
};

static const void *read_decoder(struct drs_settings *s, struct drs_value settings)
{
    struct decoder *d = DRS_NEW(s->arena, struct decoder, 1);
    s->engine = DRS_ENGINE_CYPHER;
    drs_settings_allow(
        s, settings,
        "encoding_type, target_property, output_property, strip_quotes, on_error, max_size_bytes");
    drs_settings_get(s, settings, "encoding_type", DRS_TEXT, DRS_MUST);
    d->encoding = (enum encoding)drs_settings_choice(s, settings, "encoding_type",
                                                     "base64, base64url, hex, url, json_escape");
    d->target = drs_settings_get(s, settings, "target_property", DRS_TEXT, DRS_MUST).text;
    d->output = drs_settings_get(s, settings, "output_property", DRS_TEXT, DRS_MAY).text;
    d->bytes_max = drs_settings_limit(s, settings, "max_size_bytes");
    d->strips_quotes = drs_settings_get(s, settings, "strip_quotes", DRS_BOOLEAN, DRS_MAY).boolean;
    d->skips_errors = drs_settings_choice(s, settings, "on_error", "skip, fail") == 0;
    return d;
}

/* A % without two digits behind it stays. Returns the length. */
static size_t unescape_url(struct chassis_view text, uint8_t *out)
{
    size_t len = 0;
    for (size_t i = 0; i < text.len; i++, len++) {
        if (text.data[i] == '%' && text.len - i > 2 &&
            hex_decode(text.data + i + 1, 1, HEX_ANY_CASE, &out[len])) {
            i += 2;
        } else {
            out[len] = text.data[i];
        }
    }
    return len;
}

/* Null if it is not encoded that way, or gives no UTF-8. */
static struct drs_value decoded(enum encoding encoding, struct chassis_view text,
                                struct chassis_arena *arena)
{
    uint8_t *out = drs_alloc(arena, text.len + 2, 1);
    size_t len = text.len / 2;
    bool valid = true;
    if (encoding == JSON_ESCAPE) {
        struct drs_value value;
        out[0] = out[text.len + 1] = '"';
        memcpy(out + 1, text.data, text.len);
        valid = drs_json_parse(chassis_view(out, text.len + 2), arena, &value, NULL) == 0;
        return valid ? value : drs_null();
    }
    if (encoding == URL) {
        len = unescape_url(text, out);
    } else if (encoding == HEX) {
        valid = text.len % 2 == 0 && hex_decode(text.data, len, HEX_ANY_CASE, out);
    } else {
        valid = base64_decode_to(text, BASE64_LENIENT, out, &len);
    }
    return valid && chassis_utf8_valid(chassis_view(out, len)) ? drs_text(chassis_view(out, len))
                                                               : drs_null();
}

static struct chassis_view without_quotes(struct chassis_view text)
{
    while (text.len != 0 && text.data[text.len - 1] == '"') {
        text.len--;
    }
    while (text.len != 0 && text.data[0] == '"') {
        text = chassis_view(text.data + 1, text.len - 1);
    }
    return text;
}

static int decode(const void *stage, struct drs_element *e, struct drs_flow *flow,
                  struct chassis_error *err)
{
    const struct decoder *d = stage;
    struct drs_value value = drs_map_get(e->properties, d->target);
    const char *wrong = value.type != DRS_TEXT          ? drs_no_text(value)
                        : value.text.len > d->bytes_max ? "it is longer than max_size_bytes"
                                                        : NULL;
    if (wrong == NULL && drs_eval_spend(flow->eval, 1, 2 * (uint64_t)value.text.len)) {
        struct chassis_view text = d->strips_quotes ? without_quotes(value.text) : value.text;
        value = text.len != 0 ? decoded(d->encoding, text, flow->eval->arena) : drs_text(text);
        wrong = value.type == DRS_NULL ? "it is no UTF-8 text in that encoding" : NULL;
    }
    if (wrong == NULL) {
        e->properties =
            drs_flow_set(flow, e->properties, d->output.len != 0 ? d->output : d->target, value);
    }
    return wrong == NULL || d->skips_errors
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "property '%.*s': %s",
                                   CHASSIS_VIEW_ARG(d->target), wrong);
}

const struct drs_stage_kind drs_stage_decoder = {read_decoder, .rewrite = decode};
