"""<chassis/sql.h> on PostgreSQL 18."""
import os

os.environ["PGBIN"] = os.path.join(os.environ["DRAFT_FOREIGN"], "bin")
import lib  # noqa: E402,F401
import sql_statements  # noqa: E402
from e2e import check, main  # noqa: E402
from postgres_server import VERSION  # noqa: E402


def the_suite(running):
    check(VERSION >= 18, f"this is PostgreSQL {VERSION}")
    sql_statements.on_postgres(running)


main(the_suite)
