/* CHASSIS_SQL and CHASSIS_SQL_LIST in C++17, which has neither _Generic nor compound literals.
 * Include <chassis/sql.h>. */
#ifndef CHASSIS_CXX_SQL_HPP
#define CHASSIS_CXX_SQL_HPP

extern "C" bool chassis_is_local_(void *object);

extern "C++" {
#include <string>
#include <string_view>
#include <type_traits>

template <typename T> chassis_sql_value chassis_sql_value_(const T &value)
{
    if constexpr (std::is_same_v<T, bool>) {
        return chassis_sql_bool(value);
    } else if constexpr (std::is_floating_point_v<T>) {
        return chassis_sql_f64(static_cast<double>(value));
    } else if constexpr (std::is_unsigned_v<T>) {
        return chassis_sql_u64(value);
    } else if constexpr (std::is_integral_v<T> || std::is_enum_v<T>) {
        return chassis_sql_i64(static_cast<int64_t>(value));
    } else if constexpr (std::is_convertible_v<const T &, const char *>) {
        return chassis_sql_text(value);
    } else if constexpr (std::is_convertible_v<const T &, std::string_view>) {
        const std::string_view text = value;
        return chassis_sql_text_view(chassis_view(text.empty() ? "" : text.data(), text.size()));
    } else if constexpr (std::is_same_v<T, struct chassis_view>) {
        return chassis_sql_text_view(value);
    } else if constexpr (std::is_pointer_v<T>) {
        return chassis_sql_timestamp(value);
    } else {
        return value;
    }
}

template <typename T> chassis_sql_items chassis_sql_list_(const T *items, size_t n)
{
    return {items, n, [](const void *array, size_t i) {
                return chassis_sql_value_(static_cast<const T *>(array)[i]);
            }};
}

/* The text or a value of a query, and whether it ends with the expression that makes the query. */
struct chassis_sql_argument_ {
    template <typename T> chassis_sql_argument_(const T &given)
    {
        if constexpr (std::is_same_v<T, chassis_sql_items>) {
            value = chassis_sql_items_(&given);
        } else {
            value = chassis_sql_value_(given);
            ends_with_nul = std::is_convertible_v<const T &, const char *>;
        }
    }
    template <typename T> chassis_sql_argument_(const T &&given) : chassis_sql_argument_(given)
    {
        temporary = true;
    }

    chassis_sql_value value = {};
    bool temporary = false, ends_with_nul = false;
};

/* Owns the array of a query's values, and a copy of each temporary text. Named texts, bytes and the
 * items of lists are borrowed. A local one hands out copies that outlive its block. */
template <typename... T> class chassis_sql_statement_
{
  public:
    explicit chassis_sql_statement_(chassis_sql_argument_ text,
                                    std::conditional_t<true, chassis_sql_argument_, T *>... values)
    {
        text.temporary = text.temporary || !text.ends_with_nul;
        add(text);
        (add(values), ...);
    }
    chassis_sql_statement_(const chassis_sql_statement_ &) = delete;
    operator chassis_sql_query() const
    {
        const char *text = reinterpret_cast<const char *>(values_[0].view.data);
        return is_local_ ? chassis_sql_query_(values_, n_)
                         : chassis_sql_query{text, values_ + 1, n_ - 1};
    }

  private:
    const void *keep(const void *data, size_t len) const
    {
        return is_local_ ? chassis_outlive_(data, len) : data;
    }
    void add(const chassis_sql_argument_ &argument)
    {
        chassis_sql_value value = argument.value;
        if (value.type == CHASSIS_SQL_ITEMS) {
            lists_[n_] = *value.items;
            value.items = static_cast<const chassis_sql_items *>(keep(&lists_[n_], sizeof *lists_));
        } else if (value.type == CHASSIS_SQL_TEXT && argument.temporary) {
            texts_[n_].assign(reinterpret_cast<const char *>(value.view.data), value.view.len);
            value.view = chassis_view(keep(texts_[n_].c_str(), value.view.len + 1), value.view.len);
        }
        values_[n_++] = value;
    }

    const bool is_local_ = chassis_is_local_(this);
    size_t n_ = 0;
    chassis_sql_value values_[sizeof...(T) + 1] = {}; /* the text comes first */
    chassis_sql_items lists_[sizeof...(T) + 1] = {};
    std::string texts_[sizeof...(T) + 1];
};
template <typename... T>
chassis_sql_statement_(const char *, const T &...) -> chassis_sql_statement_<T...>;
}

#undef CHASSIS_SQL
#undef CHASSIS_SQL_LIST
#undef CHASSIS_SQL_1_
#define CHASSIS_SQL(...)           chassis_sql_statement_(__VA_ARGS__)
#define CHASSIS_SQL_LIST(items, n) chassis_sql_list_((items), (n))
#define CHASSIS_SQL_1_(x)          chassis_sql_value_(x)

#endif
