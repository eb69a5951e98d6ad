#include "drasi/resources/status_debezium.h"

#include "base/utf8.h"
#include "drasi/machine/omissions.h"
#include "drasi/machine/read.h"

enum { LABELS_MAX = 1024 };

char *drs_debezium_describe_lacks(const struct drs_source_progress *progress,
                                  struct chassis_arena *arena)
{
    const struct drs_omission *all = progress->omissions.items;
    struct chassis_buf list = {0};
    bool has_values = false, has_rows = false;
    for (size_t i = 0; i < progress->omissions.n; i++) {
        if (drs_is_removal(&all[i]) || drs_is_cascade(&all[i])) {
            continue;
        }
        const char *comma = list.len != 0 ? ", " : "";
        has_values = has_values || all[i].property.len != 0;
        has_rows = has_rows || all[i].property.len == 0;
        if (all[i].property.len != 0) {
            chassis_buf_printf(&list, "%svalues of '%.*s' in '%.*s'", comma,
                               CHASSIS_VIEW_ARG(all[i].property), CHASSIS_VIEW_ARG(all[i].label));
        } else if (all[i].label.len != 0) {
            chassis_buf_printf(&list, "%srows of '%.*s'", comma, CHASSIS_VIEW_ARG(all[i].label));
        }
    }
    if (list.len == 0) {
        return NULL;
    }
    struct chassis_view lacks = chassis_arena_take(arena, &list);
    char *text =
        chassis_arena_printf(arena, "it may lack %.*s%s: " DRS_LACKS_REMEDY "%s",
                             CHASSIS_VIEW_ARG(lacks), has_rows ? ", or have stale rows" : "",
                             has_values ? ". If a key has changed in a table of PostgreSQL with "
                                          "large values, give the table REPLICA IDENTITY FULL too"
                                        : "");
    chassis_utf8_show(text, strlen(text) + 1);
    return text;
}

char *drs_debezium_describe_removal(const struct drs_resource *source, struct drs_value properties,
                                    const struct drs_source_progress *progress,
                                    struct chassis_arena *arena)
{
    struct drs_value snapshots = drs_value_get(properties, "snapshots");
    if ((snapshots.type == DRS_TEXT && snapshots.text.len != 0) ||
        strstr(chassis_arena_text(arena, source->warnings), DRS_REMOVAL_WORDS) != NULL) {
        return NULL;
    }
    const struct drs_omission *all = progress->omissions.items;
    for (size_t i = 0; i < progress->omissions.n; i++) {
        if (drs_is_removal(&all[i])) {
            return chassis_arena_strdup(arena, DRS_REMOVAL_WORDS "a table" DRS_REMOVAL_ADVICE);
        }
    }
    return NULL;
}

void drs_debezium_check_cascades(struct drs_value properties,
                                 const struct drs_source_progress *progress,
                                 struct drs_warnings *warnings, struct chassis_arena *arena)
{
    const struct drs_omission *all = progress->omissions.items;
    size_t i = 0;
    while (i < progress->omissions.n && !drs_is_cascade(&all[i])) {
        i++;
    }
    if (i < progress->omissions.n && !drs_is_true(drs_value_get(properties, "cascadesLogged"))) {
        const char *text =
            chassis_arena_printf(arena, "it may miss cascades, as in '%.*s': " DRS_CASCADE_ADVICE,
                                 CHASSIS_VIEW_ARG(all[i].property));
        drs_warn(warnings, arena, chassis_view_str(text));
    }
}

static bool quotes(const char *text, struct chassis_view word, struct chassis_arena *arena)
{
    return word.len == 0 ||
           strstr(text, chassis_arena_printf(arena, "'%.*s'", CHASSIS_VIEW_ARG(word))) != NULL;
}

char *drs_debezium_count_others(char *incident, struct chassis_view source,
                                const struct drs_source_progress *progress,
                                struct chassis_arena *arena)
{
    const struct drs_omission *all = progress->omissions.items;
    size_t n = 0;
    for (size_t i = 0; i < progress->omissions.n; i++) {
        n += !drs_is_removal(&all[i]) && !drs_is_cascade(&all[i]) &&
             (!quotes(incident, all[i].label, arena) || !quotes(incident, all[i].property, arena));
    }
    return n == 0 ? incident
                  : chassis_arena_printf(arena, "%s (and %zu more: see dctl sources get %.*s)",
                                         incident, n, CHASSIS_VIEW_ARG(source));
}

/* A table may be empty. So a label without rows is suspect only while another one has no entry. */
int drs_debezium_check_keys(struct chassis_txn *txn, uint64_t source, struct drs_value keys,
                            struct drs_warnings *warnings, struct chassis_arena *arena,
                            struct chassis_error *err)
{
    if (keys.type != DRS_MAP || keys.map.count == (drs_value_get(keys, "*").type != DRS_NULL)) {
        return 0;
    }
    struct chassis_view *labels = DRS_NEW(arena, struct chassis_view, LABELS_MAX), unnamed = {0};
    struct chassis_buf label = {0};
    size_t n = 0;
    int rc = drs_read_next_label(txn, source, &label, err);
    while (rc == 0 && label.len != 0 && n < LABELS_MAX) {
        labels[n] = chassis_arena_copy(arena, chassis_buf_view(&label));
        unnamed = drs_map_get(keys.map, labels[n]).type == DRS_NULL ? labels[n] : unnamed;
        n++;
        rc = drs_read_next_label(txn, source, &label, err);
    }
    chassis_buf_fini(&label);
    for (size_t i = 0; rc == 0 && unnamed.len != 0 && n < LABELS_MAX && i < keys.map.count; i++) {
        struct chassis_view name = keys.map.entries[i].key;
        if (!chassis_view_is(name, "*") && !drs_names_has((struct drs_names){labels, n}, name)) {
            const char *text = chassis_arena_printf(
                arena,
                "'keys' names the label '%.*s', which no row has: unless that table is empty, "
                "spell it as the labels of rows are spelt, such as '%.*s'",
                CHASSIS_VIEW_ARG(name), CHASSIS_VIEW_ARG(unnamed));
            drs_warn(warnings, arena, chassis_view_str(text));
        }
    }
    return rc;
}
