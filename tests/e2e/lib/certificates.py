"""A small authority made with openssl: certificates for servers, nodes and clients; and files that
are changed while a process uses them."""
import os
import shutil
import subprocess
import time

P256 = ("ec", "-pkeyopt", "ec_paramgen_curve:P-256")


def openssl(*arguments):
    env = {**os.environ, "SSL_CERT_FILE": os.devnull}  # else x509 parses all authorities of the system
    done = subprocess.run(["openssl", *arguments], capture_output=True, text=True, check=False, env=env)
    if done.returncode != 0:
        raise RuntimeError(f"openssl {' '.join(arguments)}\n{done.stderr}")


class Authority:
    def __init__(self, directory, name="authority", key=P256):
        self.directory = os.path.join(directory, name)
        os.makedirs(self.directory, exist_ok=True)
        self.ca, self.key = f"{self.directory}/ca.pem", f"{self.directory}/ca.key"
        openssl("req", "-x509", "-newkey", *key, "-nodes",
                "-addext", "keyUsage=critical,keyCertSign,cRLSign",
                "-days", "60", "-subj", f"/CN={name}", "-keyout", self.key, "-out", self.ca)

    def issue(self, name, *names, purpose="serverAuth,clientAuth", days=60, before=(), key=P256,
              usage=None):
        """(certificate, key) for `name`, which is its first alternative name too, but for `before`."""
        base = f"{self.directory}/{name}"
        alternatives = ",".join([*before, f"DNS:{name}", *names])
        with open(base + ".ext", "w", encoding="ascii") as f:
            f.write(f"subjectAltName={alternatives}\n" + (f"extendedKeyUsage={purpose}\n" if purpose else ""))
            f.write(f"keyUsage={usage}\n" if usage else "")
        openssl("req", "-newkey", *key, "-nodes", "-subj",
                f"/CN={name}", "-keyout", base + ".key", "-out", base + ".csr")
        openssl("x509", "-req", "-in", base + ".csr", "-CA", self.ca, "-CAkey", self.key,
                "-CAcreateserial", "-days", str(days), "-extfile", base + ".ext", "-out",
                base + ".pem")
        os.chmod(base + ".key", 0o600)
        if days == 0:  # newer versions of openssl refuse fewer days
            from processes import wait_for  # not all users of this module have it in their path
            end = int(time.time())
            wait_for("the certificate to expire", lambda: time.time() > end + 1.02)
        return base + ".pem", base + ".key"

    def client(self, name, **options):
        """What dctl is told to be `name`."""
        certificate, key = self.issue(name, **options)
        return ["--ca", self.ca, "--cert", certificate, "--key", key]


def intermediate(folder, root, name):
    made = Authority(folder, name)
    openssl("req", "-x509", "-newkey", *P256, "-nodes", "-subj", f"/CN={name}", "-keyout", made.key,
            "-out", made.ca, "-CA", root.ca, "-CAkey", root.key)
    return made


def authority(directory):
    """Fills the directory with ca.pem, and NAME.pem and NAME.key of server, operator and stranger."""
    made = Authority(*os.path.split(directory), key=["ed25519"])
    for name in ("server", "operator", "stranger"):
        made.issue(name, "DNS:localhost", "IP:127.0.0.1", purpose=None)


def place(source, target):
    """As tools that renew certificates do: the whole file at once."""
    shutil.copy2(source, target + ".part")
    os.replace(target + ".part", target)


def bundle(target, *sources):
    with open(target + ".part", "wb") as out:
        for source in sources:
            with open(source, "rb") as f:
                out.write(f.read())
    os.replace(target + ".part", target)


class Files:
    """The three files of a process, which change while it runs."""

    def __init__(self, directory, name, authority, subject):
        self.ca, self.certificate, self.key = (f"{directory}/{name}-{part}"
                                               for part in ("ca.pem", "live.pem", "live.key"))
        place(authority.ca, self.ca)
        self.use(authority, subject)

    def use(self, authority, subject):
        certificate, key = authority.issue(subject, "DNS:localhost", "IP:127.0.0.1")
        place(key, self.key)
        place(certificate, self.certificate)

    def flags(self):
        return [f"--service.network.tls.ca={self.ca}",
                f"--service.network.tls.certificate={self.certificate}",
                f"--service.network.tls.key={self.key}"]

    def client(self):
        return ["--ca", self.ca, "--cert", self.certificate, "--key", self.key]
