"""The Node, Go and Java in the manual use only names that our libraries declare.

This compares text, so it needs no compiler. It knows the members of `kafka` and of our classes.
Further along a chain of calls, a name only has to be declared somewhere in the library.
"""

import re

from tests.manual import blocks, files, source, spans, user_pages

JAVA = "packaging/java/src/main/java/io/kbroker/"
ARGUMENTS = r"\((?:[^()]|\((?:[^()]|\((?:[^()]|\([^()]*\))*\))*\))*\)"
OBJECTS = "kafka|rule|node|leader|first|login|options"  # what the pages call our objects


def code_of(language, page):
    """Return a language's blocks and its page's inline code, without strings and comments."""
    found = [code for text in user_pages().values() for code in blocks(text, language)]
    found += spans(user_pages()[f"docs/{page}.md"])
    return re.sub(r'"[^"\n]*"|//.*', "", ";\n".join(found))


def named(pattern, text):
    found = set(re.findall(pattern, text))
    assert found, pattern
    return found


def chained(starts, code):
    """Return the members in the chains of calls that begin with one of these names."""
    chains = named(rf"(?<![\w.])(?=(?:{starts})((?:\.\w+(?:{ARGUMENTS})?)+))", code)
    return {name for each in chains for name in re.findall(r"\w+", re.sub(ARGUMENTS, "", each))}


def test_the_node_snippets_use_only_declared_names():
    code, types = code_of("js", "node"), source("packaging/node/lib/", suffix=".d.ts")
    member = r"(?m)(?:^ *|[{;] )(?:readonly )?(\w+)\??[:(<]"

    def members(*interfaces):
        bodies = named(rf"(?ms)^export interface (?:{'|'.join(interfaces)}) .*?^}}", types)
        return named(r"(?m)^  (?:readonly )?(\w+)", "\n".join(bodies))

    imports = " ".join(re.findall(r'import {(.*)} from "kbroker"', "".join(user_pages().values())))
    functions = named(r"\w+", imports) | named(r"\b(\w+Broker)\(", code)
    assert functions - named(r"export \w+ (\w+)", types) == set()
    assert named(r"\bkafka\.(\w+)", code) - members("Broker", "Operations") == set()
    for group, name in named(r"\bkafka\.(\w+)\.(\w+)\(", code):
        (body,) = named(rf"(?ms)^  (?:readonly )?{group}: {{(.*?)^  }}", types)
        assert f"\n    {name}(" in body, (group, name)
    assert named(r"\brule\.(\w+)", code) - members("Rule") == set()
    assert chained(OBJECTS, code) - named(member, types) == set()
    starts = " ".join(named(r"(?s)(?:start|with)Broker\((?:t, )?{(.*?)}[,)]\s*(?:;|async)", code))
    assert named(r"(\w+):", starts) - members("StartOptions", "BrokerOptions") == set()
    calls = re.sub(r"headers: {.*?}", "", " ".join(named(rf"\bkafka[\w.]+{ARGUMENTS}", code)))
    assert named(r"(\w+):", calls) - named(member, types) == set()


def test_the_go_snippets_use_only_declared_names():
    code = code_of("go", "go")
    own = (each for each in files() if re.fullmatch(r"packaging/go/\w+(?<!_test)\.go", each))
    library = source(*own)
    exported = named(r"(?m)^(?:func |type |var |const |\t(?=\w+ += ))([A-Z]\w*)", library)
    methods = named(r"(?m)^func \(\w+ \*?(\w+)\) ([A-Z]\w*)", library)
    members = {name for _, name in methods} | named(r"(?m)^\t([A-Z]\w*) ", library)
    assert (named(r"\bkbroker\.([A-Z]\w*)", code) | named(r"\bWith\w+", code)) - exported == set()
    assert {("Broker", name) for name in named(r"\bkafka\.(\w+)", code)} - methods == set()
    assert chained(OBJECTS, code) - members == set()
    literals = " ".join(named(r"kbroker\.\w+{.*", code))
    assert named(r"(\w+):", literals) - members == set()


def test_the_java_snippets_use_only_declared_names():
    code = code_of("java", "java")
    paths = {re.sub(r".*/|\.java", "", each): each for each in files() if each.startswith(JAVA)}

    def members(*prefixes):
        text = source(*prefixes)
        declared = named(
            r"(?m)^ *(?:public |\w\S* (?=\w+\(\)(?: default .*)?;))[^=(\n]*?(\w+)\(", text
        )
        return declared

    broker = members(paths["KBroker"], paths["Operations"])
    assert named(r"\bkafka\.(\w+)\(", code) - broker == set()
    classes = {*paths, *named(r"\bclass (\w+)", code)}  # a recipe may declare its own
    assert named(r"\b\w*KBroker\w*", code) - classes == set()
    for owner, name in named(rf"\b({'|'.join(paths)})\.(?!class\b)(\w+)", code):
        assert re.search(rf"\b{name}\b ?[(,;\n]", source(paths[owner])), (owner, name)
    calls = chained("|".join([OBJECTS, *paths]), code) - {"class"}
    assert {each for each in calls if each[0].islower()} - members(JAVA) == set()
    for annotation, attributes in named(rf"@(\w*KBroker\w*)({ARGUMENTS})", code):
        assert set(re.findall(r"(\w+) =", attributes)) - members(paths[annotation]) == set()
