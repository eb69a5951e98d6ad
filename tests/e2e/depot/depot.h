/* The service "depot": JSON in each style, partial updates of one crate in memory, and pages of SQL. */
#ifndef TESTS_DEPOT_H
#define TESTS_DEPOT_H

#include <chassis/chassis.h>
#include <depot/v1/depot.chassis.h>

typedef Depot__V1__Crate Crate;
struct chassis_test;

extern struct chassis_sql *db;
void setup(struct chassis *c);

/* sql_test.c */
void constraints_have_kinds_and_names(struct chassis_test *t);
void a_named_constraint_has_its_text(struct chassis_test *t);
void a_missing_broker_is_no_fault_of_the_caller(struct chassis_test *t);
void lists_are_parameters(struct chassis_test *t);
void arrays_fill_repeated_fields(struct chassis_test *t);
void json_has_the_spellings_of_columns(struct chassis_test *t);
void a_violation_belongs_to_its_call(struct chassis_test *t);
void mistakes_are_warned_of(struct chassis_test *t);
void a_marked_line_is_for_one_engine(struct chassis_test *t);
void pages_have_each_row_once(struct chassis_test *t);
void wrong_pages_are_refused(struct chassis_test *t);

#endif
