"""Builds the manual with `make docs`. The whole manual is built once; the tests of failures build a repository of three pages."""

from __future__ import annotations

import posixpath
import re
import subprocess
import sys
from pathlib import Path
from urllib.parse import unquote, urlsplit

import pytest
import yaml

from tests.trace.browser import expect, opened

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]
SMALL_REPOSITORY = {
    "README.md": "# Start\n\n[Guide](docs/guide.md#acksall-and-the-isr)\n",
    "docs/README.md": "# Pages\n\n## Guides\n\n- [Guide](guide.md)\n",
    "docs/guide.md": "# Guide\n\n## `acks=all` and the ISR\n\nSee [the code](../code/raft.py#L3) and [its folder](../code/).\n"
    "[`vote`](../code/raft.py#vote) is in it.\n",
    "code/raft.py": "\nFIRST = 1\nMARKUP = '<script>'\ndef vote(): ...\n",
}
SMALL_LAPTOP = {"width": 1366, "height": 768}
FIND_CUT_OFF_BLOCKS = """() => [...document.querySelectorAll("article pre, article .table-wrapper")]
    .filter(block => block.scrollWidth > block.clientWidth + 1 || block.getBoundingClientRect().right > innerWidth)
    .map(block => block.textContent.trim().slice(0, 40))"""


def make_docs(root: Path, *variables: str) -> subprocess.CompletedProcess[str]:
    """Runs the real target on the pages below `root`, with the repository's settings."""
    (root / "scripts").symlink_to(ROOT / "scripts")
    command = ["make", "-f", ROOT / "Makefile", "--assume-old=.venv/.dev", f"PY={sys.executable}", "docs", *variables]
    return subprocess.run(command, cwd=root, capture_output=True, text=True)


def small_repository(root: Path, changed_files: dict[str, str]) -> Path:
    for name, text in (SMALL_REPOSITORY | changed_files).items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text, encoding="utf-8")
    return root


def test_link_to_a_line_opens_a_page_with_that_line(tmp_path: Path) -> None:
    done = make_docs(small_repository(tmp_path, {}))
    assert done.returncode == 0, done.stderr
    manual = tmp_path / "build" / "manual"
    guide = (manual / "docs" / "guide.html").read_text(encoding="utf-8")
    assert 'href="../source/code/raft.py.html#L3"' in guide
    assert 'href="../source/code/raft.py.html#L4"' in guide, "the link to the name leads to its definition"
    assert "Lessons and labs in your browser" not in guide, "without SITE_URL, there is no site to link to"
    assert re.search(r'id="L3".*MARKUP.*&lt;script&gt;', (manual / "source" / "code" / "raft.py.html").read_text(encoding="utf-8"))
    assert 'href="code/raft.py.html"' in (manual / "source" / "code.html").read_text(encoding="utf-8")


@pytest.mark.long
def test_each_broken_link_and_forgotten_page_fails_the_build(tmp_path: Path) -> None:
    targets = [
        "no-page.md",
        "../README.md#no-heading",
        "#no-own-heading",
        "../code/no_file.py",
        "../code/raft.py#L5",
        "../code/raft.py#name",
    ]
    links = "".join(f"\n[A link]({target})\n" for target in targets)
    guide = f"{SMALL_REPOSITORY['docs/guide.md']}{links}\n![A picture](no-picture.png)\n"
    done = make_docs(small_repository(tmp_path, {"docs/guide.md": guide, "docs/forgotten.md": "# Forgotten\n"}))
    assert done.returncode != 0
    complaints = ["no-page", "no-heading", "no-own-heading", "no_file.py", "no line #L5", "no line #name", "no-picture.png"]
    assert [complaint for complaint in complaints if complaint not in done.stderr] == [], done.stderr
    assert re.search(r"forgotten\.md.*Add a link to it to docs/README\.md", done.stderr)


def test_one_broken_anchor_fails_the_build(tmp_path: Path) -> None:
    done = make_docs(small_repository(tmp_path, {"README.md": "# Start\n\n[Guide](docs/guide.md#acks)\n"}))
    assert done.returncode != 0 and "'acks'" in done.stderr, done.stderr


@pytest.fixture(scope="module")
def manual(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The whole manual, as the Pages workflow builds it."""
    output = tmp_path_factory.mktemp("manual") / "manual"
    workflow = yaml.safe_load((ROOT / ".github" / "workflows" / "pages.yml").read_text())
    (command,) = [step["run"] for step in workflow["jobs"]["build"]["steps"] if step.get("run", "").startswith("make docs")]
    arguments = [*command.split(), "--assume-old=.venv/.dev", f"PY={sys.executable}", f"manual={output}"]
    done = subprocess.run(arguments, cwd=ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return output


@pytest.mark.long
def test_every_link_of_the_manual_leads_to_a_file_and_its_anchor(manual: Path) -> None:
    pages = {path.relative_to(manual).as_posix(): path.read_text(encoding="utf-8") for path in manual.rglob("*.html")}
    assert {"index.html", "ARCHITECTURE.html", "CHANGELOG.html", "CONTRIBUTING.html", "docs/reference/commands.html"} <= pages.keys()
    anchors = {name: {"", *re.findall(r' id="([^"]+)"', text)} for name, text in pages.items()}
    files = {path.relative_to(manual).as_posix() for path in manual.rglob("*")}
    assert [name for name in files if "/." in name] == [], "GitHub Pages would leave these out"
    for name, text in pages.items():
        links_to_the_site = 0
        for tag, link in set(re.findall(r'<(\w+) [^<>]*?(?:href|src)="([^"]+)"', text)):
            url = urlsplit(link)
            target = posixpath.normpath(posixpath.join(posixpath.dirname(name), unquote(url.path))) if url.path else name
            if url.scheme or url.netloc:
                assert tag == "a" or url.scheme == "data", f"{name} loads {link} from another server"
            elif target == "..":
                links_to_the_site += 1
            elif tag != "use":  # An icon of the theme.
                assert target in files, f"{name}: {link}"
                assert unquote(url.fragment) in anchors.get(target, {""}), f"{name}: {link}"
        assert links_to_the_site == 1, name


@pytest.mark.browser
def test_search_works_without_a_server(manual: Path) -> None:
    """`opened` also checks that the pages request nothing from outside the manual."""
    with opened((manual / "index.html").as_uri()) as page:
        page.get_by_placeholder("Search").fill("inject_error")
        page.keyboard.press("Enter")
        page.locator("#search-results").get_by_role("link", name="Python test API").first.click()
        expect(page.locator("h1")).to_contain_text("Python test API")


@pytest.mark.browser
def test_no_code_and_no_table_is_cut_off_on_a_laptop(manual: Path) -> None:
    """The pages of source files all have one layout, so one of them is enough."""
    source_pages = sorted((manual / "source").rglob("*.py.html"))
    pages = [path for path in sorted(manual.rglob("*.html")) if not path.is_relative_to(manual / "source")]
    cut_off = []
    with opened((manual / "index.html").as_uri(), size=SMALL_LAPTOP) as page:
        for path in [*pages, source_pages[0]]:
            page.goto(path.as_uri())
            cut_off += [(path.name, text) for text in page.evaluate(FIND_CUT_OFF_BLOCKS)]
    assert cut_off == []
