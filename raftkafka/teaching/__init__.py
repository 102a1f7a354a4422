"""Lessons that are checked against simulator runs, and a static web site that runs the whole cluster in a browser tab.

Read the modules in this order:

    lessons.py   the lesson format, its parser, and the matching of steps to events
    lessons/     the lessons, in English and Korean
    terminal.py  prints a lesson for `raftkafka learn`
    live.py      runs a lesson's commands on a real cluster
    site/        builds and runs the web site
"""
