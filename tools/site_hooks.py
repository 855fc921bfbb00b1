"""The hooks with which MkDocs builds the site of the manual (mkdocs.yml).

The site has the layout of the repository, so the pages link to each other with the same paths in both. Its home page is the README,
and its navigation is the table of contents in docs/README.md.
"""

import os
import pathlib
import re

from mkdocs.structure.files import File, Files

ROOT = pathlib.Path(__file__).resolve().parents[1]
OUTSIDE_DOCS = (
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "SECURITY.md",
    "LICENSE",
    "packaging/README.md",
    "packaging/grafana/ringfort.json",
    "packaging/prometheus/alerts.yml",
    "packaging/helm/ringfort/values.yaml",
    "tests/compat/differential/accepted.txt",
    "tests/compat/redis_suite/skipped.txt",
    "node/http/console/icon.svg",
)
CONTRIBUTOR_SECTIONS = ("Contributing", "Internals")


def on_config(config):
    """Make each heading of the table of contents a section, and each link in its list a page, under one of two tabs."""
    sections = {}
    for section in (ROOT / "docs/README.md").read_text().split("\n## ")[1:]:
        links = re.findall(r"\[([^]]+)\]\(([^)#]+\.md)\)", section)
        sections[section.splitlines()[0]] = [
            {title[0].upper() + title[1:]: os.path.normpath(f"docs/{path}")} for title, path in links
        ]
    contributors = [{name: sections.pop(name)} for name in CONTRIBUTOR_SECTIONS]
    users = [
        {"Overview": "README.md"},
        {"Getting started": "docs/getting-started.md"},
        {"Contents": "docs/README.md"},
        *({name: pages} for name, pages in sections.items()),
        {"Release notes": "CHANGELOG.md"},
    ]
    config["nav"] = [{"For users": users}, {"For contributors": contributors}]
    return config


def on_files(files, config):
    """Place the files of docs/ in a folder of that name, and add the pages outside it."""
    theme = [file for file in files if not file.abs_src_path.startswith(config["docs_dir"])]
    paths = [f"docs/{file.src_path}" for file in files if file not in theme and "__pycache__" not in file.src_path]
    return Files(
        theme
        + [File(path, str(ROOT), config["site_dir"], config["use_directory_urls"]) for path in (*OUTSIDE_DOCS, *paths)]
    )
