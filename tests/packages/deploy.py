"""deploy.py ROOT.tar FOLDER [CASE…]: dctl deploy on three machines with systemd and ssh, under load.

The cases are in deploy_*.py. Each can run alone."""
import contextlib
import os
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import deploy_faults as faults  # noqa: E402
import deploy_releases as releases  # noqa: E402
import deploy_restore as restore  # noqa: E402
import deploy_services as services  # noqa: E402
from deploy_lab import Lab, image, set_up  # noqa: E402
from processes import Failed  # noqa: E402
from three_nodes import Site  # noqa: E402


CASES = (services.the_unit_is_confined,
         releases.a_good_release_fails_no_call,
         releases.a_restart_fails_no_call,
         releases.bad_releases_stop_at_the_first_machine,
         releases.a_failure_on_the_second_machine_undoes_the_first,
         releases.a_canary_goes_on_or_ends,
         releases.a_breaking_contract_is_refused,
         faults.a_disk_that_fills_during_the_trial,
         faults.a_restart_by_systemd_verifies,
         faults.damage_is_reported_and_repaired,
         services.secrets_reach_the_service,
         faults.two_deployers,
         faults.the_deployer_dies_after_each_step,
         faults.the_step_ends_without_its_deployer,
         faults.a_machine_dies_after_each_step,
         faults.machines_are_skipped_repaired_and_left,
         releases.a_machine_rolls_back_without_blueprint,
         services.sqlite_stays_on_one_machine,
         services.the_libraries_of_the_machine,
         services.a_replicated_service_keeps_its_majority,
         restore.a_service_goes_back_and_moves,
         restore.a_machine_that_was_taken_for_lost_returns,
         restore.three_machines_come_back_on_one)


def main(tar, folder, names):
    unknown = set(names) - {case.__name__ for case in CASES}
    if unknown:
        sys.exit(f"no case {', '.join(unknown)}; there are:\n" + "\n".join(case.__name__ for case in CASES))
    print("making the machines", flush=True)
    with image(tar, folder) as installed, contextlib.ExitStack() as stack:
        site = Site(stack, installed)
        try:
            set_up(site, tar, folder)
            for case in CASES:
                if case.__name__ in names or not names:
                    print(case.__name__.replace("_", " "), flush=True)
                    case(site, Lab(site))
        except Failed:
            site.journals()
            raise


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve(), sys.argv[3:])
