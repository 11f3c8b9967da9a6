"""python -m tests.interop.guides [NAME...]: runs the scripts of the guides, and renews their pages.

Where a script draws a picture, that is renewed too.
"""

import sys

from tests.interop.guides.pages import page_of, renewed, run, scripts

PICTURES = {"backlog": ["1000000", "backlog.svg"], "why_fast": ["why-fast.svg"]}


def main() -> int:
    names = sys.argv[1:]
    chosen = [script for script in scripts() if not names or script.stem in names]
    if len(chosen) < len(names):
        print(f"The guides are: {', '.join(script.stem for script in scripts())}", file=sys.stderr)
        return 1
    for script in chosen:
        page = page_of(script)
        page.write_text(renewed(page.read_text(), run(script, PICTURES.get(script.stem, []))))
        print(page.name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
