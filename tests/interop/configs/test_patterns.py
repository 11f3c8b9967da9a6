"""A generated pattern means the same as in a JVM, or is refused."""

import subprocess
from collections import Counter
from pathlib import Path

from kbroker.common.patterns import PatternError
from kbroker.config.parsers.java_patterns import compile_java, compile_trusted, replace_all, split
from tests.interop.chance import seeded

CHARACTERS = "aaabbAB01-_.,& ]\t\n\r\x0b\x85\xa0éÉkK\u212a\u03a9"
SINGLE = [
    *"aaabbbAB01-_,& #]}.éÉk\n",
    *(f"\\{each}" for each in "wWdDsShHvVnrte.-[]\\ &"),
    *(r"\x41", r"\x{e9}", r"\u0061", r"\0141", r"\cJ", r"\Qa.\E", r"\Q1-]\E", r"\Q\E", r"\pL"),
    *(r"\p{Lower}", r"\P{Upper}", r"\p{Punct}", r"\p{Lu}", r"\P{IsLl}", r"\p{IsGreek}"),
    r"\N{DIGIT ONE}",
]
MEMBERS = [*SINGLE, *["a-z", "A-b", "0-9", "à-ÿ", "-", "&&", "^", "|", "~"] * 3]
ANCHORS = ["^", "$", "^", "$", r"\A", r"\z", r"\Z", r"\b", r"\B", r"\1", r"\2", r"\k<n>"]
FLAGS = [f"(?{each})" for each in ("i", "iu", "-i", "s", "m", "d", "md", "x", "u")]
OPENINGS = [*"(((((", "(?:", "(?:", "(?<n>", "(?i:", "(?=", "(?!", "(?<=", "(?<!", "(?>"]
COUNTS = [*"**++??", "{2}", "{0}", "{1}", "{0,1}", "{0,2}", "{1,2}", "{2,}"]
NOISE = [*"()[]{}\\*+?|^ ", "{,2}", "{T}", "(?P<n>", "(?#", r"\Q", r"\E", r"\R", "[:alpha:]"]


def a_class(rng):
    members = (
        a_class(rng) if rng.random() < 0.12 else rng.choice(MEMBERS)
        for _ in range(rng.randint(1, 4))
    )
    return f"[{rng.choice(['', '', '^'])}{''.join(members)}]"


def a_sequence(rng, singles, depth):
    text = ""
    for _ in range(rng.randint(depth == 0, 3)):
        if rng.random() < 0.2:
            text += rng.choice(["|", rng.choice(FLAGS)])
        if depth < 3 and rng.random() < 0.3:
            text += f"{rng.choice(OPENINGS)}{a_sequence(rng, singles, depth + 1)})"
        else:
            text += rng.choice(ANCHORS if rng.random() < 0.15 else singles)
        if rng.random() < 0.4:
            text += rng.choice(COUNTS) + rng.choice(["", "", "", "?", "+"])
    return text


def a_case(rng):
    """Return a pattern and texts. Half have few characters, so that complex patterns match too."""
    singles, characters = "ab.", "ab"
    if rng.random() < 0.5:
        singles, characters = [".", a_class(rng), *rng.sample(SINGLE, 2)], CHARACTERS
    pattern = a_sequence(rng, singles, 0)
    if rng.random() < 0.2:  # Java's rules for classes are the least regular
        members = rng.choices([*MEMBERS, *["[", "]", "[a-k]", "&&", "&"] * 8], k=rng.randint(1, 7))
        pattern, characters = f"{rng.choice(FLAGS)}[{''.join(members)}]", CHARACTERS
    if rng.random() < 0.15:
        position = rng.randint(0, len(pattern))
        pattern = pattern[:position] + rng.choice(NOISE) + pattern[position:]
    if r"\b" in pattern.lower():  # before Java 19, all letters counted as parts of words
        characters = list(filter(str.isascii, characters))
    texts = ["".join(rng.choices(characters, k=rng.randint(1, 5))) for _ in range(12)]
    return pattern, ["", "a\r\n", *texts]


def compiled(compile_pattern, *arguments):
    try:
        return compile_pattern(*arguments)
    except PatternError:
        return None


def usable_groups(pattern):
    count = getattr(compiled(compile_trusted, pattern), "groups", 0)
    return [0, *(n for n in range(1, count + 1) if compiled(compile_trusted, pattern, [n]))]


def ask_java(cases):
    rows = ([each, "".join(f"<${n}>" for n in groups), *texts] for each, texts, groups in cases)
    lines = "".join(",".join(field.encode().hex() for field in row) + "\n" for row in rows)
    program = Path(__file__).parent / "java" / "Patterns.java"
    output = subprocess.check_output(["java", program], input=lines, text=True, timeout=600)
    return [
        [] if line == "refused" else [bytes.fromhex(each).decode() for each in line.split(",")]
        for line in output.splitlines()
    ]


def results(pattern, texts, groups):
    for text in texts:
        yield str(bool(pattern.fullmatch(text)))
        yield replace_all(pattern, text, lambda m: "".join(f"<{m[n] or ''}>" for n in groups))
        yield "/".join(split(pattern, text))


def compare(rng, count):
    """Return the cases that differ, and how many patterns each engine accepts."""
    cases = [(*case, usable_groups(case[0])) for case in (a_case(rng) for _ in range(count))]
    differing, accepted = [], Counter()
    for (pattern, texts, groups), java in zip(cases, ask_java(cases), strict=True):
        trusted, linear = compiled(compile_trusted, pattern), compiled(compile_java, pattern)
        accepted.update(java=bool(java), re=bool(trusted), re2=bool(linear))
        if trusted and (ours := list(results(trusted, texts, groups))) != java:
            differing.append((pattern, texts, ours, java))
        if linear and (ours := [str(linear.matches(each)) for each in texts]) != java[::3]:
            differing.append((pattern, texts, ours, java[::3]))
    return differing, accepted


def test_a_generated_pattern_matches_replaces_and_splits_as_in_java_or_is_refused():
    differing, accepted = compare(seeded(), 5000)

    assert differing == []
    assert accepted["java"] > 3000
    assert accepted["re"] > 0.84 * accepted["java"]
    assert accepted["re2"] > 0.66 * accepted["java"]
