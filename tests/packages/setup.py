"""setup.py ROOT.tar FOLDER: dctl setup on empty machines, and docs/guide/deploying.md."""
import re
import shlex

from setup_lab import ACME, SERVICES, debs, main, offer, point
from deploy_lab import guide_blocks
from lab import says
from install import check
from processes import wait_for

PROCESSES = "systemctl show --value -p MainPID draft-blueprint draft-catalyst draft-fuse"


def an_unfit_machine_stops_it(site):
    for name in ("n1", "n2", "n3"):
        site.switch_on(name)
    site.on("n2", "/usr/sbin/sshd -p 443 -o PidFile=/run/other.pid")
    site.on("n3", "mv /srv/debian/Packages .; touch /srv/debian/Packages")
    files = "find /etc /var/lib/apt /var/lib/dpkg -type f -printf '%p %T@\\n' | sort"
    before = site.on("n1", files)
    says(site.refused("dctl new unfit --sql; cd unfit; dctl setup production n1 n2 n3 --packages .."),
         r"(?s)n2: port 443 is in use.*n3: apt cannot install.*no machine was changed")
    says(site.refused("cd unfit; dctl setup production n1"), "apt sources have no dctl: give --packages")
    check(site.on("n1", files) == before, "the fit machine is as it was")
    site.on("n2", "kill $(cat /run/other.pid)")
    site.on("n3", "mv Packages /srv/debian")


def the_guide(site):
    point(site, "shop.example", "n1")
    blocks = guide_blocks()[1:-1]
    check("--accept-terms" in blocks[0], "pebble can take the place of the authority")
    blocks[0] = blocks[0].replace("--accept-terms", f"{ACME} --accept-terms")
    blocks[2] += "cp ../calls.log ../calls.good\n"
    first = site.operator(blocks[0])
    printed = site.operator("cd shop\n" + "echo; echo '=== block'\n".join(blocks[1:])).split("=== block")
    print(first, *printed)
    says(first, r"(?s)Firewall: .*all ports.*no calls were seen; switched\ndeployment 1 is done")
    says(printed[0], r'(?s)"name":"tea".*shop +running +healthy')
    says(printed[1], r"(?s)ready; 0 of [1-9]\d* calls failed \(old: 0 of [1-9]\d*\); switched.*we have that"
                     r".*deployment 3 is done.*another item has this name")
    calls = site.operator("grep -o ' [0-9][0-9][0-9]$\\|^curl.*' calls.good").split()
    check(len(calls) > 100 and set(calls) == {"200"}, f"none of {len(calls)} calls has failed")
    says(printed[2], r"(?s)ready; (\d+) of \1 calls failed.*all machines run deployment 3\nexit code 1")
    says(printed[2], r"shop +4 +failed .*\nshop +3 +done, back to 1 .* root@workstation +yes +n1")
    says(site.operator("curl -sSi http://shop.example/v1/shop"), "location: https://shop.example/v1/shop")


def it_grows_to_three(site):
    before = site.on("n1", PROCESSES)
    says(site.operator("cd shop\n" + guide_blocks()[-1]), "any one machine may fail")
    check(site.on("n1", PROCESSES) == before, "the first machine was not restarted")
    for name in site.running():
        site.eventually(f"curl -sf --connect-to ::{name}: https://shop.example/v1/shop | grep tea")
    before = [site.on(name, PROCESSES) for name in site.running()], site.operator("cat shop/draft.yaml")
    site.operator("cd shop; dctl setup production root@n1 root@n2 root@n3 --domain shop.example")
    after = [site.on(name, PROCESSES) for name in site.running()], site.operator("cat shop/draft.yaml")
    check(after == before, "a second run changes nothing")
    says(site.refused("cd unfit; dctl setup production n2 --packages .."), "of another platform")


def a_wrong_dns_record_is_reported(site):
    command = "cd shop; dctl setup production --domain www.shop.example"
    point(site, "www.shop.example", "workstation")
    says(site.refused(command), r"(?s)the authority says.*has no certificate yet")
    point(site, "www.shop.example", "n3")
    site.operator(command)
    site.eventually("curl -sf https://www.shop.example/v1/shop | grep tea")


def the_readme(site):
    """Its commands are those of the guide, which have run as printed. On a terminal, a dctl that lies in a
    checkout needs two options less."""
    commands = guide_blocks()[1]
    site.switch_on("n5")
    point(site, "readme.example", "n5")
    commands = re.sub(r" --(packages|accept-terms) \S+", "", commands)
    commands = commands.replace("@n1", "@n5").replace("shop.example", f"readme.example {ACME}")
    says(site.operator(f"""mkdir -p draft/{{debian,build/package,build/release/bin}}; cd draft
                           touch debian/dctl.install; ln ../*.deb build/package
                           cp /usr/bin/dctl build/release/bin; PATH=$PWD/build/release/bin:$PATH
                           echo ops@shop.example | script -qec {shlex.quote(commands)} /dev/null"""),
         r"(?s)type your e-mail address.*deployment 1 is done")
    says(site.operator("curl -sS https://readme.example/v1/shop"), r'"items":\[\]')


def ci_deploys_through_a_bastion(site):
    site.operator("""useradd -m ci; mkdir /home/ci/.ssh
                     tar -c --exclude=build-release shop | tar -x -C /home/ci
                     cd /home/ci; printf 'Host n1 n2 n3\\n    ProxyJump root@n5\\n' >.ssh/config
                     sed -i 's/ FROM shop_item"/ FROM shop_items"/' shop/shop/shop.c
                     sed -i 's/^\\( *\\)ports: \\[.*/&\\n\\1watch: 1s/' shop/draft.yaml; chown -R ci: .""")
    (site.machines["workstation"].root / "home/ci/job").write_text(guide_blocks(from_ci=True)[0])
    site.ip("workstation", "route add prohibit 192.0.2.0/30")
    says(site.operator("""export SSH_KEY=$(cat .ssh/id_ed25519) KNOWN_HOSTS=$(cat .ssh/known_hosts)
                          cd /home/ci/shop; runuser -u ci -- sh -e ../job"""), "deployment 5 is done")
    check(site.on("n1", "journalctl -u ssh").count("Accepted publickey for root from 192.0.2.5") == 1,
          "with one login, and no other way to the machines")
    as_ci = "cd /home/ci/shop; runuser -u ci -- dctl"
    says(site.operator(f"{as_ci} deploy list production"), r"shop +5 +done .* ci@workstation")
    says(site.operator(f"{as_ci} status --context ssh://root@n2 --timeout 30s || true"), "10 instances")
    says(site.refused(f"{as_ci} machine rotate --context ssh://root@n2"), "run it as root on a machine")
    says(site.refused(f"{as_ci} machine remove n2 --context ssh://root@n2"), "go through another machine")
    says(site.operator(f"{as_ci} logs shop --env production"), "n1")
    site.ip("workstation", "route delete prohibit 192.0.2.0/30")
    site.destroy(*site.running())


def from_apt_by_sudo_with_power_cuts(site):
    """Without a domain, on a machine that is given by its address."""
    site.switch_on("n4")
    machine, home = site.machines["n4"], site.machines["workstation"].root / "root"
    offer(machine, debs(home, SERVICES))
    site.on("n4", """apt-get update; apt-get install -y sudo; useradd -m admin; cp -r .ssh /home/admin
                     chown -R admin: /home/admin; echo 'admin ALL=NOPASSWD: ALL' >/etc/sudoers.d/admin""")
    site.operator(r"sed -i 's/# \(- {name: \(draco\|console\)\)/\1/' shop/draft.yaml")
    command = "cd shop; dctl setup staging admin@192.0.2.4"
    for sign in ("usr/bin/draft-blueprint", "etc/draft/machine.env"):
        pid = site.operator(f"{command} >../interrupted.log 2>&1 & echo $!")
        wait_for(sign, (machine.root / sign).exists, 400, 0.05)
        site.operator(f"kill {pid}")
        site.cut_power("n4")
        site.switch_on("n4")
    site.operator(command)
    site.operator("cd shop; dctl deploy staging --release /home/ci/shop/dist")
    says(site.operator("curl -sS --cacert shop/staging-ca.pem https://192.0.2.4/v1/shop"), r'"items":\[\]')
    names = set(re.findall(r"(?m)^(\w+) +running", site.operator("dctl services list --context ssh://n4")))
    check(names >= {"catalyst", "fuse", "draco", "console", "shop"}, f"the project's services run: {names}")


if __name__ == "__main__":
    main(an_unfit_machine_stops_it, the_guide, it_grows_to_three, a_wrong_dns_record_is_reported,
         the_readme, ci_deploys_through_a_bastion, from_apt_by_sudo_with_power_cuts)
