#!/usr/bin/python3
"""Registers each case of end-to-end files as a test of its own. ctest runs this when it starts.

register.py PREFIX FOLDER ENVIRONMENT   prints commands for ctest; the tests are named PREFIXfile/case

The cases of a file are the arguments of its call of main(). The file is read, not run. One whose
arguments are not names is a single test. A case with a mark of tests/e2e/lib/proxy.py runs once more with
Envoy, as PREFIXfile/case/envoy.
"""
from __future__ import annotations

import ast
import os
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path

ALL = os.environ.get("DRAFT_ALL") == "1"
FOREIGN = bool(os.environ.get("DRAFT_FOREIGN"))
ALL_ON_ONE_PORT = "DRAFT_TEST_ONE_PORT" in os.environ
TIMEOUT_S = 3600 if ALL else 600
# The files that also run against the build with ASan and UBSan.
SANITIZED = re.compile(r"(dra(co|si)|entry)_.*|catalyst_(engines|engine_access|restored|troubles)|backup"
                       r"|access(_.*)?|contract|rest|rules|dctl(_events)?|first_steps|routes|tokens|unwell"
                       r"|blueprint_(dns|health|probers)|front_door|gateway_api|cache|catalyst_(gaps|pull)"
                       r"|route_guards|http1|peers|resources|websocket_(protocol|life)|files|forms"
                       r"|contracts?_.*|example_shop|history|project_watch"
                       r"|console_(calls|access)|sql(_.*)?|status|tracing|typed_records|members"
                       r"|catalyst_(cluster|recover|repair)|recover|site_(link|mqtt|streams)"
                       r"|foreign_debezium")
# Those of them that do so in CI: some of each service, the console and dctl.
SANITIZED_IN_CI = re.compile(r"access|backup|blueprint_dns|history|members|catalyst_(engines|troubles|gaps)"
                             r"|entry_tls|gateway_api|draco_(executions|cluster|rest|catalog|moments)"
                             r"|draco_(jobs|adapters)|websocket_life"
                             r"|drasi_(rest|postgres|sql|dctl|limits)|console_calls|status|dctl(_events)?"
                             r"|contract|rest|rules|tokens|cache|sql_statements|tracing|typed_records")
# Their cases that mostly repeat the paths of others, with more data, nodes or runs of dctl.
NOT_SANITIZED_IN_CI = re.compile(
    r"access/each_right_holds_.*|backup/a_new_cluster_starts_.*|history/who_changed_what"
    r"|members/(a_dead_node_is_|changes_that_would_|a_node_joins_over_).*"
    r"|dctl/(where_it_connects_to|services_and_cluster)|dctl_events/(every_verb|places_and)_.*"
    r"|status/(failures_of_processes|services_that_the_rules|silent_instances)_.*"
    r"|tokens/(an_issuer_may_stand|one_provider_serves)_.*|rules/mistakes_stop_.*|rest/two_services_share_.*"
    r"|entry_tls/(a_grpc_probe|a_route_to_one|a_certificate_of_another)_.*"
    r"|gateway_api/(no_spelling|a_full_or_replaced)_.*|sql_statements/(through_pgbouncer|tls_and_passwords)"
    r"|draco_executions/(large_answers|a_full_store)_.*|draco_cluster/(events_wait|a_member_that)_.*"
    r"|draco_jobs/a_schedule_runs_.*|drasi_postgres/status_and_deletion"
    r"|drasi_limits/(all_work|a_container_holds|dctl_shows)_.*")
# The files that plain `./dev test` runs, less their cases that are long or have one of SLOW_MARKS.
# They need only the packages and programs that cmake/Quick.cmake names.
QUICK = re.compile(
    r"any_api|contract|grpc_port|http1|rest|rules|tls_table|websocket_protocol"  # the chassis
    r"|counter|members|recover|request_ids"  # clusters
    r"|access(_dead_letters|_detours|_drasi)?"
    r"|backup|bad_input|history|kill|records_guide|typed_(input|records)"  # Blueprint
    r"|catalyst_(damage|gaps|kill|members|pull|restored|troubles)|events_guide|site_(link|findings)"
    r"|entry_(limits|names|sites|streams)|gateway_api|guards|route_guards|xds_server"  # Fuse
    r"|draco_(catalog|executions|inline|jobs|requests|rest|setbacks)"
    r"|drasi_(access|cluster|dctl|dead|limits|rest)"
    r"|console_(access|calls)|status(_work)?"
    r"|dctl(_events|_events_outages)?|environments|first_steps|options|programs|project_watch")
# Single cases of other files, as file/case, with any mark.
QUICK_CASES = re.compile(r"dev_up/the_readme_.*|fuse/two_fuses_and_their_restarts_agree"
                         r"|draco_guide/draco_is_killed_during_a_job|kill/a_whole_cluster_.*")
# These cases need dig, NATS, Ruby or zsh.
NOT_QUICK = re.compile(r"access/no_way_leads_.*|history/a_tail_of_each_.*|dctl_events/every_verb_speaks_.*"
                       r"|dctl/colours_and_completion")
SLOW_MARKS = {"alone", "heavy", "background"}
# Long cases, as file/case without PREFIX. They start early, so that none runs alone at the end.
LONG = re.compile(r"(production|year|machine_commands|dev_up|draco_kill|catalyst_disk_full)/.*"
                  r"|registry/the_living_stay_.*|routes/routes_outlive_.*|small/events_that_fill_.*"
                  r"|xds_clients/a_service_that_comes_later_.*|foreign_kafka/.*"
                  r"|entry_requests/connections_outlive_.*|half_sent/under_tls"
                  r"|sensor/killed_on_a_.*|harness_scheduler/a_reader_that_stalls_.*")
# Of a program that writes to the test's own output.
SANITIZER_REPORT = "==ERROR: [A-Za-z]+Sanitizer;[0-9]: runtime error: "


@dataclass
class Case:
    name: str | None = None  # None: the whole file
    marks: set[str] = field(default_factory=set)  # its decorators from e2e.py
    long: bool = False
    envoy: bool = False


def called(node: ast.AST) -> str:
    """The name of the function, if the node is a call."""
    return ast.unparse(node.func).removeprefix("e2e.") if isinstance(node, ast.Call) else ""


def cases_of(tree: ast.Module) -> Iterator[Case]:
    marks = {node.name: {called(mark) or ast.unparse(mark) for mark in node.decorator_list}
             for node in tree.body if isinstance(node, ast.FunctionDef)}
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call) and called(node) == "main"]
    found = []
    for argument in calls[0].args if len(calls) == 1 else []:
        only_with_all = re.fullmatch(r"\*\[(.*)\] \* (e2e\.)?ALL", ast.unparse(argument))
        names = only_with_all.group(1).split(", ") if only_with_all else [ast.unparse(argument)]
        found += [Case(re.sub(r"^\w+\.", "", name), marks.get(name, set()), bool(only_with_all))
                  for name in names]
    if found and all(str(case.name).isidentifier() for case in found):
        yield from found
        yield from (replace(case, envoy=True, long=case.long or "both_proxies_with_all" in case.marks)
                    for case in found if case.marks & {"both_proxies", "both_proxies_with_all"})
    else:
        yield Case(None, set().union(*marks.values()))


def is_quick(file: Path, case: Case) -> bool:
    name = f"{file.stem}/{case.name}"
    if QUICK_CASES.fullmatch(name):
        return True
    slow = case.long or case.marks & SLOW_MARKS or LONG.fullmatch(name)
    return bool(QUICK.fullmatch(file.stem)) and not slow and not NOT_QUICK.fullmatch(name)


def commands(prefix: str, file: Path, case: Case, environment: str) -> str:
    name = f"{prefix}{file.stem}" + (f"/{case.name}" if case.name else "") + "/envoy" * case.envoy
    environment += ";DRAFT_TEST_PROXY=envoy" * case.envoy
    argv = [sys.executable, str(file), *([case.name] if case.name else [])]
    if case.long and not ALL:
        argv = ["sh", "-c", "echo skipped: needs --all && exit 77"]
    elif (file.stem.startswith("foreign_") or case.envoy) and not FOREIGN:
        argv = ["sh", "-c", "echo skipped: needs --foreign && exit 77"]
    elif "two_ports" in case.marks and ALL_ON_ONE_PORT:
        argv = ["sh", "-c", "echo skipped: needs two ports && exit 77"]
    labels = "e2e;background" if "background" in case.marks else "e2e"
    if SANITIZED.fullmatch(file.stem) and "release_only" not in case.marks and not case.envoy:
        in_ci = (SANITIZED_IN_CI.fullmatch(file.stem)
                 and not NOT_SANITIZED_IN_CI.fullmatch(f"{file.stem}/{case.name}"))
        labels += ";sanitized" + (";sanitized-in-ci" if in_ci else "")
    if is_quick(file, case) and not case.envoy:
        labels += ";quick"
    properties = {"LABELS": labels, "ENVIRONMENT": environment,
                  "TIMEOUT": TIMEOUT_S, "SKIP_RETURN_CODE": 77, "RUN_SERIAL": "alone" in case.marks,
                  "PROCESSORS": 2 if "heavy" in case.marks else 1,
                  "FAIL_REGULAR_EXPRESSION": SANITIZER_REPORT}
    if case.marks & {"heavy", "background"}:
        properties["COST"] = 200
    elif LONG.fullmatch(f"{file.stem}/{case.name}"):
        properties["COST"] = 100
    if "fixed_ports" in case.marks:
        properties["RESOURCE_LOCK"] = "fixed_ports"
    words = " ".join(f"[=[{word}]=]" for word in argv)
    values = " ".join(f"{key} [=[{value}]=]" for key, value in properties.items())
    return f"add_test({name} {words})\nset_tests_properties({name} PROPERTIES {values})"


def in_topics(folder: Path) -> Iterator[Path]:
    """The files in the folders that have a link to `lib`. The other folders list their tests in CMake."""
    for link in folder.glob("*/lib"):
        if link.is_symlink():
            yield from link.parent.glob("*.py")


def main(prefix: str, folder: str, environment: str) -> None:
    for file in sorted([*Path(folder).glob("*.py"), *in_topics(Path(folder))]):
        text = file.read_text(encoding="utf-8")
        if "main(" in text:  # the others are modules
            for case in cases_of(ast.parse(text, str(file))):
                print(commands(prefix, file, case, environment))


if __name__ == "__main__":
    main(*sys.argv[1:])
