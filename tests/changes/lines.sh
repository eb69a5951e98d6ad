#!/usr/bin/env bash
# lines.sh COMMIT…: lines of the product (C) and of the tests (C and Python).
# "added" are the files that exist only for Draco, Drasi, devices, boards and packages.
set -euo pipefail
cd "$(dirname "$0")/../.."

added='draco|drasi|device|chassis/(extension|fetch)|/extensions?[.]|auth/(jose|jwks|jwt|rsa)|http/upload'
added+='|dctl/(agent|execution|queries|sources_|systemd)'
added+='|tests/(board|packages|bench/queries|fuzz/(jwt|pgoutput)|integration/fetch)'
added+='|e2e/(small[.]|man_and_units|lib/(consumers|postgres|rest))'

count() {
    git grep -c '' "$@" | awk -F: -v added="$added" '{ n[$2 ~ added] += $3 } END { printf "%9d%9d", n[0], n[1] }'
}

printf '%-9s%9s%9s%9s%9s\n' commit product added tests added
for commit in "$@"; do
    printf '%-9s' "$commit"
    count "$commit" -- {chassis,services,tools}'/*.[ch]'
    count "$commit" -- 'tests/*.[ch]' 'tests/*.py'
    echo
done
