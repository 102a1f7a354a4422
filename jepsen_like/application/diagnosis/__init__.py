"""Explains a verdict. These modules may guess, and nothing in them changes whether a run passes. Read in this order:

- `gaps`: after which fault the output began to lack inputs.
- `causes`: why an input is missing, repeated or out of order. `timelines` tells what happened to one input.
- `setup_advice`: which option is likely to solve a problem that appeared before any fault. `broker_access` has the advice about
  containers.
"""
