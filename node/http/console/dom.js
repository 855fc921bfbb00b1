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
