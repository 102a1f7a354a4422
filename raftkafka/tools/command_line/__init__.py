"""The input and output of tools. Start with `options` and `subcommands`, which behave like the two Java parsers of Kafka's tools."""
