"""Placeholders of config providers in a broker's settings."""

from __future__ import annotations

from pathlib import Path

import pytest

from raftkafka.broker.config.loader import ConfigError, load_config
from raftkafka.broker.config.providers import ProviderError, resolve_settings

PACKAGE = "org.apache.kafka.common.config.provider"
PROVIDERS = {
    "config.providers": "env,file,directory",
    "config.providers.env.class": f"{PACKAGE}.EnvVarConfigProvider",
    "config.providers.file.class": f"{PACKAGE}.FileConfigProvider",
    "config.providers.directory.class": f"{PACKAGE}.DirectoryConfigProvider",
}
NODE = """
process.roles=broker,controller
controller.listener.names=CONTROLLER
controller.quorum.voters=7@127.0.0.1:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093
"""


@pytest.mark.parametrize("in_variables", [False, True])
def test_a_broker_resolves_all_three_providers(tmp_path: Path, in_variables: bool) -> None:
    (tmp_path / "id").write_text("7\n")
    (tmp_path / "site.properties").write_text("rack = east\n")
    settings = PROVIDERS | {
        "node.id": f"${{directory:{tmp_path}:id}}",
        "broker.rack": f"${{file:{tmp_path}/site.properties:rack}}-${{env:ROW}}",
    }
    variables = {f"KAFKA_{key.upper().replace('.', '_')}": value for key, value in settings.items() if in_variables}
    path = tmp_path / "server.properties"
    path.write_text(NODE + "".join(f"{key}={value}\n" for key, value in settings.items() if not in_variables))
    config = load_config(path, environ={"ROW": "3", **variables})
    assert (config.node_id, config.static["broker.rack"]) == (7, "east-3")
    assert not any("config.providers" in notice for notice in config.notices)


def test_a_broker_does_not_start_with_a_placeholder_as_its_password(tmp_path: Path) -> None:
    path = tmp_path / "server.properties"
    path.write_text(NODE + "node.id=7\nhttp.listener.password=${env:UNSET}\n" + "".join(f"{k}={v}\n" for k, v in PROVIDERS.items()))
    with pytest.raises(ConfigError, match=r"http\.listener\.password: config\.providers has no value for \$\{env:UNSET\}"):
        load_config(path, environ={"OTHER": "x"})


def test_a_replacement_is_not_resolved_again() -> None:
    environ = {"A": "${env:B}", "B": "b"}
    once = resolve_settings(PROVIDERS | {"ssl.key.password": "${env:A}${vault:x}"}, environ)
    assert once == resolve_settings(once, environ) == {"ssl.key.password": "${env:B}${vault:x}"}


@pytest.mark.parametrize("reference", ["{0}/allowed/..:secret", "{0}/allowed:../secret", "{0}/allowed/link:secret", "{0}:secret"])
def test_allowed_paths_limit_what_is_read(tmp_path: Path, reference: str) -> None:
    (tmp_path / "secret").write_text("sesame")
    (tmp_path / "allowed").mkdir()
    (tmp_path / "allowed" / "link").symlink_to(tmp_path)
    settings = PROVIDERS | {"config.providers.directory.param.allowed.paths": str(tmp_path / "allowed")}
    placeholder = f"${{directory:{reference.format(tmp_path)}}}"
    assert resolve_settings(settings | {"client.id": placeholder}) == {"client.id": placeholder}


@pytest.mark.parametrize(
    ("more", "reason"),
    [
        ({"config.providers.env.class": "com.example.Vault"}, "com.example.Vault is not supported"),
        ({"config.providers.env.param.allowlist": "A"}, "unknown parameter"),
        ({"config.providers.env.param.allowlist.pattern": "B.*", "sasl.jaas.config": "${env:A}"}, "has no value"),
        ({"config.providers.env.class": "", "sasl.jaas.config": "${env:A}"}, "Set config.providers.env.class"),
        ({"client.id": "${file:/no/such/file:a}"}, "No such file"),
    ],
)
def test_a_provider_that_cannot_work_is_rejected(more: dict[str, str], reason: str) -> None:
    with pytest.raises(ProviderError, match=reason):
        resolve_settings(PROVIDERS | more, {"A": "a"})
