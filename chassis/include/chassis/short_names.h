/* Short names, literals and lists of messages. See docs/guide/handlers.md.
 *
 *     res->total = shop_Money(.currency = "EUR", .cents = 450);
 *     CHASSIS_APPEND(res, lines, shop_Line(.sku = "tea", .quantity = 2));
 *     CHASSIS_SET(res, limit, 5);
 *
 * A generated header includes this one if CHASSIS_SHORT_NAMES is defined, as by
 * chassis_service(… SHORT_NAMES). With the prefix shop, a message Order then has:
 *
 *     shop_Order                the type; a nested type is shop_Order_Line
 *     shop_Order(.id = …)       a literal: a pointer to a message, which borrows its strings and lists
 *     shop_Order_new(.id = …)   a deep copy of that in the answer arena of chassis_current()
 *     shop_Order_descriptor     its ProtobufCMessageDescriptor
 *     shop_Order_card_case      what the `…_case` of a oneof is if it has the field `card`
 *     shop_PAID                 a value of an enum; within the message, shop_Order_PAID
 *
 * So have the types that the contract imports. A message of the contract's own file also has:
 *
 *     int shop_Order_decode(view, arena, &order, err);            <chassis/message.h>
 *     int shop_Order_from_json(view, arena, &order, err);
 *     int shop_Order_validate(order, err);                        0 if it has no rules
 *     void shop_Order_consume(c, type, options, function);        <chassis/events.h>
 *         int function(const struct chassis_event *event, const shop_Order *order, err);
 *     void shop_Order_consume_once(c, db, type, options, function);
 *         int function(struct chassis_sql *txn, event, const shop_Order *order, err);
 *     int shop_Order_cached(cache, key, ttl_ms, load, order, err);    <chassis/cache.h>
 *         int load(const char *key, shop_Order *order, err);
 *
 * A consumer gets only a message that keeps its rules. The second form runs in
 * chassis_sql_transaction_once. …_cached fills `order`, with memory of the answer arena.
 *
 * A literal lives until its handler has returned and the answer is sent. So it does in a route, a form, a
 * consumer, background work, a cache's loader and a test. It ends with its block in a handler that sends a
 * stream, on any other thread, and in a coroutine. Once a handler has made 1 MiB of literals and queries, a
 * loop keeps only its last 16, and in C++ none. Use …_new or CHASSIS_APPEND for more.
 * In C++, one that is static or on the heap lives as long as its object.
 *
 * A message, event, query, key, header or body is refused if it points to a local variable of a function that has
 * returned. A service cannot see that if a frame of the sender has taken the variable's place. With STRICT, the
 * tests of a Debug build still see it in a handler's first 16 and latest 16 literals, and AddressSanitizer sees
 * the rest. Nor can a service see it if the function was inlined. The target chassis::chassis prevents that in C,
 * with gcc and from clang 16. STRICT does so with any clang. A coroutine's stack must not be a local array.
 * A key or an event's text is refused also if its length is 0, which may have been read from the dead variable.
 *
 * A literal gives each field that is zero its default, so a string of proto3 is "". A required number of
 * proto2 stays as it is. An optional field that is not zero counts as set. Give an optional number
 * by CHASSIS_SET, since a zero cannot be told from no value; the log reminds you once.
 *
 * The compiler also checks each `void *message` of the chassis' functions: it must point to a message,
 * or be a `void *`.
 *
 * Threads: any. …_new, CHASSIS_APPEND and CHASSIS_BLOCK_ARENA need a call or a test, and end the process without one.
 */
#ifndef CHASSIS_SHORT_NAMES_H
#define CHASSIS_SHORT_NAMES_H

#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include <chassis/chassis.h>
#include <chassis/contract.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Appends a deep copy of the item to the repeated field of the message that `message` points to. The
 * list may have come from anywhere. It is then in the answer arena of chassis_current(). */
#define CHASSIS_APPEND(message, field, ...)                                                        \
    do {                                                                                           \
        __typeof__(&*(message)) const chassis_to_ = (message);                                     \
        CHASSIS_ITEM_TYPE_(*chassis_to_->field, (__VA_ARGS__)) chassis_item_ = (__VA_ARGS__);      \
        _Static_assert(CHASSIS_FITS_(*chassis_to_->field, (__VA_ARGS__)),                          \
                       "the item has another type than the list");                                 \
        (void)sizeof chassis_to_->n_##field;                                                       \
        chassis_append_(&chassis_to_->base, &chassis_to_->field, &chassis_item_);                  \
    } while (0)

/* Assigns a field of the message that `message` points to, and makes it count: it also sets the case of
 * a oneof or an optional field, or a has_ flag. A NULL string or message unsets the field. */
#define CHASSIS_SET(message, field, ...)                                                           \
    do {                                                                                           \
        __typeof__(&*(message)) const chassis_of_ = (message);                                     \
        _Static_assert(CHASSIS_IS_SINGLE_(*CHASSIS_AS_POINTER_(chassis_of_->field)),               \
                       "this field is a list: use CHASSIS_APPEND");                                \
        chassis_of_->field = (__VA_ARGS__);                                                        \
        chassis_mark_set_(&chassis_of_->base, &chassis_of_->field, #field);                        \
    } while (0)

/* Gives the rest of the block an answer arena of its own, and frees that at the block's end. With it end
 * the literals, lists and results that were made there, so put none of them into an older message.
 * Such a message is refused, as far as they were among the block's first 32 KiB.
 *     for (…) {
 *         CHASSIS_BLOCK_ARENA();
 *         CHASSIS_TRY(shop_export_send(call, make_order(i)));
 *     } */
#define CHASSIS_BLOCK_ARENA()                                                                      \
    struct chassis_block_arena_ *CHASSIS_JOIN_(chassis_block_, __LINE__)                           \
        __attribute__((cleanup(chassis_end_block_), unused)) = chassis_begin_block_()

/* In a literal: the repeated `field` borrows the list `list` of the message that `from` points to.
 *     rate_Request(CHASSIS_ITEMS(hotel_ids, near, ids)) */
#define CHASSIS_ITEMS(field, from, list) .field = (from)->list, .n_##field = (from)->n_##list

/* The rest serves the macros and the generated code. */
void *chassis_literal_(ProtobufCMessage *message);
void *chassis_complete_(ProtobufCMessage *message);
void *chassis_outlive_deeply_(const ProtobufCMessage *message);
/* Whether it lies on the stack of this thread. GCC would take const to mean that it is read. */
bool chassis_is_local_(void *object);
void chassis_mark_set_(ProtobufCMessage *message, const void *member, const char *name);
struct chassis_block_arena_ *chassis_begin_block_(void);
void chassis_end_block_(struct chassis_block_arena_ **block);
void *chassis_keep_(const void *message);
char *chassis_keep_text_(const char *text, size_t len);
void chassis_append_(ProtobufCMessage *message, const void *member, const void *item);
struct chassis_any_message_ {
    int base;
};

#define CHASSIS_PASTE_(a, b) a##b
#define CHASSIS_JOIN_(a, b)  CHASSIS_PASTE_(a, b)
#define CHASSIS_LITERAL_(T, type, ...)                                                             \
    ((T *)chassis_literal_(&(T){.base = {.descriptor = &(type)}, __VA_ARGS__}.base))
#define CHASSIS_NEW_(T, type, ...)                                                                 \
    ((T *)chassis_keep_(chassis_complete_(&(T){.base = {.descriptor = &(type)}, __VA_ARGS__}.base)))
/* The item is copied, so it may point to const. */
#define CHASSIS_ITEM_TYPE_(element, item)                                                          \
    __typeof__(__builtin_choose_expr(__builtin_classify_type(element) ==                           \
                                         __builtin_classify_type(""),                              \
                                     1 ? (element) : (item), (element)))
/* Unequal pointers have the common type `void *`. The compiler's own warning of that is lost if this
 * is a system header. */
#define CHASSIS_FITS_(element, item)                                                               \
    ((__builtin_classify_type(element) == __builtin_classify_type("")) ==                          \
         (__builtin_classify_type(item) == __builtin_classify_type("")) &&                         \
     (CHASSIS_IS_ANY_(item) || !CHASSIS_IS_ANY_(1 ? (element) : (item))))
/* A field that is no list is a number, bytes, or a pointer to a text or a message. */
#define CHASSIS_AS_POINTER_(field)                                                                 \
    __builtin_choose_expr(__builtin_classify_type(field) == __builtin_classify_type(""), field, "")
#define CHASSIS_IS_SINGLE_(pointee)                                                                \
    _Generic(pointee, char : 1, ProtobufCBinaryData : 0, default                                   \
             : __builtin_classify_type(pointee) ==                                                 \
                   __builtin_classify_type(*(ProtobufCMessage *)0))
#define CHASSIS_IS_ANY_(x) _Generic((x), void * : 1, const void * : 1, default : 0)
#define CHASSIS_POINTEE_(m)                                                                        \
    (*_Generic((m), void *: (struct chassis_any_message_ *)0,                                      \
               const void *: (struct chassis_any_message_ *)0,                                     \
               ProtobufCMessage *: (struct chassis_any_message_ *)0,                               \
               const ProtobufCMessage *: (struct chassis_any_message_ *)0, default: (m)))
#define CHASSIS_MESSAGE_(m)                                                                        \
    ((void)sizeof(__extension__({                                                                  \
         _Static_assert(__builtin_classify_type(CHASSIS_POINTEE_(m)) !=                            \
                            __builtin_classify_type(""),                                           \
                        "this points to a pointer, not to a message: is there one & too many?");   \
         sizeof(CHASSIS_POINTEE_(m).base);                                                         \
     })),                                                                                          \
     (m))

#define CHASSIS_MESSAGE_FUNCTIONS_(T, type, its_rules)                                             \
    CHASSIS_MUST_USE_ static inline int T##_validate(const T *message, struct chassis_error *err)  \
    {                                                                                              \
        const struct chassis_message_rules *rules = its_rules;                                     \
        return rules != NULL ? (chassis_validate)(rules, message, err) : 0;                        \
    }                                                                                              \
    typedef int (*T##_consume_fn)(const struct chassis_event *, const T *,                         \
                                  struct chassis_error *);                                         \
    typedef int (*T##_consume_once_fn)(struct chassis_sql *, const struct chassis_event *,         \
                                       const T *, struct chassis_error *);                         \
    typedef int (*T##_load_fn)(const char *, T *, struct chassis_error *);                         \
    static inline int T##__consume(void (*f)(void), struct chassis_sql *txn,                       \
                                   const struct chassis_event *event, const void *message,         \
                                   struct chassis_error *err)                                      \
    {                                                                                              \
        return CHASSIS_CATCH(                                                                      \
            err, txn != NULL ? ((T##_consume_once_fn)f)(txn, event, (const T *)message, err)       \
                             : ((T##_consume_fn)f)(event, (const T *)message, err));               \
    }                                                                                              \
    static inline void T##_consume(struct chassis *c, const char *event_type,                      \
                                   const struct chassis_subscribe_options *options,                \
                                   T##_consume_fn function)                                        \
    {                                                                                              \
        struct chassis_typed_consumer_ consumer = {                                                \
            &(type), its_rules, T##__consume, (void (*)(void))function, NULL, NULL};               \
        chassis_with_typed_consumer_(c, event_type, options, consumer);                            \
    }                                                                                              \
    static inline void T##_consume_once(                                                           \
        struct chassis *c, struct chassis_sql *db, const char *event_type,                         \
        const struct chassis_subscribe_options *options, T##_consume_once_fn function)             \
    {                                                                                              \
        struct chassis_typed_consumer_ consumer = {&(type),      its_rules,                        \
                                                   T##__consume, (void (*)(void))function,         \
                                                   db,           chassis_sql_transaction_once};    \
        chassis_with_typed_consumer_(c, event_type, options, consumer);                            \
    }                                                                                              \
    static inline int T##__load(void (*f)(void), const char *key, void *message,                   \
                                struct chassis_error *err) CHASSIS_NOEXCEPT                        \
    {                                                                                              \
        return CHASSIS_CATCH(err, ((T##_load_fn)f)(key, (T *)message, err));                       \
    }                                                                                              \
    CHASSIS_MUST_USE_ static inline int T##_cached(struct chassis_cache *cache, const char *key,   \
                                                   uint64_t ttl_ms, T##_load_fn load, T *message,  \
                                                   struct chassis_error *err)                      \
    {                                                                                              \
        return chassis_cache_get_message_(cache, key, ttl_ms, T##__load, (void (*)(void))load,     \
                                          &(type), message, err);                                  \
    }

/* The argument before the last. Commas within braces split the arguments before it. */
#define CHASSIS_BEFORE_LAST_(...)                                                                  \
    CHASSIS_NINTH_(__VA_ARGS__, CHASSIS_AT_7_, CHASSIS_AT_6_, CHASSIS_AT_5_, CHASSIS_AT_4_,        \
                   CHASSIS_AT_3_, CHASSIS_AT_2_, CHASSIS_AT_1_, , )                                \
    (__VA_ARGS__)
#define CHASSIS_NINTH_(a, b, c, d, e, f, g, h, i, ...) i
#define CHASSIS_AT_1_(m, last)                         CHASSIS_MESSAGE_(m), last
#define CHASSIS_AT_2_(a, ...)                          a, CHASSIS_AT_1_(__VA_ARGS__)
#define CHASSIS_AT_3_(a, ...)                          a, CHASSIS_AT_2_(__VA_ARGS__)
#define CHASSIS_AT_4_(a, ...)                          a, CHASSIS_AT_3_(__VA_ARGS__)
#define CHASSIS_AT_5_(a, ...)                          a, CHASSIS_AT_4_(__VA_ARGS__)
#define CHASSIS_AT_6_(a, ...)                          a, CHASSIS_AT_5_(__VA_ARGS__)
#define CHASSIS_AT_7_(a, ...)                          a, CHASSIS_AT_6_(__VA_ARGS__)

#define chassis_apply_update(call, m, err) chassis_apply_update(call, CHASSIS_MESSAGE_(m), err)
#define chassis_background_with(c, n, f, ...)                                                      \
    chassis_background_with(c, n, f, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_call_add_detail(call, ...)                                                         \
    chassis_call_add_detail(call, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_call_end(call, code, m, ...)                                                       \
    chassis_call_end(call, code, CHASSIS_MESSAGE_(m), __VA_ARGS__)
#define chassis_call_reply(call, ...)    chassis_call_reply(call, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_call_send(call, ...)     chassis_call_send(call, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_emit(...)                chassis_emit(CHASSIS_BEFORE_LAST_(__VA_ARGS__))
#define chassis_encode(m, out)           chassis_encode(CHASSIS_MESSAGE_(m), out)
#define chassis_event_get(event, m, ...) chassis_event_get(event, CHASSIS_MESSAGE_(m), __VA_ARGS__)
#define chassis_event_set(event, m, ...) chassis_event_set(event, CHASSIS_MESSAGE_(m), __VA_ARGS__)
#define chassis_json_add_message(to, name, ...)                                                    \
    chassis_json_add_message(to, name, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_message_copy(m, arena) chassis_message_copy(CHASSIS_MESSAGE_(m), arena)
#define chassis_record_set(c, key, m, ...)                                                         \
    chassis_record_set(c, key, CHASSIS_MESSAGE_(m), __VA_ARGS__)
#define chassis_sql_emit(...) chassis_sql_emit(CHASSIS_BEFORE_LAST_(__VA_ARGS__))
#define chassis_sql_get(...)  chassis_sql_get(CHASSIS_BEFORE_LAST_(__VA_ARGS__))
#define chassis_sql_list(db, q, arena, m, ...)                                                     \
    chassis_sql_list(db, q, arena, CHASSIS_MESSAGE_(m), __VA_ARGS__)
#define chassis_sql_page(call, db, ...)                                                            \
    chassis_sql_page(call, db, CHASSIS_BEFORE_LAST_(__VA_ARGS__))
#define chassis_stream_send(stream, ...)                                                           \
    chassis_stream_send(stream, CHASSIS_MESSAGE_((__VA_ARGS__)))
#define chassis_to_json(m, ...) chassis_to_json(CHASSIS_MESSAGE_(m), __VA_ARGS__)

#ifdef __cplusplus
}
#include <chassis/cxx/short_names.hpp>
#endif

#endif
