"""Turns each recipe of a guide into a shell function, by the rules for code blocks in docs/dev/testing.md."""

import re
import shlex


def command(language: str, text: str) -> str:
    first, rest = text.split("\n", 1)
    match language:
        case "bash":
            return text
        case "yaml" | "ini":
            return f"save {shlex.quote(first.removeprefix('# '))} {shlex.quote(rest)}\n"
        case "console":
            expected = rest.splitlines()[0].strip("…").split("…")[0]
            return f"retry prints {shlex.quote(expected)} {first.removeprefix('$ ')}\n"
        case "sh" | "text":
            return ":\n"
    raise ValueError(f"No rule for a {language} block:\n{text}")


def functions(page: str) -> str:
    """The section "2. Connect a switch" becomes `guide_connect_a_switch`. It includes its subsections."""
    script = ""
    sections = page.split("\n## ")[1:]
    subsections = [part for section in sections for part in section.split("\n### ")[1:]]
    for section in sections + subsections:
        name = re.sub(r"\W", "_", section.splitlines()[0].lstrip("0123456789. ").lower())
        blocks = re.findall(r"^```(\w+)\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
        if blocks:
            body = "".join(command(language, text) for language, text in blocks)
            script += f"guide_{name}() {{\ncd /share/checkout\n{body}}}\n"
    return script
