"""A cluster of any replicated service that begins with one node, and whose members change."""
import json

from e2e import Failed, dctl, processes, run, wait_for


class Members:
    """`nodes` are the Services that are members now. `flags_of(name)` gives further flags."""

    def __init__(self, running, program="blueprint", flags_of=lambda name: [], credentials=()):
        self.running, self.program = running, program
        self.flags_of, self.credentials = flags_of, list(credentials)
        self.nodes = []

    def make(self, name):
        flags = [f"--raft.node-id={name}", "--raft.host=127.0.0.1", *self.flags_of(name)]
        return self.running.add(processes.service(self.program, flags, name=name))

    def begin(self, name="n1"):
        self.nodes.append(self.make(name))
        self.nodes[0].spawn(["--raft.new_cluster=true"]).listening()
        self.wait_voters(name)
        return self.nodes[0]

    def dctl(self, *words, at=None):
        asked = [at] if at else [node for node in self.nodes if node.alive()]
        return dctl(",".join(node.address for node in asked), "cluster", *words, *self.credentials)

    def tries(self, words, at, again):
        """Asks `at`, then any member, until the answer is no reason to ask again."""
        tries = []

        def answered():
            tries.append(self.dctl(*words, at=None if tries else at))
            return not again(tries[-1])
        wait_for(f"an answer to {' '.join(words)}", answered, 120, every=0.2)
        return tries

    def refusal(self, *words):
        return self.tries(words, None, lambda done: done.code == 4)[-1]

    def change(self, *words, at=None):
        """On a busy machine it may be left unconfirmed, or a member may seem silent or behind. Then it is
        asked for again, and may turn out to be done."""
        tries = self.tries(words, at, lambda done: done.code == 4 or "not enough started" in done.err
                           or "in sync with leader" in done.err)
        repeated = len(tries) > 1 and (tries[-1].code == 3 or "votes already" in tries[-1].err)
        if tries[-1].code != 0 and not repeated:
            raise Failed(f"dctl cluster {' '.join(words)}: {tries[-1].code} {tries[-1].err}")
        return tries[-1]

    def rows(self, at=None):
        """The status by name; empty without an answer."""
        done = self.dctl("status", "-o", "json", at=at)
        return {row["id"]: row for row in json.loads(done.out)["nodes"]} if done.code == 0 else {}

    def row(self, name, at=None, **wanted):
        """Waits for the member's row, with these values."""
        def found():
            row = self.rows(at).get(name)
            return row and wanted.items() <= row.items() and row
        return wait_for(f"the row of {name} with {wanted}", found, 120, every=0.1)

    def leader(self):
        def found():
            leading = [name for name, row in self.rows().items() if row["role"] == "leader"]
            return next((node for node in self.nodes if node.name in leading), None)
        return wait_for("a leader", found, 60, every=0.1)

    def wait_voters(self, *names, at=None):
        """Until exactly these vote, and all of them are ready."""
        def vote():
            voters = {name: row for name, row in self.rows(at).items() if not row["learner"]}
            return set(voters) == set(names) and all(
                row["health"] in ("ready", "degraded") for row in voters.values())
        wait_for(f"{', '.join(names)} as the voters", vote, 120, every=0.1)

    def invite(self, node, *options):
        """Adds the member, and returns the path of its join file."""
        path = f"{node.directory}/{node.name}.join"
        with open(path, "w", encoding="utf-8") as f:
            f.write(self.change("add", f"{node.name}@{node.address}", *options).out)
        return path

    def join(self, node, path):
        def answered():
            done = run(node.argv() + ["--join", path])
            return "request timed out" not in done.err and "eadline" not in done.err and [done]
        return wait_for("the end of --join", answered, 120, every=0.2)[0]

    def add(self, name, *options):
        """Adds and starts a node, and waits until it is ready."""
        node = self.make(name)
        done = self.join(node, self.invite(node, *options))
        if done.code != 0:
            raise Failed(f"{name} does not join: {done.err}")
        node.spawn().listening()
        wait_for(f"{name} to be ready",
                 lambda: self.rows().get(name, {}).get("health") in ("ready", "degraded"), 120, every=0.1)
        self.nodes.append(node)
        return node

    def remove(self, node, at=None):
        """Returns what dctl did. A node that runs must end by itself."""
        ran = node.alive()
        done = self.change("remove", node.name, at=at)
        self.nodes.remove(node)
        if ran:
            self.wait_ended(node)
        return done

    @staticmethod
    def wait_ended(node):
        wait_for(f"the end of {node.name}", lambda: not node.alive(), 120)
        if node.stop() != 2 or "was removed from its cluster" not in node.output():
            raise Failed(f"{node.name} did not end as a removed node:\n{node.tail()}")
