#!/usr/bin/env bash
# hide-symbols.sh NM OBJCOPY LIBRARY OUTPUT MODULE…
# Copies LIBRARY with a prefix on the modules' own names, so that none collides with a name in a
# user's program. The functions that replace libc's keep theirs.
set -euo pipefail
nm=$1 objcopy=$2 library=$3 output=$4
shift 4
"$nm" --defined-only --extern-only "$@" |
    awk 'NF == 3 && $3 ~ /^[a-z]/ && $3 !~ /^(chassis_|(sendmsg|recvmsg|accept4|shutdown)$)/ {
        print $3, "chassis_private_" $3 }' | sort -u >"$output.names"
"$objcopy" --redefine-syms="$output.names" "$library" "$output"
