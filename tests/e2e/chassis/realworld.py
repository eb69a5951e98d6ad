#!/usr/bin/python3
"""examples/realworld against its specification, on both engines, and the guide that shows it."""
import base64
import http.client
import json
import re
from urllib.parse import quote

import lib  # noqa: F401
import console
from e2e import check, main

STATUSES = "docs/reference/contracts.md#HTTP statuses and error bodies"


class Client:
    def __init__(self, service, token=None):
        self.service, self.token = service, token

    def __call__(self, line, status=200, **body):
        """The only member of the answer, or else all of it."""
        method, path = line.split(" ")
        connection = http.client.HTTPConnection("127.0.0.1", self.service.ports["http"], timeout=60)
        token = {"authorization": f"Token {self.token}"} if self.token else {}
        connection.request(method, f"/api{path}", json.dumps(body) if body else None,
                           {"content-type": "application/json", **token})
        answer = connection.getresponse()
        got = json.loads(answer.read() or "{}")
        connection.close()
        check(answer.status == status and (status < 400 or got["errors"]["body"]),
              f"{line}: {answer.status} {got.get('errors', '')}")
        if status == 401:
            check(answer.getheader("www-authenticate") == "Token", "the refusal names the scheme")
        return got.popitem()[1] if len(got) == 1 else got


def account(name, **more):
    return {"username": name, "email": f"{name}@example.com", "password": "open sesame", **more}


def users(guest, cy):
    for wrong in ({"username": "cy"}, {"email": "CY@example.com"}, {"email": "no"}, {"password": ""}):
        guest("POST /users", 422, user=account("new", **wrong))
    guest("POST /users/login", 401, user=account("nobody"))
    guest("GET /user", 401)
    head, claims, _ = cy.token.split(".")
    unsigned = base64.urlsafe_b64encode(b'{"alg":"none"}').decode().rstrip("=")
    for token in ("x", f"{head}.{claims}.", f"{head}.{claims}.{'A' * 43}", f"{unsigned}.{claims}."):
        Client(guest.service, token)("GET /user", 401)
    cy("PUT /user", user={"bio": "b", "image": "i", "password": "another"})
    cy("PUT /user", user={"image": None})
    cy("PUT /user", 422, user={"email": ""})
    guest("POST /users/login", 401, user=account("cy"))
    guest("POST /users/login", user=account("cy", password="another"))
    check(guest("GET /profiles/cy") == {"username": "cy", "bio": "b", "image": None, "following": False},
          "null clears a member, and an absent one stays")
    cy("POST /profiles/nobody/follow", 404)


def articles(guest, cy, di):
    text = {"title": "Green tea!", "description": "d", "body": "b"}
    guest("POST /articles", 401, article=text)
    cy("POST /articles", 422, article={**text, "body": ""})
    first = cy("POST /articles", 201, article={**text, "tagList": ["tea"]})
    old, new = first["slug"], di("POST /articles", 201, article=text)["slug"]
    check(old.startswith("green-tea-") and re.search(r":\d\d\.\d{3}Z$", first["createdAt"]), str(first))
    for _ in range(2):
        check(di("POST /profiles/cy/follow")["following"], "di follows cy")
        liked = di(f"POST /articles/{old}/favorite")
        check(liked["favorited"] and liked["favoritesCount"] == 1 and liked["author"]["following"], "once")
    for query, slugs, count in (("", [new, old], 2), ("?limit=1&offset=1", [old], 2), ("?tag=tea", [old], 1),
                                ("?author=di", [new], 1), ("?favorited=di", [old], 1), ("/feed", [old], 1)):
        page = di(f"GET /articles{query}")
        check([a["slug"] for a in page["articles"] if "body" not in a] == slugs
              and page["articlesCount"] == count, f"it has {slugs}")
    guest("GET /articles/feed", 401)
    check(not di("DELETE /profiles/cy/follow")["following"], "no longer")
    check(di(f"DELETE /articles/{old}/favorite")["favoritesCount"] == 0, "nor is it a favorite")
    di(f"PUT /articles/{old}", 403, article=text)
    check(cy(f"PUT /articles/{old}", article=text)["slug"] == old, "the same title keeps the slug")
    renamed = cy(f"PUT /articles/{old}", article={"title": "Mate"})
    check(renamed["slug"].startswith("mate-") and renamed["body"] == "b", "a new one changes it")
    guest(f"GET /articles/{old}", 404)
    return f"/articles/{renamed['slug']}"


def comments(guest, cy, di, article):
    di(f"POST {article}/comments", 422, comment={})
    first, second = (di(f"POST {article}/comments", comment={"body": text}) for text in "ab")
    for client, status in ((guest, 401), (cy, 403), (di, 204), (di, 404)):
        client(f"DELETE {article}/comments/{first['id']:d}", status)
    check(guest(f"GET {article}/comments") == [second] and guest("GET /tags") == ["tea"], "one is left")
    for client, status in ((di, 403), (cy, 204), (cy, 404)):
        client(f"DELETE {article}", status)
    guest(f"GET {article}/comments", 404)


def meets_the_specification(running, *flags):
    service = running.service("conduit", flags)
    guest = Client(service)
    cy, di = (Client(service, guest("POST /users", 201, user=account(n))["token"]) for n in ("cy", "di"))
    service.kill()
    service.start()
    users(guest, cy)
    comments(guest, cy, di, articles(guest, cy, di))
    console.follow(STATUSES, {}, r"(?!)", {"localhost:8091": service.url("")[7:]})


def on_sqlite(running):
    meets_the_specification(running)
    for page in STATUSES, "docs/guide/api-keys.md":
        console.check_excerpts(page, "examples/realworld", "examples/wall", "tests/e2e/memos")


def on_postgresql(running):
    from postgres_server import PASSWORD, Postgres
    pg = running.add(Postgres())
    url = f"postgres://drasi:{quote(PASSWORD, '')}@127.0.0.1:{pg.port}/shop?sslmode=disable"
    meets_the_specification(running, f"--databases.main.url={url}")


main(on_sqlite, on_postgresql)
