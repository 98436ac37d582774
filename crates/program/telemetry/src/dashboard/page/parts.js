// What the sections are made of: elements, numbers, times and links.

// The networks whose stake is not ETH: a billion Gwei of their beacon chain, and of their execution layer.
const UNITS = { gnosis: ["mGNO", "xDAI"], chiado: ["mGNO", "xDAI"] };
const EXPLORERS = { mainnet: "https://beaconcha.in", hoodi: "https://hoodi.beaconcha.in", gnosis: "https://gnosischa.in" };
const SVG = "http://www.w3.org/2000/svg";

// The latest state of the node.
export let status = null;

export function setStatus(received) {
  status = received;
  status.slot = Number(status.slot);
  for (const duty of status.duties) duty.slot = Number(duty.slot);
}

export const byId = (id) => document.getElementById(id);

const isShown = (child) => child !== undefined && child !== null && child !== false && child !== "";

// An element, named as in `p.faint`. Strings become text, never markup: peers and beacon nodes have chosen some of them.
export function make(name, ...children) {
  const [tag, ...classes] = name.split(".");
  const made = document.createElement(tag);
  if (classes.length > 0) made.className = classes.join(" ");
  made.append(...children.flat(2).filter(isShown));
  return made;
}

export function withAttributes(made, attributes) {
  for (const [name, value] of Object.entries(attributes)) if (value !== undefined) made.setAttribute(name, value);
  return made;
}

// The content security policy forbids the attribute `style`, but not this.
export function withStyle(made, style) {
  Object.assign(made.style, style);
  return made;
}

// A button whose `value` its section reads when it is clicked. The id lets it keep the focus when the section is drawn again.
export const button = (id, value, attributes, ...children) =>
  withAttributes(make("button", ...children), { type: "button", id, value, ...attributes });

export function onButton(id, act) {
  byId(id).addEventListener("click", ({ target }) => {
    const pressed = target.closest("button");
    if (pressed && pressed.ariaDisabled !== "true") act(pressed.value);
  });
}

// Changes only what differs, so that a refresh takes neither the reader's selection nor the focus.
export function fill(id, ...children) {
  const focused = document.activeElement?.id;
  merge(byId(id), make("div", ...children));
  if (focused && document.activeElement?.id !== focused) byId(focused)?.focus({ preventScroll: true });
}

function merge(shown, wanted) {
  const children = [...wanted.childNodes];
  children.forEach((child, position) => {
    const old = shown.childNodes[position];
    if (!old) shown.append(child);
    else if (old.isEqualNode(child)) return;
    else if (old instanceof Element && old.cloneNode().isEqualNode(child.cloneNode())) merge(old, child);
    else old.replaceWith(child);
  });
  while (shown.childNodes.length > children.length) shown.lastChild.remove();
}

// Each level has a shape of its own, so that none depends on its colour: good, poor, wrong, open or none.
export function icon(name) {
  const made = withAttributes(document.createElementNS(SVG, "svg"), { class: "icon", "aria-hidden": true });
  made.append(withAttributes(document.createElementNS(SVG, "use"), { href: `#icon-${name}` }));
  return made;
}

export const sign = (level) => make(`span.sign.${level}`, icon(level));
export const state = (level, ...text) => make(`span.state.${level}`, sign(level), make("span", ...text));
export const faint = (...text) => make("p.faint", ...text);
export const fact = (name, ...value) => make("div", make("dt", name), make("dd", ...value));

// The focus selects a command, so that it can be copied without a mouse.
export const command = (name, text) => withAttributes(make(name, text), { tabindex: 0 });
document.addEventListener("focusin", ({ target }) => target.matches("code") && getSelection().selectAllChildren(target));

// A sentence of the node, in which commands stand between backticks.
export const sentence = (text) => text.split("`").map((part, position) => (position % 2 === 1 ? command("code", part) : part));

export function table(head, rows) {
  const line = (tag, cells) => make("tr", cells.map((cell) => (cell instanceof HTMLTableCellElement ? cell : make(tag, cell))));
  return [make("thead", line("th", head)), make("tbody", rows.map((row) => (Array.isArray(row) ? line("td", row) : row)))];
}

// A link to the network's explorer, or only the text if it has none. `kind` is validator, slot or address.
export function explored(kind, name, text = name) {
  const explorer = EXPLORERS[status.node.network];
  if (!explorer) return String(text);
  const href = `${explorer}/${kind}/${encodeURIComponent(name)}`;
  return withAttributes(make("a", String(text)), { href, target: "_blank", rel: "noreferrer" });
}

export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const number = (value) => value.toLocaleString("en");
export const count = (value, noun) => `${number(value)} ${noun}${value === 1 ? "" : "s"}`;
export const unit = (layer = 0) => UNITS[status.node.network]?.[layer] ?? "ETH";

// An amount as its figure and its unit. Small amounts stay in Gwei, where ETH would need a row of zeros. `scale` decides that for a
// group of amounts. Further digits are cut off, as in `phalanx report`.
export function denominated(gwei, layer = 0, scale = gwei) {
  const size = Math.abs(scale);
  if (size > 0 && size < 1e5) return [number(Math.round(gwei)).replace("-", "−"), "Gwei"];
  const [, decimals] = [[1e12, 2], [1e9, 4], [1e5, 6], [0, 0]].find(([least]) => size >= least);
  const digits = { minimumFractionDigits: decimals, maximumFractionDigits: decimals, roundingMode: "trunc" };
  // A string keeps the decimal digits exact.
  return [new Intl.NumberFormat("en", digits).format(`${Math.trunc(gwei)}e-9`).replace("-", "−"), unit(layer)];
}

export const amount = (gwei, layer, scale) => denominated(gwei, layer, scale).join("\u00a0");

// The scale of a column of amounts.
export const largest = (amounts) => Math.max(0, ...amounts.map((gwei) => Math.abs(gwei ?? 0)));

// Rounded down, so that only a perfect result reads as 100%.
export const percent = (part, all, decimals = 1) =>
  (all > 0 ? `${Math.floor((10 ** (decimals + 2) * part) / all) / 10 ** decimals}%`.replace("-", "−") : "–");

// In the largest unit of which there are two, up to `longest`, and rounded down.
export function duration(seconds, longest = "day") {
  const units = [[86400, "day"], [3600, "hour"], [60, "minute"]];
  const [size, name] = units.slice(units.findIndex(([, it]) => it === longest)).find(([it]) => seconds >= 2 * it) ?? [1, "second"];
  return count(Math.floor(seconds / size), name);
}

// "operator 2 (anna, iron-horse)" becomes "anna (operator 2)". The number stays, because anyone can pick any nickname.
export const operatorName = (text) =>
  text.replace(/[oO]perator (\d+) \(([^,()]+), [^,()]+\)/g, (full, position, name) => (/operator/i.test(name) ? full : `${name} (operator ${position})`));

// Times are Unix seconds, and shown in the reader's time zone.
const format = (options) => {
  const formatter = new Intl.DateTimeFormat("en-GB", options);
  return (seconds) => formatter.format(seconds * 1000);
};
export const minute = format({ hour: "2-digit", minute: "2-digit" });
export const second = format({ timeStyle: "medium" });
export const moment = format({ day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" });
export const utcDay = format({ day: "numeric", month: "short", timeZone: "UTC" });
export const dated = format({ day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit" });
export const timeOf = (slot) => status.genesis_time + (slot * status.slot_ms) / 1000;
