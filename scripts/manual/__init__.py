"""The Sphinx project of the manual, which `make docs` builds from the repository's Markdown pages.

The pages are written for GitHub and contain nothing for Sphinx. `conf` has the settings, `navigation` derives the sidebar from
docs/README.md, and `source_pages` shows the source files to which the pages link. `definitions` finds the line of a linked name.
"""
