// Takes records out of the console, to a file or to the clipboard.

import { call } from "./api.js";
import { h, show } from "./dom.js";
import { count, size } from "./format.js";
import { dialog } from "./forms.js";
import { Omissions } from "./omissions.js";
import { problem, progressBar, warnings } from "./widgets.js";

const EXPORT_BYTES_MAX = 268_435_456; // the browser holds the file until it is complete

/** Download all records that match. Closing the dialog cancels that. */
export async function exportRecords(wanted) {
  const [bar, status, notices] = [progressBar(), h("div", { role: "status" }, "Reading…"), h("div")];
  const omissions = new Omissions();
  const form = dialog(`Export from ${wanted.topic}`, [bar.element, status, omissions.element, notices]);
  const close = show(form.querySelector("footer button"), "Cancel");
  let [file, records, rest, topicId] = [new Blob(), 0, null, null];
  try {
    do {
      const page = await call("records.export", { ...wanted, rest });
      if (!form.isConnected) return;
      if ((topicId ??= page.topic_id) !== page.topic_id) throw new Error("The topic was deleted and created again.");
      file = new Blob([file, page.lines.map((line) => `${line}\n`).join("")]);
      if (file.size > EXPORT_BYTES_MAX) {
        throw new Error(`The file would exceed ${size(EXPORT_BYTES_MAX)}. Narrow the filter, or use kbroker consume --json.`);
      }
      records += page.lines.length;
      rest = page.rest;
      omissions.add(page);
      bar.advance(page);
      show(status, `${count(records, "record")} so far`);
      notices.append(...warnings(page).filter((each) => !notices.textContent.includes(each.textContent)));
    } while (rest.length > 0);
    const name = `${wanted.topic}.jsonl`;
    if (records > 0) download(file, name);
    show(status, records > 0 ? `Exported ${count(records, "record")} to ${name}, ${size(file.size)}.` : `${omissions.noMatch}.`);
  } catch (error) {
    show(status, problem(`Nothing was exported. ${error.message}`));
  }
  show(close, "Close");
}

function download(file, name) {
  const href = URL.createObjectURL(file);
  h("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // Over plain HTTP, only a page on loopback has that API.
  document.oncopy = (event) => {
    event.clipboardData.setData("text/plain", text);
    event.preventDefault();
  };
  const isCopied = document.execCommand("copy");
  document.oncopy = null;
  if (!isCopied) throw new Error("The browser does not allow copying.");
}
