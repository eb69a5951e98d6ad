"""What dctl status finds."""
from e2e import dctl


def findings(endpoint, *words, **options):
    """{id: reason}; the id of an error begins with "!". The disk of the test's machine is left out."""
    done = dctl(endpoint, "status", "-o", "json", "--timeout=30s", "--ignore=disk-full", *words, **options)
    return {"!" * (f["severity"] == "error") + f["id"]: f["reason"] for f in done.json()["findings"]}
