"""Config providers: replaces `${provider:[path:]key}` in the settings of brokers and tools.

    config.providers=env
    config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
    ssl.key.password=${env:KEY_PASSWORD}

As in Kafka, a replacement is not searched for further placeholders, and a placeholder of an unlisted provider is ordinary text. Kafka also
keeps a placeholder whose provider has no value. In a security setting that would make the placeholder a password, so it is an error here.

Sources: KIP-297, KIP-421, KIP-632 (directory), KIP-887 (env), KIP-993 (allowed paths).
"""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import attrs

from raftkafka.base.java_properties import PropertiesError, load_properties, read_properties_text
from raftkafka.base.java_text import split_list, trim
from raftkafka.base.text_files import UnreadableText
from raftkafka.broker.config.properties import PropertyEntry
from raftkafka.security.java_regex import RegexError, compile_java_regex

PROVIDERS_KEY = "config.providers"
PROVIDER_PREFIX = f"{PROVIDERS_KEY}."

_PACKAGE = "org.apache.kafka.common.config.provider."
_PARAMETER_OF_CLASS = {
    f"{_PACKAGE}EnvVarConfigProvider": "allowlist.pattern",
    f"{_PACKAGE}FileConfigProvider": "allowed.paths",
    f"{_PACKAGE}DirectoryConfigProvider": "allowed.paths",
}
_BRACES = re.compile(r"\$\{([^}]*+)(\}?)")
_SECURITY_KEY = re.compile(r"(^|\.)(ssl|sasl|security|super|authorizer|password|secret)(\.|$)")

Provider = Callable[[str, str], str | None]
"""Returns the value for a path and a key, or None if there is none."""


class ProviderError(ValueError):
    """A provider is misconfigured, or a placeholder cannot be resolved. The message contains no provided value."""


def resolve_settings(settings: Mapping[str, str], environ: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns the settings with placeholders replaced and values trimmed. Raises `ProviderError`.

    The result has no `config.providers` keys, so resolving it again changes nothing.
    """
    providers = _providers(settings, os.environ if environ is None else environ)
    return {key: _resolved(key, value, providers) for key, value in settings.items() if not f"{key}.".startswith(PROVIDER_PREFIX)}


def resolve_entries(entries: Sequence[PropertyEntry], environ: Mapping[str, str] | None = None) -> list[PropertyEntry]:
    """Replaces the placeholders in a broker's entries. The last entry for a key counts. `config.providers` itself is kept."""
    winning = {entry.key: entry for entry in entries}
    values = resolve_settings({key: entry.value for key, entry in winning.items()}, environ)
    return [
        attrs.evolve(entry, value=values.get(entry.key, entry.value)) if entry.value == winning[entry.key].value else entry
        for entry in entries
        if not entry.key.startswith(PROVIDER_PREFIX)
    ]


def _resolved(key: str, value: str, providers: Mapping[str, Provider | None]) -> str:
    def replace(match: re.Match[str]) -> str:
        name, colon, rest = match[1].partition(":")
        if not (match[2] and colon and name in providers):
            return match[0]
        path, variable = rest.split(":", 1) if ":" in rest else ("", rest)
        provider = providers[name]
        try:
            found = None if provider is None else provider(path, variable)
        except OSError as error:
            raise ProviderError(f"{key}: {match[0]} cannot be resolved: {error.filename}: {error.strerror}.") from None
        except (ProviderError, PropertiesError, UnreadableText) as error:
            raise ProviderError(f"{key}: {match[0]} cannot be resolved: {str(error).rstrip('.')}.") from None
        if found is None and _SECURITY_KEY.search(key):
            advice = "Check that the value exists and that the provider may read it" if provider else f"Set {PROVIDER_PREFIX}{name}.class"
            raise ProviderError(f"{key}: {PROVIDERS_KEY} has no value for {match[0]}. {advice}.")
        return match[0] if found is None else found

    return trim(_BRACES.sub(replace, value))


def _providers(settings: Mapping[str, str], environ: Mapping[str, str]) -> dict[str, Provider | None]:
    """Returns the listed providers by name. A provider without a class is None."""
    return {name: _provider(f"{PROVIDER_PREFIX}{name}.", settings, environ) for name in split_list(settings.get(PROVIDERS_KEY, ""))}


def _provider(prefix: str, settings: Mapping[str, str], environ: Mapping[str, str]) -> Provider | None:
    class_name = trim(settings.get(f"{prefix}class", ""))
    if not class_name:
        return None
    if class_name not in _PARAMETER_OF_CLASS:
        raise ProviderError(f"{prefix}class: {class_name} is not supported. Choose from {', '.join(_PARAMETER_OF_CLASS)}.")
    key = f"{prefix}param.{_PARAMETER_OF_CLASS[class_name]}"
    for other in settings:
        if other.startswith(f"{prefix}param.") and other != key:
            raise ProviderError(f"{other}: unknown parameter. The only parameter of this provider is {key}.")
    if class_name.endswith("EnvVarConfigProvider"):
        return functools.partial(_from_environment, _allowed_variables(key, settings, environ))
    read = _from_file if class_name.endswith("FileConfigProvider") else _from_directory
    allowed = _allowed_paths(key, settings)

    def provide(path: str, variable: str) -> str | None:
        if not path or "\0" in path + variable:
            return None
        if not allowed:
            return read(Path(path), variable)
        real = Path(os.path.realpath(path))
        return read(real, variable) if any(real.is_relative_to(each) for each in allowed) else None

    return provide


def _allowed_variables(key: str, settings: Mapping[str, str], environ: Mapping[str, str]) -> Mapping[str, str]:
    if key not in settings:
        return environ
    try:
        pattern = compile_java_regex(settings[key]).pattern
    except RegexError as error:
        raise ProviderError(f"{key}: the regular expression cannot be used: {error}.") from None
    return {name: value for name, value in environ.items() if name.isprintable() and pattern.fullmatch(name)}


def _allowed_paths(key: str, settings: Mapping[str, str]) -> list[str]:
    paths = split_list(settings.get(key, ""))
    for path in paths:
        if not os.path.isabs(path) or not os.path.exists(path):
            raise ProviderError(f"{key}: {path} must be an absolute path that exists.")
    return [os.path.realpath(path) for path in paths]


def _from_environment(environ: Mapping[str, str], path: str, variable: str) -> str | None:
    if path:
        raise ProviderError("the env provider takes only a variable name, without a path or a default")
    return environ.get(variable)


def _from_file(path: Path, variable: str) -> str | None:
    return load_properties(read_properties_text(path), source=str(path)).get(variable)


def _from_directory(path: Path, variable: str) -> str | None:
    file = path / variable
    return file.read_bytes().decode(errors="replace") if file.name == variable and file.is_file() else None
