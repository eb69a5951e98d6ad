#include "http/date.h"

#include <string.h>

#include "base/calendar.h"

enum { DAY_S = 86400 };

static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";

static void put_two_digits(char *to, int64_t number)
{
    to[0] = (char)('0' + number / 10 % 10);
    to[1] = (char)('0' + number % 10);
}

void http_date_format(int64_t time_s, char out[HTTP_DATE_SIZE])
{
    static const char weekdays[] = "ThuFriSatSunMonTueWed";
    int64_t year, month, day;
    time_s = time_s > 0 ? time_s : 0;
    civil_from_days(time_s / DAY_S, &year, &month, &day);
    memcpy(out, "www, dd bbb yyyy hh:mm:ss GMT", HTTP_DATE_SIZE);
    memcpy(out, &weekdays[time_s / DAY_S % 7 * 3], 3);
    put_two_digits(out + 5, day);
    memcpy(out + 8, &months[(month - 1) * 3], 3);
    put_two_digits(out + 12, year / 100);
    put_two_digits(out + 14, year);
    put_two_digits(out + 17, time_s % DAY_S / 3600);
    put_two_digits(out + 20, time_s % 3600 / 60);
    put_two_digits(out + 23, time_s % 60);
}

/* In `layout`, each of y, d, h, m and s is a digit, and bbb the month. */
static bool parse_layout(const char *text, const char *layout, int64_t *ret_s)
{
    enum { YEAR, DAY, HOUR, MINUTE, SECOND, NUMBERS };
    static const char letters[] = "ydhms";
    int64_t n[NUMBERS] = {0}, month = 1;
    if (strlen(text) != strlen(layout)) {
        return false;
    }
    for (size_t i = 0; layout[i] != '\0'; i++) {
        const char *letter = strchr(letters, layout[i]);
        if (letter != NULL && text[i] >= '0' && text[i] <= '9') {
            n[letter - letters] = n[letter - letters] * 10 + (text[i] - '0');
        } else if (letter != NULL || (layout[i] != 'b' && layout[i] != text[i])) {
            return false;
        }
    }
    while (month <= 12 && memcmp(text + strcspn(layout, "b"), &months[(month - 1) * 3], 3) != 0) {
        month++;
    }
    if (strstr(layout, "yyyy") == NULL) {
        n[YEAR] += n[YEAR] < 70 ? 2000 : 1900;
    }
    int64_t days = days_from_civil(n[YEAR], month, n[DAY]), year, real_month, day;
    civil_from_days(days, &year, &real_month, &day);
    if (real_month != month || n[HOUR] > 23 || n[MINUTE] > 59 || n[SECOND] > 59) {
        return false;
    }
    *ret_s = days * DAY_S + n[HOUR] * 3600 + n[MINUTE] * 60 + n[SECOND];
    return true;
}

bool http_date_parse(const char *text, int64_t *ret_s)
{
    if (text == NULL) {
        return false;
    }
    text += strcspn(text, ", "); /* the day of the week */
    return parse_layout(text, ", dd bbb yyyy hh:mm:ss GMT", ret_s) ||
           parse_layout(text, ", dd-bbb-yy hh:mm:ss GMT", ret_s) ||
           parse_layout(text, " bbb dd hh:mm:ss yyyy", ret_s) ||
           parse_layout(text, " bbb  d hh:mm:ss yyyy", ret_s);
}
