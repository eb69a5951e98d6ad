"""Empty machines for dctl setup, and a workstation with a compiler and the ACME authority pebble.

A machine's only apt source is its folder /srv/debian, and it has no lists yet, as in a cloud's image."""
import contextlib
import os
import shutil
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from container import host, unpacked  # noqa: E402
from deploy_lab import COMPILER, PLATFORM, guide_blocks  # noqa: E402
from lab import ADDRESSES, run_steps  # noqa: E402
from three_nodes import Site  # noqa: E402

SERVICES = (*PLATFORM, "draft-draco", "draft-console")
ACME = "--acme-directory https://workstation:14000/dir --acme-ca /root/pebble/tls.pem"
PEBBLE = """mkdir pebble; cd pebble
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=workstation \
    -addext subjectAltName=DNS:workstation -keyout tls.key -out tls.pem
echo '{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000", "httpPort": 80,
                  "certificate": "tls.pem", "privateKey": "tls.key"}}' >config.json
PEBBLE_VA_NOSLEEP=1 pebble -config config.json >log 2>&1 &
curl -sS --retry 30 --retry-delay 1 --retry-connrefused --cacert tls.pem https://workstation:15000/roots/0 \
    >>/etc/ssl/certs/ca-certificates.crt"""


def debs(folder, names):
    return [str(next(folder.glob(f"{name}_*.deb"))) for name in names]


def offer(machine, files):
    """Adds packages to the machine's apt source."""
    host("cp", *files, machine.root / "srv/debian")
    host("sh", "-ec", 'cd "$0"; dpkg-scanpackages -m . >Packages', machine.root / "srv/debian")


@contextlib.contextmanager
def image(tar, folder):
    with unpacked(tar) as c:
        c.download(tar.with_suffix(".setup-debs"),
                   [*debs(folder, SERVICES), "openssh-server", "curl", "sudo",
                    "haproxy", "ca-certificates", "nftables", "restic", "python3"])
        (c.root / "srv/debian").mkdir()
        offer(c, c.root.glob("var/cache/apt/archives/*.deb"))
        (c.root / "etc/dpkg/dpkg.cfg.d/test").write_text("force-unsafe-io\n")
        (c.root / "etc/resolv.conf").write_text("")
        with c.booted():
            c.sh("""apt-get install -qy --no-install-recommends openssh-server curl
                    apt-get clean; rm -r /var/lib/apt/lists/*
                    cd /etc/apt; mv sources.list mirror
                    echo 'deb [trusted=yes] file:/srv/debian ./' >sources.list
                    mkdir -p -m 700 /root/.ssh; cd /root/.ssh
                    ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
                    echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
                    echo 'KexAlgorithms curve25519-sha256' >config""")
        (c.root / "etc/machine-id").write_text("")
        yield c.root


def equip_workstation(site, tar, folder):
    site.switch_on("workstation")
    workstation, install = site.machines["workstation"], guide_blocks()[0].strip() + " pebble"
    host("cp", *debs(folder, {*SERVICES, *COMPILER}), workstation.root / "root")
    shutil.copy(workstation.root / "etc/apt/mirror", workstation.root / "etc/apt/sources.list")
    workstation.download(tar.with_suffix(".workstation-debs"),
                         [*debs(folder, COMPILER), *(w for w in install.split()[2:] if "/" not in w)])
    site.operator(f"{install} -y --no-install-recommends")
    site.operator(PEBBLE)


def point(site, domain, machine):
    """For curl and for pebble."""
    site.operator(f"sed -i '/ {domain}$/d' /etc/hosts; echo '{ADDRESSES[machine]} {domain}' >>/etc/hosts")


def main(*steps, packages=None):
    """The workstation begins with the folder `packages`, or with that of the command line."""
    tar, folder = Path(sys.argv[1]).resolve(), Path(packages or sys.argv[2]).resolve()
    print("making an empty machine and the workstation", flush=True)
    with image(tar, folder) as empty, contextlib.ExitStack() as stack:
        site = Site(stack, empty)
        equip_workstation(site, tar, folder)
        run_steps(site, steps)
