#!/usr/bin/python3
"""A backup proves each copy, or names it."""
import contextlib
import os
import re
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

import lib  # noqa: F401
import hosts

if "lmdb" in sys.argv[-1]:  # the machines cannot reach npm
    subprocess.run([Path(__file__).parents[1] / "clients/run.sh", "lmdb/--version"], check=True)
hosts.enter_for_each_case()
from e2e import check, main, run, wait_for  # noqa: E402
from machines import first_machine, found, machines, on, refused, until  # noqa: E402
from placed import place, use_restic  # noqa: E402
from sqlite_backups import check_backups  # noqa: E402

UNIT = "draft-app-shop@1.service"
ACCOUNTS = "/mnt/source/build/deps/foreign-clients-lmdb/accounts.mjs"
# At any instant the index names a table that exists, and the log is at most one step ahead.
STORE_WRITER = """for ((n = 1; ; n++)); do
    echo $n >>0.wal; echo $n >tables/$n; echo $n >next; mv next MANIFEST; rm -f tables/$((n - 1))
    read -t 0.02 <>/run/never
done"""
# The real systemd, as a user's manager. It gets the commands that name a unit of these tests.
SYSTEMD = """mkdir -p /run/systemd/system /run/units /run/bin; cd /run
    for target in default basic; do echo '[Unit]' >units/$target.target; done
    printf '%s\\n' '#!/bin/sh' 'case "$*" in *draft-app-* | *draft-freeze-*)' \
        'XDG_RUNTIME_DIR=/run exec /usr/bin/${0##*/} --user "$@" ;; esac' \
        'exec /mnt/source/tests/e2e/hosts/systemctl "$@"' >bin/systemctl
    chmod +x bin/systemctl; cp bin/systemctl bin/systemd-run
    XDG_RUNTIME_DIR=/run SYSTEMD_UNIT_PATH=/run/systemd/transient:/run/units unshare --cgroup sh -ec \
        'mount -t cgroup2 none /sys/fs/cgroup; exec /lib/systemd/systemd --user' >systemd.log 2>&1 &"""


@contextlib.contextmanager
def systemd():
    """Runs it on n1, in a cgroup of its own, and yields that."""
    mount = run(["findmnt", "-fn", "-t", "cgroup2", "-o", "TARGET"]).out.strip()
    own = Path(mount + Path("/proc/self/cgroup").read_text().partition("0::")[2].strip())
    if not os.access(own / "cgroup.procs", os.W_OK):
        print("skipped: needs a cgroup v2 that it may write")
        sys.exit(77)
    group = Path(tempfile.mkdtemp(prefix="draft-test-", dir=own))
    try:
        on("n1", f"echo $$ >'{group}/cgroup.procs'; {SYSTEMD}")
        until("systemd answers", lambda: "Id=" in on("n1", f"/run/bin/systemctl show -p Id {UNIT} || true"))
        yield group
    finally:
        (group / "cgroup.kill").write_text("1")
        wait_for("its end", lambda: "populated 0" in (group / "cgroup.events").read_text(), 120)
        for folder, _, _ in os.walk(group, topdown=False):
            os.rmdir(folder)


def slow_backup(*files, delay):
    """The command for a backup that reads these files slowly, so that their writer gets its turn."""
    return (f"PATH=/run/bin:$PATH strace -o /dev/null -P {' -P '.join(files)} "
            f"-e inject=read,pread64:delay_exit={delay} dctl machine backup")


def a_busy_lmdb_of_node_is_saved_whole(running):
    node = run(["sh", "-c", "command -v node"]).out.strip()
    with machines("backup-lmdb"):
        first_machine("blueprint")
        store = place("n1", "shop") + "/store"
        backup = slow_backup(f"{store}/data.mdb", delay="2ms")
        with systemd() as group:
            hosts.path("n1", f"/run/units/{UNIT}").write_text(
                f"[Service]\nExecStart={node} {ACCOUNTS} write {store}\nStandardOutput=file:/run/shop.log\n")
            on("n1", f"touch /run/shop.log; /run/bin/systemctl start {UNIT}")
            until("it writes", lambda: "ready" in on("n1", "cat /run/shop.log"))
            freeze, = group.rglob(f"{UNIT}/cgroup.freeze")

            def says(*words):
                """On a busy machine the writer may rest by itself, or the pause may be too short."""
                printed = on("n1", f"rm -rf /run/saved; {backup} --to /run/saved && echo complete. || true")
                print(printed)
                return all(word in printed for word in words)
            until("the service is paused", lambda: says("paused shop for", "complete.\n"))
            until("and thawed", lambda: freeze.read_text() == "0\n")
            check(on("n1", f"""cd /run/saved; dctl machine backup --verify *.tar >/dev/null; tar -xf *.tar
                               {node} {ACCOUNTS} sum draft-backup/data/shop/store""") == "1000 0\n",
                  "all accounts are of one instant")
            printed = on("n1", f"""cp /run/saved/draft-backup/data/shop/store/data.mdb {store}/whole
                head -c 64K {store}/whole >{store}/cut; dctl machine backup || true
                rm {store}/{{whole,cut}}""")
            check(re.findall(r"last pages of '\S*/(\w+)'", printed) == ["cut"], printed)

            hosts.path("n1", "/run/bin/systemd-run").write_text(
                '#!/bin/sh\nXDG_RUNTIME_DIR=/run /usr/bin/systemd-run --user "$@"\n'
                f"cat '/sys/fs/cgroup/{freeze.relative_to(group)}' >/run/frozen; kill -KILL $PPID\n")
            until("dctl is killed in the pause",
                  lambda: on("n1", f"{backup} || cat /run/frozen || true").endswith("1\n"))
            until("the service thaws by itself", lambda: freeze.read_text() == "0\n")
            on("n1", "rm /run/bin/systemd-run; ln -s /bin/false /run/bin/systemd-run")
            until("without a pause it is a gap", lambda: says("is incomplete", "data.mdb': it kept changing"))


def files_that_keep_changing_are_named(running):
    with machines("backup-changing"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""cd {data}; mkdir busy idle; touch {{busy,idle}}/CURRENT; mkfifo /run/never
            for ((n = 0; ; n++)); do
                echo $n 1<>counter; echo $n >>busy/log; read -t 0.01 <>/run/never || true
            done & echo $! >/run/writer; until test -s busy/log; do sleep 0.1; done""")

        def names_both():
            printed = on("n1", slow_backup(f"{data}/counter", f"{data}/busy/log", delay="200ms"))
            return "counter': it kept changing" in printed and "in 'data/shop/busy'" in printed and printed
        printed = until("a rewritten file and a database of several files are named", names_both)
        check("log'" not in printed and "idle" not in printed, f"but no log, and no idle database: {printed}")
        check("a consistent copy" in found("n1")["backup-lacks/shop"]["reason"], "it is a finding")
        on("n1", f"kill $(cat /run/writer); rm -r {data}/{{busy,counter}}; dctl machine backup")
        check("backup-lacks/shop" not in found("n1"), "until a backup has all")

        on("n1", """mkdir -p /run/bin
            unshare --mount sh -ec 'mount -n -t tmpfs tmp /tmp; echo tea >/tmp/prefs.db; touch /run/wrote
                exec sleep 600' &
            until test -e /run/wrote; do sleep 0.1; done
            printf '%s\\n' '#!/bin/sh' "case \\"\\$*\\" in show*draft-app-*) exec echo MainPID=$! ;; esac" \\
                'exec /mnt/source/tests/e2e/hosts/systemctl "$@"' >/run/bin/systemctl
            chmod +x /run/bin/systemctl; PATH=/run/bin:$PATH dctl machine backup
            kill $!; rm /run/bin/systemctl""")
        check("/tmp/prefs.db" in found("n1")["backup-lacks/shop"]["reason"], "so is a database in its /tmp")


def a_busy_database_of_several_files_is_of_one_instant(running):
    with machines("backup-store"):
        first_machine("blueprint")
        store = place("n1", "shop") + "/store"
        on("n1", f"""mkdir -p {store}/tables
                     sqlite3 {store}/meta 'PRAGMA journal_mode = WAL; CREATE TABLE t (x)'""")
        with systemd():
            hosts.path("n1", "/run/store.sh").write_text(STORE_WRITER)
            hosts.path("n1", f"/run/units/{UNIT}").write_text(
                f"[Service]\nWorkingDirectory={store}\nExecStart=bash /run/store.sh\n")
            on("n1", f"mkfifo /run/never; /run/bin/systemctl start {UNIT}")
            until("it writes", lambda: "MANIFEST" in on("n1", f"ls {store}"))

            def is_saved_in_a_pause():
                """On a busy machine the writer may rest by itself, or the pause may be too short."""
                printed = on("n1", f"rm -f /run/saved/*; {slow_backup(f'{store}/0.wal', delay='50ms')} "
                                   "--to /run/saved")
                return printed.count("paused shop") == 1 and "lacks" not in printed
            until("one pause is enough", is_saved_in_a_pause)
        on("n1", "dctl machine backup --verify /run/saved/*.tar")
        log, index, *tables = map(int, on("n1", """cd /run/saved
            tar -xf *.tar; cd draft-backup/data/shop/store; tail -qn 1 0.wal MANIFEST; ls tables""").split())
        check(log - index in (0, 1) and index in tables and len(tables) <= 2,
              f"the log ends at {log}, the index at {index}, and the tables are {tables}")


def a_sparse_database_needs_room_only_for_its_pages(running):
    page = os.sysconf("SC_PAGESIZE")
    with machines("backup-sparse"):
        first_machine("blueprint")
        data = place("n1", "shop")
        meta = struct.pack("=16x4I24xQ", 0xED0CDAED, 2, page, 0, 3)
        hosts.path("n1", f"{data}/bolt").write_bytes(2 * meta.ljust(page, b"\0") + b"coffee")
        printed = on("n1", f"""cd {data}; printf 'k\\ntea\\n' | mdb_load -nT lmdb; truncate -s 1T lmdb bolt
            dctl machine backup --to /run/saved; cd /run/saved; tar -xf *.tar; cd draft-backup/data/shop
            mdb_dump -np lmdb; grep -ao coffee bolt; stat -c %s bolt""")
        check("lacks" not in printed and " tea\n" in printed, printed)
        check(printed.endswith(f"coffee\n{3 * page}\n"), "also of a database that is copied as a file")


def changes_during_a_copy_are_noticed(running):
    with machines("backup-meanwhile"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""cd {data}; mkdir -p {{busy,idle}}/base/1; touch {{busy,idle}}/{{PG_VERSION,base/1/table}}
                     sqlite3 busy/base/1/z 'CREATE TABLE t (x)'; install /dev/null /run/sqlite3""")

        def backup_while(change, ahead_s=0):
            hosts.path("n1", "/run/sqlite3").write_text(
                f'#!/bin/sh\n(cd {data}; {change})\nexec /usr/bin/sqlite3 "$@"\n')
            return on("n1", f"LD_PRELOAD=/mnt/bin/libclock_ahead.so CLOCK_AHEAD_S={ahead_s} "
                            "PATH=/run:$PATH dctl machine backup || true")
        for ahead_s in -20, 20:  # of the files' times, as around a step of the clock
            printed = backup_while("echo row >>busy/base/1/table", ahead_s)
            check("in 'data/shop/busy'" in printed and "idle" not in printed and "incomplete" not in printed,
                  f"a database with subfolders is named: {printed}")
        for change in "mv busy old; mv old busy", "cp -a busy new; rm -r busy; mv new busy":
            printed = backup_while(change)
            check("was moved or replaced" in printed and "incomplete" in printed, f"{change}: {printed}")


def sqlite_with_a_dot_file_lock_is_not_torn(running):
    def backup(to):
        return on("n1", f"PATH=/run/bin:$PATH dctl machine backup --to /run/{to} || true")

    with machines("backup-dot-lock"):
        first_machine("blueprint")
        data = place("n1", "shop")
        writer = f"/usr/bin/sqlite3 -vfs unix-dotfile {data}/db"
        printed = on("n1", f"""{writer} 'CREATE TABLE t AS SELECT zeroblob(100000); PRAGMA cache_size = 1;
                BEGIN; INSERT INTO t VALUES (zeroblob(1000000))' '.system dctl machine backup' \
                'COMMIT; PRAGMA integrity_check; SELECT count(*) FROM t' >/run/rows || true; cat /run/rows""")
        check(printed.endswith("ok\n2\n"), f"a transaction in progress is left alone: {printed}")
        check("is incomplete" in printed, "and its database is named")

        with systemd():
            hosts.path("n1", f"/run/units/{UNIT}").write_text("[Service]\nExecStart=sleep infinity\n")
            hosts.path("n1", "/run/bin/sqlite3").write_text(f"""#!/bin/sh -e
                /usr/bin/sqlite3 "$@"
                {writer} 'INSERT INTO t SELECT 1 WHERE (SELECT count(*) FROM t) < 4'""")
            on("n1", f"chmod +x /run/bin/sqlite3; /run/bin/systemctl start {UNIT}")
            printed = backup("busy")
            check(printed.count("paused shop") == 2 and "lacks" not in printed,
                  f"each copy that meets a write is repeated in a pause: {printed}")
            on("n1", f"rm /run/bin/sqlite3; mkdir {data}/db.lock {data}/other.lock")
            check("paused" not in backup("idle"), "a lock without a write needs no pause")
        saved = on("n1", """cd /run/idle; tar -xf *.tar; ls draft-backup/data/shop; tar -xf ../busy/*.tar
                            sqlite3 draft-backup/data/shop/db 'SELECT count(*) FROM t'""")
        check(saved == "db\nother.lock\n4\n", f"all rows are saved, and the lock is not: {saved}")


def unknown_syntax_is_no_damage_and_hides_none(running):
    with machines("backup-syntax"):
        said = check_backups("sqlite3", {"plain": "", "view": """INSERT INTO sqlite_master
            VALUES ('view', 'v', 'v', 0, 'CREATE VIEW v AS SELECT x FROM t AS OF TOMORROW')"""})
        check("data/view', which is saved" in said and "plain" not in said, said)


def silence_is_no_proof_and_a_fifo_no_journal(running):
    with machines("backup-silence"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""cd {data}; sqlite3 a 'CREATE TABLE t (x)'; printf 'k\\nv\\n' | mdb_load -nT b; cd /run
            echo '#!/bin/sh\ncase "$*" in *quick_check*) ;; *) exec /usr/bin/sqlite3 "$@" ;; esac' >sqlite3
            chmod +x sqlite3; mount --bind /bin/true /usr/bin/mdb_copy""")
        printed = on("n1", "! PATH=/run:$PATH dctl machine backup")
        check("a': sqlite3 has ended without" in printed and "b': the copy is no data" in printed, printed)
        on("n1", f"mkfifo {data}/a-journal")
        refused("n1", "timeout 100 dctl machine backup", "a-journal': it is the wrong type")
        on("n1", f"""cd {data}; rm a-journal; sed -i 's/CREATE TABLE/CREATE T@BLE/' a""")
        refused("n1", "dctl machine backup", "the database is damaged")


def a_truncated_database_is_named(running):
    page = os.sysconf("SC_PAGESIZE")
    with machines("backup-truncated"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""cd {data}; seq 4000 | mdb_load -nT whole; mkdir empty half; touch empty/data.mdb
            head -c -1 whole >byte; head -c {4 * page} whole >half/data.mdb
            seq 2 | mdb_load -nT page; truncate -s -{page} page
            for n in 1 2 3 4 5; do seq 2 | mdb_load -nT value; done
            printf 'k\\n%0300000d\\n' 0 | mdb_load -nT value; cp value free
            for n in 1 2 3 4 5; do printf 'k\\nv\\n' | mdb_load -nT free; done
            truncate -s -{2 * page} value free""")
        for name, pages in ("bolt", 2), ("cutbolt", 3):
            meta = struct.pack("=16x4I24xQ", 0xED0CDAED, 2, page, 0, pages)
            hosts.path("n1", f"{data}/{name}").write_bytes(2 * meta.ljust(page, b"\0"))
        printed = on("n1", "dctl machine backup || true")
        named = set(re.findall(r"(\w+)(?:/data.mdb)?'[:,][ a-z]* truncated", printed))
        check(named == {"empty", "half", "byte", "page", "value", "cutbolt"} and "incomplete" in printed,
              f"only free pages may be missing: {printed}")


def a_check_that_breaks_off_is_no_proof(running):
    with machines("backup-check"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"sqlite3 {data}/a 'CREATE TABLE t (x)'; install /dev/null /run/sqlite3")
        for end in "kill -KILL $$", "echo Error: disk I/O error >&2; exit 10":
            hosts.path("n1", "/run/sqlite3").write_text(
                f'#!/bin/sh\ncase "$*" in *quick_check*) {end} ;; esac\nexec /usr/bin/sqlite3 "$@"\n')
            refused("n1", "PATH=/run:$PATH dctl machine backup", "incomplete: it lacks a check of")
        with hosts.path("n1", f"{data}/a").open("r+b") as file:
            os.pwrite(file.fileno(), b"\x0c", 47)  # one more bit in the format of the schema
        refused("n1", "dctl machine backup", "the database is damaged")


def only_a_stale_lock_of_restic_is_removed(running):
    with machines("backup-lock"):
        first_machine("blueprint")
        use_restic("n1", "/run/repository")
        index = f"/run/repository/index/{'0' * 64}"  # a FIFO there stalls the prune
        on("n1", f"""dctl machine backup; mkfifo {index}
            RESTIC_PASSWORD='open sesame' restic --no-cache -r /run/repository prune & echo $! >/run/prune
            until ls /run/repository/locks | grep -qx '[0-9a-f]*'; do sleep 0.1; done
            kill -STOP $!; rm {index}""")
        refused("n1", "dctl machine backup", "lock")
        printed = on("n1", """kill -KILL $(cat /run/prune); tail -s .1 --pid $(cat /run/prune) -f /dev/null
                              dctl machine backup""")
        check("copied by restic" in printed, printed)


main(a_busy_lmdb_of_node_is_saved_whole, files_that_keep_changing_are_named,
     unknown_syntax_is_no_damage_and_hides_none, silence_is_no_proof_and_a_fifo_no_journal,
     changes_during_a_copy_are_noticed, only_a_stale_lock_of_restic_is_removed,
     sqlite_with_a_dot_file_lock_is_not_torn, a_check_that_breaks_off_is_no_proof,
     a_truncated_database_is_named, a_busy_database_of_several_files_is_of_one_instant,
     a_sparse_database_needs_room_only_for_its_pages)
