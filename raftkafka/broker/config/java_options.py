"""The security settings in `KAFKA_OPTS`, which holds the JVM options of an Apache Kafka broker.

`-Djava.security.auth.login.config=FILE` names a JAAS file. Its section `<listener>.KafkaServer`, or else `KafkaServer`, supplies the
`sasl.jaas.config` of each mechanism for which a listener does not have that key. Options that configure Java's TLS are rejected.
The tools read the section `KafkaClient` of the same file.

`KAFKA_OPTS` is often set for Apache's command line tools, so it is read only as far as a listener of this node depends on it.

Sources: KIP-85, KIP-103; the file syntax of javax.security.auth.login.Configuration.
"""

from __future__ import annotations

from pathlib import Path

from raftkafka.base.text_files import UnreadableText, read_text_file
from raftkafka.broker.config.properties import PropertyEntry
from raftkafka.broker.config.security_checks import NodeSecurity
from raftkafka.security.jaas import MECHANISMS_OF_MODULE, JaasEntry, JaasError, parse_jaas_file
from raftkafka.security.listener_keys import JAAS_CONFIG, prefix_of

JAVA_OPTIONS = "KAFKA_OPTS"
_JAAS_OPTION = "-Djava.security.auth.login.config"
_TLS_OPTIONS = ("-Djavax.net.ssl.", "-Djdk.tls.", "-Dcom.sun.net.ssl.", "-Djava.security.properties")
_SECTION = "KafkaServer"
_CLIENT_SECTION = "KafkaClient"
_BROKER_VARIABLE = "KAFKA_LISTENER_NAME_<LISTENER>_<MECHANISM>_SASL_JAAS_CONFIG"


class JavaOptionError(ValueError):
    """An option cannot be enforced. The message never contains a value from the JAAS file."""


def entries_of_java_options(options: str, node: NodeSecurity) -> list[PropertyEntry]:
    """Returns the per-listener JAAS keys that these JVM options add to a node's configuration. Raises `JavaOptionError`."""
    for name in _values(options):
        if name.startswith(_TLS_OPTIONS) and any(protocol.endswith("SSL") for protocol in node.protocols.values()):
            raise JavaOptionError(
                f"{name} configures Java's TLS, which is not used here. Use KAFKA_SSL_ENABLED_PROTOCOLS, KAFKA_SSL_CIPHER_SUITES, "
                "KAFKA_SSL_KEYSTORE_LOCATION or KAFKA_SSL_TRUSTSTORE_LOCATION instead."
            )
    path = _jaas_path(options)
    missing = [(name, each) for name in node.protocols for each in node.mechanisms(name) if _key(name, each) not in node.keys]
    if not path or not missing:
        return []
    sections = _read_sections(Path(path), instead=_BROKER_VARIABLE)
    entries = []
    for listener, mechanism in missing:
        section = next((name for name in (f"{listener.lower()}.{_SECTION}", _SECTION) if name in sections), _SECTION)
        line = _line_of(mechanism, sections.get(section, []), where=f"{path}, section {section}")
        if line is not None:
            entries.append(PropertyEntry(_key(listener, mechanism), line, f"${JAVA_OPTIONS} ({path}, section {section})"))
    return entries


def client_jaas_config(options: str, mechanism: str) -> str | None:
    """Returns a client's entry in the JAAS file, or None if these JVM options name no file. Raises `JavaOptionError`."""
    path = _jaas_path(options)
    if not path:
        return None
    entries = _read_sections(Path(path), instead=JAAS_CONFIG).get(_CLIENT_SECTION, [])
    line = _line_of(mechanism, entries, where=f"{path}, section {_CLIENT_SECTION}")
    if line is None:
        raise JavaOptionError(f"{path} has no section {_CLIENT_SECTION} with a login module for {mechanism}. Add it, or set {JAAS_CONFIG}.")
    return line


def _values(options: str) -> dict[str, str]:
    return {name: value for name, _, value in (word.replace('"', "").replace("'", "").partition("=") for word in options.split())}


def _jaas_path(options: str) -> str:
    return _values(options).get(_JAAS_OPTION, "").removeprefix("=").removeprefix("file:")


def _key(listener: str, mechanism: str) -> str:
    return f"{prefix_of(listener)}{mechanism.lower()}.{JAAS_CONFIG}"


def _line_of(mechanism: str, entries: list[JaasEntry], *, where: str) -> str | None:
    """Returns the login module entry of a section that configures this mechanism, or None."""
    if any(entry.module not in MECHANISMS_OF_MODULE for entry in entries):
        raise JavaOptionError(f"{where}: only these login modules are supported: {', '.join(MECHANISMS_OF_MODULE)}.")
    matching = [entry for entry in entries if mechanism in MECHANISMS_OF_MODULE[entry.module]]
    if len(matching) > 1:
        raise JavaOptionError(f"{where}: the login module of {mechanism} appears more than once. Merge its entries.")
    if matching and matching[0].has_placeholder:
        raise JavaOptionError(
            f"{where}: ${{...}} refers to a Java system property, which is not supported. Write the value itself, or set "
            f"{JAAS_CONFIG} and use a config provider there."
        )
    return matching[0].text if matching else None


def _read_sections(path: Path, *, instead: str) -> dict[str, list[JaasEntry]]:
    """Returns the entries of each section of a JAAS file."""
    advice = f"Correct the file, or set {instead} instead."
    try:
        text = read_text_file(path)
    except (OSError, UnreadableText) as error:
        reason = error.strerror if isinstance(error, OSError) else error
        raise JavaOptionError(f"the JAAS file {path} cannot be read: {reason}. {advice}") from None
    try:
        return parse_jaas_file(text)
    except JaasError as error:
        raise JavaOptionError(f'{path} is not a JAAS file of the form Name {{ module flag option="value"; }};: {error}. {advice}') from None
