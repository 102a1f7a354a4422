"""kafka-topics. Start with `command`, which parses the options and calls an action in `changes` or `descriptions`."""
