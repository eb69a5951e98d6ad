/* The schemas that one message can have in a document, and their names.
 *
 * Documents are joined from services that were generated apart, and the first schema of a name counts. So
 * a name must say everything that its schema depends on. The plain name is that of the output in the
 * style of the type's own file.
 */
#include "contract.h"

#include "base/array.h"

enum { SPELLING = CHASSIS_STYLE_PROTO_NAMES | CHASSIS_STYLE_INT64_NUMBERS };
enum { FILLING = CHASSIS_STYLE_ZERO_VALUES | CHASSIS_STYLE_NULLS };

void schemas_init(struct schemas *s, struct codegen *g, unsigned style)
{
    *s = (struct schemas){.g = g};
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        unsigned own = 0;
        codegen_message_style(g, t, &own);
        style |= own;
    }
    s->has_zeros = (style & FILLING) != 0;
}

struct schema_view schema_enter(struct schemas *s, const struct codegen_type *type)
{
    struct schema_view before = s->view;
    codegen_message_style(s->g, type, &s->view.style);
    return before;
}

const char *schema_member_name(const struct schemas *s, const field_proto *field)
{
    return s->view.style & CHASSIS_STYLE_PROTO_NAMES ? field->name : schema_name_of(s->g, field);
}

static const char *name_of(const struct schemas *s, const struct codegen_type *type)
{
    unsigned style = s->view.style, home = 0;
    if (type->message == NULL) {
        return type->name + 1;
    }
    if (codegen_message_style(s->g, type, &style)) {
        home = style;
    } else if (type->file->n_service != 0) {
        home = codegen_service_style(s->g, type->file->service[0]);
    }
    bool plain = s->view.use == USE_OUTPUT || (s->view.use == USE_INPUT && !s->has_zeros);
    unsigned differs = (style ^ home) & (SPELLING | (plain ? FILLING : 0));
    const char *names = style & CHASSIS_STYLE_PROTO_NAMES ? ".SnakeCase" : ".CamelCase";
    const char *integers = style & CHASSIS_STYLE_INT64_NUMBERS ? ".Numbers" : ".Strings";
    const char *zeros = style & CHASSIS_STYLE_ZERO_VALUES ? ".Full" : ".Sparse";
    const char *nulls = style & CHASSIS_STYLE_NULLS ? ".Nulls" : ".NoNulls";
    return chassis_arena_printf(&s->g->arena, "%s%s%s%s%s%s", type->name + 1,
                                differs & CHASSIS_STYLE_PROTO_NAMES ? names : "",
                                differs & CHASSIS_STYLE_INT64_NUMBERS ? integers : "",
                                differs & CHASSIS_STYLE_ZERO_VALUES ? zeros : "",
                                differs & CHASSIS_STYLE_NULLS ? nulls : "",
                                plain                      ? ""
                                : s->view.use == USE_INPUT ? ".Input"
                                                           : ".Patch");
}

const char *schema_reference(struct schemas *s, struct codegen_type *type)
{
    const char *name = name_of(s, type);
    for (size_t i = 0; i < s->n; i++) {
        if (s->used[i].type == type && strcmp(s->used[i].name, name) == 0) {
            return name;
        }
    }
    s->used = array_grow(s->used, &s->cap, s->n + 1, sizeof *s->used);
    s->used[s->n++] = (struct schema_variant){type, s->view, name};
    return name;
}
