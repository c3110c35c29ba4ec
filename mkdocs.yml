# `make docs` builds the site. scripts/docs_hooks.py generates the navigation.
site_name: hbtui
site_dir: build/docs
use_directory_urls: false # the site can be opened without a web server
theme:
  name: mkdocs
  highlightjs: false # would be loaded from a CDN
hooks:
  - scripts/docs_hooks.py
validation: # --strict turns warnings into errors
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
