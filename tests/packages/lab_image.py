"""What the machines of lab.py are made of: a Debian with other people's programs, and packages of a build."""
import fcntl
import hashlib
import os
import shutil
from pathlib import Path

from container import host
from processes import BIN, SOURCE, Failed, shared

CACHE = Path(os.environ.get("DRAFT_LAB_CACHE") or
             Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "draft-lab"))
SUITE = "bookworm"  # it fixes the versions of the programs
DEBIAN = """systemd-sysv dbus openssh-server iproute2 procps curl jq ca-certificates tzdata netbase
    haproxy nftables restic sqlite3 lmdb-utils liblmdb0 libgrpc29 libprotobuf-c1 libuv1 libyaml-0-2
    nodejs python3 python3-grpcio python3-protobuf gunicorn python3-django python3-whitenoise python3-psycopg2
    postgresql redis-server python3-rq""".split()
UNUSED = ("/usr/share/doc/*", "/usr/share/locale/*", "/usr/lib/postgresql/*/lib/bitcode/*")
CUSTOMIZE = """systemctl disable haproxy postgresql redis-server e2scrub_reap
    : >/etc/resolv.conf; : >/etc/apt/sources.list
    mkdir -p -m 700 /root/.ssh; cd /root/.ssh
    ssh-keygen -q -t ed25519 -N '' -f id_ed25519; cp id_ed25519.pub authorized_keys
    echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >known_hosts
    printf 'KexAlgorithms curve25519-sha256\\nCiphers aes128-gcm@openssh.com\\n' >config"""
PACKAGES = ("dctl", "draft-blueprint", "draft-catalyst", "draft-fuse", "draft-draco", "draft-drasi",
            "draft-console")


def bootstrap(root):
    """Installs Debian from the host's mirror."""
    mirrors = host("apt-get", "indextargets", "--format", "$(REPO_URI)", f"Codename: {SUITE}",
                   "Origin: Debian", "Component: main").split()
    if not mirrors:
        raise Failed(f"apt knows no source of {SUITE} main: run apt-get update")
    options = [line for line in host("apt-config", "dump").splitlines()
               if line.startswith(("Acquire::http", "Acquire::Check-"))]
    host("unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
         "mmdebstrap", "--mode=root", "--variant=apt", "--format=directory", f"--include={','.join(DEBIAN)}",
         *(f"--aptopt={option}" for option in (*options, 'Acquire::Retries "5";')),
         "--dpkgopt=force-unsafe-io", *(f"--dpkgopt=path-exclude={path}" for path in UNUSED),
         '--customize-hook=chroot "$1" sh -ec "$CUSTOMIZE"', SUITE, root, f"deb {mirrors[0]} {SUITE} main",
         env={**os.environ, "CUSTOMIZE": CUSTOMIZE})


def base_image():
    """Returns its folder. One process makes it, and the others wait for that."""
    path = CACHE / f"lab-{hashlib.sha256(repr((DEBIAN, UNUSED, CUSTOMIZE)).encode()).hexdigest()[:12]}"
    CACHE.mkdir(0o700, parents=True, exist_ok=True)
    with open(path.with_suffix(".lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not path.exists():
            print(f"making {path}", flush=True)
            new = path.with_suffix(".new")
            host("rm", "-rf", "--one-file-system", new)
            new.mkdir()
            bootstrap(new)
            new.rename(path)
    return path


def listed_files(package):
    return [line.split() for line in Path(SOURCE, f"debian/{package}.install").read_text().splitlines()]


def built_files(package):
    """Its programs and plugins, as {path on a machine: path in the build}."""
    return {path: Path(BIN).parent / path.removeprefix("usr/").replace("bin/draft-", "bin/")
            for path, *_ in listed_files(package) if path.startswith(("usr/bin/", "usr/lib/"))}


def make_skeletons(folder):
    """Has debhelper write the units, users, maintainer scripts and control files."""
    shutil.copytree(Path(SOURCE, "debian"), folder / "debian")
    for package in PACKAGES:
        (folder / f"debian/{package}.install").write_text("".join(
            " ".join(words) + "\n" for words in listed_files(package) if words[0].startswith("debian/")))
    host("sh", "-ec", """cd "$0"; debian/rules execute_before_dh_install; dh_install "$@"
        debian/rules execute_before_dh_installsystemd override_dh_installsystemd
        dh_link "$@"; dh_installdeb "$@"; dh_gencontrol "$@" """, folder, *(f"-p{p}" for p in PACKAGES))


def assemble_packages(folder):
    """Writes those of PACKAGES whose program is built. They have no manuals, and name no libraries.

    If DRAFT_PACKAGES names the folder of a package build, its packages are copied instead."""
    if "DRAFT_PACKAGES" in os.environ:
        for package in PACKAGES:
            shutil.copy(next(Path(os.environ["DRAFT_PACKAGES"]).glob(f"{package}_*.deb")), folder)
        return
    sources = [(str(path.relative_to(SOURCE)), path.read_bytes())
               for path in sorted(Path(SOURCE, "debian").rglob("*")) if path.is_file()]
    skeletons = Path(shared("skeletons", (PACKAGES, sources), lambda new: make_skeletons(Path(new))))
    for package in PACKAGES:
        files = {path: built for path, built in built_files(package).items() if built.exists()}
        if not files:
            continue
        tree = shutil.copytree(skeletons / "debian" / package, folder / f"{package}.tree", symlinks=True)
        for path, built in files.items():
            (tree / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(built, tree / path)
        host("dpkg-deb", "-Znone", "--build", tree, folder)
        shutil.rmtree(tree)
