#!/usr/bin/env python3
"""Builds the manual as a searchable site with mdBook, and fails if a link or an anchor is broken.

The table of contents is that of docs/README.md. The site needs neither a web server nor the internet, so every file
that a page links to is part of it. Those from outside docs/ are below source/.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
import tempfile
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
INDEX = DOCS / "README.md"
DEFAULT_FOLDER = ROOT / "target/manual"
# Browsers download other files instead of showing them, so those get the extension .txt.
SHOWN_BY_BROWSERS = {".jpg", ".json", ".png", ".svg", ".txt"}
# Marks a link to a folder, which has no page, until `unlink_folders` removes it.
FOLDER_SCHEME = "folder:"
# Fenced blocks and code spans are matched only to skip what looks like a link in them.
CODE_OR_LINK = re.compile(r"(?s:(`+).*?\1)|\]\((?P<target>[^)\s]+)")


def site_path(file: Path) -> Path:
    """Returns the place of a file of the checkout among mdBook's sources."""
    path = file.relative_to(DOCS) if file.is_relative_to(DOCS) else "source" / file.relative_to(ROOT)
    if path.name == INDEX.name:
        return path.with_stem("index")
    return path if path.suffix in {".md", *SHOWN_BY_BROWSERS} else path.with_name(f"{path.name}.txt")


def is_external(target: str) -> bool:
    url = urlsplit(target)
    return bool(url.scheme or url.netloc)


def resolve(page: Path, path: str) -> Path:
    return Path(os.path.normpath(page.parent / unquote(path))) if path else page


class Sources:
    """mdBook's sources: the index, and every file that its links lead to, directly or through other pages."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.files = [INDEX]
        self.problems: list[str] = []

    def copy_all(self) -> None:
        for file in self.files:  # Copying a page appends the files that it links to.
            copy = self.folder / site_path(file)
            copy.parent.mkdir(parents=True, exist_ok=True)
            if file.suffix == ".md":
                copy.write_text(self.with_site_links(file), "utf-8")
            else:
                shutil.copyfile(file, copy)
        Path(f"{self.folder}/SUMMARY.md").write_text(self.table_of_contents(), "utf-8")

    def with_site_links(self, page: Path) -> str:
        def replace(match: re.Match[str]) -> str:
            return f"]({self.add_link(page, match['target'])}" if match["target"] else match[0]

        return CODE_OR_LINK.sub(replace, page.read_text("utf-8"))

    def add_link(self, page: Path, target: str) -> str:
        """Adds the file that a link leads to, and returns the link's target in the site."""
        if is_external(target) or target.startswith("#"):
            return target
        path, separator, anchor = target.partition("#")
        file = resolve(page, path)
        if not file.is_relative_to(ROOT) or not file.exists():
            self.problems.append(f"{page.relative_to(ROOT)}: {target}: the checkout has no such file")
            return target
        if file.is_dir():
            return f"{FOLDER_SCHEME}{file.relative_to(ROOT)}"
        if file not in self.files:
            self.files.append(file)
        return os.path.relpath(site_path(file), site_path(page).parent) + separator + anchor

    def pages(self) -> list[Path]:
        return [file for file in self.files if file.suffix == ".md"]

    def table_of_contents(self) -> str:
        """Each section of the index is a part, and each page in its table a chapter. Other pages come last."""
        lines = [f"[Contents]({site_path(INDEX)})"]
        unlisted = set(self.pages()) - {INDEX}
        sections = INDEX.read_text("utf-8").split("\n## ")[1:]
        for heading, *body in map(str.splitlines, sections):
            lines.append(f"\n# {heading}\n")
            rows = "".join(line for line in body if line.startswith("|"))
            for title, path in re.findall(r"\[(.+?)\]\(([^)#]+)", rows):
                if (page := resolve(INDEX, path)) in unlisted:
                    unlisted.remove(page)
                    lines.append(f"- [{title}]({site_path(page)})")
        lines.append("\n# Other pages\n")
        for page in sorted(unlisted, key=lambda page: (len(page.parts), page)):
            title = page.read_text("utf-8").partition("\n")[0].lstrip("# ")
            lines.append(f"- [{title}]({site_path(page)})")
        return "\n".join(lines) + "\n"


class BuiltPage(HTMLParser):
    """The anchors of a built page, its links, and the files that a browser loads with it."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.loaded: set[str] = set()
        self.feed(file.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src"):
                (self.links if tag == "a" else self.loaded).add(value)


def unlink_folders(site: Path) -> None:
    """Leaves the text of each link to a folder, with the folder's path as a tooltip."""
    for file in site.rglob("*.html"):
        html = re.sub(f'<a href="{FOLDER_SCHEME}', '<a title="In the source code: ', file.read_text("utf-8"))
        file.write_text(html, "utf-8")


def broken_links(site: Path, pages: list[Path]) -> list[str]:
    """Checks the built pages, because mdBook's anchors need not be those of GitHub, which tests/house checks."""
    origins = {site / site_path(page).with_suffix(".html"): page.relative_to(ROOT) for page in pages}
    built = {file: BuiltPage(file) for file in sorted(site.rglob("*.html"))}
    problems = []
    for file, page in built.items():
        for target in sorted(page.links | page.loaded):
            path, _, anchor = target.partition("#")
            linked = resolve(file, path)
            if is_external(target):
                problem = "a page may load nothing from the internet" if target in page.loaded else None
            elif not linked.is_relative_to(site) or not linked.is_file():
                problem = "the site has no such file"
            elif anchor and linked in built and unquote(anchor) not in built[linked].anchors:
                problem = "the page has no such heading"
            else:
                problem = None
            if problem:
                problems.append(f"{origins.get(file, file.name)}: {target}: {problem}")
    return problems


def exit_on(problems: list[str]) -> None:
    if problems:
        sys.exit("\n  ".join(["error: the manual has broken links:", *problems]))


def build(mdbook: str, book: Path) -> Path:
    """Builds and checks the site in the new folder `book`, and returns the site's folder."""
    shutil.copytree(ROOT / "scripts/manual", book)
    sources = Sources(book / "src")
    sources.copy_all()
    exit_on(sources.problems)
    if subprocess.run([mdbook, "build", book], env={"MDBOOK_LOG": "warn", **os.environ}).returncode:
        sys.exit(f"error: {mdbook} could not build the manual; scripts/tool.sh names the version that is tested")
    site = book / "book"
    unlink_folders(site)
    exit_on(broken_links(site, sources.pages()))
    return site


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("folder", nargs="?", type=Path, help="a new folder for the site (default: target/manual)")
    folder = parser.parse_args().folder
    if folder and folder.exists():
        parser.error(f"{folder} exists; name a new folder")
    mdbook = subprocess.run([ROOT / "scripts/tool.sh", "mdbook"], stdout=subprocess.PIPE, text=True)
    if mdbook.returncode:
        sys.exit(mdbook.returncode)
    with tempfile.TemporaryDirectory() as work:
        site = build(mdbook.stdout.strip(), Path(work, "manual"))
        if not folder:
            folder = DEFAULT_FOLDER
            shutil.rmtree(folder, ignore_errors=True)
        shutil.copytree(site, folder)
    print(f"the manual is at {(folder / 'index.html').resolve().as_uri()}")


if __name__ == "__main__":
    main()
