// Builds elements. Strings always become text nodes, so keys and values cannot inject markup.

export const byId = (id) => document.getElementById(id);

// Return a new element. `spec` is a tag and optional classes, as in "span.badge.good".
export function element(spec, ...children) {
  const [tag, ...classes] = spec.split(".");
  const made = document.createElement(tag);
  made.classList.add(...classes.filter(Boolean));
  made.append(...children);
  return made;
}

// Replace the children of `parent` only if they differ, which preserves the focus and the selection.
export function fill(parent, children) {
  const current = parent.childNodes;
  if (current.length !== children.length || children.some((child, i) => !child.isEqualNode(current[i]))) {
    parent.replaceChildren(...children);
  }
}

// Replace the children of `parent`. A control that has the focus passes it to the new one with its
// tag and classes, or to another button of the pager if that one is disabled.
export function replaceKeepingFocus(parent, children) {
  const focused = document.activeElement;
  const selector = parent.contains(focused) && [focused.localName, ...focused.classList].join(".");

  parent.replaceChildren(...children);
  if (selector) {
    (parent.querySelector(`${selector}:enabled`) ?? parent.querySelector(":is(.previous, .next):enabled"))?.focus({ preventScroll: true });
  }
}

// Return the current value of a color of console.css, such as "good" or "series-0".
export const color = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();

// Return the name of the color of the member at `index`.
export const memberColor = (index) => `series-${index % 8}`;

export function swatch(colorName) {
  const made = element("span.swatch");
  made.style.setProperty("--tone", `var(--${colorName})`);
  return made;
}

export const legendItem = (colorName, label) => element("span", swatch(colorName), label);
export const badge = (tone, text) => element(`span.badge.${tone}`, text);

// Return a horizontal bar that is filled to `fraction`, from 0 to 1.
export function bar(fraction) {
  const filled = element("div");
  filled.style.width = `${Math.round(100 * (fraction || 0))}%`;
  return element("div.bar", filled);
}

export function button(spec, label, onClick, isEnabled = true) {
  const made = Object.assign(element(spec, label), { type: "button", disabled: !isEnabled });
  made.addEventListener("click", onClick);
  return made;
}

// Return a table. A heading is a `spec` and a text.
export function table(spec, headings, rows) {
  return element(spec, element("thead", element("tr", ...headings.map((heading) => element(...heading)))), element("tbody", ...rows));
}

// Return a message that takes the place of missing contents.
export const placeholder = (title, ...text) => element("div.placeholder", element("b", title), element("p.muted", ...text));
export const failure = (error) => placeholder(error.status === 403 ? "Not permitted" : "The request has failed", element("span.error", error.message));

const TYPES = ["string", "hash", "list", "set", "zset", "stream"];

export function typeBadge(type) {
  const made = badge("type", type);
  made.style.setProperty("--tone", `var(--series-${[0, 1, 2, 3, 4, 7][TYPES.indexOf(type)] ?? 5})`);
  return made;
}
