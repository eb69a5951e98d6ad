/* The metrics of the test's own process. */
#ifndef TESTS_LIB_METRICS_PAGE_H
#define TESTS_LIB_METRICS_PAGE_H

#include <chassis/metrics.h>

#include "test.h"

/* The whole page, in scratch memory. */
static inline const char *test_metrics(void)
{
    struct chassis_buf *rendered = test_buf();
    chassis_metrics_render(rendered);
    return (const char *)rendered->data;
}

/* The value of a series such as "acks_total{group='a'}", or -1 if there is none. */
static inline double test_metric(const char *series)
{
    const char *head = test_json("\n%s ", series);
    const char *found = strstr(test_metrics(), head);
    return found != NULL ? strtod(found + strlen(head), NULL) : -1;
}

#endif
