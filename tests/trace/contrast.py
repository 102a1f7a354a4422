"""Measures the contrast of a page's text as WCAG 2 defines it. Unlike common checkers, it also measures the text in an SVG."""

from __future__ import annotations

from typing import Any

MIN_CONTRAST = 4.5
"""The ratio that level AA requires for small text."""
PAINTED_COLOURS = """() => {
    const context = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
    const opacity = (node) => (node ? getComputedStyle(node).opacity * opacity(node.parentElement) : 1);
    const paint = (node, property) => {
        Object.assign(context, { globalAlpha: opacity(node), fillStyle: getComputedStyle(node)[property] });
        context.fillRect(0, 0, 1, 1);
        return [...context.getImageData(0, 0, 1, 1).data].slice(0, 3);
    };
    const paintBackgrounds = (node) => {
        if (node.parentElement) paintBackgrounds(node.parentElement);
        return paint(node, "backgroundColor");
    };
    const hasText = (node) => [...node.childNodes].some((child) => child.nodeType === Node.TEXT_NODE && child.data.trim());
    const isReadable = (node) => node.checkVisibility({ visibilityProperty: true }) && !node.closest(":disabled");
    return [...document.querySelectorAll("body *")].filter((node) => hasText(node) && isReadable(node)).map((node) => {
        const isSvg = node instanceof SVGElement;
        const shape = isSvg && node.parentElement.querySelector(":scope > rect, :scope > circle:first-child");
        let background = paintBackgrounds(node);
        if (shape) background = paint(shape, "fill");
        return [node.textContent, background, paint(node, isSvg ? "fill" : "color")];
    });
}"""
"""Returns each visible text with the colour behind it and its own colour. It paints the layers on a canvas, which mixes them."""


def faint_texts(page: Any) -> list[str]:
    """Returns the visible texts whose contrast is too low, each with its ratio."""
    texts = page.evaluate(PAINTED_COLOURS)
    assert texts, "the page shows no text"
    ratios = [(text, _contrast(background, colour)) for text, background, colour in texts]
    return [f"{text}: {ratio:.2f}" for text, ratio in ratios if ratio < MIN_CONTRAST]


def _contrast(one: list[int], other: list[int]) -> float:
    dark, light = sorted(map(_luminance, (one, other)))
    return (light + 0.05) / (dark + 0.05)


def _luminance(colour: list[int]) -> float:
    shares = [channel / 255 for channel in colour]
    red, green, blue = (share / 12.92 if share <= 0.04045 else float(((share + 0.055) / 1.055) ** 2.4) for share in shares)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue
