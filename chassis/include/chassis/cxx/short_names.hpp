/* Literals, lists and checked messages in C++17, which has no compound literals.
 * Include a generated header. */
#ifndef CHASSIS_CXX_SHORT_NAMES_HPP
#define CHASSIS_CXX_SHORT_NAMES_HPP

extern "C++" {
#include <cstddef>
#include <string_view>
#include <type_traits>

/* Points to a deep copy of a literal, whose temporaries end sooner. Where a literal cannot outlive its
 * block, the copy is within the object, so that the chassis can tell if a response points to it.
 * So it is for an object that is static or on the heap, which may outlive the handler. */
template <typename T> class chassis_literal_object_
{
  public:
    explicit chassis_literal_object_(T &fields)
    {
        chassis_arena_init(&arena_, first_, sizeof first_, 0);
        chassis_complete_(&fields.base);
        bool is_local = chassis_is_local_(this);
        void *copy = is_local ? chassis_outlive_deeply_(&fields.base) : nullptr;
        if (copy == nullptr) {
            copy = (chassis_message_copy)(&fields, &arena_);
            /* Past the bound, this lets the chassis tell the old literals of a loop. It would hide the
             * end of parts that are on the heap. */
            if (is_local && arena_.blocks == nullptr) {
                copy = chassis_literal_(static_cast<ProtobufCMessage *>(copy));
            }
        }
        message_ = static_cast<T *>(copy);
    }
    chassis_literal_object_(const chassis_literal_object_ &) = delete;
    ~chassis_literal_object_()
    {
        chassis_arena_fini(&arena_);
    }
    operator T *() const
    {
        return message_;
    }
    T *operator->() const
    {
        return message_;
    }

  private:
    alignas(std::max_align_t) unsigned char first_[sizeof(T) + 256];
    struct chassis_arena arena_;
    T *message_;
};

/* A copy of the text in the answer arena of chassis_current(), for a field of a response. */
inline char *chassis_answer_text(std::string_view text)
{
    return chassis_keep_text_(text.data(), text.size());
}

template <typename T> T *chassis_message_(T *message)
{
    static_assert(!std::is_pointer_v<T>,
                  "this points to a pointer, not to a message: is there one & too many?");
    static_assert(std::is_void_v<T> || std::is_class_v<T>, "this does not point to a message");
    return message;
}
template <typename T> T *chassis_message_(const chassis_literal_object_<T> &literal)
{
    return literal;
}
inline std::nullptr_t chassis_message_(std::nullptr_t)
{
    return nullptr;
}

template <typename F, typename E = std::remove_pointer_t<F>>
constexpr bool chassis_is_list_ = std::is_pointer_v<F> && !std::is_same_v<E, char> &&
                                  (!std::is_class_v<E> || std::is_same_v<E, ProtobufCBinaryData>);

/* The item is copied, so it may point to const. */
template <typename E>
using chassis_item_ = std::conditional_t<std::is_pointer_v<E>, const std::remove_pointer_t<E> *, E>;
template <typename E>
void chassis_append_to_(ProtobufCMessage *message, E *const &list, const chassis_item_<E> item)
{
    chassis_append_(message, &list, &item);
}
}

#undef CHASSIS_APPEND
#undef CHASSIS_LITERAL_
#undef CHASSIS_MESSAGE_
#undef CHASSIS_NEW_
#undef CHASSIS_SET
#define CHASSIS_NEW_(T, type, ...) ((T *)chassis_keep_(CHASSIS_LITERAL_(T, type, __VA_ARGS__)))
#define CHASSIS_SET(message, field, ...)                                                           \
    do {                                                                                           \
        auto *const chassis_of_ = &*(message);                                                     \
        static_assert(!chassis_is_list_<decltype(chassis_of_->field)>,                             \
                      "this field is a list: use CHASSIS_APPEND");                                 \
        chassis_of_->field = (__VA_ARGS__);                                                        \
        chassis_mark_set_(&chassis_of_->base, &chassis_of_->field, #field);                        \
    } while (0)
#define CHASSIS_MESSAGE_(m) chassis_message_(m)
#define CHASSIS_APPEND(message, field, ...)                                                        \
    do {                                                                                           \
        auto *const chassis_to_ = &*(message);                                                     \
        (void)sizeof chassis_to_->n_##field;                                                       \
        chassis_append_to_(&chassis_to_->base, chassis_to_->field, __VA_ARGS__);                   \
    } while (0)

/* Each ".field = value" becomes an assignment, so up to 24 may stand in any order. They are one
 * expression with the copy, which their temporaries therefore outlive. */
#define CHASSIS_LITERAL_(T, type, ...)                                                             \
    [&](T chassis_fields_) {                                                                       \
        chassis_fields_.base.descriptor = &(type);                                                 \
        return chassis_literal_object_<T>((CHASSIS_SET_EACH_(__VA_ARGS__), chassis_fields_));      \
    }(T())
#define CHASSIS_SET_1_(x)       (void)(chassis_fields_ x)
#define CHASSIS_SET_2_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_1_(__VA_ARGS__)
#define CHASSIS_SET_3_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_2_(__VA_ARGS__)
#define CHASSIS_SET_4_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_3_(__VA_ARGS__)
#define CHASSIS_SET_5_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_4_(__VA_ARGS__)
#define CHASSIS_SET_6_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_5_(__VA_ARGS__)
#define CHASSIS_SET_7_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_6_(__VA_ARGS__)
#define CHASSIS_SET_8_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_7_(__VA_ARGS__)
#define CHASSIS_SET_9_(x, ...)  CHASSIS_SET_1_(x), CHASSIS_SET_8_(__VA_ARGS__)
#define CHASSIS_SET_10_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_9_(__VA_ARGS__)
#define CHASSIS_SET_11_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_10_(__VA_ARGS__)
#define CHASSIS_SET_12_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_11_(__VA_ARGS__)
#define CHASSIS_SET_13_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_12_(__VA_ARGS__)
#define CHASSIS_SET_14_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_13_(__VA_ARGS__)
#define CHASSIS_SET_15_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_14_(__VA_ARGS__)
#define CHASSIS_SET_16_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_15_(__VA_ARGS__)
#define CHASSIS_SET_17_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_16_(__VA_ARGS__)
#define CHASSIS_SET_18_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_17_(__VA_ARGS__)
#define CHASSIS_SET_19_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_18_(__VA_ARGS__)
#define CHASSIS_SET_20_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_19_(__VA_ARGS__)
#define CHASSIS_SET_21_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_20_(__VA_ARGS__)
#define CHASSIS_SET_22_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_21_(__VA_ARGS__)
#define CHASSIS_SET_23_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_22_(__VA_ARGS__)
#define CHASSIS_SET_24_(x, ...) CHASSIS_SET_1_(x), CHASSIS_SET_23_(__VA_ARGS__)
#define CHASSIS_SET_JOIN_(n)    CHASSIS_SET_##n##_
#define CHASSIS_SET_NAME_(n)    CHASSIS_SET_JOIN_(n)
#define CHASSIS_SET_EACH_(...)  CHASSIS_SET_NAME_(CHASSIS_SQL_COUNT_(__VA_ARGS__))(__VA_ARGS__)

#endif
