"""kafka-topics. `command` parses the options, and calls an action in `changes` or `descriptions`."""
