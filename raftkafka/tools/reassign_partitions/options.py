"""The options of kafka-reassign-partitions, and the options that each action requires or permits."""

from __future__ import annotations

from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.errors import UsageError

ACTIONS = ("generate", "execute", "verify", "cancel", "list")

PARSER = OptionParser(
    script="kafka-reassign-partitions",
    summary="Move replicas between brokers and between log directories.",
    examples=(
        "kafka-reassign-partitions.sh --bootstrap-server localhost:9092 --topics-to-move-json-file topics.json"
        " --broker-list 0,1,2 --generate",
        "kafka-reassign-partitions.sh --bootstrap-server localhost:9092 --reassignment-json-file plan.json --execute --throttle 10000000",
        "kafka-reassign-partitions.sh --bootstrap-server localhost:9092 --reassignment-json-file plan.json --verify",
    ),
    options=(
        flag("verify", "Check the progress of --reassignment-json-file, and remove the throttles once it is complete."),
        flag("generate", "Propose new replicas for the topics of --topics-to-move-json-file. Nothing is moved."),
        flag("execute", "Start the reassignments in --reassignment-json-file."),
        flag("cancel", "Cancel the reassignments in --reassignment-json-file."),
        flag("list", "List the reassignments between brokers that are in progress."),
        value("bootstrap-server", "The brokers to connect to.", argument="Server(s) to use for bootstrapping", optional_argument=True),
        value(
            "bootstrap-controller",
            "The controller to connect to, for --cancel and --list.",
            argument="bootstrap controller to connect to",
            optional_argument=True,
        ),
        value("command-config", "A properties file with admin client configs.", argument="Admin client property file"),
        value(
            "reassignment-json-file",
            "A JSON file with the target replicas:\n"
            '{"version": 1, "partitions": [{"topic": "foo", "partition": 1, "replicas": [1,2,3], "log_dirs": '
            '["any","any","/data"]}]}\n'
            '"log_dirs" is optional, and "any" lets the broker choose the log directory.',
            argument="manual assignment json file path",
        ),
        value(
            "topics-to-move-json-file",
            'The topics for --generate: {"version": 1, "topics": [{"topic": "foo"}, {"topic": "foo1"}]}',
            argument="topics to reassign json file path",
        ),
        value("broker-list", 'The brokers that --generate may use, in the form "0,1,2".', argument="brokerlist"),
        flag("disable-rack-aware", "Ignore racks in --generate."),
        value(
            "throttle",
            "The limit for replication between brokers, in bytes per second. Use at least 1 KB/s. To change it later, repeat the "
            "command with --additional.",
            argument="throttle",
            default=-1,
        ),
        value(
            "replica-alter-log-dirs-throttle",
            "The limit for moves between the log directories of a broker, in bytes per second. Use at least 1 KB/s.",
            argument="replicaAlterLogDirsThrottle",
            default=-1,
        ),
        value("timeout", "How long to wait until moves between log directories have started, in ms.", argument="timeout", default=10000),
        flag("additional", "Start even if other reassignments are in progress. This also updates their throttle."),
        flag("preserve-throttles", "Do not remove the throttles."),
        flag("disallow-replication-factor-change", "Reject a reassignment that would change a replication factor."),
    ),
)

_REQUIRED = {
    "verify": ("reassignment-json-file",),
    "generate": ("topics-to-move-json-file", "broker-list"),
    "execute": ("reassignment-json-file",),
    "cancel": ("reassignment-json-file",),
    "list": (),
}
_PERMITTED = {
    "verify": ("bootstrap-server", "command-config", "preserve-throttles"),
    "generate": ("bootstrap-server", "command-config", "disable-rack-aware"),
    "execute": (
        "additional",
        "bootstrap-server",
        "command-config",
        "throttle",
        "replica-alter-log-dirs-throttle",
        "timeout",
        "disallow-replication-factor-change",
    ),
    "cancel": ("bootstrap-server", "bootstrap-controller", "command-config", "preserve-throttles", "timeout"),
    "list": ("bootstrap-server", "bootstrap-controller", "command-config"),
}


def check(options: Options) -> str:
    """Returns the action. Raises `UsageError` for an invalid option combination."""
    actions = [action for action in ACTIONS if options.has(action)]
    if len(actions) != 1:
        raise UsageError(f"Command must include exactly one action: {', '.join(f'--{action}' for action in ACTIONS)}")
    action = actions[0]
    if options.has("bootstrap-server") and options.has("bootstrap-controller"):
        raise UsageError("Please don't specify both --bootstrap-server and --bootstrap-controller")
    if not options.has("bootstrap-server") and not options.has("bootstrap-controller"):
        raise UsageError("Please specify either --bootstrap-server or --bootstrap-controller")
    options.require(*_REQUIRED[action])
    for name in options.given:
        if name != action and name not in _REQUIRED[action] and name not in _PERMITTED[action]:
            raise UsageError(f'Option "[{name}]" can\'t be used with action "[{action}]"')
    return action
