"""What a backup must make of SQLite databases, whichever version of sqlite3 the machine has."""
from e2e import check
from machines import at, first_machine, on
from placed import place

ROWS = "CREATE TABLE t AS SELECT randomblob(300) AS x FROM generate_series(1, 300);"
OUTBOX = "(n integer PRIMARY KEY AUTOINCREMENT, service, id, type, event, stored_ms"
SENT = f"""CREATE TABLE draft_outbox {OUTBOX}); CREATE TABLE draft_outbox_sent {OUTBOX}, sent_ms);
           INSERT INTO draft_outbox_sent (id, sent_ms) VALUES ('late', 1e15);"""
LENIENT = "'.dbconfig defensive off' 'PRAGMA writable_schema = ON'"


def check_backups(writer, schemas):
    """The program `writer` makes a database with each of the schemas. Returns what the first backup says."""
    first_machine("blueprint")
    data = place("n1", "shop")
    for name, schema in schemas.items():
        on("n1", f'{writer} {data}/{name} {LENIENT} "PRAGMA journal_mode = WAL; {ROWS} {SENT} {schema}"')
    said = on("n1", "dctl machine backup --to /run/sound")
    for name in schemas:
        on("n1", f"dd if=/dev/zero of={data}/{name} bs=4096 seek=10 count=1 conv=notrunc")
    printed = on("n1", "! dctl machine backup")
    check(all(f"{name}': the database is damaged" in printed for name in schemas), printed)
    on("n1", f"dctl machine restore /run/sound/*.tar {at('n1')} --force --no-start")
    for name in schemas:
        rows = on("n1", f"{writer} {data}/{name} {LENIENT} 'SELECT count(*), id FROM t, draft_outbox'")
        check(rows.endswith("300|late\n"), f"{name} is back, and its outbox is rewound: {rows}")
    return said
