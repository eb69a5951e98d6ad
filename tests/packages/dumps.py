"""A PostgreSQL database comes back from its dump, by the keys of docs/guide/backup-restore.md."""
import re
from pathlib import Path

import yaml
from lab import main, says
from install import check
from processes import SOURCE

RESTORE = "dctl machine restore sound.tar --service web"
# Notes what it finds at its start. The data directory must stay empty.
PROGRAM = "psql -XAtc \"INSERT INTO starts SELECT string_agg(name, ',') FROM items\"; exec sleep infinity"


def sql(site, text, database="shop"):
    return site.operator(f'cd /; runuser -u postgres -- psql -XqAt {database} -c "{text}"')


def describe(site, **backup):
    guide = Path(SOURCE, "docs/guide/backup-restore.md").read_text()
    web = yaml.safe_load(re.search(r"```yaml\n(web:.*?)```", guide, re.S)[1])["web"]
    web["environment"]["PGHOST"] = "workstation"
    web["backup"].update(backup)
    web.update(directory="web", command="sh main.sh", watch="0s", drain="1s")
    (site.home / "web").mkdir(exist_ok=True)
    (site.home / "web/main.sh").write_text(PROGRAM)
    (site.home / "draft.yaml").write_text(yaml.safe_dump({"name": "shop", "isolate": True, "environments": {
        "production": {"hosts": {"n1": "root@n1"}, "services": {"web": web}}}}))


def a_backup_has_the_dump(site):
    site.operator("""cd /etc/postgresql/*/main; echo "listen_addresses = '*'" >>postgresql.conf
                     echo 'host all all samenet scram-sha-256' >>pg_hba.conf; systemctl start postgresql""")
    sql(site, "CREATE USER shop PASSWORD 'hush'", "postgres")
    sql(site, "CREATE DATABASE shop OWNER shop", "postgres")
    sql(site, "SET ROLE shop; CREATE TABLE items AS SELECT 'tea' AS name; CREATE TABLE starts (seen text); "
              "CREATE TABLE big AS SELECT generate_series(1, 100000)")
    site.switch_on("n1")
    describe(site)
    site.operator("""dctl setup production --packages .
                     echo hush | dctl deploy secret production web pgpassword; dctl deploy production""")
    printed = site.on("n1", """systemctl start draft-backup; cp /var/backups/draft/*.tar sound.tar
                               tar -tf sound.tar; journalctl -u draft-backup""")
    check("dumps/web" in printed and "lacks" not in printed, "the timer's backup lacks nothing")


def it_is_loaded_only_on_request(site):
    sql(site, "UPDATE items SET name = 'newer'")
    says(site.refused(RESTORE, "n1"), "give --dumps load .* or --dumps skip")
    site.on("n1", f"{RESTORE} --no-start --dumps load; {RESTORE} --dumps skip")
    check(sql(site, "TABLE items") == "newer", "the database is untouched")
    sql(site, "DROP DATABASE shop (FORCE)", "postgres")
    says(site.refused(f"{RESTORE} --dumps load", "n1"), r'(?s)"shop" does not exist.*web is not started')
    says(site.refused("dctl machine resume", "n1"), "restore of web is unfinished")
    sql(site, "CREATE DATABASE shop OWNER shop", "postgres")
    site.on("n1", f"{RESTORE} --dumps load")
    check(sql(site, "SELECT name, count(*) FROM items, big GROUP BY 1") == "tea|100000", "the rows are back")
    site.eventually("runuser -u postgres -- psql -XAt shop -c 'TABLE starts' | xargs | grep -x 'tea tea'")


def a_failed_dump_fails_the_backup(site):
    for keys, cause in (({"dump": "(echo $PGPASSWORD >&2; exit 3) | gzip"}, "ended with the exit code 3"),
                        ({"dump": "pg_dump --file=/tmp/dump"}, "wrote nothing"),
                        ({"dump": "echo half; (sleep 600; pg_dump) &"}, "left a process in the background"),
                        ({"dump": "echo half; sleep 600", "timeout": "1s"}, "did not end within")):
        describe(site, **keys)
        site.operator("dctl deploy production")
        says(site.refused("dctl machine backup", "n1"), f"incomplete: .* dump of web: `dump` {cause}")
        status = site.on("n1", "dctl status || true")
        check(cause in status and "hush" not in status, "the finding has the cause, and no secret")
    says(site.refused("dctl machine restore $(ls /var/backups/draft/*.tar | tail -n 1) --service web "
                      "--dumps load", "n1"), "lacks the dump of web: take another")


def nothing_in_the_background_is_cut_short(site):
    describe(site, dump="echo first; exec 3>&1 >&2; sleep 600 3>&- & (sleep 2; echo last >&3) &",
             load="sh -c 'sleep 600 &'")
    site.operator("dctl deploy production")
    says(site.on("n1", "dctl machine backup --to late; tar -xOf late/*.tar draft-backup/dumps/web"),
         "first\nlast")
    says(site.refused(f"{RESTORE} --dumps load", "n1"), "`load` left a process in the background")


if __name__ == "__main__":
    main(a_backup_has_the_dump, it_is_loaded_only_on_request, a_failed_dump_fails_the_backup,
         nothing_in_the_background_is_cut_short)
