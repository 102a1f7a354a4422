"""kafka-acls: adds, removes and lists ACLs for topics, groups, transactional ids and the cluster.

ACLs are printed in creation order. Apache Kafka's tool prints them in hash table order.

Sources: kafka-acls of Apache Kafka 4.3.1; KIP-140, KIP-290.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import attrs

from raftkafka.client.cluster import ClusterClient
from raftkafka.metadata.acls import CLUSTER_NAME, WILDCARD, AclResource, Operation, Pattern, Permission
from raftkafka.protocol.messages.create_acls import AclCreation, CreateAclsRequest
from raftkafka.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from raftkafka.protocol.messages.describe_acls import DescribeAclsRequest
from raftkafka.tools.admin import command_config, run_admin
from raftkafka.tools.command_line.options import OptionParser, Options, flag, value
from raftkafka.tools.errors import ToolError, UsageError
from raftkafka.tools.java.errors import raise_for_error

ACTIONS = ("list", "add", "remove")
_RESOURCES: Mapping[str, AclResource] = {
    "topic": AclResource.TOPIC,
    "cluster": AclResource.CLUSTER,
    "group": AclResource.GROUP,
    "transactional-id": AclResource.TRANSACTIONAL_ID,
    "delegation-token": AclResource.DELEGATION_TOKEN,
    "user-principal": AclResource.USER,
}
_COMMON = (Operation.ALL, Operation.ALTER_CONFIGS)
OPERATIONS: Mapping[AclResource, tuple[Operation, ...]] = {
    AclResource.TOPIC: (
        *_COMMON,
        Operation.DELETE,
        Operation.CREATE,
        Operation.DESCRIBE_CONFIGS,
        Operation.ALTER,
        Operation.DESCRIBE,
        Operation.READ,
        Operation.WRITE,
    ),
    AclResource.GROUP: (*_COMMON, Operation.DELETE, Operation.DESCRIBE_CONFIGS, Operation.DESCRIBE, Operation.READ),
    AclResource.CLUSTER: (
        *_COMMON,
        Operation.CREATE,
        Operation.DESCRIBE_CONFIGS,
        Operation.ALTER,
        Operation.DESCRIBE,
        Operation.CLUSTER_ACTION,
        Operation.IDEMPOTENT_WRITE,
    ),
    AclResource.TRANSACTIONAL_ID: (Operation.ALL, Operation.DESCRIBE, Operation.WRITE, Operation.TWO_PHASE_COMMIT),
    AclResource.DELEGATION_TOKEN: (Operation.ALL, Operation.DESCRIBE),
    AclResource.USER: (Operation.ALL, Operation.CREATE_TOKENS, Operation.DESCRIBE_TOKENS),
}
"""The valid operations of each resource type, in the order in which Apache Kafka's tool lists them."""
_NO_RESOURCE = (
    "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or --delegation-token <Delegation Token ID>"
)
_PRODUCES = (Operation.WRITE, Operation.DESCRIBE, Operation.CREATE)

PARSER = OptionParser(
    script="kafka-acls",
    summary="Add, remove and list ACLs.",
    examples=(
        "kafka-acls.sh --bootstrap-server localhost:9092 --add --allow-principal User:alice --producer --topic orders",
        "kafka-acls.sh --bootstrap-server localhost:9092 --list --topic orders",
    ),
    options=(
        value("bootstrap-server", "The brokers to connect to.", argument="server to connect to"),
        value("bootstrap-controller", "Not supported. Use --bootstrap-server.", argument="controller to connect to"),
        value("command-config", "A properties file with admin client configs.", argument="command-config"),
        value("resource-pattern-type", "How resource names match: ANY, MATCH, LITERAL or PREFIXED.", argument="type", default="LITERAL"),
        flag("add", "Add ACLs."),
        flag("remove", "Remove ACLs."),
        flag("list", "List all ACLs, or those of the given resources."),
        value("topic", "A topic resource. * means all topics.", argument="topic"),
        flag("cluster", "The cluster resource."),
        value("group", "A group resource. * means all groups.", argument="group"),
        value("transactional-id", "A transactional id resource. * means all ids.", argument="transactional-id"),
        value("delegation-token", "A delegation token resource. * means all tokens.", argument="delegation-token"),
        value("user-principal", "A user resource, for operations on delegation tokens.", argument="user-principal"),
        value("operation", "The operation to allow or deny.", argument="operation", default="All"),
        value("allow-principal", "The principal to allow, as User:name. User:* means all users.", argument="allow-principal"),
        value("deny-principal", "The principal to deny. Deny takes precedence over allow.", argument="deny-principal"),
        value("principal", "List only the ACLs of this principal.", argument="principal"),
        value("allow-host", "The host from which --allow-principal is allowed. Default: all hosts.", argument="allow-host"),
        value("deny-host", "The host from which --deny-principal is denied. Default: all hosts.", argument="deny-host"),
        flag("producer", "Use the ACLs that a producer needs: WRITE, DESCRIBE and CREATE on the topics."),
        flag("consumer", "Use the ACLs that a consumer needs: READ and DESCRIBE on the topics, and READ on the groups."),
        flag("idempotent", "With --producer, also include IDEMPOTENT_WRITE on the cluster."),
        flag("force", "Remove ACLs without asking for confirmation."),
    ),
)


@attrs.frozen
class Resource:
    """The resource pattern of an ACL, formatted like Apache Kafka's."""

    kind: AclResource
    name: str
    pattern: Pattern

    def __str__(self) -> str:
        return f"ResourcePattern(resourceType={self.kind.name}, name={self.name}, patternType={self.pattern.name})"


@attrs.frozen
class Entry:
    """An access control entry, which allows or denies an operation to a principal that connects from a host."""

    principal: str
    host: str
    operation: Operation
    permission: Permission

    def __str__(self) -> str:
        return f"(principal={self.principal}, host={self.host}, operation={self.operation.name}, permissionType={self.permission.name})"


Acls = dict[Resource, dict[Entry, None]]


def main(arguments: Sequence[str]) -> int:
    """Runs the tool."""
    options = PARSER.parse(arguments)
    _check(options)
    pattern = _pattern(options)
    resources = list(_resources(options, pattern))
    work = {"add": _add, "remove": _remove, "list": _list}[next(action for action in ACTIONS if options.has(action))]

    async def run(cluster: ClusterClient) -> None:
        await work(cluster, options, resources)

    run_admin(options.required("bootstrap-server"), command_config(options.text("command-config")), run)
    return 0


def _check(options: Options) -> None:
    """Rejects invalid option combinations with the messages of Apache Kafka's tool."""
    if options.has("bootstrap-server") == options.has("bootstrap-controller"):
        raise UsageError("Only one of --bootstrap-server or --bootstrap-controller must be specified")
    if options.has("bootstrap-controller"):
        raise ToolError("--bootstrap-controller is not supported for ACLs. Use --bootstrap-server.")
    if sum(map(options.has, ACTIONS)) != 1:
        raise UsageError("Command must include exactly one action: --list, --add, --remove. ")
    for role in ("producer", "consumer"):
        options.reject_with(role, "operation", "deny-principal", "deny-host")
    if options.has("principal") and not options.has("list"):
        raise UsageError("The --principal option is only available if --list is set")
    if options.has("add") and not (options.has("allow-principal") or options.has("deny-principal")):
        raise UsageError("You must specify one of: --allow-principal, --deny-principal when trying to add ACLs.")
    if options.has("producer") and not options.has("topic"):
        raise UsageError("With --producer you must specify a --topic")
    if options.has("idempotent") and not options.has("producer"):
        raise UsageError("The --idempotent option is only available if --producer is set")
    for_consumers = options.has("topic") and options.has("group")
    if options.has("consumer") and (
        not for_consumers or (not options.has("producer") and (options.has("cluster") or options.has("transactional-id")))
    ):
        raise UsageError(
            "With --consumer you must specify a --topic and a --group and no --cluster or --transactional-id option should be specified."
        )


def _pattern(options: Options) -> Pattern:
    text = options.required("resource-pattern-type")
    pattern = Pattern.__members__.get(text.upper())
    if pattern is None or pattern is Pattern.UNKNOWN:
        raise UsageError(f"Cannot parse argument '{text}' of option resource-pattern-type")
    if options.has("add") and pattern in (Pattern.ANY, Pattern.MATCH):
        raise UsageError(f"A '--resource-pattern-type' value of '{pattern.name}' is not valid when adding acls.")
    return pattern


def _resources(options: Options, pattern: Pattern) -> Iterable[Resource]:
    for name, kind in _RESOURCES.items():
        if options.has(name):
            names = [CLUSTER_NAME] if kind is AclResource.CLUSTER else options.texts(name)
            for each in names:
                is_pattern = kind in (AclResource.TOPIC, AclResource.GROUP, AclResource.TRANSACTIONAL_ID)
                yield Resource(kind, each.strip(), pattern if is_pattern else Pattern.LITERAL)


# --- building ACLs from the options


def _requested_acls(options: Options, resources: Sequence[Resource]) -> Acls:
    acls: Acls = {}
    if not (options.has("producer") or options.has("consumer")):
        for resource in resources:
            operations = [_operation(text) for text in options.texts("operation")]
            supported = OPERATIONS[resource.kind]
            if not all(operation in supported for operation in operations):
                listed = ", ".join(operation.name for operation in supported)
                raise UsageError(f"ResourceType {resource.kind.name} only supports operations [{listed}]")
            acls[resource] = dict.fromkeys(_entries(options, operations))
        return acls

    def grant(resource: Resource, *operations: Operation) -> None:
        acls.setdefault(resource, {}).update(dict.fromkeys(_entries(options, operations)))

    for resource in resources:
        if options.has("producer"):
            if resource.kind is AclResource.TOPIC:
                grant(resource, *_PRODUCES)
            if resource.kind is AclResource.TRANSACTIONAL_ID:
                grant(resource, Operation.WRITE, Operation.DESCRIBE)
        if options.has("consumer"):
            if resource.kind is AclResource.TOPIC:
                grant(resource, Operation.READ, Operation.DESCRIBE)
            if resource.kind is AclResource.GROUP:
                grant(resource, Operation.READ)
    if options.has("idempotent"):
        grant(Resource(AclResource.CLUSTER, CLUSTER_NAME, Pattern.LITERAL), Operation.IDEMPOTENT_WRITE)
    return acls


def _operation(text: str) -> Operation | None:
    """Returns the operation with a name such as `DescribeConfigs`, ignoring case."""
    wanted = text.strip().replace("_", "").lower()
    return next((each for each in Operation if each.name.replace("_", "").lower() == wanted and each > Operation.ANY), None)


def _entries(options: Options, operations: Iterable[Operation | None]) -> Iterable[Entry]:
    for operation in operations:
        assert operation is not None
        for permission, word in ((Permission.ALLOW, "allow"), (Permission.DENY, "deny")):
            hosts = options.texts(f"{word}-host") or [WILDCARD]
            for principal in _principals(options, f"{word}-principal"):
                for host in hosts:
                    yield Entry(principal, host.strip(), operation, permission)


def _principals(options: Options, name: str) -> list[str]:
    principals = [text.strip() for text in options.texts(name)]
    for text in principals:
        if ":" not in text:
            raise ToolError(f"Error while executing ACL command: expected a string in format principalType:principalName but got {text}")
    return principals


# --- actions


async def _add(cluster: ClusterClient, options: Options, resources: Sequence[Resource]) -> None:
    if not resources:
        raise UsageError(_NO_RESOURCE)
    existing = await _describe_acls(cluster, _EVERYTHING)
    creations = []
    for resource, entries in _requested_acls(options, resources).items():
        old = [entry for entry in entries if entry in existing.get(resource, {})]
        for entry in old:
            print(f"Acl (pattern={resource}, entry={entry}) already exists.")
        new = [entry for entry in entries if entry not in old]
        if new:
            lines = "".join(f"\t{entry}\n" for entry in new)
            print(f"Adding ACLs for resource `{resource}`: \n {lines}")
        creations += [_creation(resource, entry) for entry in new]
    response = await cluster.send_to_controller(CreateAclsRequest(creations=creations))
    for result in response.results:
        raise_for_error(result.error_code, result.error_message)


async def _remove(cluster: ClusterClient, options: Options, resources: Sequence[Resource]) -> None:
    if not resources:
        raise UsageError(_NO_RESOURCE)
    filters = []
    names_principals = options.has("allow-principal") or options.has("deny-principal")
    wanted: Acls = _requested_acls(options, resources) if names_principals else {resource: {} for resource in resources}
    for resource, entries in wanted.items():
        if names_principals:
            listed = " \n".join(f" {entry}" for entry in entries)
            question = f"Are you sure you want to remove ACLs: {listed} from resource filter `{resource}`? (y/n)"
        else:
            question = f"Are you sure you want to delete all ACLs for resource filter `{resource}`? (y/n)"
        if not options.has("force") and not _confirmed(question):
            continue
        filters += [_filter(resource, entry) for entry in entries] if names_principals else [_filter(resource, None)]
    response = await cluster.send_to_controller(DeleteAclsRequest(filters=filters))
    for result in response.filter_results:
        raise_for_error(result.error_code, result.error_message)


async def _list(cluster: ClusterClient, options: Options, resources: Sequence[Resource]) -> None:
    acls: Acls = {}
    for resource in resources or [_EVERYTHING]:
        for found, entries in (await _describe_acls(cluster, resource)).items():
            acls.setdefault(found, {}).update(entries)
    if not options.has("principal"):
        _print(acls)
        return
    for principal in _principals(options, "principal"):
        print(f"ACLs for principal `{principal}`")
        own = {resource: {entry: None for entry in entries if entry.principal == principal} for resource, entries in acls.items()}
        _print({resource: entries for resource, entries in own.items() if entries})


_EVERYTHING = Resource(AclResource.ANY, "", Pattern.ANY)


async def _describe_acls(cluster: ClusterClient, resource: Resource) -> Acls:
    request = DescribeAclsRequest(
        resource_type_filter=resource.kind,
        resource_name_filter=resource.name or None,
        pattern_type_filter=resource.pattern,
        operation=Operation.ANY,
        permission_type=Permission.ANY,
    )
    response = await cluster.send(request)
    raise_for_error(response.error_code, response.error_message)
    return {
        Resource(AclResource(found.resource_type), found.resource_name, Pattern(found.pattern_type)): {
            Entry(acl.principal, acl.host, Operation(acl.operation), Permission(acl.permission_type)): None for acl in found.acls
        }
        for found in response.resources
    }


def _print(acls: Acls) -> None:
    for resource, entries in acls.items():
        print(f"Current ACLs for resource `{resource}`:")
        print("".join(f"\t{entry}\n" for entry in entries))


def _creation(resource: Resource, entry: Entry) -> AclCreation:
    return AclCreation(
        resource_type=resource.kind,
        resource_name=resource.name,
        resource_pattern_type=resource.pattern,
        principal=entry.principal,
        host=entry.host,
        operation=entry.operation,
        permission_type=entry.permission,
    )


def _filter(resource: Resource, entry: Entry | None) -> DeleteAclsFilter:
    return DeleteAclsFilter(
        resource_type_filter=resource.kind,
        resource_name_filter=resource.name,
        pattern_type_filter=resource.pattern,
        principal_filter=None if entry is None else entry.principal,
        host_filter=None if entry is None else entry.host,
        operation=Operation.ANY if entry is None else entry.operation,
        permission_type=Permission.ANY if entry is None else entry.permission,
    )


def _confirmed(question: str) -> bool:
    print(question, flush=True)
    try:
        return input().strip().lower() == "y"
    except EOFError:
        return False
