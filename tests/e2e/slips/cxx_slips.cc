// The slips of a C++ author who writes what the guide shows for C.
#include "slips.h"

#include <string>
#include <vector>

extern "C" {

SLIP(cxx_literal_as_pointer)
{
    std::string unit = "EUR";
    till_Sum *sum = till_Sum(.unit = unit.data(), .cents = 450);
    unit = "USD";
    MIRROR(till_Bill(.sum = sum));
}

SLIP(cxx_literal_in_answer)
{
    res->sum = till_Sum(.unit = std::string("EUR").data(), .cents = 450);
    return 0;
}

SLIP(cxx_long_literal_changed)
{
    till_Row *row = till_Row(.name = std::string(400, 'x').data());
    row->count = 2;
    CHASSIS_APPEND(res, rows, row);
    return 0;
}

SLIP(cxx_too_many_literals_in_request)
{
    std::vector<till_Row *> rows;
    for (int i = 0; i < 30000; i++) {
        rows.push_back(till_Row(.count = i));
    }
    MIRROR(till_Bill(.n_rows = rows.size(), .rows = rows.data()));
}

SLIP(cxx_long_list)
{
    till_Bill *bill = till_Bill(), *seen;
    for (int i = 1; i <= 30000; i++) {
        CHASSIS_APPEND(bill, rows, till_Row(.sum = till_Sum(.cents = i)));
    }
    CHASSIS_TRY(till_mirror_sync(till, bill, nullptr, nullptr, &seen, err));
    res->sum = seen->rows[29998]->sum;
    return 0;
}

SLIP(cxx_query_in_branch)
{
    chassis_sql_query query = CHASSIS_SQL("SELECT 'none' AS id");
    if (req->count != 0) {
        query = CHASSIS_SQL("SELECT $1 AS id", std::string(req->text));
    }
    return chassis_sql_get(db, query, nullptr, res, err);
}

// No slips: a static object owns what it holds.
static till_Sum *get_usual_sum()
{
    static const auto sum = till_Sum(.unit = std::string("EUR").data(), .cents = 450);
    return sum;
}

SLIP(cxx_static_literal)
{
    THEN_OVERWRITE(get_usual_sum());
    res->sum = get_usual_sum();
    return 0;
}

// So does a thread-local one, which glibc keeps at the top of the thread's stack.
static till_Sum *get_sum_of_thread()
{
    thread_local const auto sum = till_Sum(.unit = std::string("EUR").data(), .cents = 450);
    return sum;
}

SLIP(cxx_thread_local_literal)
{
    THEN_OVERWRITE(get_sum_of_thread());
    res->sum = get_sum_of_thread();
    return 0;
}

static chassis_sql_query get_usual_query()
{
    static const int32_t numbers[] = {1};
    static const auto statement = CHASSIS_SQL("SELECT $1 AS id WHERE 1 IN ($2)", std::string("Ann"),
                                              CHASSIS_SQL_LIST(numbers, 1));
    static const chassis_sql_query query = statement;
    return query;
}

SLIP(cxx_static_query)
{
    THEN_OVERWRITE(get_usual_query());
    return chassis_sql_get(db, get_usual_query(), nullptr, res, err);
}

SLIP(cxx_text_copied)
{
    CHASSIS_SET(res, note, chassis_answer_text(std::string(100, 'x')));
    return 0;
}

SLIP(cxx_short_string)
{
    std::string id = req->count != 0 ? "short" : "";
    res->id = id.data();
    return 0;
}

SLIP(cxx_long_string)
{
    std::string id = std::string(100, 'x') + req->text;
    res->id = id.data();
    return 0;
}

SLIP(cxx_local_looks_empty) /* as any dead text does when a later call leaves a NUL there */
{
    volatile char text[32 << 10];
    text[0] = '\0';
    res->id = const_cast<char *>(text);
    return 0;
}
}
