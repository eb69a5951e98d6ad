/* Records as bytes. One list of fields gives the struct, the encoder and the decoder.
 *
 *     #define JOB(FIELD, RECORD, LIST, LOCAL) \
 *         FIELD(name, TEXT, 1, 255)    name, type, since version, greatest value or length (0: any)
 *         RECORD(at, position, 1)      a nested `struct position`; its fields are stored in line
 *         LIST(steps, step, 1, 64)     a struct record_list of at most 64 `struct step`
 *         LOCAL(revision, uint64_t)    in the struct, but not stored
 *     RECORD_DEFINE(job, 7, "job record", JOB);    struct job and job_layout; 7 is the identifier
 *
 * Each source file that uses a layout has its own copy: do not compare their addresses.
 *
 * Format: a version byte, an identifier byte unless it is 0, then the fields in order.
 * The version byte is the greatest `since` of the fields written, and at least 1.
 * So a record keeps its bytes until its own list grows.
 *
 * Invariants: a released field is never changed, moved or removed. New fields go to the end.
 * A field that an older version lacks decodes as zero.
 * No input makes the decoder read out of bounds or allocate beyond the arena's limit.
 * Threads: any. Ownership: decoded views point into the input, lists into the arena.
 */
#ifndef CHASSIS_RECORD_RECORD_H
#define CHASSIS_RECORD_RECORD_H

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

enum record_type {
    RECORD_BOOL,   /* one byte */
    RECORD_U32,    /* varint */
    RECORD_U64,    /* varint */
    RECORD_I64,    /* zigzag varint */
    RECORD_FLOAT,  /* four bytes */
    RECORD_BYTES,  /* length, bytes */
    RECORD_TEXT,   /* as bytes; must be UTF-8 without NUL */
    RECORD_LIST,   /* count, the fields of each element */
    RECORD_NESTED, /* its fields */
};
/* The C type of a field of each type. */
#define RECORD_C_BOOL  bool
#define RECORD_C_U32   uint32_t
#define RECORD_C_U64   uint64_t
#define RECORD_C_I64   int64_t
#define RECORD_C_FLOAT float
#define RECORD_C_BYTES struct chassis_view
#define RECORD_C_TEXT  struct chassis_view

/* The value of a LIST field: an array of `n` structs of the element's type. */
struct record_list {
    const void *items;
    size_t n;
};
/* Room for the struct of any record. */
union record_any {
    uint8_t bytes[512];
    max_align_t align;
};

struct record_field {
    const char *name; /* NULL ends the list */
    enum record_type type;
    uint8_t since;
    size_t offset;
    uint64_t max;
    const struct record_layout *of; /* list, nested */
};
struct record_layout {
    const char *name; /* for error texts */
    uint8_t id;
    size_t size; /* of the struct */
    const struct record_field *(*fields)(void);
};

/* Appends `record` without the fields that are newer than `version`.
 * Returns NULL, or a field whose value is lost: it was left out, or it passes its bound.
 * A record exists since its first field does: before that version, this field counts as lost. */
const struct record_field *record_encode(const struct record_layout *layout, uint32_t version,
                                         const void *record, struct chassis_buf *out);
/* CHASSIS_MALFORMED; CHASSIS_BAD_VERSION if a newer build wrote it. Only lists need `arena`. */
int record_decode(const struct record_layout *layout, struct chassis_view encoded,
                  struct chassis_arena *arena, void *ret_record, struct chassis_error *err);
/* For bytes known to come from record_encode: it reads all of them, so bounds and UTF-8 are not
 * checked. A full arena is CHASSIS_RESOURCE_EXHAUSTED. */
int record_decode_trusted(const struct record_layout *layout, struct chassis_view encoded,
                          struct chassis_arena *arena, void *ret_record, struct chassis_error *err);
/* The identifier of an encoded record; 0 if it is too short. */
uint8_t record_id(struct chassis_view encoded);
/* The greatest `since` in a layout, nested records and lists included. */
uint32_t record_version(const struct record_layout *layout);

/* clang-format off */
/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are names */
/* Used by RECORD_DEFINE: they turn a list of fields into struct members and rows of the layout. */
#define RECORD_MEMBER_FIELD(name, type, since, max) RECORD_C_##type name;
#define RECORD_MEMBER_NESTED(name, of, since)       struct of name;
#define RECORD_MEMBER_LIST(name, of, since, max)    struct record_list name;
#define RECORD_MEMBER_LOCAL(name, type)             type name;
#define RECORD_ROW(name, type, since, max, of) {#name, type, since, offsetof(self, name), max, of},
#define RECORD_ROW_FIELD(name, type, since, max) RECORD_ROW(name, RECORD_##type, since, max, NULL)
#define RECORD_ROW_NESTED(name, of, since) RECORD_ROW(name, RECORD_NESTED, since, 0, &of##_layout)
#define RECORD_ROW_LIST(name, of, since, max) RECORD_ROW(name, RECORD_LIST, since, max, &of##_layout)
#define RECORD_ROW_LOCAL(name, type)
/* The table stands in a function, so that each record has its own `self`. */
#define RECORD_DEFINE(tag, identifier, text, FIELDS) \
    struct tag { \
        FIELDS(RECORD_MEMBER_FIELD, RECORD_MEMBER_NESTED, RECORD_MEMBER_LIST, RECORD_MEMBER_LOCAL) \
    }; \
    static inline const struct record_field *tag##_fields(void) \
    { \
        typedef struct tag self; \
        _Static_assert(sizeof(self) <= sizeof(union record_any), "the record is too large"); \
        static const struct record_field fields[] = { \
            FIELDS(RECORD_ROW_FIELD, RECORD_ROW_NESTED, RECORD_ROW_LIST, RECORD_ROW_LOCAL) {0}}; \
        return fields; \
    } \
    __attribute__((unused)) static const struct record_layout tag##_layout = \
        {text, identifier, sizeof(struct tag), tag##_fields}
/* NOLINTEND(bugprone-macro-parentheses) */
/* clang-format on */

#endif
