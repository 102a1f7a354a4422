"""Creates confluent-kafka producers and consumers from the configs of Java clients. Start with `clients`."""
