#!/usr/bin/env python3
"""add_field.py SOURCE OUT: a copy of Blueprint whose key-value records have a content type.

The field came with version 5. A client sets SetRequest.content_type and reads Meta.content_type."""
import pathlib
import re
import sys

PROTO = "proto/core/registry/key_value/v1/key_value.proto"
KV = "services/blueprint/key_value"
FIELD = " FIELD(content_type, TEXT, 5, 256)"
# For each file: a pattern that matches once, and what is inserted behind it.
EDITS = {
    PROTO: [(r"message Meta \{[^}]*", "  string content_type = 1000;\n"),
            (r"message SetRequest \{[^}]*", "  string content_type = 1000;\n")],
    f"{KV}/records.h": [(rf"(?=\nRECORD_DEFINE\(bp_kv_{record},)", FIELD)
                        for record in ("op", "result", "version")],
    f"{KV}/model.c": [(r"\.value = op->value,", " .content_type = op->content_type,"),
                      (r"\.value = v\.value,", " .content_type = v.content_type,"),
                      (r"ret_result->actor = change->actor;",
                       " ret_result->content_type = op->content_type;")],
    f"{KV}/convert.c": [(r"\.type = BP_KV_OP_SET,",
                         " .content_type = chassis_view_str(req->content_type),"),
                        (r"\.time_ns = r->time_ns,", " .content_type = r->content_type,"),
                        (r"meta->version = v->version;",
                         " meta->content_type = chassis_arena_text(arena, v->content_type);")],
}


def main(source: pathlib.Path, out: pathlib.Path) -> None:
    for path in [source / PROTO, *source.glob("services/blueprint/**/*.[ch]")]:
        name, text = str(path.relative_to(source)), path.read_text(encoding="utf-8")
        for pattern, addition in EDITS.get(name, []):
            text, n = re.subn(pattern, rf"\g<0>{addition}", text)
            if n != 1:
                sys.exit(f"{name}: '{pattern}' matches {n} times, not once: adapt {__file__}")
        (out / name).parent.mkdir(parents=True, exist_ok=True)
        (out / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]))
