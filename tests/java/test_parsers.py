"""Compares our config parsers with those of Java and Apache Kafka on generated input.

The input is the same in every run. `RAFTKAFKA_PARSER_CASES=20000` generates more cases per parser.
"""

from __future__ import annotations

import json
import os
import random
import ssl
import subprocess
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest

from raftkafka.base.java_properties import decode_properties, load_properties
from raftkafka.base.java_text import split_list, trim
from raftkafka.broker.bootstrap.initial_users import parse_user
from raftkafka.broker.config.providers import resolve_settings
from raftkafka.security.certificate_names import format_name
from raftkafka.security.jaas import module_of, parse_jaas
from raftkafka.security.principal_rules import PrincipalRules
from raftkafka.security.tls_versions import TLS_1_2, TLS_1_3, TLS_1_3_SUITES, tls_versions
from raftkafka.tools.configs.settings_text import parse_pairs
from raftkafka.tools.errors import ToolError
from tests.java import apache_kafka

pytestmark = [pytest.mark.java]

CASES = int(os.environ.get("RAFTKAFKA_PARSER_CASES", "500"))
ORACLE = Path(__file__).with_name("ParserOracle.java")
ENVIRONMENT = {"ORACLE_A": "one", "ORACLE_B": " ${env:ORACLE_A} $1 \\ ", "ORACLE_EMPTY": ""}
PROVIDERS = "org.apache.kafka.common.config.provider"

Oracle = Callable[[str, Sequence[Any]], list[Any]]


@pytest.fixture(scope="module")
def oracle() -> Iterator[Oracle]:
    """One JVM for all tests. It returns one result per input, or None for an input that Java rejects."""
    command = ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", f"{apache_kafka.kafka_home() / 'lib'}/*", str(ORACLE)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=os.environ | ENVIRONMENT) as java:

        def run(parser: str, case: Any) -> Any:
            assert java.stdin is not None and java.stdout is not None
            print(json.dumps([parser, case]), file=java.stdin, flush=True)
            return json.loads(java.stdout.readline())

        yield lambda parser, cases: [run(parser, case) for case in cases]


def generate(make: Callable[[random.Random], Any], count: int = CASES) -> list[Any]:
    return [make(random.Random(seed)) for seed in range(count)]


def text_of(rng: random.Random, pieces: Sequence[str], longest: int) -> str:
    return "".join(rng.choices(pieces, k=rng.randint(0, longest)))


def assert_same(cases: Sequence[Any], expected: Sequence[Any], parse: Callable[[Any], Any], *, may_accept_more: bool = False) -> None:
    different = []
    for case, javas in zip(cases, expected, strict=True):
        try:
            ours = parse(case)
        except (ValueError, ToolError):
            ours = None
        if ours != javas and not (may_accept_more and javas is None):
            different.append(f"{case!r}: Java {javas!r}, here {ours!r}")
    assert not different, f"{len(different)} differences:\n" + "\n".join(sorted(different, key=len)[:12])
    assert sum(bool(each) for each in expected) > len(cases) / 10, "the generator makes too few inputs that Java accepts"


def test_properties_files(oracle: Oracle) -> None:
    pieces = [*"aab=: \t\f\v\n\n\r\\\\#!\xe9tu", "\r\n", "\\\n", "\\u0041", "\\ud83d", "\\ude00", "\\u00", "\\ ", " \xa0", " \x85"]
    files = generate(lambda rng: ("k=v\n" + text_of(rng, pieces, 16)).encode("latin-1").hex())

    def named(properties: dict[str, str] | None) -> dict[str, str] | None:
        """Skips the empty key, which Java makes of a final backslash, and keys that collide because of unpaired surrogates."""
        return properties and {key: value for key, value in properties.items() if key and "?" not in key}

    expected = [named(each) for each in oracle("properties", files)]
    assert_same(files, expected, lambda file: named(load_properties(decode_properties(bytes.fromhex(file)), source="")))


def test_lists(oracle: Oracle) -> None:
    lists = generate(lambda rng: text_of(rng, [*"ab,, \t\n\xa0\u2003"], 10))
    assert_same(lists, [[item for item in items if item] for items in oracle("list", lists)], split_list)


def test_jaas_configs(oracle: Oracle) -> None:
    inside = [*"ab 1;=/*'\"\\@é€\n", '\\"', "\\\\", "\\t", "\\a", "\\v", "\\101", "\\477", "\\08", "\\u0041", "\\\n"]
    words = [*"aabZ19_-.$é€\xa0@*#"]
    gaps = ["", *[" "] * 12, "\t", "\n", "\r", "/* c */", "/**/", "/*/", "// c\n", "/ c\n", "\x7f", ","]

    def make(rng: random.Random) -> str:
        def token() -> str:
            quote = rng.choice(['"', '"', "'", ""])
            return quote + text_of(rng, inside, 3) + quote if quote else rng.choice(words) + text_of(rng, words, 3)

        options = [part for _ in range(rng.randint(0, 2)) for part in (token(), "=", token())]
        flag = rng.choice(["required", "REQUIRED", "Optional", '"sufficient"', "requisite", "require"])
        return "".join(rng.choice(gaps) + part for part in (module_of("PLAIN"), flag, *options, rng.choice([*";;;;;;", "", ";;"]), ""))

    def parse(text: str) -> Any:
        line = parse_jaas(text, mechanism="PLAIN")
        return [line.module, line.options]

    texts = generate(make)
    assert_same(texts, oracle("jaas", texts), parse)


def test_certificate_names(oracle: Oracle) -> None:
    oids = ["550403", "550406", "550407", "550408", "550409", "55040a", "55040b", "550405", "2a864886f70d010901", "0992268993f22c640119"]
    oids += ["0992268993f22c640101", "883703"]
    encodings = {0x0C: "utf-8", 0x13: "ascii", 0x16: "ascii", 0x14: "ascii", 0x1C: "utf-32-be", 0x12: "ascii"}

    def der(tag: int, content: bytes) -> bytes:
        size = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1)
        return bytes([tag]) + (size if len(content) < 0x80 else bytes([0x80 + len(size)]) + size) + content

    def attribute(rng: random.Random) -> bytes:
        tag = rng.choice([0x0C, 0x0C, *encodings])
        text = text_of(rng, [*'ab  ,=+<>#;"\\\0\r\n/é한😀', "x" * 70], 5)
        return der(0x30, der(0x06, bytes.fromhex(rng.choice(oids))) + der(tag, text.encode(encodings[tag], "ignore")))

    def make(rng: random.Random) -> str:
        components = (b"".join(sorted(attribute(rng) for _ in range(rng.choice([1, 1, 2])))) for _ in range(rng.randint(0, 3)))
        return der(0x30, b"".join(der(0x31, component) for component in components)).hex()

    names = generate(make)
    assert_same(names, oracle("subject", names), lambda name: format_name(bytes.fromhex(name)))


def test_principal_rules(oracle: Oracle) -> None:
    atoms = r"""
        . . . a A é \w \W \d \S \. \/ - [\w-.] [a-z] [^,] [^,] [A-Z0-9._-] [a-z&&[^b]] [^a[B]] []a] [a-] [\w&&\D] \p{Alnum} \p{Lower}
        \P{Upper} \p{Punct} \p{L} [\p{Lu}\d] \p{IsLl} \Qa.\E \x41 \u0061 \0141 \h [[:alpha:]] (?:a|b) (?i:a) (?iu:É) [--a] ] }
    """.split()  # noqa: SIM905
    quantifiers = ["", "+", "*", "*", "*", "*?", "+?", "?", "{1,3}", "*+"]
    replacements = ["$1", "$1", "$1", "$2", "$0", "$12", "${cn}", "@", "x", "\\$", "\\/", "\\\\", ","]

    def rule(rng: random.Random) -> str:
        def piece() -> str:
            return rng.choice(atoms) + rng.choice(quantifiers)

        start = rng.choice(["^CN=", "^CN=", "CN=", "(?i)^cn=", "^.*?", "", "^CN=(?!b)", "^CN=(?=.*O)"])
        end = rng.choice([".*$", ".*$", ",O=(.*)$", "(,.*|$)", ".*?", "", r"\1.*", "(.*)"])
        expression = f"{start}({rng.choice(['', '?<cn>'])}{piece()}{rng.choice(['', piece()])}){end}"
        whole = f"RULE:{expression}/{text_of(rng, replacements, 2)}/{rng.choice(['', '', 'L', 'U'])}"
        return rng.choice([whole] * 20 + ["DEFAULT", "", "default", whole + "x", whole[:-2]])

    def make(rng: random.Random) -> list[str]:
        rules = rng.choice([",", ", ", " ,\n"]).join(rule(rng) for _ in range(rng.randint(1, 2)))
        return [rules, "CN=" + text_of(rng, [*"aaabAB1.-_/éÉ ]:"], 4) + rng.choice(["", ",O=shop", ",O=shop"])]

    def apply(case: list[str]) -> Any:
        principal = PrincipalRules.parse(case[0]).principal_of(case[1])
        return [] if principal is None else [principal]

    def has_invalid_replacement(rules: str) -> bool:
        """Java detects this error only when the rule matches a certificate, whereas our broker rejects the rule at startup."""
        return any("${cn}" in each and "<cn>" not in each for each in rules.split("RULE:"))

    cases = [case for case in generate(make) if not has_invalid_replacement(case[0])]
    assert_same(cases, oracle("rules", cases), apply, may_accept_more=True)


def test_config_providers(oracle: Oracle, tmp_path: Path) -> None:
    (tmp_path / "in").mkdir()
    (tmp_path / "in" / "a").write_text("a = x \nb:c=é\\u00e9\n", encoding="utf-8")
    (tmp_path / "a").write_text("a=outside\n")
    paths = [f"{tmp_path}/{name}" for name in ("in", "in/a", "in/../a", "in/..", "a", "missing")] + [""]

    def make(rng: random.Random) -> dict[str, str]:
        def placeholder() -> str:
            variable = "${env:" + rng.choice([*ENVIRONMENT, "ORACLE_NONE", ":ORACLE_A", "ORACLE_A:-x"]) + "}"
            stored = f"${{{rng.choice(['file', 'dir'])}:{rng.choice(paths)}:{rng.choice(['a', 'a', 'b:c', 'b', '../a', ''])}}}"
            return rng.choice([variable, variable, stored, stored, "${", "$", "}", ":", "x", "${x}", "${other:a}"])

        settings = {
            "config.providers": rng.choice(["env,file,dir", "env,file,dir", "env", "file,dir,other"]),
            "config.providers.env.class": f"{PROVIDERS}.EnvVarConfigProvider",
            "config.providers.file.class": f"{PROVIDERS}.FileConfigProvider",
            "config.providers.dir.class": f"{PROVIDERS}.DirectoryConfigProvider",
            "client.id": "".join(placeholder() for _ in range(rng.randint(1, 3))),
        }
        limits = {
            "config.providers.env.param.allowlist.pattern": rng.choice([r"ORACLE_\p{Upper}", "ORACLE", "^ORACLE_A$"]),
            "config.providers.file.param.allowed.paths": rng.choice(paths),
            "config.providers.dir.param.allowed.paths": rng.choice([*paths, "in"]),
        }
        return settings | {key: value for key, value in limits.items() if rng.random() < 0.3}

    cases = generate(make)
    expected = [each and [trim(each["client.id"])] for each in oracle("providers", cases)]
    assert_same(cases, expected, lambda case: [resolve_settings(case, ENVIRONMENT)["client.id"]])


def test_add_scram_arguments(oracle: Oracle) -> None:
    def make(rng: random.Random) -> str:
        def field(name: str, value: str) -> str:
            quote = rng.choice(['"', '"', "", "", "'"]) if name in ("name", "password") else rng.choice(['"', ""])
            return f"{name}={quote}{value}{quote}"

        fields = [
            field("name", "a" + text_of(rng, [*'b"= é]'], 3)),
            field("salt", rng.choice(["c2FsdA==", "c2FsdA", "c2FsdHk=", "c2FsdA="])),
        ]
        fields += rng.sample(
            [field("password", "p" + text_of(rng, [*'b"= é\\],'], 3)), field("saltedpassword", "c2FsdHk=")], rng.randint(1, 2)
        )
        if rng.random() < 0.4:
            fields.append(field("iterations", rng.choice(["4096", "+4097", "04098", "4095", "16385", "many", ""])))
        rng.shuffle(fields)
        return f"{rng.choice(['', ' '])}SCRAM-SHA-{rng.choice([256, 512])}=[{','.join(fields)}{rng.choice(['', '', ','])}]"

    def parse(text: str) -> Any:
        user = parse_user(text)
        assert user.secrets is not None
        salt, stored_key, _, iterations = user.secrets
        return [user.name, user.mechanism, iterations, salt.hex(), stored_key.hex()]

    texts = generate(make, CASES // 10)
    assert_same(texts, oracle("add-scram", texts), parse, may_accept_more=True)


def test_add_config_arguments(oracle: Oracle) -> None:
    pieces = [*'ab ,="[]', "password=", "iterations=8192,"]
    texts = generate(lambda rng: rng.choice(["SCRAM-SHA-256=[{}]", "k={}", "k = [{}],j=v"]).format(text_of(rng, pieces, 4)), CASES // 4)
    expected = oracle("add-config", texts)
    assert_same(texts, expected, parse_pairs, may_accept_more=True)  # keys are validated later


def test_protocol_and_cipher_lists(oracle: Oracle) -> None:
    """Compares the TLS versions and the cipher suites that Java's client offers in its ClientHello."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ciphers("ALL")
    suite_ids = {each["name"]: each["id"] & 0xFFFF for each in context.get_ciphers()}
    suites = [*TLS_1_3_SUITES, "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"]
    suites += ["TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256", "SSL_RSA_WITH_RC4_128_SHA"]
    suites += ["TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA", "TLS_ECDHE_RSA_WITH_AES_512_GCM_SHA384"]
    protocols = ["TLSv1.3", "TLSv1.2", "TLSv1.1", "TLSv1", "SSLv3", "TLSv1.4"]

    def make(rng: random.Random) -> dict[str, str]:
        settings = {
            "ssl.protocol": rng.choice(["TLSv1.3", "TLSv1.2", "TLS"]),
            "ssl.enabled.protocols": rng.choice([",", " , "]).join(rng.sample(protocols, rng.randint(1, 3))),
            "ssl.cipher.suites": rng.choice([",", ", "]).join(rng.sample(suites, rng.randint(0, 3))),
        }
        return {key: value for key, value in settings.items() if rng.random() < 0.7}

    def offered_by_java(settings: dict[str, str], hello_hex: str) -> Any:
        hello = bytes.fromhex(hello_hex)
        start = 44 + hello[43] + 2  # after the headers, the version, the random bytes and the session id
        ids = {int.from_bytes(hello[at : at + 2]) for at in range(start, start + int.from_bytes(hello[start - 2 : start]), 2)} - {0xFF}
        versions = {TLS_1_3 if each >> 8 == 0x13 else TLS_1_2 for each in ids}
        return [sorted(versions), ids if settings.get("ssl.cipher.suites") else None]

    def offered(settings: dict[str, str]) -> Any:
        parsed = tls_versions(settings)
        if not settings.get("ssl.cipher.suites"):
            return [list(parsed.client), None]
        names = [name for each in parsed.client for name in (parsed.suites_1_3 if each == TLS_1_3 else parsed.suites_1_2.split(":"))]
        return [list(parsed.client), {suite_ids[name] for name in names}]

    cases = generate(make, CASES // 10)
    expected = [hello and offered_by_java(case, hello) for case, hello in zip(cases, oracle("tls", cases), strict=True)]
    assert_same(cases, expected, offered)
