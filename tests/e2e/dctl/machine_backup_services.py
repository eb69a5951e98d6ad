#!/usr/bin/python3
"""Backups of deployed services, their copy by restic, and backups that meet damage or a full disk."""
import json
import os
import re
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import hosts  # noqa: E402

hosts.enter_for_each_case()
from e2e import check, main  # noqa: E402
from hosts import shell  # noqa: E402
from machines import at, first_machine, found, install, machines, on, power_off, refused, until  # noqa: E402
from placed import APPS, place, sha256, take_off, use_restic  # noqa: E402

FOLDER, UNITS = "/var/backups/draft", "/etc/systemd/system"
OUTBOX = "(n integer PRIMARY KEY AUTOINCREMENT, service, id, type, event, stored_ms"


def says(printed, *texts):
    missing = [text for text in texts if text not in printed]
    check(not missing, f"no {missing} in:\n{printed}" if missing else f"it says {texts}")


def two_machines(*services):
    first_machine(*services)
    install("n2", *services)
    on(None, f"dctl machine add {at('n2')} --ssh root@n2")


def databases_are_saved_while_in_use(running):
    with machines("backup-databases"):
        first_machine("blueprint")
        data = place("n1", "shop", config="databases.other.url: postgres://ann:hush@db/shop")
        cache = place("n1", "cache", noBackup=True)
        on("n1", f"""cd {data}; mkdir store {UNITS}/draft-app-shop@.service.d; echo photo >'a b'; mkfifo pipe
            touch {cache}/big {UNITS}/draft-{{app-shop@,blueprint}}.service.d/own.conf
            printf 'key\\nvalue\\n' | mdb_load -T store
            sqlite3 old.db 'CREATE TABLE draft_outbox {OUTBOX})'
            sqlite3 main.db "PRAGMA journal_mode = WAL; CREATE TABLE t (x);
                CREATE TABLE draft_outbox {OUTBOX}); CREATE TABLE draft_outbox_sent {OUTBOX}, sent_ms);
                INSERT INTO t VALUES (zeroblob(20000000));
                INSERT INTO draft_outbox_sent (id, sent_ms) VALUES ('early', 1), ('late', 1e15)"
            while sleep 0.01; do echo 'INSERT INTO t VALUES (1) RETURNING rowid;'; done |
                sqlite3 -cmd 'PRAGMA wal_autocheckpoint = 0' main.db >/run/written &
            echo $! >/run/writer.pid""")
        written = until("it takes writes", lambda: on("n1", "cat /run/written").split()[5:-1])[-1]
        lacks = "PostgreSQL database of shop", "the data of cache, which has backup: false", "shop/pipe"
        printed = on("n1", "dctl machine backup --to \"/mnt/home/ann's\"")
        says(printed, "blueprint, cache, shop, configuration", *lacks)
        listed = shell("mv ann*/*.tar a.tar; tar -tf a.tar")
        check("hush" not in printed and not re.search("-wal|big", listed), "and no more than that")
        power_off("n1")
        install("n2", "blueprint")
        printed = on("n2", f"dctl machine restore /mnt/home/a.tar {at('n2')} --no-start")
        says(printed, "only Blueprint runs", *lacks)
        check(printed.count("its program has not kept them") == 1, "it warns of the older outbox")
        says(on("n2", f"""cd {data}; cat 'a b' ../secrets/* /var/lib/draft/blobs/sha256/{sha256('shop')}
            sqlite3 main.db 'SELECT count(*) >= {written} FROM t; SELECT id FROM draft_outbox;
                             PRAGMA integrity_check'
            mdb_dump -p store; cat {UNITS}/draft-{{app-shop@,blueprint}}.service.d/own.conf"""),
             "photo\npassword\nshop1\nlate\nok\n", " key\n value\n")
        refused("n2", "dctl machine resume", "restore of shop is unfinished")
        printed = on("n2", "dctl machine resume shop 2>&1 || true")
        check("/var/lib/draft/releases" not in printed, f"the release is not missed yet: {printed}")
        refused("n2", "dctl machine backup", "is unfinished")

        one = "dctl machine restore /mnt/home/a.tar --no-start --service"
        refused("n2", f"{one} cache", "no data of 'cache'")
        says(on("n2", f"""cd {data}; echo newer >'a b'; echo newer >../secrets/database; {one} shop
                          cat 'a b' aside-*/'a b' ../secrets/database"""), "photo\nnewer\nnewer\n")


def restic_gives_the_newest_complete_set(running):
    with machines("backup-restic"):
        two_machines("blueprint")
        shop, web = place("n1", "shop"), place("n2", "web")
        use_restic("n1", "/dev/null/repository")
        refused("n1", "dctl machine backup --timeout 20s", "was not copied off the machine")
        reason = until("it is a finding", lambda: found().get("backup-failed/n1"))["reason"]
        check("not copied" in reason and "not a directory" in reason, reason)
        check(on("n1", f"ls {FOLDER}").endswith(".tar\n"), "and the archive stays")
        for host in "n1", "n2":
            use_restic(host, "/mnt/home/repository")
        on("n2", f"echo first >{web}/file; dctl kv set color blue; dctl machine backup")
        install("n3", "blueprint")
        restore = f"dctl machine restore restic:/mnt/home/repository {at('n3')} --no-start"
        refused("n3", restore, "set RESTIC_PASSWORD")
        restore = f"RESTIC_PASSWORD='open sesame' {restore}"
        refused("n3", restore, "shop is missing")
        says(on("n1", f"echo second >{shop}/file; dctl kv set color red; dctl machine backup"),
             "the other machines save what they have of web", "copied by restic")
        until("the finding is gone", lambda: not [name for name in found() if "backup" in name])
        for host in "n1", "n2":
            power_off(host)
        shell("cp -a repository sound; f=$(ls -S repository/data/*/* | sed -n 1p); printf damage 1<>$f")
        refused("n3", restore, "is not restored")
        check(on("n3", f"ls /etc/draft; ls -A {FOLDER}") == "blueprint.yaml\n", "nothing has changed")
        printed = on("n3", restore.replace("repository", "sound"))
        check("lacks" not in printed, printed)
        check(on("n3", f"dctl kv get color; cat {web}/file {shop}/file {APPS}/*/secrets/*") ==
              "blue\nfirst\nsecond\npassword\npassword\n", "the platform is older than all services")


def restic_gets_the_settings_that_were_meant(running):
    def write(*lines):
        on("n1", "umask 077; touch /etc/draft/backup.env")
        hosts.path("n1", "/etc/draft/backup.env").write_text("\n".join(lines))

    with machines("backup-settings"):
        first_machine("blueprint")
        for password in "sesame # in the safe", "'sesame'\t#1":
            write("RESTIC_REPOSITORY=/mnt/home/old", f"export RESTIC_PASSWORD={password}")
            refused("n1", "dctl machine backup", "backup.env:2: put the comment")
        write("RESTIC_REPOSITORY=old", "RESTIC_PASSWORD= # in the safe")
        refused("n1", "dctl machine backup", "backup.env:2: the text from # on is the value")
        write("RESTIC_REPOSITORY=s3.example/bucket", "RESTIC_PASSWORD=sesame#1")
        refused("n1", "cd /mnt/home; dctl machine backup", "must begin with a scheme")
        write("RESTIC_REPOSITORY=/mnt/home/old", "# A=b # c", "export RESTIC_REPOSITORY=/mnt/home/new",
              "export RESTIC_PASSWORD='a=b #1'")
        on("n1", "dctl machine backup")
        says(on("n1", "RESTIC_PASSWORD='a=b #1' restic --no-cache -r /mnt/home/new snapshots"), "draft.tar")


def a_schema_runs_no_program(running):
    with machines("backup-schema"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""cd {data}; sqlite3 upload "CREATE TABLE t (x CHECK (edit('', 'touch /run/ran') = ''));
                PRAGMA ignore_check_constraints = ON; INSERT INTO t VALUES (1)"
            sqlite3 /run/crashed "CREATE TABLE t AS SELECT 'old', zeroblob(100000); PRAGMA cache_size = 1;
                BEGIN; INSERT INTO t VALUES ('new', zeroblob(1000000))" '.system cp /run/crashed* .'
            test -s crashed-journal; dctl machine backup""")
        check("ran" not in on("n1", "ls /run").split(), "the constraint was not evaluated")
        check(on("n1", f"""cd /run; tar -xf {FOLDER}/*.tar
                           sqlite3 draft-backup/data/shop/crashed 'SELECT count(*) FROM t'""") == "1\n",
              "the transaction that a crash has left is rolled back")


def nothing_is_missing_without_a_word(running):
    with machines("backup-missing"):
        two_machines("blueprint")
        shop = place("n2", "shop", secrets=["database"])
        place("n2", "web")
        web = place("n1", "web", also_on=["n2"])
        on("n2", f"echo postgresql://db/shop >{shop}/../secrets/database; ln -s /mnt/disk {shop}/photos")
        refused("n2", "dctl machine backup", "photos': the link leads nowhere")
        on("n2", f"rm {shop}/photos; echo tea >{shop}/file")
        for host, lacks in ("n1", "they have of shop, web"), ("n2", "PostgreSQL database of shop"):
            use_restic(host, "/mnt/home/repository")
            says(on(host, f"echo of {host} >{web}/file; dctl machine backup --to /mnt/home/of-{host}"), lacks)
        on("n1", "dctl machine restore restic:/mnt/home/repository --service web --no-start")
        check(on("n1", f"cat {web}/file") == "of n1\n", "a machine gets its own data back")
        for host in "n1", "n2":
            power_off(host)
        install("n3", "blueprint")
        restore = f"dctl machine restore /mnt/home/of-n1/*.tar {at('n3')} --no-start"
        says(on("n3", restore), "lacks shop", "data that web has on n2", "shop is not restored")
        restore = restore.replace("of-n1", "of-n[12]")
        refused("n3", restore, "another restore is unfinished")
        says(on("n3", f"{restore} --force; cat {shop}/file"), "\ntea\n")


def data_left_behind_are_saved_until_the_service_runs_elsewhere(running):
    with machines("backup-left"):
        two_machines("blueprint")
        for service, runs_on, data_on in (("stopped", [], []), ("held", [], ["n1"]), ("moved", ["n2"], []),
                                          ("gone", [], ["n2"])):
            data = place("n1", service)
            on("n1", f"echo tea >{data}/of-{service}")
            take_off("n1", service)
            record = {"service": service, "number": 2, "status": "STATUS_DONE", "dataMachines": data_on,
                      "machines": [{"machine": name, "outcome": "OUTCOME_SWITCHED"} for name in runs_on]}
            summary = json.dumps({"newest": record, "current": record})
            on("n1", f"dctl kv set {service} --type draft.deploy.v1.Summary '{summary}'")
        printed = on("n1", "dctl machine backup")
        check("they have of gone, moved\n" in printed and "lacks" not in printed, f"one line: {printed}")
        files = on("n1", f"tar -tf {FOLDER}/*.tar")
        check(sorted(re.findall(r"data/\w+/of-(\w+)", files)) == ["held", "stopped"],
              f"only current data are saved:\n{files}")
        says(on("n1", f"dctl machine restore {FOLDER}/*.tar --service held"), "dctl deploy starts it")


def old_archives_give_way(running):
    with machines("backup-room"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"head -c 10M /dev/zero >{data}/file")
        resize = "mount --options-mode ignore -o remount,size={}m /var/backups"
        on("n1", f"{resize.format(23)}; dctl machine backup")  # twice the data, and the tenth that stays free
        refused("n1", "dctl machine backup --keep 7", "too full")
        on("n1", f"{resize.format(36)}; dctl machine backup --keep 7")
        before = on("n1", f"ls {FOLDER}").split()
        refused("n1", "dctl machine backup", "too full")
        says(on("n1", "dctl machine backup --keep 7"), f"{before[0]}' to make room")
        check(before[1] in on("n1", f"ls {FOLDER}"), "the newest one has stayed")
        on("n1", f"mount -t tmpfs -o size=5m own {data}")
        refused("n1", f"dctl machine restore {FOLDER}/{before[1]} --service shop", f"11 MB in {data}")


def damage_leaves_the_rest_to_be_saved(running):
    with machines("backup-damage"):
        install("n1", "blueprint", "catalyst")
        on("n1", f"""printf '%s\\n' 'raft.checkpoint_entries: 100' 'catalyst.journal.segment-bytes: 4MiB' \
                         'catalyst.journal.cache-bytes: 64KiB' >>/etc/draft/catalyst.yaml
                     dctl machine init {at('n1')}""")
        data = place("n1", "shop")
        good = json.loads(on("n1", "dctl machine backup -o json"))["file"]
        on("n1", f"""cd /run; dctl streams create orders --take type=o; printf '"%0500000d"' 1 >big
            for word in EARLIER DECAYS LATER; do dctl events produce --type o "\\"$word\\""; done
            dctl events produce -q --type other -n 20 @big; dctl events produce -q --type o @big
            for i in $(seq 250); do echo $i; sleep 0.02; done | dctl events produce -q --type other
            rmdir {data}
            grep -Habo DECAYS /var/lib/draft/catalyst/journal/*.seg | while IFS=: read file at _; do
                printf X | dd of=$file bs=1 seek=$at conv=notrunc
            done""")
        gaps = "events 2 to 2 of stream 'orders'", "lacks shop: the data of shop are missing"
        says(on("n1", "! dctl machine backup --keep 1"), "is incomplete", *gaps)
        until("it is a finding", lambda: "backup-failed/n1" in found("n1"))
        on("n1", f"test -e {good}; cp {FOLDER}/*.incomplete.tar /mnt/home/a.tar")
        power_off("n1")
        install("n2", "blueprint", "catalyst")
        restore = f"dctl machine restore /mnt/home/a.tar {at('n2')}"
        on("n2", f"{restore} --no-start")
        check(":2220" not in on("n2", "ss -ltn"), "a drill starts no Catalyst")
        says(on("n2", restore), *gaps)
        says(on("n2", "dctl events consume orders --from earliest --until-end | cut -c 1-200"),
             "EARLIER", "draft.event.lost", "LATER")


def a_damaged_file_of_draco_is_not_called_sound(running):
    upper = "/mnt/source/examples/up/upper"
    with machines("backup-draco"):
        two_machines("blueprint", "draco")
        on(None, f"""dctl extensions publish -f {upper}.yaml; (echo invoice; seq 50000) >in
                     dctl agents run upper -- {upper}.sh >upper.log 2>&1 &
                     dctl executions run upper text=in upper=out --timeout 120s; kill $!""")
        on("n1", "dctl machine backup; printf X 1<>$(grep -rl INVOICE /var/lib/draft/draco/objects)")
        printed = on("n1", "dctl machine backup --to /mnt/home/saved || true")
        if "INVOICE" not in shell("tar -xOf saved/*.tar | grep -a NVOICE || true"):  # else a scrub was first
            says(printed, "is incomplete", "Draco's file")
            refused("n2", "dctl machine backup --verify /mnt/home/saved/*.tar", "Draco's file")


def the_guides_drill_leaves_production_alone(running):
    with machines("backup-drill"):
        first_machine("blueprint")
        data = place("n1", "shop")
        on("n1", f"""touch {data}/photo; dctl kv set color blue
                     dctl machine notify --command 'touch /run/notified' --expect nobody --begin-after 0
                     dctl machine backup --to /mnt/home/saved""")
        install("n4", "blueprint")
        commands = shell("sed -n 's/^ *spare# //p' /mnt/source/docs/guide/backup-restore.md")
        says(on("n4", f"cd /mnt/home/saved; {commands}"), "only Blueprint runs", "color", "photo")
        check("notified" not in on("n4", "systemctl start draft-notify; ls /run"), "the drill alarms nobody")
        check(on("n1", "dctl kv set color red >/dev/null; dctl kv get color") == "red\n" and
              on("n4", "dctl kv get color") == "blue\n", "production goes on by itself")


def a_restore_brings_back_nothing_outdated(running):
    with machines("backup-outdated"):
        first_machine("blueprint")
        on("n1", """dctl services register former --http 192.0.2.1:3000
                    dctl services register outside --http 192.0.2.9:3000
                    dctl machine backup --to /mnt/home/1; sleep 1; dctl machine backup --to /mnt/home/3""")
        on("n1", f"echo tea >{place('n1', 'shop')}/items; dctl machine backup --to /mnt/home/2")
        power_off("n1")
        install("n2", "blueprint")
        restore = f"dctl machine restore /mnt/home/[12]/*.tar {at('n2')} --no-start"
        for command in restore, f"{restore.replace('[12]', '[13]')} --force":
            printed = on("n2", f"! {command}")
            check("several archives of n1" in printed and "--force" not in printed, printed)
        printed = on("n2", f"{restore} --force")
        says(printed, "warning: of several archives of n1")
        says(printed, "restored blueprint, shop, configuration")
        check("--supersede" not in printed, "a drill does not advise to end production")
        printed = on("n2", f"! {restore.replace('[12]', '2')}")
        check("another restore is unfinished" in printed and "--force" not in printed, printed)
        listed = on("n2", "dctl services list")
        check("outside" in listed and "former" not in listed, f"nothing is registered at n1: {listed}")


def a_replaced_machines_archive_hides_no_newer_one(running):
    with machines("backup-replaced"):
        first_machine("blueprint")
        on("n1", "dctl kv set color blue; dctl machine backup --to /mnt/home/1")
        power_off("n1")
        install("n2", "blueprint")
        on("n2", f"""dctl machine restore /mnt/home/1/*.tar {at('n2')}
                     dctl kv set color red; dctl machine backup --to /mnt/home/2""")
        power_off("n2")
        install("n3", "blueprint")
        for force in "", "--force":
            refused("n3", f"dctl machine restore /mnt/home/[12]/*.tar {at('n3')} {force}",
                    "n1 had left the platform when n2 saved it")
        on("n3", f"dctl machine restore /mnt/home/{{2,1}}/*.tar {at('n3')} --no-start")
        check(on("n3", "dctl kv get color") == "red\n", "the newer archive has the platform")


main(a_restore_brings_back_nothing_outdated, a_replaced_machines_archive_hides_no_newer_one,
     databases_are_saved_while_in_use, restic_gives_the_newest_complete_set, old_archives_give_way,
     damage_leaves_the_rest_to_be_saved, a_damaged_file_of_draco_is_not_called_sound,
     restic_gets_the_settings_that_were_meant, a_schema_runs_no_program, nothing_is_missing_without_a_word,
     data_left_behind_are_saved_until_the_service_runs_elsewhere, the_guides_drill_leaves_production_alone)
