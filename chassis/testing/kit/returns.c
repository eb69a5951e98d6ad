/* Marks the fields of literals that point to a local variable, when the variable's function returns.
 *
 * Later, the frame of another function may lie in that place, and the pointer would seem good. So it is
 * turned to the bottom of the stack, which every check takes for dead. The compiler calls this file from
 * code that has -finstrument-functions. */
#include <sys/param.h>
#include <unwind.h>

#include "base/scope.h"
#include "proto/member.h"

enum { SEARCHES_MAX = 10000 }; /* for one scope, so that a long computation stays quick */

/* The frame of a function that is about to return. */
struct frame {
    uintptr_t function, place; /* its first instruction, and its present one */
    uintptr_t low, high;       /* `high` is 0 until it is needed */
    bool is_reached;
};

/* The unwinder gives a frame's upper end with the next frame. An inlined function has no frame. */
static _Unwind_Reason_Code find_upper_end(struct _Unwind_Context *context, void *data)
{
    struct frame *frame = data;
    if (frame->is_reached) {
        frame->high = _Unwind_GetCFA(context);
        return _URC_END_OF_STACK;
    }
    frame->is_reached = _Unwind_GetIP(context) == frame->place;
    return !frame->is_reached || _Unwind_GetRegionStart(context) == frame->function
               ? _URC_NO_REASON
               : _URC_END_OF_STACK;
}

static bool is_in_frame(struct frame *frame, const void *pointer)
{
    if ((uintptr_t)pointer < frame->low || dead_stack_below(pointer).size == 0) {
        return false;
    }
    if (frame->high == 0) {
        frame->high = frame->low;
        _Unwind_Backtrace(find_upper_end, frame);
    }
    return (uintptr_t)pointer < frame->high;
}

/* The place of the field's pointer. NULL if it has none. */
static void **find_pointer(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    void *member = (char *)message + field->offset;
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return member;
    }
    if (!member_is_own(message, field)) {
        return NULL;
    }
    if (field->type == PROTOBUF_C_TYPE_BYTES) {
        return (void **)&((ProtobufCBinaryData *)member)->data;
    }
    bool points = field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE;
    return points ? member : NULL;
}

static void mark_fields(ProtobufCMessage *message, struct frame *frame, uintptr_t bottom)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    for (unsigned i = 0; type != NULL && i < type->n_fields; i++) {
        void **pointer = find_pointer(message, &type->fields[i]);
        if (pointer != NULL && is_in_frame(frame, *pointer)) {
            *pointer = (void *)bottom;
        }
    }
}

void kit_note_entry(void *function, void *caller) __asm__("__cyg_profile_func_enter");
void kit_note_return(void *function, void *caller) __asm__("__cyg_profile_func_exit");

/* A static glibc has both in one object, so this file must replace both. */
void kit_note_entry(void *function, void *caller)
{
}

void kit_note_return(void *function, void *caller)
{
    struct frame frame = {.function = (uintptr_t)function,
                          .place = (uintptr_t)__builtin_return_address(0),
                          .low = (uintptr_t)__builtin_dwarf_cfa()};
    const struct dead_stack dead = dead_stack_below((void *)frame.low);
    for (struct scope *s = scope_current; s != NULL && dead.size != 0; s = s->outer) {
        struct scope_literals *literals = s->arena.limit != 0 ? s->literals : NULL;
        if (literals == NULL || literals->n_searches == SEARCHES_MAX) {
            continue;
        }
        literals->n_searches++;
        for (size_t i = 0; i < MIN(literals->n_made, (size_t)SCOPE_LITERALS); i++) {
            mark_fields(literals->items[i], &frame, dead.low);
        }
    }
}
