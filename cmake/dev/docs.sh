# shellcheck shell=bash
# The manual as a site. docs/site has its configuration.

cmd_docs() {
    [ $# = 0 ] || usage_error "docs: takes no arguments"
    packages_install docs
    mkdir -p build
    mkdocs build --config-file docs/site/mkdocs.yml >build/docs.log 2>&1 || {
        check_folders build
        tail -n 25 build/docs.log >&2
        die "building the manual failed (whole log: build/docs.log)"
    }
    say "open build/docs/index.html in a browser"
}
