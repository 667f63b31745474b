"""Checks the links and anchors of the documentation, and that its generated pages are current."""

import os
import pathlib
import re
import subprocess
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
# Named, because a checkout can also hold builds and data directories.
FOLDERS = [".ci", "bench", "cmake", "cmd", "deploy", "docs", "examples", "models", "monitoring",
           "packages", "packaging", "proto", "scripts", "sim", "src", "tests"]
FENCED_CODE = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^)\s]+)\)")
# A path in running text or code. Anything under docs/ counts, and a Markdown file anywhere.
CITATION = re.compile(r"(?<![\w./-])(docs/[\w/-]+(?:\.[a-z]+)?|\w[\w/-]*\.md)\b(#[\w-]+)?")


def text_files(root):
    paths = [root / "Makefile", root / "CMakeLists.txt", *root.glob("*.md")]
    for folder in FOLDERS:
        for directory, children, names in os.walk(root / folder):
            children[:] = [child for child in children
                           if child not in ("node_modules", "__pycache__")]
            paths += [pathlib.Path(directory, name) for name in names]
    for path in paths:
        # This file has broken links on purpose.
        if path.is_file() and path != pathlib.Path(__file__).resolve():
            content = path.read_bytes()
            if b"\0" not in content:
                yield path, content.decode(errors="replace")


def anchors_of(page):
    """As GitHub derives them from the headings."""
    headings = re.findall(r"^#+ (.*)", FENCED_CODE.sub("", page.read_text()), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def exists(path, anchor):
    return path.exists() and (not anchor or anchor in anchors_of(path))


def links_in(page, text):
    """(as written, file, anchor) of each link within the repository."""
    prose = re.sub(r"`[^`\n]*`", "", FENCED_CODE.sub("", text))
    for link in LINK.findall(prose):
        if not re.match(r"[a-z]+:", link):
            target, _, anchor = link.partition("#")
            yield link, (page.parent / target).resolve() if target else page, anchor


def broken_references(root):
    for path, text in text_files(root):
        name = path.relative_to(root)
        if path.suffix == ".md":
            yield from (f"{name}: {link}" for link, target, anchor in links_in(path, text)
                        if not exists(target, anchor))
            text = LINK.sub("", text)
        for target, anchor in CITATION.findall(text):
            # A bare file name may be that of a neighbor or of a page of the manual.
            bases = [root] if "/" in target else [root, path.parent, root / "docs"]
            if not any(exists(base / target, anchor[1:]) for base in bases):
                yield f"{name}: {target}{anchor}"


def test_every_link_and_citation_leads_to_a_page_and_heading():
    assert list(broken_references(ROOT)) == []


@pytest.mark.parametrize("name, text, reference", [
    ("docs/other.md", "[a](missing.md)", "missing.md"),
    ("docs/other.md", "[a\nb](page.md#missing)", "page.md#missing"),
    ("docs/other.md", "[a](#missing)", "#missing"),
    ("docs/other.md", "[a](page.md#comment)", "page.md#comment"),
    ("docs/other.md", "![a](missing.svg)", "missing.svg"),
    ("src/a.h", "// Source: docs/page.md#a-title, docs/old/0001.", "docs/old/0001"),
    ("monitoring/alerts.yml", "runbook: docs/page.md#missing", "docs/page.md#missing"),
])
def test_a_broken_reference_is_reported(tmp_path, name, text, reference):
    for path, content in [("docs/page.md", "# A title\n```sh\n# comment\n```\n"), (name, text)]:
        (tmp_path / path).parent.mkdir(exist_ok=True)
        (tmp_path / path).write_text(content)

    assert list(broken_references(tmp_path)) == [f"{name}: {reference}"]


def test_the_readme_links_to_every_page():
    readme = ROOT / "README.md"
    linked = {target for _, target, _ in links_in(readme, readme.read_text())}

    assert set((ROOT / "docs").glob("*.md")) - linked == set()


def test_the_generated_references_are_current():
    result = subprocess.run([sys.executable, "-B", ROOT / "scripts/write-references", "--check"],
                            capture_output=True, text=True, check=False)

    assert result.returncode == 0, result.stdout + result.stderr
