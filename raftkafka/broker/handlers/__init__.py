"""The request handlers, one module per API, named after its `ApiKey`. The five share state APIs share one module.

Each module has a function `handle` that handles a request. It also has a function `error_response` that builds an error response, unless
`responder.default_error_response` builds the right one. Its docstring lists the supported versions, the behaviour, and anything that is not
implemented.

Read `responder.py` first, then `produce.py`, `fetch.py` and `metadata.py`. Most other handlers only pass the request to a coordinator or to
the active controller. `support_table.py` generates the table of supported APIs.

A module is imported at the first request for its API, so that a broker starts faster and uses less memory.
"""

from __future__ import annotations

import functools
import importlib
from collections.abc import Callable, Mapping
from typing import Any

import attrs

from raftkafka.broker.handlers.responder import ErrorResponseBuilder, Respond, default_error_response
from raftkafka.broker.requests.context import RequestContext
from raftkafka.broker.services import Services
from raftkafka.protocol.api_keys import ApiKey
from raftkafka.protocol.registry import APIS

CUSTOM_APIS: Mapping[int, str] = {key: key.name.lower() for key in (ApiKey.BALANCE_CLUSTER, ApiKey.DESCRIBE_FAILURES)}
"""The module of each API that is specific to raftkafka. These are supported but not advertised."""

SUPPORTED_APIS: Mapping[int, str] = {
    key: "share_group_state" if "SHARE_GROUP_STATE" in key.name else key.name.lower()
    for key in ApiKey
    if key not in CUSTOM_APIS and key is not ApiKey.UPDATE_RAFT_VOTER
}
"""The module of each API that is supported and advertised. UpdateRaftVoter has none, because only controllers send it to each other."""

Handle = Callable[[Services, Any, RequestContext, Respond], None]


@attrs.frozen
class Handler:
    """The two entry points of a handler module."""

    handle: Handle
    error_response: ErrorResponseBuilder


@functools.cache
def handler(api_key: int) -> Handler:
    """Returns the handler of a supported API, and imports its module if necessary."""
    module = importlib.import_module(f"{__name__}.{SUPPORTED_APIS.get(api_key) or CUSTOM_APIS[api_key]}")
    error_response = getattr(module, "error_response", functools.partial(default_error_response, APIS[api_key].response))
    return Handler(module.handle, error_response)
