#!/usr/bin/python3
"""Backups and restores under load, with wrong clocks, and with a repository or a disk in trouble."""
import json
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
import host_clocks  # noqa: E402
from e2e import ALL, check, main, processes  # noqa: E402
from hosts import shell  # noqa: E402
from machines import (at, first_machine, install, interrupted, machines, on, power_off,  # noqa: E402
                      refused, until)
from placed import place, use_restic  # noqa: E402

FOLDER, REPOSITORY = "/var/backups/draft", "/mnt/home/repository"
RESTORE = f"RESTIC_PASSWORD='open sesame' dctl machine restore restic:{REPOSITORY} --no-start"


def back_up(host):
    return re.search(r"\S+\.tar", on(host, f"dctl machine backup --to /mnt/home/{host}"))[0]


def start_ledger(host, data):
    on(host, f"""set -a; . <(grep 'TLS\\|CATALYST_URL' /etc/draft/machine.env); cd /run
                 sql_ledger --service.network.bind_port=9000 --databases.main.url=sqlite:{data}/main.db \
                     --databases.main.engines=/mnt/home/engines >ledger.log 2>&1 & echo $! >ledger.pid""")


def start_writer(host):
    """Each call adds 5 rows with their events."""
    def call(n):
        statements = [s for i in range(5) for s in (
            {"text": f"INSERT INTO notes (id) VALUES ('row-{n}-{i}')"}, {"publish": f"row-{n}-{i}"})]
        return ("url https://127.0.0.1:9000/ledger.v1.LedgerService/Run\ninsecure\n"
                "cert /etc/draft/operator/operator.pem\nkey /etc/draft/operator/operator.key\n"
                f"json {json.dumps(json.dumps({'transaction': True, 'statements': statements}))}\n")
    hosts.path(host, "/run/calls").write_text("next\n".join(map(call, range(6000))))
    on(host, "cd /run; curl -sS --rate 30/s -K calls >/dev/null 2>writer.log & echo $! >writer.pid")


def an_outbox_under_load_loses_no_event(running):
    services = "blueprint", "catalyst"

    def sql(host, text):
        return on(host, f"sqlite3 -cmd '.timeout 60000' {data}/main.db '{text}' 2>/dev/null || true").split()

    def events(host):
        return set(re.findall(r"row-\d+-\d", on(
            host, "dctl events consume --from earliest --until-end -o json")))

    with machines("backup-outbox"):
        shell(f"mkdir engines; cp {processes.BIN}/../lib/draft/sql-sqlite.so engines")
        host_clocks.begin()
        first_machine(*services)
        install("n2", *services)
        on(None, f"dctl machine add {at('n2')} --ssh root@n2")
        data = place("n2", "ledger")
        start_ledger("n2", data)
        start_writer("n2")
        until("events flow", lambda: sql("n2", "SELECT n FROM draft_outbox_sent LIMIT 1"))
        host_clocks.set_day(0.005, ["n1"])
        ahead = back_up("n1")
        host_clocks.set_day(0)
        acknowledged = set(sql("n2", "SELECT id FROM notes"))
        own = back_up("n2")
        for host in "n1", "n2":
            power_off(host)
        for host, archives in ("n3", own), ("n4", f"{ahead} {own}"):
            install(host, *services)
            restore = f"dctl machine restore {archives} {at(host)}"
            interrupted(host, restore, "daemon-reload", host)
            check("may be missing" not in on(host, f"{restore} --no-start; systemctl start draft-catalyst"),
                  "the restore is repeated")
            rows = set(sql(host, "SELECT id FROM notes"))
            check(acknowledged <= rows, f"Catalyst lacks {len(rows - events(host))} of {len(rows)} events")
            start_ledger(host, data)
            until("the outbox is empty", lambda: sql(host, "SELECT count(*) FROM draft_outbox") == ["0"])
            check(events(host) == rows, "each row has its event, and there is no other")
            power_off(host)


def no_clock_decides_what_is_newest(running):
    with machines("backup-clocks"):
        host_clocks.begin()
        first_machine("blueprint")
        use_restic("n1", REPOSITORY)
        for day, color in (20, "blue"), (0, "red"):
            host_clocks.set_day(day)
            printed = on("n1", f"dctl kv set color {color}; dctl machine backup")
            check(("in the future" in printed) == (day == 0), "a backup names an archive that hides it")
        refused("n1", f"dctl machine restore $(ls {FOLDER}/*.tar | tail -n 1) {at('n1')}", "in the future")
        check("future" not in on("n1", f"{RESTORE} {at('n1')} --force"), "a right date gets no warning")
        check(on("n1", "dctl kv get color 2>/dev/null") == "red\n", "the last backup is the newest")
        install("n2", "blueprint")
        use_restic("n2", REPOSITORY)
        on("n2", f"""dctl machine init {at('n2')}; dctl kv set color green; dctl machine backup
                     {RESTORE} {at('n2')} --force""")
        check(on("n2", "dctl kv get color 2>/dev/null") == "green\n", "also if its log is another")


def lost_copies_are_reported(running):
    with machines("backup-lost"):
        first_machine("blueprint")
        data = place("n1", "shop")
        shell("mkdir -p silent/keys; echo >silent/config; "
              f"mkfifo silent/keys/{'0' * 64}")
        use_restic("n1", "/mnt/home/silent")
        refused("n1", "dctl machine backup --timeout 5s", "repository does not answer")
        use_restic("n1", REPOSITORY)
        on("n1", f"head -c 3M /dev/zero >{data}/file; dctl machine backup")
        shell("mv repository unmounted")
        refused("n1", "dctl machine backup", "a new one needs restic init")
        shell("mv -T unmounted repository")

        on("n1", f"rm {FOLDER}/*; mount --options-mode ignore -o remount,size=2m /var/backups")
        refused("n1", f"{RESTORE} --service shop", "too full")
        shell(f"cd repository/snapshots; cp * {'0' * 64}; printf damage 1<>{'0' * 64}")
        refused("n1", f"{RESTORE} --service shop", "the repository is damaged")


def small_files_need_whole_blocks(running):
    files = 50000 if ALL else 2000
    with machines("backup-files"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"mount -t tmpfs -o size={6 * files}k own {data}; cd {data}; seq {files} | split -l 1")
        tiny = place("n1", "tiny")
        on("n1", f"mount -t tmpfs -o size=4k own {tiny}; echo >{tiny}/file")
        restore = f"dctl machine restore {back_up('n1')} --service shop --no-start"
        refused("n1", restore.replace("shop", "tiny"), "the data need at least 1 MB")
        refused("n1", restore, "the data need at least")
        on("n1", f"find {data} -type f -delete; {restore}")
        check(len(set(on("n1", f"cd {data}; cat x*").split())) == files, "with room all return")
        for limit in f"size={3 * files}k", f"nr_inodes={files // 2}":  # the archive itself would fit
            on("n1", f"mount -t tmpfs -o {limit} small {FOLDER}")
            refused("n1", restore, "too full for its files")


def a_restore_needs_haproxy(running):
    with machines("backup-haproxy"):
        first_machine("blueprint", "fuse")
        on("n1", "printf 'fuse.haproxy.%s\\n' 'enabled: true' 'program: /run/proxy' >>/etc/draft/fuse.yaml")
        restore = f"dctl machine restore {back_up('n1')} {at('n1')} --force --no-start"
        refused("n1", restore, "install the package haproxy")
        on("n1", f"ln -s /bin/true /run/proxy; {restore}")


main(an_outbox_under_load_loses_no_event, no_clock_decides_what_is_newest, lost_copies_are_reported,
     small_files_need_whole_blocks, a_restore_needs_haproxy)
