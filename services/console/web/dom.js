// Descriptions of elements, and the function that makes the document match them. A string only ever
// becomes a text node. Elements stay while their place or key does, and so do focus and selection.

/** @typedef {Record<string, any>} Attributes */
/** @typedef {{tag: string, attributes: Attributes, children: Child[]}} Description */
/** @typedef {Description | string | number | bigint | boolean | null | undefined | Children} Child */
/** @typedef {Child[]} Children */

const SVG = new Set(["svg", "path", "rect", "circle", "line", "g", "text"]);

/** @type {WeakMap<Node, {place: string, attributes: Attributes}>} */
const drawn = new WeakMap();

/**
 * Describes an element. `false`, `null` and `undefined` stand for nothing, as attribute and as child.
 * `key` identifies it among its siblings, `style` is an object, and `onclick` and the like are functions.
 * @param {string} name a tag with classes: "p.note.wide" @param {Attributes} [attributes] @param {...Child} children
 * @returns {Description}
 */
export function h(name, attributes = {}, ...children) {
  const [tag, ...classes] = name.split(".");
  if (attributes.class) classes.push(attributes.class);
  return { tag, attributes: classes.length > 0 ? { ...attributes, class: classes.join(" ") } : attributes, children };
}

let paint = () => {};
let requested = false;

/** @param {() => void} painter draws the whole page */
export function drawWith(painter) {
  paint = painter;
}

export function drawNow() {
  requested = false;
  paint();
}

/** Draws the page before the next frame. Handlers of events, polls and streams do this by themselves. */
export function redraw() {
  if (!requested) requestAnimationFrame(() => requested && drawNow());
  requested = true;
}

/** @param {Event} event */
function dispatch(event) {
  const result = drawn.get(/** @type {Node} */ (event.currentTarget))?.attributes[`on${event.type}`]?.(event);
  if (result instanceof Promise) result.finally(redraw);
  redraw();
}

/** @param {HTMLElement} element @param {string} name @param {any} value @param {any} before */
function setAttribute(element, name, value, before) {
  if (name.startsWith("on")) {
    element.addEventListener(name.slice(2), dispatch);
  } else if (name === "style") { // the Content-Security-Policy forbids the attribute
    for (const property of Object.keys({ ...before, ...value })) element.style.setProperty(property, value?.[property] ?? "");
  } else if (typeof value === "boolean" && name.startsWith("aria-")) {
    element.setAttribute(name, String(value));
  } else if (value === false || value === null || value === undefined) {
    element.removeAttribute(name);
  } else {
    element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** @param {HTMLElement} element @param {Description} description @param {string} place @param {Range | null} selected */
function update(element, { attributes, children }, place, selected) {
  const before = drawn.get(element)?.attributes ?? {};
  drawn.set(element, { place, attributes });
  for (const name of Object.keys({ ...before, ...attributes })) {
    if (attributes[name] !== before[name] && !["key", "value", "checked"].includes(name)) {
      setAttribute(element, name, attributes[name], before[name]);
    }
  }
  updateChildren(element, children, selected);
  const field = /** @type {HTMLInputElement} */ (element);
  const typing = element === document.activeElement && attributes.value === before.value;
  if (attributes.value !== undefined && !typing && field.value !== String(attributes.value)) field.value = attributes.value;
  if (attributes.checked !== undefined) field.checked = attributes.checked;
}

/** @param {Children} children @param {string} path @param {Map<string, Description | string>} places */
function flatten(children, path, places) {
  children.forEach((child, i) => {
    if (Array.isArray(child)) {
      flatten(child, `${path}${i}.`, places);
    } else if (child && typeof child === "object") {
      const keyed = child.attributes.key !== undefined && `#${path}${child.tag} ${child.attributes.key}`;
      places.set(keyed && !places.has(keyed) ? keyed : `${path}${i} ${child.tag}`, child);
    } else if (child !== null && child !== undefined && child !== "" && typeof child !== "boolean") {
      places.set(`${path}${i}`, String(child));
    }
  });
  return places;
}

/** @param {Description | string} child @returns {ChildNode} */
function create(child) {
  if (typeof child === "string") return document.createTextNode(child);
  return SVG.has(child.tag) ? document.createElementNS("http://www.w3.org/2000/svg", child.tag) : document.createElement(child.tag);
}

/** @param {Element} parent @param {Children} children @param {Range | null} selected */
function updateChildren(parent, children, selected) {
  const wanted = flatten(children, "", new Map());
  if (selected && !selected.intersectsNode(parent)) selected = null;
  /** @type {Map<string, ChildNode>} */
  const present = new Map();
  for (const node of [...parent.childNodes]) {
    const place = drawn.get(node)?.place ?? "";
    if (wanted.has(place)) present.set(place, node);
    else if (!(node.nodeName === "TR" && selected?.intersectsNode(node))) node.remove();
  }
  let next = parent.firstChild;
  for (const [place, child] of wanted) {
    const node = present.get(place) ?? create(child);
    // A move would end focus and selection, so the nodes in between move instead.
    const pinned = node !== next && present.has(place) && (node.contains(document.activeElement) || selected?.intersectsNode(node));
    while (next && next !== node && (pinned || !wanted.has(drawn.get(next)?.place ?? ""))) {
      const passed = next;
      next = next.nextSibling;
      if (wanted.has(drawn.get(passed)?.place ?? "")) parent.append(passed);
    }
    if (node === next) next = node.nextSibling;
    else parent.insertBefore(node, next);
    if (typeof child !== "string") {
      update(/** @type {HTMLElement} */ (node), child, place, selected);
    } else if (!present.has(place)) {
      drawn.set(node, { place, attributes: {} });
    } else if (node.nodeValue !== child && !selected?.intersectsNode(node)) {
      node.nodeValue = child;
    }
  }
}

/** Makes `parent` show `children`. Selected text and rows stay as they are. @param {Element} parent @param {...Child} children */
export function render(parent, ...children) {
  const selection = getSelection();
  updateChildren(parent, children, selection && !selection.isCollapsed ? selection.getRangeAt(0) : null);
}
