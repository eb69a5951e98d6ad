#!/bin/sh
# package-of.sh NAME FOLDER FORMAT describes the Debian package whose files a build takes from FOLDER.
# That package is installed, or ./dev has unpacked it into build/deps. Otherwise nothing is printed.
# FORMAT is that of dpkg-query.
case $2 in
/usr | /usr/share) dpkg-query --show --showformat="$3" "$1" ;;
*) dpkg-deb --show --showformat="$3" "${2%/*/usr*}/$1"_*.deb ;;
esac 2>/dev/null || true
