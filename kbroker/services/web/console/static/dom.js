// Builds elements. Strings always become text nodes, so no data is ever parsed as HTML.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice("on".length), value);
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : value);
  }
  return show(element, children);
}

/** Replace the children of an element. Lists are flattened; null and false are left out. */
export function show(element, ...children) {
  element.replaceChildren(...children.flat(Infinity).filter((each) => each != null && each !== false));
  return element;
}

export const h = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);

export const svg = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** Like `show`, but keep the keyboard focus on the same link or button. */
export function update(element, ...children) {
  const identity = (each) => each.getAttribute("href") ?? each.getAttribute("aria-label") ?? each.textContent;
  const same = (id) => [...element.querySelectorAll("a, button")].filter((each) => identity(each) === id);
  const active = document.activeElement;
  const index = element.contains(active) ? same(identity(active)).indexOf(active) : -1;
  show(element, children);
  if (index >= 0) same(identity(active))[index]?.focus({ preventScroll: true });
}
