"""Random sequences of an operator's commands and of accidents, against a model of the acknowledged data.

After each step, every instance on a member has exactly those data, and each service whose data exist runs.
Only --leave-data, or a restore that names its time, may change the model.
DRAFT_SEEDS="3 4" chooses the seeds, and DRAFT_STEPS their length."""
import itertools
import json
import os
import random
import re

from lab import main, wait_for
from life_lab import PORTS, SETUP, ask, make_project, read_environment, write_environment
from processes import Failed

NAMES = ("n1", "n2", "n3", "n4")
ENV = "--env production"


class Life:
    def __init__(self, site, seed):
        self.site, self.random, self.counter = site, random.Random(seed), itertools.count(1)
        self.members = ["n1"]
        self.acknowledged = {service: [] for service in PORTS}
        self.home = dict.fromkeys(PORTS, "n1")  # None if its data are on no member
        self.saved = {service: {} for service in PORTS}  # {(machine, time): numbers}, oldest first
        self.last_backup_is_whole = False
        self.printed = ""
        site.destroy(*site.running())
        make_project(site, isolate=seed % 2 == 0)
        site.switch_on("n1")
        self.must(f"{SETUP}; dctl deploy production; dctl machine backup {ENV} --settings backup.env")

    # --- commands and checks ---

    def expect(self, condition, what):
        if not condition:
            raise Failed(f"not true: {what}\n{self.printed}")

    def run(self, command):
        printed = self.site.operator(f"set +e; (set -e; {command}); echo exit $?")
        self.printed, code = printed.rsplit("exit ", 1)
        print(f"    {command}: {code}", *self.printed.splitlines()[-1:] * (code != "0"), flush=True)
        return code == "0"

    def must(self, command):
        self.expect(self.run(command), f"{command} succeeds")

    def verify(self):
        for service, numbers in self.acknowledged.items():
            if home := self.home[service]:
                wait_for(f"{service} on {home}", lambda: ask(self.site, home, service), 120, 0.5)
            found = {name: answers for name in self.members if (answers := ask(self.site, name, service))}
            self.expect(list(found.values()) in ([], [[numbers]]), f"{service} has {numbers}, not {found}")
            for name in found:
                self.home[service] = name  # a removed machine may have returned with the data
                numbers.append(next(self.counter))
                self.expect(ask(self.site, name, service, numbers[-1]) == [numbers], "it takes a write")

    def await_platform(self):
        for name in self.members:
            self.site.eventually("dctl probe 'http://127.0.0.1:2421/readyz?registered' && "
                                 "dctl routes list && dctl kv set alive yes", name)

    def place(self, service, machines):
        environment = read_environment(self.site)
        environment["services"][service]["machines"] = machines
        environment["hosts"] = {name: f"root@{name}" for name in self.members}
        write_environment(self.site, environment)

    def choose(self, moves=False):
        """Returns a service, preferably one without data, and the machine that draft.yaml now gives it."""
        service = self.random.choice([*PORTS, *self.services_on(None) * 2])
        machine = self.home[service]
        if moves or not machine:
            machine = self.random.choice(self.members)
        self.place(service, [machine])
        return service, machine

    def services_on(self, machine):
        return [service for service, home in self.home.items() if home == machine]

    def note_loss(self, machine, must_be_named=True):
        for service in self.services_on(machine):
            self.expect(not must_be_named or re.search(f"local data.* {service}", self.printed),
                        f"the loss of {service} is named")
            self.home[service] = None

    def note_restore(self, service, machine, must_be_newest):
        source = re.search(rf"{service} is from the archive of (\w+), as of (\S+)Z", self.printed)
        if not source:
            self.expect(not must_be_newest and re.search(f"lacks.* {service}", self.printed),
                        f"{service} is restored, or named")
            self.home[service] = None
            return
        self.expect(source.groups() in list(self.saved[service])[-1 if must_be_newest else 0:],
                    f"{service} comes from the right one of {self.saved[service]}")
        self.acknowledged[service], self.home[service] = list(self.saved[service][source.groups()]), machine
        if f"{service} was stopped at that time" in (printed := self.printed):
            self.place(service, [machine])
            self.must(f"dctl deploy production {service}")
            self.printed = printed

    # --- the steps. One that is impossible now returns False. ---

    def deploy(self):
        service, machine = self.choose(moves=self.random.random() < 0.4)
        done = self.run(f"echo {next(self.counter)} >app/version; dctl deploy production {service}")
        self.expect(done == (machine == self.home[service]), "it succeeds only where the data are")
        self.expect(done or "--leave-data" in self.printed, "a refusal names its option")

    def roll_back(self):
        service, _ = self.choose(moves=self.random.random() < 0.3)
        verb = self.random.choice(["rollback", "rollback", "deploy restart"])
        self.run(f"dctl {verb} production {service}")

    def leave_data(self):
        service, machine = self.choose(moves=True)
        self.must(f"dctl deploy production {service} --leave-data")
        if machine != self.home[service]:
            self.acknowledged[service], = ask(self.site, machine, service)
            self.home[service] = machine

    def move(self):
        service = self.random.choice(list(PORTS))
        others = [name for name in self.members if name != self.home[service]]
        if not self.home[service] or not others:
            return False
        self.place(service, [])
        self.must(f"dctl deploy production {service}")
        self.back_up()
        self.home[service] = self.random.choice(others)
        self.place(service, [self.home[service]])
        self.must(f"dctl machine restore {ENV} --service {service}; dctl deploy production {service}")

    def reboot(self, machine=None):
        machine = machine or self.random.choice(self.members)
        print(f"    {machine} boots")
        if self.random.random() < 0.5:
            self.site.reboot(machine)
        else:
            self.site.cut_power(machine)
            self.site.switch_on(machine)
        self.await_platform()

    def lose_data_disk(self):
        service = self.random.choice(list(PORTS))
        if not (machine := self.home[service]):
            return False
        part = self.random.choice(["", "/data", "/data/*"])
        timer = "systemctl start draft-backup-check; " * (part != "/data")
        self.must(f"ssh {machine} '{timer}rm -r /var/lib/draft/apps/{service}{part}'")
        self.home[service] = None
        self.reboot(machine)

    def add(self):
        spare = [name for name in NAMES if name not in self.members]
        if len(self.members) >= 3:
            return False
        new = self.random.sample(spare, 3 - len(self.members))
        for name in set(new) - set(self.site.running()):
            self.site.switch_on(name)
        self.must(SETUP + "".join(f" root@{name}" for name in new))
        self.members += new

    def remove(self):
        if len(self.members) < 2:
            return False
        machine = self.random.choice(self.members)
        is_down = len(self.members) > 2 and self.random.random() < 0.4
        if is_down:
            self.site.cut_power(machine)
            self.members.remove(machine)
            self.await_platform()
        done = self.run(f"dctl machine remove {machine} {ENV}")
        self.expect(is_down or not done or not self.services_on(machine), "it does not leave data unasked")
        self.note_loss(machine)
        if not done:
            self.expect("--leave-data" in self.printed, "a refusal names its option")
            self.must(f"dctl machine remove {machine} {ENV} --leave-data")
        if is_down:
            self.site.switch_on(machine)
        else:
            self.members.remove(machine)
        self.choose()  # takes it out of `hosts`

    def replace(self):
        if len(self.members) < 3:
            return False
        machine = self.random.choice(self.members)
        self.site.replace(machine)
        self.must(f"{SETUP} root@{machine}")
        self.note_loss(machine)

    def back_up(self):
        done = self.run(f"dctl machine backup {ENV} -o json >result")
        missed = set(PORTS)
        for machine, result in json.loads((self.site.home / "result").read_text()).items():
            self.expect(result["copied"], f"{machine} copies its archive")
            for service in result["deployed"]:
                self.expect(self.home[service] == machine, f"{machine} has the data of {service} to save")
                self.saved[service][machine, result["time"][:19]] = list(self.acknowledged[service])
                missed.remove(service)
        self.expect(missed == set(self.services_on(None)), "all data that exist are saved")
        self.expect(done == (not missed), "it fails if, and only if, a service is in no archive")
        self.last_backup_is_whole = not missed

    def restore_service(self):
        service, machine = self.choose()
        command = f"dctl machine restore {ENV} --service {service}"
        if not self.run(command):
            if not self.saved[service]:
                return None
            rival = re.search(r"is deployed on (\w+)", self.printed)
            self.expect(rival and not self.home[service], "only another instance prevents a restore")
            if rival[1] in self.members:
                machine = rival[1]
            self.must(f"{command} --machine {machine} --force")
        self.note_restore(service, machine, must_be_newest=True)

    def restore_platform(self):
        if not all(self.saved.values()):
            return False
        self.site.destroy(*self.site.running())
        self.members = [self.random.choice(NAMES)]
        self.site.switch_on(self.members[0])
        command = f"{SETUP} root@{self.members[0]} --restore backup.env"
        if not self.run(command):
            advice = re.search(r"is missing; .* (--snapshot \w+)", self.printed)
            self.expect(advice and not self.last_backup_is_whole, "only a missing service prevents it")
            self.must(f"{command} {advice[1]}")
        for service in PORTS:
            self.note_restore(service, self.members[0], self.last_backup_is_whole)

    WEIGHTS = {deploy: 5, roll_back: 3, leave_data: 1, move: 2, reboot: 2, lose_data_disk: 2, add: 6,
               remove: 3, replace: 3, back_up: 3, restore_service: 4, restore_platform: 3}

    def take_step(self):
        while self.random.choices(list(self.WEIGHTS), list(self.WEIGHTS.values()))[0](self) is False:
            pass
        self.verify()


def no_step_loses_data_unasked(site):
    for seed in map(int, os.environ.get("DRAFT_SEEDS", "1 2 3").split()):
        print(f"seed {seed}", flush=True)
        life = Life(site, seed)
        life.verify()
        life.back_up()
        life.verify()
        for _ in range(int(os.environ.get("DRAFT_STEPS", "20"))):
            life.take_step()


if __name__ == "__main__":
    main(no_step_loses_data_unasked)
