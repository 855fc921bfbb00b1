"""Checks that the chart, the Compose file, the changelog and the Debian package name the version of CMakeLists.txt.

    python3 -m tests.packaging.versions BUILD
"""

import pathlib
import platform
import re
import sys

import yaml

from chaos.support.checks import check, check_equal
from chaos.support.processes import exit_of, module_command, run
from tests.packaging.machines import ROOT
from tests.support.cases import main, run_cases
from tools.release import CHART, LOCAL_REPOSITORY, VERSION, notes_of


def chart_and_compose_file_name_this_version_of_a_local_image(_):
    """An image without the name of a registry would come from Docker Hub, where the project does not own the name."""
    chart, values, compose = (
        yaml.safe_load(path.read_text())
        for path in (CHART / "Chart.yaml", CHART / "values.yaml", ROOT / "packaging/docker/compose.yaml")
    )
    check_equal((chart["version"], chart["appVersion"]), (VERSION, VERSION), "the versions in Chart.yaml")
    check_equal(
        (values["image"]["repository"], values["image"]["tag"]), (LOCAL_REPOSITORY, ""), "the image in values.yaml"
    )
    check_equal(
        {service["image"] for service in compose["services"].values()},
        {f"{LOCAL_REPOSITORY}:{VERSION}"},
        "the images in compose.yaml",
    )


def package_is_older_than_its_release_and_than_that_of_the_next_system(build):
    settings = dict(re.findall(r'CPACK_DEBIAN_PACKAGE_(\w+) "(.*)"', (build / "CPackConfig.cmake").read_text()))
    ours, system = "{VERSION}-{RELEASE}".format(**settings), platform.freedesktop_os_release()
    number = VERSION.removesuffix("-dev")
    run(
        [
            "dpkg",
            "--compare-versions",
            ours,
            "eq" if number == VERSION else "lt",
            f"{number}-{system['ID']}{system['VERSION_ID']}",
        ]
    )
    run(["dpkg", "--compare-versions", ours, "lt", f"{settings['VERSION']}-{system['ID']}100"])


def notes_are_the_section_of_this_version_in_the_changelog(_: pathlib.Path) -> None:
    check(notes_of((ROOT / "CHANGELOG.md").read_text(), VERSION).strip(), "the changelog has notes")
    changelog = "# Changelog\n\n## 1.1.0\n\nUpgrade.\n\n### Fixes\n\n## 1.0.0\n\nOlder.\n"
    check_equal(notes_of(changelog, "1.1.0"), "Upgrade.\n\n### Fixes\n", "the notes")


def release_refuses_a_tag_of_another_version(_):
    number = VERSION.removesuffix("-dev")
    for tag in ["v1.0.0", number, f"v{number}-dev", *([f"v{number}"] if number != VERSION else [])]:
        status, output = exit_of(module_command("tools.release", "helm", tag), 120)
        check(status == 1 and f"CMakeLists.txt has the version {VERSION}" in output, f"{tag} is refused: {output}")


if __name__ == "__main__":
    main(
        lambda: run_cases(
            [
                chart_and_compose_file_name_this_version_of_a_local_image,
                package_is_older_than_its_release_and_than_that_of_the_next_system,
                notes_are_the_section_of_this_version_in_the_changelog,
                release_refuses_a_tag_of_another_version,
            ],
            pathlib.Path(sys.argv[1]),
        )
    )
