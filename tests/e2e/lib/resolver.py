"""Blueprint with a DNS port, and questions by dig."""
import re

from e2e import processes, run, sd_pb, wait_for
from registered import Registered


def with_dns(running, *flags):
    port = processes.free_port()
    node = running.service("blueprint", [f"--blueprint.dns.port={port}", "--blueprint.registry.ttl=10m",
                                         *flags])
    wait_for("the node's first revision", lambda: Dig(port, "example.org").code == "REFUSED")
    return node, port


def instance(registry, name, address, http=None, **fields):
    metadata = [sd_pb.Metadata(key="draft.http_address", value=http)] if http else []
    made = Registered(registry, name, address, metadata=metadata, **fields)
    if not address:
        made.report(advertise_address="")
    return made


class Dig:
    def __init__(self, port, *words, server="127.0.0.1"):
        self.text = run(["dig", "-r", f"@{server}", "-p", str(port), "+time=10", "+tries=1", *words]).out
        self.code = (re.findall(r"status: (\w+)", self.text) or [None])[-1]
        self.flags = "".join(re.findall(r";; flags:([^;]*);", self.text)[-1:]).split()

    def records(self, section="ANSWER"):
        """(name, type, data), sorted."""
        lines = self.text.partition(f";; {section} SECTION:\n")[2].partition("\n\n")[0].splitlines()
        return sorted((words[0], words[3], " ".join(words[4:])) for words in map(str.split, lines))

    @property
    def data(self):
        return [data for _, _, data in self.records()]
