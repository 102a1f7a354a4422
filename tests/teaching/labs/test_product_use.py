"""A solution that uses raftkafka's own code is flagged, and an honest one is not."""

from __future__ import annotations

import pytest

from raftkafka.base.texts import LANGUAGES
from raftkafka.teaching.labs.product_use import find_product_use, with_product_use_flagged
from raftkafka.teaching.labs.report import Report
from tests.teaching.labs.solutions import CORRECT, LABS


@pytest.mark.parametrize(
    "source",
    [
        "from raftkafka.decisions.raft import grant_vote",
        "import os, raftkafka.decisions.raft as r",
        "def f():\n    from raftkafka import decisions",
        "import importlib\nm = importlib.import_module('raftkafka.decisions.raft')",
        "import importlib as i\nm = i.import_module('raft' + 'kafka')",
        "import importlib\nm = importlib.util.find_spec(name)",
        "from importlib import import_module\nm = import_module(name)",
        "from importlib import import_module as load",
        "import importlib.util",
        "m = __import__('akfaktfar'[::-1])",
        "m = __import__('sys').modules",
        "load = __import__",
        "import sys\nm = [each for each in sys.modules.values()]",
        "import sys as s\nm = getattr(s, 'modules')",
        "from sys import modules",
        "import os\nm = os.sys.modules",
        "import sys\nframe = sys._getframe()",
        "exec(text)",
        "grader = print.__self__",
        "names = getattr(print, '__globals__')",
        "load = __builtins__['__imp' + 'ort__']",
        "process = env.now.__closure__",
        "import gc",
        "import pickle\nf = pickle.loads(b'craftkafka\\n' or b'raftkafka.decisions')",
        "import sys\nsys.path.append('/lib/raftkafka/decisions')",
    ],
)
def test_use_is_found_on_its_line(source: str) -> None:
    assert find_product_use(f"# lab: vote\n{source}") == source.count("\n") + 2


@pytest.mark.parametrize(
    "source",
    [
        "# from raftkafka.decisions.raft import grant_vote",
        "import math\n'See raftkafka.decisions.raft'",
        "print('Run raftkafka lab check')",
        "import sys\nprint('debug', file=sys.stderr)",
        "import re, pickle, dataclasses\npattern = re.compile('a')",
        "import importlib\nmath = importlib.import_module('math')",
        "math = __import__('math')",
        "def eval(entry): return entry.modules\neval(1)",
        "import raftkafka(",
        "\0",
        pytest.param("-" * 20_000 + "1", id="nested too deeply"),
    ],
)
def test_other_code_is_not_flagged(source: str) -> None:
    assert find_product_use(source) is None


def test_starters_and_correct_solutions_are_not_flagged() -> None:
    starters = [lab.starter(language) for lab in LABS.values() for language in LANGUAGES]
    assert [each for each in (*starters, *CORRECT.values()) if find_product_use(each)] == []


def test_flagged_report_has_no_points_and_states_the_line_and_the_score() -> None:
    passed = Report(lab="vote", status="passed", score=100, summary="", text="")
    report = with_product_use_flagged(passed, "# lab: vote\rimport raftkafka", "en")
    assert (report.status, report.score) == ("flagged", 0)
    assert "Line 2 does: `import raftkafka`" in report.summary and "would be 100" in report.summary
