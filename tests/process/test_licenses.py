"""The list of libraries that ships in the packages and the image."""

import pathlib
import re

import pytest
from cluster import BINARY, run

ROOT = pathlib.Path(__file__).parents[2]
SCRIPT = ROOT / "packaging/write-licenses"


def rows_in(directory: pathlib.Path) -> dict[str, list[str]]:
    lines = (directory / "LIBRARIES").read_text().split("LICENSE\n")[1].splitlines()
    return {name: rest for name, *rest in (re.split("  +", line) for line in lines)}


def test_each_form_of_library_is_listed_with_its_version_and_license_text(tmp_path):
    result = run([SCRIPT, BINARY, tmp_path, "libssl.so.3"])

    assert result.returncode == 0, result.stderr
    rows = rows_in(tmp_path)
    assert rows["openssl"][1:] == ["bundled", "Apache-2.0"]
    assert rows["rocksdb"][1:] == ["system", "GPL-2 or Apache-2.0"]
    assert {rows[name][1] for name in ["asio", "cli11", "protozero"]} == {"compiled in"}
    copied = {path.name for path in (ROOT / "src/admin/console").iterdir() if path.is_dir()}
    assert {name for name, row in rows.items() if row[1] == "console"} == copied
    for name, (version, _, terms) in rows.items():
        assert version[0].isdigit()
        # A plain GPL is usually that of the tools beside a library; see LICENSES in the script.
        assert not re.fullmatch(r"GPL\S*", terms), name
        assert b"copyright" in (tmp_path / name).read_bytes().lower()
    assert (tmp_path / "common-licenses/Apache-2.0").is_file()


def program_that_loads(directory: pathlib.Path, soname: str) -> pathlib.Path:
    """Its library is compiled by g++, as GCC's runtime is, and belongs to no Debian package."""
    source, library, program = directory / "main.c", directory / soname, directory / "program"
    source.write_text("int main() {}\n")
    for options in [["-shared", f"-Wl,-soname,{soname}", "-o", library],
                    ["-Wl,--no-as-needed", library, f"-Wl,-rpath,{directory}", "-o", program]]:
        assert run(["g++", source, *options]).returncode == 0
    return program


@pytest.mark.parametrize("names_its_compiler", [True, False])
def test_a_runtime_of_gcc_that_is_not_from_debian_is_listed(
        tmp_path: pathlib.Path, names_its_compiler: bool) -> None:
    program = program_that_loads(tmp_path, "libatomic.so.1")
    if not names_its_compiler:
        assert run(["strip", "-R", ".comment", tmp_path / "libatomic.so.1"]).returncode == 0

    result = run([SCRIPT, program, tmp_path, "libatomic.so.1"])

    assert result.returncode == 0, result.stderr
    assert rows_in(tmp_path)["gcc-runtime"] == [
        run(["g++", "-dumpfullversion"]).stdout.strip(), "bundled",
        "GPL-3+ with the GCC Runtime Library Exception"]
    assert "GCC RUNTIME LIBRARY EXCEPTION" in (tmp_path / "gcc-runtime").read_text()
    assert (tmp_path / "common-licenses/GPL-3").is_file()


def test_another_library_that_is_not_from_debian_is_refused(tmp_path: pathlib.Path) -> None:
    result = run([SCRIPT, program_that_loads(tmp_path, "libother.so.1"), tmp_path])

    assert result.returncode == 1 and "libother.so.1 is not from a Debian package" in result.stderr


def test_a_file_that_is_not_a_program_gets_no_list(tmp_path):
    result = run([SCRIPT, ROOT / "LICENSE", tmp_path])

    assert result.returncode == 1 and "not a dynamically linked program" in result.stderr
    assert list(tmp_path.iterdir()) == []
