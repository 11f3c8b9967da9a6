"""Builds the outcomes of drills, and reads the page that is made from them."""

from html.parser import HTMLParser
from xml.etree import ElementTree

from kbroker.drills.bug_grouping import bugs_in
from kbroker.drills.faults.names import split_service
from kbroker.drills.report_types import (
    DrillFinding,
    DrillReport,
    DrillResult,
    Moment,
    ScenarioResult,
    StoryLine,
)
from kbroker.drills.reports.files import junit_text
from kbroker.drills.reports.page import html_text

AWKWARD = "<script>x</script>\"'&amp;]]>\x00\x1b[2J\r\n\u202e\udcff\uffff é"


def finding(rule, level="error", **fields):
    usual = {"message": f"harm of {rule}", "cause": f"cause of {rule}", "fix": f"fix of {rule}"}
    usual |= {"client_id": "billing", "software": "", "topic": None, "partition": None}
    usual |= {"group": None, "offsets": [], "provoked_by": [], "count": 1}
    return DrillFinding(rule=rule, level=level, **usual | fields)


def drill(name, *findings, **fields):
    """Return the result of a drill, which has failed if one of the findings is an error."""
    result = "failed" if any(each.level == "error" for each in findings) else "ok"
    usual = {
        "result": result,
        "reason": "",
        "fault": f"Fault of {name}.",
        "questions": [],
    }
    usual |= {"faults": [], "unchecked": [], "repeat": f"again {name}", "seconds": 1.5}
    return DrillResult(name=name, findings=list(findings), **usual | fields)


def missed(name, **fields):
    return drill(name, result="not reached", reason="no transaction was made", **fields)


def report(*drills, command=("npm", "test"), is_service=False, untried=()):
    fields = {"command": list(command), "is_service": is_service, "untried": list(untried)}
    return DrillReport(bugs=bugs_in(drills), drills=list(drills), **fields)


def scenario(name, result):
    service, rest = split_service(name)
    parts = {"service": service, "moment": rest.split("+")[0], "fault": "", "incident": ""}
    return ScenarioResult(name=name, result=result, **parts)


def scenarios(**names):
    """Return scenarios by their results, as in `scenarios(ok="a+b", not_reached="c+d e+f")`."""
    return [scenario(one, key.replace("_", " ")) for key in names for one in names[key].split()]


def moment(time, kind, text="offset 1", failure=None, actor="billing"):
    return Moment(time=time, kind=kind, actor=actor, text=text, failure=failure)


def work(count, start=0.0, step=0.01):
    """Return fetches, writes and commits in turn."""
    kinds = ("fetch", "write", "commit")
    return [moment(start + at * step, kinds[at % 3], f"offset {at}") for at in range(count)]


def report_with(text):
    """Return a report that has `text` in every field of text, and in every kind of result."""
    words = dict.fromkeys(("message", "cause", "fix"), text) | {"results": [text]}
    findings = [finding(rule, **words) for rule in ("stuck", text)]
    story = [StoryLine(time=1.0, text=text, is_fault=True), StoryLine(time=None, text=text)]
    findings.append(finding("lost", headline=text, story=story, **words))
    warning = finding(text, "warning", **words)
    fields = dict.fromkeys(("reason", "fault", "repeat", "output"), text)
    fields |= {"faults": [text], "unchecked": [text], "questions": ["loss"]}
    fields["timeline"] = [moment(0, "fault", text, None, text), moment(1, "write", text, text)]
    fields["scenarios"] = [scenario(f"{text}+reset", "failed")]
    return report(
        drill(f"a{text}", *findings, warning, **fields),
        drill(f"b{text}", *findings, **fields),
        drill(f"c{text}", result="failed", **fields),
        drill(f"d{text}", result="not reached", **fields),
        drill(f"e{text}", warning, **fields),
        command=[text],
        untried=[f"{text}+down"],
    )


class _Parser(HTMLParser):
    def __init__(self):
        super().__init__()
        self.builder = ElementTree.TreeBuilder()
        self.handle_data = self.builder.data
        self.handle_endtag = self.builder.end

    def handle_starttag(self, tag, attributes):
        self.builder.start(tag, dict(attributes))
        if tag == "meta":
            self.builder.end(tag)


def page_of(outcome):
    parser = _Parser()
    parser.feed(html_text(outcome))
    return parser.builder.close()


def styled(parent, style):
    return [each for each in parent.iter() if style in each.get("class", "").split()]


def words(element):
    return " ".join(" ".join(element.itertext()).split())


def unwrapped(text):
    return " ".join(text.split())


def cases(outcome):
    """Return the test cases of the JUnit report by their names."""
    root = ElementTree.fromstring(junit_text(outcome).encode())
    return {each.get("name"): each for each in root.iter("testcase")}
