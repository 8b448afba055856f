// Keeps the page up to date. It changes only the nodes that differ, so the scroll position, the focus and typed text stay.
"use strict";

const INTERVAL_MS = 1000;
const TIMEOUT_MS = 5000;

/**
 * Makes `old` equal to `wanted`.
 * @param {ChildNode} old
 * @param {ChildNode} wanted
 * @returns {void}
 */
function update(old, wanted) {
  if (old.isEqualNode(wanted)) return;
  if (!(old instanceof Element && wanted instanceof Element && old.tagName === wanted.tagName)) {
    old.replaceWith(wanted);
    return;
  }
  for (const name of old.getAttributeNames()) {
    // The user opens details.
    if (name !== "open" && !wanted.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  const [children, wantedChildren] = [[...old.childNodes], [...wanted.childNodes]];
  wantedChildren.forEach((child, at) => (at < children.length ? update(children[at], child) : old.append(child)));
  children.slice(wantedChildren.length).forEach((child) => child.remove());
}

/**
 * Shows the page as it is now, unless it still has `tag`.
 * @param {string} tag
 * @returns {Promise<string>} the tag of what is shown
 */
async function refresh(tag) {
  const headers = new Headers(tag ? { "If-None-Match": tag } : {});
  // With this, a login proxy answers 401 instead of starting a login every second.
  headers.set("Accept", "text/html, application/json");
  const response = await fetch(location.href, { headers, signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (response.status === 304) return tag;
  const page = new DOMParser().parseFromString(await response.text(), "text/html");
  const [old, wanted] = [document.getElementById("main"), page.getElementById("main")];
  if (!old || !wanted) throw new Error("another program has answered");
  const focused = document.activeElement?.getAttribute("href");
  update(old, wanted);
  document.title = page.title;
  // A row may have moved, and Enter must still open the same object.
  if (focused && document.activeElement?.getAttribute("href") !== focused) {
    const link = [...old.querySelectorAll("a")].find((it) => it.getAttribute("href") === focused);
    if (link) link.focus({ preventScroll: true });
    else if (document.activeElement instanceof HTMLElement) document.activeElement.blur();
  }
  return response.headers.get("ETag") ?? "";
}

/**
 * Says whether the grid has columns beyond its right edge.
 * @returns {void}
 */
function markOverflow() {
  const grid = document.querySelector(".scrolls");
  const fits = !grid || grid.scrollLeft + grid.clientWidth >= grid.scrollWidth - 1;
  document.getElementById("more")?.toggleAttribute("hidden", fits);
}

/** @returns {Promise<never>} */
async function follow() {
  for (let tag = ""; ; ) {
    await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
    if (document.hidden) continue;
    tag = await refresh(tag).catch(() => "");
    document.getElementById("lost")?.toggleAttribute("hidden", tag !== "");
    markOverflow();
  }
}

addEventListener("resize", markOverflow);
addEventListener("scroll", markOverflow, { capture: true, passive: true });
markOverflow();
follow();
