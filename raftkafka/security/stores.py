"""Loads the key stores and trust stores that the `ssl.` configs name: PEM (in a file or inline), PKCS12 and JKS.

Invariants
- No secret appears in a `repr` or an error message.
- A private key is in a temporary file only while OpenSSL reads it, and no other user can read that file.

Sources: KIP-651 (PEM). Since Java 9, keytool writes PKCS12 even into files named `*.jks`.
"""

from __future__ import annotations

import contextlib
import os
import re
import ssl
import tempfile
from collections.abc import Iterator, Sequence

import attrs

PEM, PKCS12, JKS = "PEM", "PKCS12", "JKS"
STORE_TYPES = (JKS, PKCS12, PEM)

_JKS_MAGIC = b"\xfe\xed\xfe\xed"
_PEM_BLOCK = re.compile(r"-----BEGIN\s++([A-Z0-9\s]++)-----([^-]*+)-----END\s")
_PEM_LINE_BREAK = re.compile(r"\\[rn]|[\\\s]")
"""Real line breaks, and those that an environment variable still has in the escaped form of a properties file."""


class StoreError(ValueError):
    """A store cannot be used. The message names the store, the reason and the remedy."""


@attrs.frozen(kw_only=True)
class Store:
    """A key store or trust store. It is either a file or `inline` PEM text from the config, which for a key includes its
    certificate chain.
    """

    type: str
    location: str = ""
    inline: str = attrs.field(default="", repr=False)
    password: str | None = attrs.field(default=None, repr=False)
    """The password of the store, or for PEM the password of its key."""

    def __str__(self) -> str:
        return self.location or "the PEM text in the properties"


def load_key(context: ssl.SSLContext, store: Store) -> None:
    """Loads the private key and its certificate chain into a context."""
    with _reading(store):
        if store.type == PEM and store.location:
            context.load_cert_chain(store.location, password=store.password or "")
            return
        with _private_file(key_pem(store).encode()) as path:
            context.load_cert_chain(path, password=store.password or "")


def load_trusted(context: ssl.SSLContext, store: Store) -> None:
    """Loads the trusted certificates into a context. As in Java, the peer's own certificate may be trusted directly."""
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    with _reading(store):
        if store.type == PEM and store.location:
            context.load_verify_locations(cafile=store.location)
        else:
            context.load_verify_locations(cadata=trusted_pem(store))


def key_pem(store: Store) -> str:
    """Returns the key and certificate chain of an inline or PKCS12 key store. An encrypted key needs `store.password`."""
    with _reading(store):
        return (_from_inline(store.inline) if store.type == PEM else _key_of_pkcs12(store)).decode("ascii")


def trusted_pem(store: Store) -> str:
    """Returns the certificates of a trust store as PEM."""
    with _reading(store):
        if store.type == PEM and store.location:
            with open(store.location, encoding="ascii", errors="replace") as file:
                return file.read()
        pem = _from_inline(store.inline) if store.type == PEM else _certificates_of_pkcs12(store)
        return pem.decode("ascii")


@contextlib.contextmanager
def _reading(store: Store) -> Iterator[None]:
    try:
        yield
    except StoreError:
        raise
    except ssl.SSLError as error:
        wrong = "its private key does not match its certificate" if error.reason == "KEY_VALUES_MISMATCH" else ""
        raise StoreError(f"{store}: {wrong or _not_readable(store)} ({error.reason or 'no PEM data'}).") from None
    except OSError as error:
        raise StoreError(f"{store} cannot be read: {error.strerror}.") from None
    except ValueError as error:
        raise StoreError(f"{store}: {_not_readable(store)} ({error}).") from None


def _not_readable(store: Store) -> str:
    return f"it cannot be read as {store.type}; check its type and password, and that it has a certificate (and a key, in a key store)"


def _from_inline(text: str) -> bytes:
    """Restores the line breaks of PEM text, which a value in a properties file may have lost."""
    blocks: list[str] = []
    for kind, body in _PEM_BLOCK.findall(text):
        kind, data = " ".join(kind.split()), _PEM_LINE_BREAK.sub("", body)
        lines = [data[start : start + 64] for start in range(0, len(data), 64)]
        blocks += [f"-----BEGIN {kind}-----", *lines, f"-----END {kind}-----", ""]
    if not blocks:
        raise StoreError("the PEM text in the properties has no -----BEGIN ...----- block.")
    return "\n".join(blocks).encode("ascii", "replace")


@contextlib.contextmanager
def _private_file(pem: bytes) -> Iterator[str]:
    """Yields the path of a temporary file with this content, because Python's ssl module reads keys only from files."""
    with tempfile.NamedTemporaryFile(prefix="raftkafka-", suffix=".pem") as file:
        file.write(pem)
        file.flush()
        yield file.name


def old_format_error(location: str) -> str | None:
    """Returns how to convert a store in the old JKS format. Returns None for any other file, also for one that cannot be read."""
    with contextlib.suppress(OSError, ValueError):
        if os.path.isfile(location):  # reading from a pipe would consume it
            with open(location, "rb") as file:
                if file.read(len(_JKS_MAGIC)) == _JKS_MAGIC:
                    return (
                        f"{location} has Java's legacy JKS format. Convert it with `keytool -importkeystore -srckeystore {location} "
                        "-destkeystore store.p12 -deststoretype PKCS12`."
                    )
    return None


def _pkcs12(store: Store) -> bytes:
    if error := old_format_error(store.location):
        raise StoreError(f"{error} Then use the new file instead.")
    with open(store.location, "rb") as file:
        return file.read()


def _key_of_pkcs12(store: Store) -> bytes:
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.serialization import pkcs12

    password = (store.password or "").encode()
    key, certificate, others = pkcs12.load_key_and_certificates(_pkcs12(store), password)
    if key is None or certificate is None:
        raise StoreError(f"{store} contains no private key with a certificate.")
    # Encrypt the key with the store's password, which the caller passes to OpenSSL.
    encryption = serialization.BestAvailableEncryption(password) if password else serialization.NoEncryption()
    pem = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)
    return pem + _as_pem([certificate, *others])


def _certificates_of_pkcs12(store: Store) -> bytes:
    from cryptography.hazmat.primitives.serialization import pkcs12

    _, certificate, others = pkcs12.load_key_and_certificates(_pkcs12(store), (store.password or "").encode())
    found = [each for each in (certificate, *others) if each is not None]
    if not found:
        raise StoreError(f"{store} holds no certificate.")
    return _as_pem(found)


def _as_pem(certificates: Sequence[object]) -> bytes:
    from cryptography.hazmat.primitives.serialization import Encoding
    from cryptography.x509 import Certificate

    return b"".join(each.public_bytes(Encoding.PEM) for each in certificates if isinstance(each, Certificate))
