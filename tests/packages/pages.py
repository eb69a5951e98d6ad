"""A service with FOLDERS is deployed again, and each page still finds the script of its own release."""
import json
from concurrent.futures import ThreadPoolExecutor

from lab import check, main

PROJECT = {
    "CMakeLists.txt": """cmake_minimum_required(VERSION 3.21)
project(web C)
find_package(chassis REQUIRED)
chassis_service(NAME web SOURCES main.c FOLDERS web)
""",
    "main.c": """#include <chassis/chassis.h>
#include <chassis/files.h>
int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("web", argc, argv);
    chassis_with_folder(c, &(struct chassis_folder){.path = "/", .directory = "web"});
    chassis_with_folder(c, &(struct chassis_folder){.path = "/assets", .directory = "web"});
    chassis_register(c, "web", NULL, 0);
    chassis_with_route(c, &(struct chassis_route){.prefix = "/"});
    return chassis_run(c);
}
""",
    "draft.yaml": json.dumps({"name": "web", "isolate": True, "environments": {"production": {
        "hosts": {"n1": "root@n1"}, "services": {"web": {"ports": [8090, 8092], "watch": "15s"}}}}})}
# A new browser loads the page, which is the name of a script, and then that script three times.
VISIT = """url=https://n1/assets/$(curl -sk -c cookies https://n1/)
           echo ${url##*/} $(curl -sk -b cookies $url $url $url)"""


def release(site, number):
    site.operator(f"cd web/web; rm -f *; echo {number}.js >index.html; echo {number} >{number}.js")
    site.release("web")


def deploy(site):
    site.operator("cd web; dctl deploy production --release dist")


def a_page_finds_its_script(site):
    (site.home / "web/web").mkdir(parents=True)
    for name, text in PROJECT.items():
        (site.home / "web" / name).write_text(text)
    site.switch_on("n1")
    site.operator("cd web; dctl setup production --packages ..")
    release(site, 1)
    deploy(site)
    release(site, 2)
    visits = []
    with ThreadPoolExecutor() as pool:
        deployment = pool.submit(deploy, site)
        while not deployment.done():
            visits.append(site.operator(VISIT))
        deployment.result()
    # The old release stops during its last visit, at the latest.
    overlap = visits[:max(i for i, visit in enumerate(visits) if visit.startswith("1.js"))]
    check(set(overlap) == {"1.js 1 1 1", "2.js 2 2 2"}, f"{len(overlap)} visits: {set(overlap)}")


def a_rollback_brings_the_files_back(site):
    site.operator("cd web; dctl rollback production")
    site.reboot("n1")
    site.eventually(f"{VISIT} | grep -x '1.js 1 1 1'")


if __name__ == "__main__":
    main(a_page_finds_its_script, a_rollback_brings_the_files_back)
