"""What dctl status finds."""
from e2e import check, dctl, wait_for


def findings(endpoint, *words, **options):
    """{id: reason}; the id of an error begins with "!". The disk of the test's machine is left out."""
    done = dctl(endpoint, "status", "-o", "json", "--timeout=30s", "--ignore=disk-full", *words, **options)
    return {"!" * (f["severity"] == "error") + f["id"]: f["reason"] for f in done.json()["findings"]}


def finds(text, endpoint, wanted, *words, seconds=60, **options):
    """Waits until the ids are exactly these, and returns the findings."""
    seen = []

    def matches():
        done = dctl(endpoint, "status", "-o", "json", "--timeout=30s", "--ignore=disk-full", *words,
                    **options)
        seen[:] = done.json()["findings"]
        return {"!" * (f["severity"] == "error") + f["id"] for f in seen} == set(wanted)
    try:
        wait_for(text, matches, seconds, 0.3)
    finally:
        print(f"       {[(f['id'], f['text'], f['reason']) for f in seen]}")
    check(True, text)
    return seen
