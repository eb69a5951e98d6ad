/* CHASSIS_SQL and CHASSIS_SQL_LIST in C++17, which has neither _Generic nor compound literals.
 * Include <chassis/sql.h>. */
#ifndef CHASSIS_CXX_SQL_HPP
#define CHASSIS_CXX_SQL_HPP

extern "C++" {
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

/* Owns the array of a query's values. Texts and the items of lists are borrowed. */
template <size_t N> class chassis_sql_statement_
{
  public:
    template <typename... T>
    explicit chassis_sql_statement_(const char *text, const T &...values) : text_(text)
    {
        (add(values), ...);
    }
    chassis_sql_statement_(const chassis_sql_statement_ &) = delete;
    operator chassis_sql_query() const
    {
        return {text_, values_, n_};
    }

  private:
    template <typename T> void add(const T &value)
    {
        values_[n_++] = chassis_sql_value_(value);
    }
    void add(const chassis_sql_items &list)
    {
        lists_[n_] = list;
        add(chassis_sql_items_(&lists_[n_]));
    }

    const char *text_;
    size_t n_ = 0;
    chassis_sql_value values_[N + 1] = {};
    chassis_sql_items lists_[N + 1] = {};
};
template <typename... T>
chassis_sql_statement_(const char *, const T &...) -> chassis_sql_statement_<sizeof...(T)>;
}

#undef CHASSIS_SQL
#undef CHASSIS_SQL_LIST
#undef CHASSIS_SQL_1_
#define CHASSIS_SQL(...)           chassis_sql_statement_(__VA_ARGS__)
#define CHASSIS_SQL_LIST(items, n) chassis_sql_list_((items), (n))
#define CHASSIS_SQL_1_(x)          chassis_sql_value_(x)

#endif
