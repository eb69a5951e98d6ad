#include "sql/times.h"

#include <stdio.h>

#include "base/calendar.h"
#include "base/json_text.h"
#include "base/view.h"

enum { DATE_LEN = 10, CLOCK_END = 19, DAY_S = 86400 };

bool sql_time_valid(int64_t time_us)
{
    return time_us >= days_from_civil(1, 1, 1) * DAY_S * SQL_US_PER_S &&
           time_us < days_from_civil(10000, 1, 1) * DAY_S * SQL_US_PER_S;
}

int64_t sql_time_seconds(int64_t time_us)
{
    return time_us / SQL_US_PER_S - (time_us % SQL_US_PER_S < 0);
}

void sql_time_print(int64_t time_us, char ret_text[SQL_TIME_SIZE])
{
    int64_t seconds = sql_time_seconds(time_us), year, month, day;
    int64_t days = seconds / DAY_S - (seconds % DAY_S < 0);
    int of_day = (int)(seconds - days * DAY_S), fraction = (int)(time_us - seconds * SQL_US_PER_S);
    civil_from_days(days, &year, &month, &day);
    snprintf(ret_text, SQL_TIME_SIZE, "%04d-%02d-%02d %02d:%02d:%02d.%06d", (int)year, (int)month,
             (int)day, of_day / 3600, of_day / 60 % 60, of_day % 60, fraction);
    if (fraction == 0) {
        ret_text[CLOCK_END] = '\0';
    }
}

static bool parse_zone(struct chassis_view zone, int64_t *ret_offset_s)
{
    *ret_offset_s = 0;
    if (zone.len == 0 || chassis_view_is_nocase(zone, "z")) {
        return true;
    }
    if ((zone.data[0] != '+' && zone.data[0] != '-') || zone.len % 3 != 0 || zone.len > 9) {
        return false;
    }
    for (size_t at = 0, unit = 3600; at < zone.len; at += 3, unit /= 60) {
        uint64_t number;
        if ((at != 0 && zone.data[at] != ':') ||
            !chassis_view_decimal(chassis_view(zone.data + at + 1, 2), 59, &number)) {
            return false;
        }
        *ret_offset_s += (int64_t)(number * unit) * (zone.data[0] == '-' ? -1 : 1);
    }
    return true;
}

static bool parse(struct chassis_view text, int64_t *ret_time_us)
{
    char utc[SQL_TIME_SIZE] = "0000-00-00T00:00:00";
    if ((text.len != DATE_LEN && text.len < CLOCK_END) || text.len >= sizeof utc) {
        return false;
    }
    size_t len = text.len < CLOCK_END ? text.len : CLOCK_END;
    while (len < text.len &&
           (text.data[len] == '.' || (text.data[len] >= '0' && text.data[len] <= '9'))) {
        len++;
    }
    int64_t seconds, offset_s;
    int32_t nanos;
    if (!parse_zone(chassis_view(text.data + len, text.len - len), &offset_s)) {
        return false;
    }
    memcpy(utc, text.data, len);
    len = len > CLOCK_END ? len : CLOCK_END;
    if (utc[DATE_LEN] == ' ') {
        utc[DATE_LEN] = 'T';
    }
    utc[len++] = 'Z';
    if (!text_parse_timestamp(chassis_view(utc, len), &seconds, &nanos)) {
        return false;
    }
    *ret_time_us = (seconds - offset_s) * SQL_US_PER_S + nanos / 1000;
    return true;
}

/* In the server's zone the first and the last valid day may fall into the years 1 BC and 10000. */
bool sql_time_parse(struct chassis_view text, int64_t *ret_time_us)
{
    char moved[SQL_TIME_SIZE];
    int64_t days = 0, time_us;
    if (text.len >= sizeof moved) {
        return false;
    }
    if (chassis_view_starts_with(text, chassis_view_str("10000-01-01 "))) {
        memcpy(moved, text.data + 1, --text.len);
        days = 1;
    } else if (chassis_view_starts_with(text, chassis_view_str("0001-12-31 ")) &&
               memcmp(text.data + text.len - 3, " BC", 3) == 0) {
        text.len -= 3;
        memcpy(moved, text.data, text.len);
        days = -1;
    }
    if (days != 0) {
        memcpy(moved, days > 0 ? "9999-12-31 " : "0001-01-01 ", DATE_LEN + 1);
        text.data = (const uint8_t *)moved;
    }
    if (!parse(text, &time_us) || !sql_time_valid(time_us + days * DAY_S * SQL_US_PER_S)) {
        return false;
    }
    *ret_time_us = time_us + days * DAY_S * SQL_US_PER_S;
    return true;
}
