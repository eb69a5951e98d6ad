#!/usr/bin/env bash
# Install the clients once under the build tree and run one of the test files, or a client that a test
# elsewhere drives:  run.sh NAME.test.mjs|NAME.mjs|FOLDER/NAME.mjs
# A folder has packages of its own. A script with an absolute path runs with those of this one.
# run.sh --install only installs, for all folders. That can take longer than a test's time limit.
# A client that cannot be installed is a failure, not a skip.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
version=$(node --version)
if [[ ! $version =~ ^v([0-9]+) ]] || ((BASH_REMATCH[1] < 26)); then
    echo "the foreign clients need Node.js 26 or later, and the PATH has $version" >&2
    exit 1
fi
if [ "$1" = --install ]; then
    versions=$(cd "$here" && printf '%s\n' package.json ./*/package.json | sed 's|^[.]/||; s|package.json$|--version|')
    exec xargs -n 1 -P 0 -- "$here/run.sh" <<<"$versions" >/dev/null
fi
install=$here/install.sh
work=$DRAFT_SOURCE/build/deps/foreign-clients
if [[ $1 == [!/]*/* ]]; then
    here=$here/${1%/*} work=$work-${1%/*}
    set -- "${1##*/}" "${@:2}"
fi
mkdir -p "$work"
exec 9>"$work/lock"
flock 9
if ! cmp -s "$here/package.json" "$work/installed.json"; then
    rm -f "$work/installed.json"
    (cd "$work" && "$install" "$here/package.json" 9>&-)
    cp "$here/package.json" "$work/installed.json" # last, so that an interrupted installation is repeated
fi
for file in "$here"/*.mjs; do # another test may be reading its copy
    cmp -s "$file" "$work/${file##*/}" || cp "$file" "$work"
done
flock -u 9
cd "$work"
case $1 in
# Optimising costs more than it saves. tests/lib/report.py reads TAP.
*.test.mjs) exec node --no-opt --test --test-reporter=tap --test-concurrency=1 "$1" ;;
*) exec node "$@" ;;
esac
