"""The settings of Sphinx. Its source directory is the root of the repository, so relative links mean the same as on GitHub."""

import os
import sys
from importlib import metadata
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[2]))

project = "raftkafka"
release = metadata.version("raftkafka")
extensions = ["myst_parser", "scripts.manual.navigation", "scripts.manual.source_pages"]

root_doc = "README"
source_suffix = {".md": "markdown"}
include_patterns = ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "docs/**", "examples/*/README.md"]
exclude_patterns = [".*", "build", "reports", "site", "**/node_modules"]  # Sphinx would search all their files.

# The following settings make MyST read a page as GitHub does.
myst_heading_anchors = 6
myst_disable_syntax = ["myst_role", "myst_line_comment", "myst_block_break", "myst_target"]
smartquotes = False  # They would turn the two hyphens of an option into a dash.
highlight_language = "none"
suppress_warnings = ["misc.highlighting_failure"]  # An example may leave parts out.

html_theme = "furo"
html_title = "raftkafka manual"
html_static_path = ["static"]
html_css_files = ["manual.css"]
html_js_files = ["manual.js"]
templates_path = ["templates"]
html_sidebars = {
    "**": [
        "sidebar/brand.html",
        "sidebar/search.html",
        "sidebar/scroll-start.html",
        "sidebar/teaching-site.html",
        "sidebar/navigation.html",
        "sidebar/scroll-end.html",
    ]
}
html_context = {"site_url": os.environ.get("SITE_URL", "")}
html_copy_source = False
html_show_copyright = False
html_use_index = False
