"""Labs: a student writes one of the functions in `raftkafka.decisions`, and the grader runs it inside real nodes.

Read the modules in this order:

1. `catalog`: a lab is a folder with a task, examples and scenarios. `builtin/` holds the eight that come with raftkafka.
2. `solution`: loads a student's file, and turns exceptions, wrong types and endless loops into messages.
3. `contracts`: which answers are safe and make progress. `small_inputs` lists the calls that every solution must get right.
4. `cluster_runs`: runs the simulator with a solution and shrinks a failing run. `event_lines` describes such a run.
5. `grader`: the score and the report. Up to here nothing needs processes, threads or signals, so the grader also runs in a browser.
6. `isolation` and `limits`: grading in separate processes. `product_use`: flags a solution that uses raftkafka.
   `real_nodes`: solutions in real brokers.
7. `exports`, `students`, `roster_table`, `roster_rows`, `roster`, `submissions`, `namesakes` and `plan_authors`: whose file is which.
   `gradebook` and `grade_files`: the grades. `gradescope/`: the autograder for Gradescope.
8. `projects/`: the two exercises in which a student writes a whole node.

The messages are in `base/texts/labs.toml`.
"""
