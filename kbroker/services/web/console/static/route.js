// The URL's fragment, #/PAGE?NAME=VALUE, holds all that is needed to show the same view again.

export function route() {
  const [path, ...query] = location.hash.replace(/^#\/?/, "").split("?");
  return { path, query: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

export function href(path, query = {}) {
  const given = Object.entries(query).filter(([, value]) => value != null && value !== "" && value !== false);
  return given.length ? `#/${path}?${new URLSearchParams(given)}` : `#/${path}`;
}

/** Return the link to the current page with some parameters changed. */
export const here = (changes) => href(route().path, { ...route().query, ...changes });

/** Show a link's page, or show it afresh if it is the current one. */
export function go(link = location.hash) {
  if (link === location.hash) dispatchEvent(new Event("hashchange"));
  else location.hash = link;
}

/** Convert a parameter to a number. Other text is passed on, for the server to refuse by name. */
export function numeric(text) {
  if (text == null || text === "") return null;
  return Number.isFinite(Number(text)) ? Number(text) : text;
}
