#!/usr/bin/env bash
# hide-symbols.sh PREFIX NM OBJCOPY LIBRARY OUTPUT PART…
# Copies LIBRARY with PREFIX_private_ before the names that the archives PART define and that lack PREFIX_,
# so that none collides with a name in a user's program. So it does with the names that protoc-gen-chassis made,
# and with the messages of gRPC and OpenTelemetry: ours are subsets, and a program may compile the originals.
set -euo pipefail
prefix=$1 nm=$2 objcopy=$3 library=$4 output=$5
shift 5
{
    "$nm" --defined-only --extern-only "$@"
    "$nm" --defined-only --extern-only --print-file-name "$library" |
        awk '/[.]chassis[.]c[.]o:| (grpc|opentelemetry)__/'
} | awk -v prefix="${prefix}_" 'NF >= 3 && $NF ~ /^[A-Za-z]/ && index($NF, prefix) != 1 {
        print $NF, prefix "private_" $NF }' | sort -u >"$output.names"
# A libraft that was built for LTO has its old names in these sections too.
"$objcopy" --redefine-syms="$output.names" --remove-section='.gnu.*lto_*' "$library" "$output"
