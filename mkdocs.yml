# The site of the manual, which `./dev docs` builds. The hook takes the navigation from docs/README.md.
site_name: Ringfort
site_description: A sharded, leaderless key-value store that speaks the Redis protocol
site_dir: build/site
use_directory_urls: false
strict: true
hooks:
  - tests/docs/site_hooks.py
theme:
  name: material
  font: false # The site loads nothing from other hosts.
  features:
    - navigation.top
    - search.highlight
  palette:
    primary: blue grey
extra_css:
  - docs/site.css
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # The anchors of GitHub.
