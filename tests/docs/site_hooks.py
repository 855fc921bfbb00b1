"""The hooks with which MkDocs builds the site of the manual (mkdocs.yml).

The site has the layout of the repository, so the pages link to each other with the same paths in both. Its home page is the README,
and its navigation is the table of contents in docs/README.md.
"""

import os
import pathlib
import re

from mkdocs.structure.files import File, Files

ROOT = pathlib.Path(__file__).resolve().parents[2]
OUTSIDE_DOCS = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE", "packaging/README.md",
                "packaging/grafana/ringfort.json", "packaging/prometheus/alerts.yml",
                "tests/compat/differential/accepted.txt", "tests/compat/redis_suite/skipped.txt")


def on_config(config):
    """Make each heading of the table of contents a section, and each link in its list a page."""
    nav = [{"Overview": "README.md"}, {"Getting started": "docs/getting-started.md"}, {"Contents": "docs/README.md"}]
    for section in (ROOT / "docs/README.md").read_text().split("\n## ")[1:]:
        links = re.findall(r"\[([^]]+)\]\(([^)#]+\.md)\)", section)
        pages = [{title[0].upper() + title[1:]: os.path.normpath(f"docs/{path}")} for title, path in links]
        nav.append({section.splitlines()[0]: pages})
    config["nav"] = nav + [{"Release notes": "CHANGELOG.md"}]
    return config


def on_files(files, config):
    """Place the files of docs/ in a folder of that name, and add the pages outside it."""
    theme = [file for file in files if not file.abs_src_path.startswith(config["docs_dir"])]
    paths = [f"docs/{file.src_path}" for file in files if file not in theme and "__pycache__" not in file.src_path]
    return Files(theme + [File(path, str(ROOT), config["site_dir"], config["use_directory_urls"])
                          for path in (*OUTSIDE_DOCS, *paths)])
