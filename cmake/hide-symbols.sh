#!/usr/bin/env bash
# hide-symbols.sh PREFIX NM OBJCOPY LIBRARY OUTPUT PART…
# Copies LIBRARY with PREFIX_private_ before the names that the archives PART define and that lack PREFIX_,
# so that none collides with a name in a user's program. So it does with the generated code in LIBRARY, because a
# program may compile another version of a contract. OUTPUT.names lists each name with its new one.
set -euo pipefail
prefix=$1 nm=$2 objcopy=$3 library=$4 output=$5
shift 5
# The well-known types keep their names: they never change, and the chassis exchanges them with the program.
{
    "$nm" --defined-only --extern-only "$@"
    "$nm" --defined-only --extern-only --print-file-name "$library" |
        awk '/[.](chassis|pb-c)[.]c[.]o:/ &&
            !/:(any|duration|empty|field_mask|struct|timestamp|wrappers)[.]pb-c[.]c[.]o:.*google__protobuf__/'
} | awk -v prefix="${prefix}_" 'NF >= 3 {
        name = $NF
        sub(/^__odr_asan([.]|_gen_)/, "", name) # the mark that ASan gives a variable goes with it
        if (name ~ /^[A-Za-z]/ && index(name, prefix) != 1) print $NF, prefix "private_" $NF
    }' | sort -u >"$output.names"
# A libraft that was built for LTO has its old names in these sections too.
"$objcopy" --redefine-syms="$output.names" --remove-section='.gnu.*lto_*' "$library" "$output"
