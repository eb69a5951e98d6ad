#!/usr/bin/env bash
# replica-header.sh NAMES HEADER OUTPUT
# hide-symbols.sh gives the kit for replicated services other names in the installed library.
# Copies HEADER, which all of the kit's include, behind lines that lead the compiler to those names.
set -euo pipefail
{
    echo '/* The names of these functions and variables in libchassis.a. */'
    sed -En 's/^(replica|record)_.*/#pragma redefine_extname &/p' "$1"
    echo
    cat "$2"
} >"$3"
