"""The results of a chaos run. `verdicts` decides about safety and availability, and `report` writes the HTML and text reports."""
