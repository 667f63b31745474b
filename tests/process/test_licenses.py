"""The list of libraries that ships in the packages and the image."""

import pathlib
import re

from cluster import BINARY, run

ROOT = pathlib.Path(__file__).parents[2]
SCRIPT = ROOT / "packaging/write-licenses"


def test_each_form_of_library_is_listed_with_its_version_and_license_text(tmp_path):
    result = run([SCRIPT, BINARY, tmp_path, "libssl.so.3"])

    assert result.returncode == 0, result.stderr
    lines = (tmp_path / "LIBRARIES").read_text().split("LICENSE\n")[1].splitlines()
    rows = {name: rest for name, *rest in (re.split("  +", line) for line in lines)}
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


def test_a_file_that_is_not_a_program_gets_no_list(tmp_path):
    result = run([SCRIPT, ROOT / "LICENSE", tmp_path])

    assert result.returncode == 1 and "not a dynamically linked program" in result.stderr
    assert list(tmp_path.iterdir()) == []
