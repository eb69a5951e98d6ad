#!/bin/bash
# unpack.sh FOLDER: unpacks yyjson, which Debian 12 lacks, from Debian 13 into FOLDER/root, and lists the
# versions in FOLDER/versions. It uses the machine's Debian mirror, and installs nothing.
set -euo pipefail
state=$1/apt root=$1/root
mkdir -p "$state"/{lists/partial,cache/archives/partial,parts,debs} "$root"
touch "$state/status"
# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:?the peers need Debian} trixie main" \
    >"$state/sources.list"

apt13() {
    apt-get -qq -o "Dir::Etc::sourcelist=$state/sources.list" -o "Dir::Etc::sourceparts=$state/parts" \
        -o "Dir::State::lists=$state/lists" -o "Dir::State::status=$state/status" -o "Dir::Cache=$state/cache" \
        -o "APT::Sandbox::User=$(id -un)" "$@"
}

apt13 update
cd "$state/debs"
apt13 download libyyjson0 libyyjson-dev
for deb in *.deb; do
    dpkg-deb --fsys-tarfile "$deb" | tar -x -C "$root" --exclude=./usr/share/doc
    dpkg-deb --show "$deb"
done >"$1/versions"
rm -- *.deb
