// Pages through the records of a topic, tails it, and shows a single record.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { content, count, number, size, time } from "./format.js";
import { checkbox, dialog, filters, numberInput, position, search, select } from "./forms.js";
import { href, numeric } from "./route.js";
import { topicHeading } from "./topics.js";
import { button, commas, empty, facts, link, problem, repeat, section, state, table, tableRow, warnings } from "./widgets.js";

const ROWS_MAX = 500; // in the table at a time
const TAIL_MS = 500;
const SEARCH_MS = 10_000; // a search without results then waits for a click
const FORMATS = ["auto", "json", "text", "hex"];

export function recordsPage({ signal, query }) {
  const isNewest = (query.start ?? "newest") === "newest";
  const list = new RecordList(query, signal);
  if (isNewest && query.live) repeat(signal, TAIL_MS, () => list.tail());
  else list.loadMore();
  return [
    topicHeading(query.topic),
    filters(
      search(query.search, "Text in key, value or headers"),
      numberInput("Partition", "partition", { value: query.partition, placeholder: "all" }),
      position("Start", "start", ["newest", "oldest"], query.start, numeric(query.at)),
      select("Show as", "format", FORMATS, query.format),
      checkbox("Uncommitted", "uncommitted", query.uncommitted),
      isNewest && checkbox("Live tail", "live", query.live)),
    list.element,
  ];
}

class RecordList {
  rest = null; // the unread [partition, start, end]
  ends = null; // the [partition, offset] after which a tail continues
  skipped = 0;
  notices = h("div");
  status = h("span", {}, "Loading…");
  more = button("Load more", () => this.loadMore(), { hidden: true });

  constructor(query, signal) {
    const { topic, search, start } = query;
    this.signal = signal;
    this.wanted = { topic, search, partition: numeric(query.partition), uncommitted: Boolean(query.uncommitted) };
    this.seek = { start, at: numeric(query.at) };
    this.columns = columns(query);
    this.table = table(this.columns, []);
    this.body = this.table.querySelector("tbody");
    this.none = search || query.at
      ? empty("No record matches", "Change the filter or the start.")
      : empty("There are no records yet", "Produce one, or tick Uncommitted to include open transactions.");
    this.table.hidden = this.none.hidden = true;
    const footer = h("p", { class: "pager" }, this.status, this.more);
    this.element = h("div", {}, this.notices, this.table, this.none, footer);
  }

  /** Return the result of a call, or null after showing its error. */
  async call(name, fields) {
    try {
      const result = await call(name, { ...this.wanted, ...fields });
      show(this.notices, warnings(result));
      return result;
    } catch (error) {
      show(this.notices, problem(error.message));
      show(this.status);
      return null;
    }
  }

  async loadMore() {
    if (this.more.ariaDisabled) return;
    this.more.ariaDisabled = "true"; // unlike `disabled`, this keeps the focus
    const deadline = Date.now() + SEARCH_MS;
    let found;
    do {
      found = await this.call("records", { ...this.seek, rest: this.rest });
      if (found) this.addPage(found);
    } while (found?.rows.length === 0 && this.rest.length > 0 && Date.now() < deadline && !this.signal.aborted);
    this.more.ariaDisabled = null;
    this.more.hidden = found?.rest.length === 0;
    show(this.more, found ? "Load more" : "Try again");
  }

  addPage({ rows, rest }) {
    this.rest = rest;
    this.body.append(...rows.map((each) => tableRow(this.columns, each)));
    while (this.body.rows.length > ROWS_MAX) this.body.firstChild.remove();
    const unread = rest.reduce((sum, [, start, end]) => sum + end - start, 0);
    this.showCount(unread > 0 && `, ${count(unread, "offset")} left to read`);
  }

  async tail() {
    const found = await (this.ends ? this.call("records.tail", { ends: this.ends }) : this.call("records"));
    if (found === null) return;
    this.ends = found.ends;
    this.skipped += found.skipped ?? 0;
    this.body.prepend(...found.rows.map((each) => tableRow(this.columns, each)));
    while (this.body.rows.length > ROWS_MAX) this.body.lastChild.remove();
    this.showCount(", waiting for more");
    if (this.skipped > 0) {
      this.notices.append(h("p", { class: "notice warning" }, `Skipped ${count(this.skipped, "offset")} to keep up.`));
    }
  }

  showCount(remark) {
    const shown = this.body.rows.length;
    this.table.hidden = shown === 0;
    this.none.hidden = shown > 0 || this.rest?.length > 0;
    show(this.status, count(shown, "record"), remark);
  }
}

function columns({ topic, format, uncommitted }) {
  function offsetLink({ partition, offset }) {
    const query = { topic, partition, offset, format };
    // A dialog keeps the list's position; the link itself can be copied or opened in a new tab.
    function onclick(event) {
      if (event.ctrlKey || event.metaKey || event.shiftKey) return;
      event.preventDefault();
      dialog(link("record", query, `${topic}-${partition}, offset ${offset}`), detail(query));
    }
    return h("a", { href: href("record", query), onclick }, number(offset));
  }
  const header = ([name, value]) => [h("span", { class: "muted" }, `${name}=`), content(value)];
  return [
    ["Timestamp", (each) => time(each.timestamp), "muted"],
    ["Partition", (each) => each.partition, "number"],
    ["Offset", offsetLink, "number"],
    ...(uncommitted ? [["Transaction", (each) => each.transaction && state(each.transaction)]] : []),
    ["Key", (each) => content(each.key, format), "mono clip key"],
    ["Value", (each) => content(each.value, format), "mono clip wide"],
    ["Headers", (each) => [commas(each.headers.map(header)), each.header_count > each.headers.length && "…"], "mono clip"],
  ];
}

export function recordPage({ query }) {
  return [topicHeading(query.topic), filters(select("Show as", "format", FORMATS, query.format)), detail(query)];
}

function detail({ topic, partition, offset, format }) {
  const part = (title, field) => section(
    [title, field && h("small", {}, ` ${size(field.size)}`, field.decoded !== undefined && ", decoded with its schema")],
    field?.error && problem(`Not decoded. ${field.error}`, "warning"),
    field?.is_truncated && problem("Only the beginning is shown. kbroker consume prints all of it.", "warning"),
    h("pre", { class: "card" }, content(field, format, true)));
  const headers = [["Name", ([name]) => name, "mono wrap"], ["Value", ([, value]) => content(value, format), "mono wrap"]];
  const render = (record) => [
    warnings(record),
    facts({
      Partition: record.partition,
      Offset: number(record.offset),
      Timestamp: time(record.timestamp),
      ...(record.transaction && { Transaction: state(record.transaction) }),
    }),
    part("Key", record.key),
    part("Value", record.value),
    record.header_count > 0 && section(count(record.header_count, "header"), table(headers, record.headers)),
  ];
  const element = h("div", { class: "detail" }, "Loading…");
  call("records.detail", { topic, partition: numeric(partition), offset: numeric(offset) })
    .then(render, (error) => problem(error.message))
    .then((children) => show(element, children));
  return element;
}
