#!/bin/sh
# embed-migrations.sh DIRECTORY OUTPUT
#
# Writes the files *.sql of DIRECTORY and its folders as C. A program that is linked with OUTPUT runs
# them as its migrations. Names that begin with . or # are those of editors, or macOS's ._ files.
set -eu
if [ $# -ne 2 ] || [ ! -d "$1" ]; then
    echo "usage: $0 DIRECTORY OUTPUT.c" >&2
    exit 2
fi
export LC_ALL=C
unset CDPATH

# Standard input as an array, with a NUL after it.
array() {
    hex=$(od -An -v -tx1)
    echo "(const unsigned char[]){$(echo "$hex" | sed 's/ \(..\)/0x\1,/g')0},"
}

paths=$(cd "$1" && find . -name '[.#]?*' -prune -o -iname '*.sql' ! -type d -print)
{
    echo '#include <chassis/sql.h>'
    echo 'extern const struct chassis_sql_migration chassis_service_migrations[];'
    echo 'const struct chassis_sql_migration chassis_service_migrations[] = {'
    printf %s "$paths" | sort | while IFS= read -r path; do
        printf '{(const char *)'
        printf %s "${path#./}" | array
        array <"$1/$path"
        echo "$(wc -c <"$1/$path")},"
    done
    echo '{NULL, NULL, 0}};'
} >"$2.new"
mv "$2.new" "$2"
