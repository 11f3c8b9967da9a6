// Formats numbers, times and the bytes of records. selector.py must find whatever is shown of those.

import { h } from "./dom.js";

export const UNKNOWN = "–";
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"(?:\s*:)?|\{\s*\}|\[\s*\]|[{}[\],]|[^\s{}[\],"]+/g;
const JSON_TOKENS_MAX = 20_000; // longer JSON is neither coloured nor indented
const INDENT_MAX = 32;

const SPACE_MARKS = { "\n": "↵", "\r": "↵", "\t": "→" };
const SPACE_MARKS_MAX = 8;

const pad = (value, width = 2) => String(value).padStart(width, "0");
export const number = (value) => (value == null ? UNKNOWN : value.toLocaleString("en-US"));
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;

/** Mark the white space at the ends of a string. The marks are a style, so they are never copied. */
export function visible(text) {
  if (typeof text !== "string" || text === text.trim()) return text;
  const marks = (spaces) => Array.from(spaces.slice(0, SPACE_MARKS_MAX), (each) => SPACE_MARKS[each] ?? "␣").join("");
  const marked = (spaces) => spaces && h("span", { class: "spaces", title: "White space", "data-marks": marks(spaces) }, spaces);
  const [start, middle] = [text.length - text.trimStart().length, text.trim()];
  return [marked(text.slice(0, start)), middle, marked(text.slice(start + middle.length))];
}

export function size(bytes) {
  if (bytes == null) return UNKNOWN;
  const power = Math.min(4, Math.floor(Math.log2(bytes || 1) / 10));
  return power ? `${(bytes / 1024 ** power).toFixed(1)} ${"KMGT"[power - 1]}iB` : `${bytes} B`;
}

export const UNITS = { days: 86400, hours: 3600, minutes: 60, seconds: 1 };

export function duration(seconds) {
  const [unit, length] = Object.entries(UNITS).find(([, each]) => seconds >= each) ?? ["seconds", 1];
  return count(Math.round((10 * seconds) / length) / 10, unit.slice(0, -1));
}

/** Format milliseconds since 1970 in the browser's time zone. */
export function time(ms) {
  if (ms == null || ms < 0) return UNKNOWN;
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return String(ms);
  const day = `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
  return `${day} ${date.toTimeString().slice(0, 8)}.${pad(date.getMilliseconds(), 3)}`;
}

/** Replace the \u escapes of visible characters beyond ASCII. Invisible ones stay escaped. */
const unescaped = (text) =>
  text.replace(/\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|\\u[0-9a-f]{4}|\\./gi, (escape) => {
    const character = /^\\u./.test(escape) && !escape.includes("U") ? JSON.parse(`"${escape}"`) : "";
    return /^[^\0-\x7f\p{Cc}\p{Cf}\p{Co}\p{Cs}\p{Z}]$/u.test(character) ? character : escape;
  });

/** Colour JSON from its text, since parsed numbers lose digits. Other text stays as it is. */
export function json(text, isExpanded) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  const tokens = unescaped(text).match(JSON_TOKEN);
  if (tokens.length > JSON_TOKENS_MAX) return unescaped(text);
  let depth = 0;
  const line = (change) => (isExpanded ? `\n${"  ".repeat(Math.min((depth += change), INDENT_MAX))}` : "");
  return tokens.map((token) => {
    if (token === "{" || token === "[") return token + line(1);
    if (token === "}" || token === "]") return line(-1) + token;
    if (token === ",") return `,${line(0) || " "}`;
    if (token.endsWith(":")) return h("span", { class: "muted" }, `${token} `);
    return h("span", { class: token[0] === '"' ? "string" : "literal" }, token);
  });
}

function hex(bytes, isExpanded) {
  const digits = (some) => Array.from(some, (byte) => pad(byte.toString(16))).join(" ");
  if (!isExpanded) return digits(bytes);
  const lines = [];
  for (let start = 0; start < bytes.length; start += 16) {
    const some = bytes.subarray(start, start + 16);
    const ascii = String.fromCharCode(...some).replace(/[^ -~]/g, ".");
    lines.push(`${pad(start.toString(16), 6)}  ${digits(some).padEnd(47)}  ${ascii}`);
  }
  return lines.join("\n");
}

/** Show a key, value or header as "auto", "json", "text" or "hex". */
export function content(field, format = "auto", isExpanded = false) {
  if (field === null || field.size === 0) return h("i", { class: "muted" }, field ? "empty" : "null");
  const bytes = Uint8Array.from(atob(field.base64), (each) => each.charCodeAt(0));
  const text = new TextDecoder().decode(bytes, { stream: field.is_truncated });
  const isBinary = field.decoded === undefined && /[\0-\x08\x0e-\x1f\ufffd]/.test(text);
  const ellipsis = field.is_truncated && "…";
  if (format === "auto" && field.number) return [h("span", { class: "literal" }, field.number), ` (${hex(bytes)})`];
  if (format === "hex" || (format === "auto" && isBinary)) return [hex(bytes, isExpanded), ellipsis];
  if (format === "text") return [visible(text), ellipsis];
  const shown = field.decoded ?? text;
  const isCutJson = field.is_truncated && /^\s*[{["]/.test(shown);
  return [visible(isCutJson ? unescaped(shown) : json(shown, isExpanded)), ellipsis];
}
