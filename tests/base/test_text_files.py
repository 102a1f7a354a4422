"""Text files in the encodings that editors, spreadsheets and shells save."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from raftkafka.base.text_files import UnreadableText, decode_text, parse_json, read_text_file

TEXT = "# 설정\nname=größe\n"


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        codecs.BOM_UTF8 + TEXT.encode(),
        TEXT.encode("utf-16"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
        TEXT.replace("\n", "\r\n").encode(),
        codecs.BOM_UTF8 + TEXT.replace("\n", "\r").encode(),
    ],
)
def test_encoding_and_line_endings_do_not_change_the_text(data: bytes, tmp_path: Path) -> None:
    path = tmp_path / "file"
    path.write_bytes(data)
    assert read_text_file(path) == TEXT


@pytest.mark.parametrize("encoding", ["latin-1", "gbk", "euc-kr", "shift-jis"])
def test_only_comments_may_use_another_encoding(encoding: str) -> None:
    comment = {"latin-1": "größe", "gbk": "设置", "euc-kr": "설정", "shift-jis": "設定表"}[encoding].encode(encoding)
    lines = decode_text(b"a=1\n  # " + comment + b"\nb=2\n", comment_marks="#!").split("\n")
    assert (lines[0], lines[2]) == ("a=1", "b=2")
    with pytest.raises(UnreadableText, match="line 2 is not text in UTF-8"):
        decode_text(b"a=1\nb=" + comment + b"\n", comment_marks="#!")


def test_invalid_utf_16_is_rejected() -> None:
    with pytest.raises(UnreadableText, match="UTF-16"):
        decode_text(codecs.BOM_UTF16_LE + b"abc")


def test_deeply_nested_json_is_rejected() -> None:
    with pytest.raises(ValueError, match="nested too deeply"):
        parse_json("[" * 100_000 + "]" * 100_000)
