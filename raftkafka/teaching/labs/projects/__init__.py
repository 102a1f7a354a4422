"""Projects: a student writes a whole Raft node or Kafka replica, and the grader checks it by its messages, its disk and its responses.

Read the modules in this order:

1. `interface`: the messages and the disk that the student's class sees. `process` runs that class on a machine of the simulator.
2. `run`: one simulated run. `checker` is the base class of the checks that watch it.
3. `project`: a project is a handout and three stages, each with scripted cases and random runs.
4. `raft/` and `kafka/`: the two projects. Each has its handout, its checker and its cases.
5. `grader`: the score and the shrinking. `recorder` and `explanation` describe a run.
6. `steps`: what each call of the student's code has read (`reads`) and changed (`attributes`, `value_text`). `causes` selects the steps
   that explain a failure.

The messages are in `base/texts/projects.toml`.
"""
