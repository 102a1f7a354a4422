"""Runs each piece of advice in its real client library or framework. docs/internals/client-tests.md describes the method.

- `trials`: for each remedy, the faults and the effect that the advice must have. A trial is the same for all libraries.
- `drivers/`: for each library, a small program that does the trials' jobs with the settings that it is given.
- `programs` builds and runs the drivers, and `bench` is what a trial works with.
"""
