// Pages through the records of a topic, tails it, and shows a single record.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { copy, exportRecords } from "./export.js";
import { conditions, recordFilter } from "./filter.js";
import { content, count, number, size, time, visible } from "./format.js";
import { checkbox, dialog, filters, numberInput, position, select, valuesOf } from "./forms.js";
import { Omissions } from "./omissions.js";
import { produceAgain, registryFor } from "./produce.js";
import { href, numeric } from "./route.js";
import { topicHeading } from "./topics.js";
import { badge, button, commas, empty, facts, link, problem, progressBar, repeat, section, state, table, tableRow, warnings, writeButton } from "./widgets.js";

const ROWS_MAX = 500; // in the table at a time
const TAIL_MS = 500;
const PAGE_ROWS = 50; // of one call
const UNDECIDED = ["open", "unknown"];
const FORMATS = ["auto", "json", "text", "hex"];

let isExportPending = false; // until the page has applied the filter that was typed

export function recordsPage({ signal, query, about }) {
  const isNewest = (query.start ?? "newest") === "newest";
  const list = new RecordList({ ...query, live: isNewest && query.live }, signal, applyAndExport);
  if (list.isLive) repeat(signal, TAIL_MS, () => list.tail());
  else list.loadMore();
  const form = filters(
    recordFilter(query, about.choices.operator),
    numberInput("Partition", "partition", { value: query.partition, placeholder: "all" }),
    position("Start", "start", ["newest", "oldest"], query.start, numeric(query.at)),
    select("Show as", "format", FORMATS, query.format),
    checkbox("Uncommitted", "uncommitted", query.uncommitted),
    isNewest && checkbox("Live tail", "live", query.live));
  const applied = JSON.stringify(valuesOf(form));
  function applyAndExport() {
    if (JSON.stringify(valuesOf(form)) === applied) return list.export();
    isExportPending = form.checkValidity();
    form.requestSubmit();
  }
  if (isExportPending) list.export();
  isExportPending = false;
  return [topicHeading(query.topic, about), form, list.element];
}

class RecordList {
  restart = h("div"); // says why the table has started over
  notices = h("div");
  status = h("span", {}, "Loading…");
  more = button("Load more", () => void this.loadMore(), { hidden: true }); // a cancelled call must not keep it busy
  bar = progressBar();
  cancel = button("Cancel", () => this.stop("Continue the search"));
  loading = null; // the AbortController of the pages being read
  omitted = h("div");
  none = h("div");

  constructor(query, signal, onExport) {
    const { topic, search, start } = query;
    const where = conditions(query);
    this.isSearch = Boolean(search) || where.length > 0;
    this.isLive = Boolean(query.live);
    this.signal = signal;
    const filter = { search, where, shows_hex: query.format === "hex", uncommitted: Boolean(query.uncommitted) };
    this.wanted = { topic, partition: numeric(query.partition), ...filter };
    this.seek = { start, at: numeric(query.at) };
    this.columns = columns(query);
    this.table = table(this.columns, []);
    this.body = this.table.querySelector("tbody");
    this.table.classList.add("records");
    this.table.hidden = this.none.hidden = true;
    const save = button("Export", onExport);
    const results = h("p", { class: "pager results" }, this.status, this.bar.element, this.cancel, save);
    this.element = h("div", {}, this.restart, this.notices, this.omitted, results, this.table, this.none, h("p", {}, this.more));
    this.clear();
  }

  clear() {
    this.topicId = null;
    this.rest = null; // the unread [partition, start, end]
    this.ends = null; // the [partition, offset] after which a tail continues
    this.unread = null; // offsets
    this.skipped = 0; // offsets
    this.dropped = 0; // rows
    this.deleted = 0; // offsets before the start of the log
    this.undecided = new Map(); // the table's rows whose transaction may still end, with their records
    this.omissions = new Omissions();
    show(this.omitted, this.omissions.element);
    show(this.body);
  }

  /** Clear the table and return true, if this page is not of the log that the table shows. */
  startsOver({ topic_id, is_rewound }) {
    const isOther = (this.topicId ??= topic_id) !== topic_id;
    if (!isOther && !is_rewound) return false;
    const cause = isOther ? "The topic was deleted and created again" : "The topic has lost its newest records";
    show(this.restart, problem(`${cause}, so the table started over at ${time(Date.now())}.`, "warning"));
    this.clear();
    return true;
  }

  makeRow(record) {
    const row = tableRow(this.columns, record);
    if (this.isLive && UNDECIDED.includes(record.transaction)) this.undecided.set(row, record);
    return row;
  }

  showOutcomes(outcomes) {
    const found = new Map(outcomes.map((each) => [`${each.partition}/${each.offset}`, each.transaction]));
    for (const [row, record] of this.undecided) {
      const transaction = found.get(`${record.partition}/${record.offset}`);
      if (row.parentNode && (transaction === undefined || transaction === record.transaction)) continue;
      this.undecided.delete(row);
      if (row.parentNode) row.replaceWith(this.makeRow({ ...record, transaction }));
    }
  }

  export() {
    exportRecords({ ...this.wanted, ...this.seek });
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

  /** Read the next page. A search goes on to the topic's end, or until its matches fill the table. */
  async loadMore() {
    if (this.loading) return;
    const { signal } = (this.loading = new AbortController());
    this.more.ariaDisabled = "true"; // unlike `disabled`, this keeps the focus
    this.bar.element.hidden = this.cancel.hidden = !this.isSearch;
    const rowsMin = this.isSearch ? ROWS_MAX - PAGE_ROWS + 1 : 1;
    for (let rows = 0; rows < rowsMin && this.unread !== 0; ) {
      const found = await this.call("records", { ...this.seek, rest: this.rest });
      if (signal.aborted || this.signal.aborted) return;
      if (found === null) return this.stop("Try again");
      if (this.startsOver(found)) {
        rows = 0;
        continue;
      }
      this.addPage(found);
      rows += found.rows.length;
    }
    this.stop("Load more");
  }

  stop(next) {
    this.loading.abort();
    this.loading = this.more.ariaDisabled = null;
    this.bar.element.hidden = this.cancel.hidden = true;
    this.more.hidden = this.unread === 0 || this.isLive;
    show(this.more, next);
    if (this.unread === null) show(this.status);
  }

  addPage(page) {
    this.rest = page.rest;
    this.unread = page.unread;
    this.ends ??= page.ends;
    this.bar.advance(page);
    this.deleted = page.deleted;
    this.omissions.add(page);
    this.body.append(...page.rows.map((each) => this.makeRow(each)));
    for (; this.body.rows.length > ROWS_MAX; this.dropped++) this.body.firstChild.remove();
    this.showCount([
      this.dropped > 0 && ` after the first ${number(this.dropped)}`,
      this.unread > 0 && `, ${count(this.unread, "offset")} left to read`,
    ]);
  }

  async tail() {
    if (this.ends === null) await this.loadMore();
    const undecided = [...this.undecided.values()].map((each) => [each.partition, each.offset]);
    const found = this.ends && (await this.call("records.tail", { ends: this.ends, undecided }));
    if (found === null) return;
    if (this.startsOver(found)) return this.loadMore();
    this.ends = found.ends;
    this.omissions.add(found);
    this.skipped += found.skipped;
    this.body.prepend(...found.rows.map((each) => this.makeRow(each)));
    while (this.body.rows.length > ROWS_MAX) this.body.lastChild.remove();
    this.showOutcomes(found.outcomes);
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
    if (!this.none.hidden) show(this.none, this.explainEmpty());
  }

  explainEmpty() {
    const written = this.ends.reduce((sum, [, end]) => sum + end, 0);
    const isHeldBack = this.omissions.heldBack.records > 0;
    const deletion = this.deleted > 0 && `Retention or a request has deleted the records at ${count(this.deleted, "offset")}. `;
    if (this.ends.length === 0) return empty("No partition can be read");
    if (written === this.deleted && !isHeldBack) {
      return deletion ? empty("All records were deleted", deletion) : empty("There are no records yet");
    }
    if (this.isSearch || this.seek.at !== null) return empty(this.omissions.noMatch, deletion, "Change the filter or the start.");
    if (this.wanted.uncommitted) return empty("No records are left", deletion, "The remaining offsets are transaction markers, or were compacted.");
    return empty("No committed records can be read", deletion, "Tick Uncommitted to include open and aborted transactions.");
  }
}

function columns({ topic, format, uncommitted }) {
  const registry = registryFor(topic);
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
  const header = ([name, value]) => [h("span", { class: "muted" }, visible(name), "="), content(value)];
  return [
    ["Timestamp", (each) => time(each.timestamp), "muted"],
    ["Partition", (each) => each.partition, "number"],
    ["Offset", offsetLink, "number"],
    ...(uncommitted ? [["Transaction", (each) => each.transaction && state(each.transaction)]] : []),
    ["Key", (each) => content(each.key, format), "mono clip key"],
    ["Format", (each) => formats(each, registry), "format double"],
    ["Value", (each) => content(each.value, format), "mono clip wide"],
    ["Headers", (each) => [commas(each.headers.map(header)), each.header_count > each.headers.length && "…"], "mono clip"],
  ];
}

/** Name the format of the value, and that of a key with a schema. */
function formats({ key, value }, registry) {
  const name = (field) => (field.error ? badge("not decoded", "warning") : badge(field.format, field.schema_id && "good"));
  return [
    withoutSchemaId(registry, "value", value, () => badge("no schema id", "warning"), value ? name(value) : badge("tombstone")),
    withoutSchemaId(registry, "key", key, () => h("small", {}, "key: no schema id"), key?.schema_id && h("small", {}, `key: ${key.format}`)),
  ];
}

/** Show `usual`, and then `mark(subject)` if the part lacks its subject's id. Records do not wait for the registry. */
function withoutSchemaId(registry, part, field, mark, usual) {
  if (!field || field.schema_id || field.error) return usual;
  const slot = h("span", { class: "slot" }, usual);
  registry.then((found) => found?.subjects[part] && show(slot, mark(found.subjects[part])));
  return slot;
}

/** Return the buttons of an opened record. They fetch all of it, since the page may show only a part. */
function actions(where) {
  const outcome = h("span", { class: "good", role: "status" });
  const action = (title, use, success, make = button) => make(title, async () => {
    show(outcome);
    try {
      const { line } = await call("records.line", where);
      await use(JSON.parse(line), line);
      show(outcome, success);
    } catch (error) {
      show(outcome, h("span", { class: "bad" }, error.message));
    }
  });
  return h("header", {},
    action("Produce again", (record) => produceAgain(record, (text) => show(outcome, text)), null, writeButton),
    action("Copy value", ({ value }) => copy(value?.base64 ?? value ?? "null"), "Copied the value."),
    action("Copy record", (_, line) => copy(line), "Copied, for kbroker produce --json."),
    outcome);
}

export function recordPage({ query, about }) {
  return [topicHeading(query.topic, about), filters(select("Show as", "format", FORMATS, query.format)), detail(query)];
}

function detail({ topic, partition, offset, format }) {
  const where = { topic, partition: numeric(partition), offset: numeric(offset) };
  const registry = registryFor(topic);
  const part = (title, field) => section(
    [title, field && h("small", {}, ` ${size(field.size)}, ${field.format}`, field.schema_id && `, decoded with schema ${field.schema_id}`)],
    field?.error && problem(`Not decoded. ${field.error}`, "warning"),
    withoutSchemaId(registry, title.toLowerCase(), field, (subject) => problem(`No schema id, although there is a subject ${subject}.`, "warning")),
    field?.is_truncated && problem("Only the beginning is shown. kbroker consume prints all of it.", "warning"),
    h("pre", { class: "card" }, content(field, format, true)));
  const headers = [["Name", ([name]) => name, "mono wrap"], ["Value", ([, value]) => content(value, format), "mono wrap"]];
  const render = (record) => [
    warnings(record),
    actions(where),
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
  call("records.detail", where)
    .then(render, (error) => problem(error.message))
    .then((children) => show(element, children));
  return element;
}
