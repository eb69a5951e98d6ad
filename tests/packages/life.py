"""The workstation is enough: settings, backups, replaced and removed machines, and a restore."""
from lab import ALL, check, main, says
from life_lab import SETTINGS, SETUP, ask, make_project, read_environment

ENV = "--env production"


def serves(site, machine, numbers):
    site.eventually(f"curl -sf --cacert production-ca.pem https://{machine}/plain/ | grep -xF '{numbers}'")


def has_settings(site, machine):
    says(site.on(machine, """cd /etc/draft; stat -c %U:%a backup.env notify.json; cat backup.env notify.json
                             systemctl is-enabled draft-notify.timer"""),
         r"(?s)root:600\nroot:600\n.*=sesame.*/root/sent")


def settings_are_made_once(site):
    make_project(site, ["plain"])
    site.switch_on("n1")
    site.operator(f"{SETUP}; dctl deploy production")
    ask(site, "n1", "plain", 1)
    says(site.refused("dctl machine backup --settings backup.env"), "give --env")
    if ALL:
        (site.home / "local.env").write_text("RESTIC_REPOSITORY=/mnt/usb\nRESTIC_PASSWORD=sesame\n")
        says(site.operator(f"dctl machine backup {ENV} --settings local.env"), "machine's own disk")
    says(site.operator(f"dctl machine backup {ENV} --settings backup.env"), "n1  copies its archives")
    site.operator(f"dctl machine notify {ENV} --command \"cat >'/root/sent'\"")
    says(site.operator(f"dctl machine notify {ENV} --test; ssh n1 cat sent"), '(?s)accepted.*"machine"')
    (site.home / "wrong.env").write_text(SETTINGS.replace("sesame", "$(cat password)"))
    says(site.refused(f"dctl machine backup {ENV} --settings wrong.env"),
         "(?s)settings:2: .*not expanded.*not stored.*wrong password")
    has_settings(site, "n1")
    says(site.operator(f"dctl machine backup {ENV}"), "n1  /var/backups/.*plain.*copied by restic")


def nothing_starts_without_its_data(site):
    site.on("n1", "rm /var/lib/draft/apps/plain/data/*")
    site.reboot("n1")
    site.eventually("journalctl -u 'draft-verify-*' | grep 'data of plain are missing'", "n1")
    says(site.on("n1", "systemctl start draft-renew; dctl status || true"), "data of plain are missing")
    says(site.refused("dctl deploy production"), f"restore {ENV} --service plain, or give --leave-data")
    says(site.refused("dctl deploy exec production plain -- true"), "data of plain are missing")
    says(site.refused(f"dctl machine backup {ENV}"), "incomplete.*data of plain are missing")
    check(ask(site, "n1", "plain") == [], "it does not run")
    says(site.operator(f"dctl machine restore {ENV} --service plain"), "n1  restored plain")
    serves(site, "n1", [1])
    check("are damaged" not in site.operator(f"dctl status {ENV} || true"), "the finding has ended")


def one_command_restores(site):
    site.switch_on("n2")
    if ALL:
        says(site.refused(f"{SETUP} root@n2 --restore backup.env"), "former member 'n1' answers")
        says(site.refused(f"{SETUP} --restore backup.env"), "needs an empty machine")
        check(list(read_environment(site)["hosts"]) == ["n1"], "draft.yaml still leads to production")
    site.destroy("n1")
    print(site.operator(f"{SETUP} root@n2 --restore backup.env"))
    serves(site, "n2", [1])
    has_settings(site, "n2")
    says(site.operator("touch app/new; dctl deploy production"), "n2 .*switched")


def later_machines_get_the_settings(site):
    for name in "n3", "n4":
        site.switch_on(name)
    site.operator(f"{SETUP} root@n3 root@n4")
    has_settings(site, "n4")
    ask(site, "n2", "plain", 2)
    results = site.answer(f"machine backup {ENV}")
    check([name for name in results if results[name]["copied"]] == ["n2", "n3", "n4"], "each makes a copy")


def a_reinstalled_machine_returns(site):
    site.destroy("n2")
    says(site.refused(f"dctl machine notify {ENV}"), "(?s)n4  sends findings.*has failed on n2")
    site.switch_on("n2")
    says(site.operator(SETUP), "(?s)add --replace n2.*n2 had local data or the only instance of plain")
    has_settings(site, "n2")
    says(site.refused("dctl deploy production"), "would start without the data")
    says(site.refused(f"dctl machine backup {ENV}"), "plain, which was lost with n2")
    site.operator(f"dctl machine restore {ENV} --service plain")
    serves(site, "n3", [1, 2])


def a_removed_machine_returns(site):
    says(site.refused(f"dctl machine add n5@192.0.2.5 --replace n2 {ENV}"), "give --leave-data")
    site.operator(f"dctl machine remove n2 --leave-data {ENV}")
    says(site.refused(SETUP), "add it again with dctl setup production root@n2")
    site.operator(f"{SETUP} root@n2")
    serves(site, "n2", [1, 2])


def stopped_copies_are_a_finding(site):
    for name in site.running():
        site.on(name, "rm /etc/draft/backup.env")
    says(site.operator(f"dctl machine backup {ENV}; dctl status {ENV} || true"), "No machine copies")
    printed = site.operator(f"dctl machine backup {ENV} --stop-copying; dctl status {ENV} || true")
    check("No machine copies" not in printed, "unless that is wanted")


def archives_restore_onto_several_machines(site):
    for name in "n2", "n3":
        site.operator(f"ssh {name} 'cat $(ls /var/backups/draft/*.tar | tail -n 1)' >{name}.tar")
    site.destroy(*site.running())
    for name in "n1", "n3":
        site.switch_on(name)
    command = f"{SETUP} root@n3 root@n1 --restore n2.tar --restore n3.tar"
    site.operator(f"{command} >log 2>&1 & until ssh n3 test -e /etc/draft/restoring; do sleep 0.2; done\n"
                  "kill $!")
    site.cut_power("n3")
    site.switch_on("n3")
    site.operator(command)
    serves(site, "n1", [1, 2])
    check(site.on("n3", "ls /var/backups/draft") == "", "the copies of the archives are deleted")


if __name__ == "__main__":
    main(settings_are_made_once, nothing_starts_without_its_data, one_command_restores,
         *[later_machines_get_the_settings, a_reinstalled_machine_returns, a_removed_machine_returns,
           stopped_copies_are_a_finding, archives_restore_onto_several_machines] * ALL)
