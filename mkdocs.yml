# The site of the manual, which `./dev docs` builds. The hook takes the navigation from docs/README.md.
site_name: Ringfort
site_description: A sharded, leaderless key-value store that speaks the Redis protocol
site_dir: build/site
use_directory_urls: false
strict: true
hooks:
  - tools/site_hooks.py
theme:
  name: material
  font: false # The site loads nothing from other hosts.
  logo: node/http/console/icon.svg
  favicon: node/http/console/icon.svg
  features:
    - navigation.tabs
    - navigation.top
    - search.highlight
  palette:
    primary: white # The logo has its own colors.
    accent: indigo
extra_css:
  - docs/site.css
markdown_extensions:
  - tables
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # The anchors of GitHub.
