// Tells the user which records a table or an export leaves out, although they might match.

import { h, show } from "./dom.js";
import { count } from "./format.js";
import { here } from "./route.js";
import { problem } from "./widgets.js";

export class Omissions {
  element = h("div");
  heldBack = { records: 0 };
  uncompared = new Map(); // the number of records for each reason
  hasSkipped = false; // batches without the operand, whose records are not counted

  /** The sentence for an empty result. */
  get noMatch() {
    if (this.uncompared.size > 0) return "No match among the records that could be compared";
    return this.heldBack.records > 0 ? "No match before the open transactions" : "No record matches";
  }

  /** Add the counts of one call. */
  add(page) {
    this.heldBack = page.held_back ?? this.heldBack;
    for (const [reason, records] of Object.entries(page.uncompared)) {
      this.uncompared.set(reason, (this.uncompared.get(reason) ?? 0) + records);
    }
    this.hasSkipped ||= page.has_skipped;
    const start = this.hasSkipped ? "At least " : "";
    const texts = [...this.uncompared].map(([reason, records]) => `${start}${count(records, "record")} could not be compared: ${reason}.`);
    const { records, is_exact } = this.heldBack;
    if (records > 0) {
      texts.unshift([
        `Open transactions hold back ${is_exact ? "" : "up to "}${count(records, "record")}, which this result leaves out. `,
        h("a", { href: here({ uncommitted: true }) }, "Include uncommitted records"),
      ]);
    }
    const notices = h("div", {}, texts.map((each) => problem(each, "warning")));
    // A live tail must not replace the link while it is being clicked.
    if (notices.textContent !== this.element.textContent) show(this.element, notices);
  }
}
