"""What dctl deploy leaves on a machine of hosts.py, for tests of backups. These machines have no systemd,
so the release is only some bytes, and nothing runs. tests/packages restores services that run."""
import hashlib
import json

import hosts
from machines import on

APPS = "/var/lib/draft/apps"


def sha256(text):
    return hashlib.sha256(text.encode()).hexdigest()


def place(host, service, also_on=(), **settings):
    """Returns its data directory."""
    digest = sha256(service)
    image = {"architecture": on(host, "dpkg --print-architecture").strip(),
             "blobs": [{"digest": digest, "size": len(service)}]}
    state = json.dumps({"format": 1, "service": service, "lastNumber": 1, "good": {"deployment": {
        "service": service, "number": 1, "environment": "test", "release": digest[:12], "index": digest,
        "version": "1", "images": [image], "ports": [9000], "readyWithinMs": 1000, **settings}}})
    record = {"service": service, "number": 1, "status": "STATUS_DONE", "dataMachines": [host],
              "machines": [{"machine": name, "outcome": "OUTCOME_SWITCHED"} for name in (host, *also_on)]}
    summary = json.dumps({"newest": record, "current": record})
    on(host, f"""echo password | dctl machine store-secret {service} database
                 mkdir -p {APPS}/{service}/data; printf {service} >/var/lib/draft/blobs/sha256/{digest}
                 dctl kv set {service} --type draft.deploy.v1.Summary '{summary}'""")
    hosts.path(host, f"{APPS}/{service}/state").write_text(f"{state}\n{sha256(state)}\n")
    return f"{APPS}/{service}/data"


def take_off(host, service):
    """As after a deployment that no longer names the machine. The data stay."""
    file = hosts.path(host, f"{APPS}/{service}/state")
    state = json.loads(file.read_text().splitlines()[0])
    state["kept"] = [state.pop("good")]
    file.write_text(f"{json.dumps(state)}\n{sha256(json.dumps(state))}\n")


def use_restic(host, repository):
    on(host, f"""umask 077
                 printf 'export RESTIC_REPOSITORY={repository}\\r\\nRESTIC_PASSWORD="open sesame"' \
                 >/etc/draft/backup.env""")
