chassis_module(NAME proto LAYER 2
    SOURCES check.c copy.c dropped.c dynamic.c json.c json_forms.c json_parse.c json_print.c message.c registry.c scan.c schema.c schema_similar.c
        json_builder.c json_scalar.c json_struct.c literal.c mask.c mask_apply.c mask_json.c member.c openapi.c pattern.c rest.c
        update.c template.c validate.c value.c well_known.c wire.c
    DEPS base log LIBS draft_proto_wkt draft::protobuf_c draft::pcre2 m)
