"""The results of a chaos run.

Read `verdicts`, which decides about safety and availability, and then `report`, which writes the HTML and text reports.
"""
