# The manual as a site: ./dev docs. hooks.py adds the pages and the navigation.
site_name: Draft
docs_dir: assets
site_dir: ../../build/docs
strict: true
use_directory_urls: false # so that the pages open from the disk
hooks: [hooks.py]
theme:
  name: mkdocs
  nav_style: dark
  highlightjs: false # it would come from the network
  search_index_only: true # for search.js
extra_css: [site.css]
extra_javascript: [search.js]
