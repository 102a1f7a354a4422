"""A course on log replication: lessons that are checked against simulator runs, exercises, and a static site that runs in a browser tab.

Read the modules in this order:

    lessons.py        the lesson format and its parser
    lessons/          the lessons, in English and Korean
    course.py         loads them, and those in a lecturer's folder
    cluster_state.py  the names that a lesson's conditions and texts can use
    expressions.py    evaluates those conditions and texts
    director.py       plays a lesson's run, and checks its statements
    source_links.py   finds the functions that a lesson links to
    lesson_notices.py finds the parts of a lesson that do not work as written
    terminal.py       presents a lesson for `raftkafka learn`
    live.py           runs a lesson's commands on a real cluster
    labs/             the exercises in which a student's function runs inside the nodes
    fault_plans.py    the exercise in which a student writes a fault plan that loses data
    site/             builds and runs the web site
"""
