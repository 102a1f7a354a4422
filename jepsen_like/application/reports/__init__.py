"""The reports of a run.

Read in this order:
- `report`: the content and the wording that all formats share. `facts` describes the run, and `files` writes the reports.
- `summary`: the one screen with which a run ends, also as Markdown.
- `text_report` and `html_report`: the reports for people. `activity_chart` draws the picture of the HTML page.
- `ci_reports`: JSON and JUnit XML, for programs.
- `merging`: makes one `report.json` from those of several jobs or shards, and `merged_files` renders it. `shards` finds and checks
  the reports of shards.
"""
