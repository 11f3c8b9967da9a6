"""Builds XML and HTML in which any text stays text, and writes JUnit XML."""

from typing import Final
from xml.etree import ElementTree
from xml.etree.ElementTree import Element

from .text import printable_lines

_JUNIT_COUNTS: Final = {
    "tests": "testcase",
    "failures": "failure",
    "errors": "error",
    "skipped": "skipped",
}


def element(tag: str, /, *children: Element | str | None, **attributes: str) -> Element:
    """Build an element, leaving out children that are None and escaping what XML cannot hold.

    In the names of attributes, `class_` stands for "class" and `aria_label` for "aria-label".
    """
    made = Element(tag)
    for name, value in attributes.items():
        made.set(name.rstrip("_").replace("_", "-"), printable_lines(value))
    for child in children:
        if isinstance(child, Element):
            made.append(child)
        elif child and len(made):
            made[-1].tail = (made[-1].tail or "") + printable_lines(child)
        elif child:
            made.text = (made.text or "") + printable_lines(child)
    return made


def junit_document(suites: Element) -> str:
    """Add the counts to a `testsuites` element and to its suites, and return the document."""
    for each in [suites, *suites]:
        each.attrib |= {name: str(len(list(each.iter(tag)))) for name, tag in _JUNIT_COUNTS.items()}
    ElementTree.indent(suites)
    encoded: bytes = ElementTree.tostring(suites, "utf-8", xml_declaration=True)
    return encoded.decode() + "\n"
