"""Runs the viewer's scripts in Node.js, without a page, to test its formatter and its search for causes."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Mapping, Sequence
from typing import Any

from raftkafka.trace.page import viewer_file

HANGUL = re.compile("[가-힣]")
PARTS = ("catalogues.js", "format.js", "texts.js", "model.js", "why.js")
BROWSER = "const navigator = {}; const window = { location: { search: '?lang=ko', hash: '' } }; window.parent = window;"
ROOTS = """
showTrace(given.trace);
return given.steps.map(([at, who, what]) => {
  const event = model.events.find((each) => each.at === at && each.who === who && trace.texts[trace.events[each.index][2]] === what);
  const last = causesOf(event).at(-1);
  return last?.event ? `${last.event.what}: ${last.event.text}` : last ? `message: ${last.message?.from}` : `${what}: ${event.text}`;
});
"""


def evaluated(body: str, given: Any) -> Any:
    """Runs a JavaScript function body with the viewer's scripts loaded and the language set to Korean. Returns its result."""
    program = "\n".join(map(viewer_file, PARTS))
    script = f"{BROWSER}\n{program}\nconsole.log(JSON.stringify(((given) => {{ {body} }})({json.dumps(given)})));"
    done = subprocess.run(["node", "-"], input=script, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-2_000:]
    return json.loads(done.stdout)


def roots(trace: Mapping[str, Any], steps: Sequence[tuple[int, str, str]]) -> list[str]:
    """Returns the root cause that "Why?" finds for each event, which is given as (time, host, category)."""
    result: list[str] = evaluated(ROOTS, {"trace": trace, "steps": steps})
    return result
