#!/usr/bin/python3
"""Backups that stall, die, or meet odd files, and restores on a machine that lacks something."""
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
from e2e import ALL, check, main  # noqa: E402
from machines import at, dctl, first_machine, found, machines, on, refused, until  # noqa: E402
from placed import place, sha256, use_restic  # noqa: E402

FOLDER = "/var/backups/draft"
CHECK = "systemctl start draft-backup-check"
RESTORE = f"dctl machine restore {FOLDER}/*.tar --no-start"


def record():
    return dctl("kv", "get", "n1", "--type=draft.machines.v1.Backup")["value"]


def reason():
    return until("a finding", lambda: found().get("backup-failed/n1"))["reason"]


def backup_with(copy):
    """The command for a backup whose restic runs the script `copy`."""
    use_restic("n1", "/nowhere")
    on("n1", """echo '#!/bin/sh\nif [ $1 = backup ]; then eval "$COPY"; else echo []; fi' >/run/new
                chmod +x /run/new; mv /run/new /run/restic""")
    return f"COPY='{copy}' PATH=/run:$PATH dctl machine backup"


def start_stalled_backup():
    stalled = backup_with("echo $$ >/run/copy; exec sleep 600")
    on("n1", f"rm -f /run/copy; {stalled} & echo $! >/run/backup; until test -s /run/copy; do sleep .1; done")


def a_stalled_copy_ends_and_holds_nothing_up(running):
    with machines("backup-stalled"):
        first_machine("blueprint")
        refused("n1", backup_with("exec sleep 30") + " --timeout 5s", "no progress")
        check("no progress" in reason(), "it is a finding")
        on("n1", backup_with("for i in $(seq 30); do head -c 1M /dev/zero >/dev/null; sleep .2; done") +
           " --timeout 5s")
        start_stalled_backup()
        later = on("n1", f"sleep 1; {backup_with('true')}").split()[0]
        on("n1", "kill $(cat /run/copy); tail -s .1 --pid $(cat /run/backup) -f /dev/null")
        check(record()["file"] == later and not record().get("failure"), "the later backup counts")


def a_killed_backup_and_deleted_archives_are_findings(running):
    with machines("backup-killed"):
        first_machine("blueprint")
        start_stalled_backup()
        on("n1", CHECK)
        check(not record().get("failure"), "one that runs has not failed")
        on("n1", f"""kill -9 $(cat /run/backup /run/copy)
                     tail -s .1 --pid $(cat /run/backup) -f /dev/null; {CHECK}""")
        check("killed" in reason(), "it says why")
        on("n1", f"rm /etc/draft/backup.env; dctl machine backup --to /run/away; rm -r /run/away; {CHECK}")
        check(not record().get("failure"), "an extra archive may be taken away")
        on("n1", f"""touch -d '1 week ago' {FOLDER}/*
                     dctl machine backup --to '/run/[a]'; gzip /run/?a?/*; {CHECK}""")
        check(not record().get("failure"), "an archive may be compressed")
        on("n1", f"rm /run/?a?/*; {CHECK}")
        check("/run/[a] are gone" in reason(), "old archives elsewhere do not hide the loss")


def a_damaged_file_costs_no_other(running):
    with machines("backup-one-file"):
        first_machine("blueprint")
        data = place("n1", "shop")
        look = f"cd {data}; cat photo; sqlite3 sound 'SELECT * FROM t'; sha256sum page page-wal head lmdb"
        on("n1", f"""cd {data}; echo photo >photo; touch unreadable; printf 'k\\nv\\n' | mdb_load -nT lmdb
            sqlite3 sound 'CREATE TABLE t AS SELECT 7'; cp sound head; cp sound page
            sqlite3 page '.dbconfig no_ckpt_on_close on' 'PRAGMA journal_mode = WAL; CREATE TABLE u (x)'
            for at in page:4096 head:100 lmdb:20; do
                printf damage | dd of=${{at%:*}} bs=1 seek=${{at#*:}} conv=notrunc
            done""")
        before = on("n1", look)
        saved = on("n1", f"""! strace -o /dev/null -P {data}/unreadable -e inject=read:error=EIO \
                                 dctl machine backup""")
        restored = on("n1", f"rm {data}/*; {RESTORE} {at('n1')} --force")
        for name in "page", "head", "lmdb", "unreadable":
            check(f"{name}'" in saved and f"{name}'" in restored, f"{name} is named")
        check(on("n1", look) == before, "all else is back, and the damaged databases as they were")


def the_last_sound_database_stays_and_is_named(running):
    with machines("backup-sound"):
        first_machine("blueprint")
        data = place("n1", "shop")
        backup = backup_with("echo $* >/run/tags") + " --keep 1"
        on("n1", f"cd {data}; sqlite3 a.db 'CREATE TABLE t AS SELECT 7'; touch a.db-lock; seq 99 >other.db")
        sound = on("n1", f"{backup}; grep -q sound=shop /run/tags").split()[0]
        on("n1", f"head -c 512 /dev/zero 1<>{data}/a.db")
        refused("n1", backup, "is incomplete")
        check("a.db" in reason() and "sound=" not in on("n1", "cat /run/tags"), "a lost header is damage")
        restore = "dctl machine restore --no-start --service shop"
        printed = on("n1", f"{restore} {FOLDER}/*.incomplete.tar; test -e {data}/a.db-lock")
        check("--host n1 --tag sound=shop" in printed, printed)
        printed = on("n1", f"{restore} {sound}; sqlite3 {data}/a.db 'SELECT * FROM t'")
        check("sound=" not in printed and "7" in printed.splitlines(), printed)


def links_within_the_data_come_back(running):
    with machines("backup-links"):
        first_machine("blueprint")
        data = place("n1", "shop")
        look = f"cd {data}; readlink current v1/up 'a b' later; cat current/up disk/up away found"
        before = on("n1", f"""cd {data}; mkdir v1 /run/disk; echo in >file; echo out >/run/file
            echo beside >../file; ln -s v1 current; ln -s ../file v1/up; ln -s {data}/file 'a b'
            mkdir lost+found; echo found >lost+found/1; ln -s lost+found/1 found
            ln -s v2 later; ln -s /run/disk; ln -s ../file disk/up; ln -s v1/../../file away; {look}""")
        on("n1", f"""dctl machine backup; rm -r /run/disk /run/file {data}/../file {data}/lost+found
                     {RESTORE} --service shop""")
        check(on("n1", look) == before, "as links; root's other links as what they led to")


def database_servers_are_named(running):
    def program(*environment):
        return {"program": {"command": ["true"], "environment": environment}}

    with machines("backup-servers"):
        first_machine("blueprint")
        place("n1", "shop", config="a.url: mysql://ann:hush@db/a\nb.url: rediss://db")
        place("n1", "web", **program("MYSQL_HOST=db", "STORE=mongodb+srv://db"))
        place("n1", "blog", **program("DB_HOST=db"))
        place("n1", "local", **program("DATABASE_URL=sqlite:///a", "HELP=https://mysql.example", "PGHOST="))
        data = place("n1", "java", secrets=["database"])
        printed = on("n1", f"""printf 'a=b\\nurl="jdbc:mariadb://db?hush"' >{data}/../secrets/database
                               dctl machine backup""")
        check(set(re.findall(r"the (\w+) database of (\w+)", printed)) == {
            ("MySQL", "shop"), ("Redis", "shop"), ("MySQL", "web"), ("MongoDB", "web"), ("external", "blog"),
            ("MySQL", "java")} and "hush" not in printed, printed)

        shared = ("PGHOST=db", "PGUSER=wiki", "REDIS_HOST=db")
        place("n1", "wiki", **program(*shared, "DEBUG=1"),
              dump={"dump": "false", "load": "false", "timeoutMs": 1000})
        place("n1", "wiki-worker", **program(*reversed(shared)))
        place("n1", "wiki-more", **program(*shared[:2], "PGDATABASE=other"))
        place("n1", "wiki-less", **program(shared[0]))
        printed = on("n1", "dctl machine backup || true")
        check(set(re.findall(r"the (\w+) database of wiki-(\w+)", printed)) == {
            ("Redis", "worker"), ("PostgreSQL", "more"), ("PostgreSQL", "less")},
            f"a neighbour's dump counts only for the same database: {printed}")


def a_refusal_names_the_room_for_a_state(running):
    resize = "mount --options-mode ignore -o remount,size={}m /var/backups"
    with machines("backup-state"):
        first_machine("blueprint")
        on("n1", "printf %0500000d 1 >/run/big; for i in $(seq 8); do dctl kv set $i @/run/big; done")
        printed = on("n1", f"{resize.format(2)}; ! dctl machine backup")
        more = int(re.search(r"free at least (\d+) MiB", printed)[1])
        data = place("n1", "shop")
        on("n1", f"head -c 3M /dev/zero >{data}/file")
        on("n1", resize.format(2 + more + 2))  # with the tenth that stays free
        check("shop" in on("n1", "dctl machine backup"), "that is enough, also beside a service's data")


def a_restore_names_missing_programs(running):
    with machines("backup-programs"):
        first_machine("blueprint", "catalyst")
        place("n1", "web", program={"command": ["lisp", "web.lisp"]})
        place("n1", "shop", program={"command": ["serve"]})
        own = f"/var/lib/draft/releases/shop-{sha256('shop')[:12]}/usr/app/node_modules/.bin"
        on("n1", f"""mount -t tmpfs own /usr/local/bin; mkdir -p {own} /mnt/lib/draft
            touch /usr/local/bin/{{lisp,forth,serve}} /mnt/lib/draft/catalyst-mqtt.so
            echo '#!/usr/bin/env forth' >{own}/serve; dctl machine backup
            umount /usr/local/bin; rm /mnt/lib/draft/catalyst-mqtt.so""")
        refused("n1", f"dctl machine restore {FOLDER}/*.tar {at('n1')}",
                "catalyst-mqtt.so for catalyst, forth for shop, lisp for web:")
        refused("n1", f"{RESTORE} --service web", "lacks lisp for web:")
        check("lacks lisp" in on("n1", f"{RESTORE} --service web --force"), "--force only warns")


def success_comes_after_the_sync(running):
    def in_order(command, *calls):
        on("n1", f"strace -yo /run/calls -e 'trace=/sync|^rename|^unlink|chown' {command}")
        lines = iter(hosts.path("n1", "/run/calls").read_text().splitlines())
        for call in calls:
            check(any(re.match(call, line) for line in lines), call)

    os.environ["ASAN_OPTIONS"] = "detect_leaks=0"  # LSan does not work under strace
    with machines("backup-syncs"):
        first_machine("blueprint")
        on("n1", f"mkdir {FOLDER}; touch {FOLDER}/draft-2020-01-01T020000.tar")
        in_order("dctl machine backup --keep 1", "fsync.*archive.part", "rename.*archive.part",
                 f"fsync.*<{FOLDER}>", "fsync.*</var/backups>", "unlink.*draft-2020")
        in_order(f"dctl machine restore {FOLDER}/*.tar {at('n1')} --force",
                 r'\w*chown.*/blueprint"', "syncfs.*/blueprint>", "rename.*/restoring",
                 "syncfs.*/systemd/system>", 'unlink.*/restoring"', "fsync.*/etc/draft>")


main(a_stalled_copy_ends_and_holds_nothing_up, a_killed_backup_and_deleted_archives_are_findings,
     a_damaged_file_costs_no_other, links_within_the_data_come_back, database_servers_are_named,
     the_last_sound_database_stays_and_is_named,
     *[a_refusal_names_the_room_for_a_state, a_restore_names_missing_programs,
       success_comes_after_the_sync] * ALL)
