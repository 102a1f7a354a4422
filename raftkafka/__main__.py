"""`python -m raftkafka`, which does the same as the `raftkafka` command."""

from raftkafka.cli.main import main

if __name__ == "__main__":
    main()
