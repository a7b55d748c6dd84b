// Shows each page as the server renders it, and applies every new rendering to the document: only what differs changes.
"use strict";

const SILENCE = 15000; // ms without an event after which the page is old. The server sends one every 10 s.
const NO_ANSWER = "koncli ui does not answer. This is the last known state.";

const page = document.getElementById("page");
const notice = document.getElementById("notice");
let stream = null;
let shown = ""; // the address of the page, without its fragment
let silence = 0; // the timer of the next event
let typing = 0; // the timer of a change of the filter
let ahead = 0; // the server's clock less this one, in ms

// ------------------------------------------------------------------ the secret

// koncli opens the browser with the secret in the address. It stays in this browser, for this port only.
// The secret of another koncli ui, in an address that was passed on, brings no content and changes nothing.
const opened = new URL(location);
if (opened.searchParams.has("secret")) {
  if (page.querySelector("header")) localStorage.setItem("secret", opened.searchParams.get("secret"));
  opened.searchParams.delete("secret");
  history.replaceState(null, "", opened);
}
addEventListener("storage", (event) => event.key === "secret" && show());

// ------------------------------------------------------------------ the stream

// Follows the page of the present address. One that the user has opened begins at `top`, with the focus on its content.
function show(top = null) {
  clearTimeout(typing);
  stop();
  shown = address();
  const source = new URL(location);
  source.searchParams.set("secret", localStorage.getItem("secret") ?? "");
  source.hash = "";
  stream = new EventSource(source);
  expectEvent();
  stream.onopen = () => say("");
  stream.addEventListener("same", heard);
  stream.onmessage = (event) => {
    heard();
    const { title, html } = JSON.parse(event.data);
    const next = new DOMParser().parseFromString(`<div>${html}</div>`, "text/html").body.firstChild;
    setClock(next);
    tick(next);
    document.title = title;
    if (top === null) {
      const focused = document.activeElement;
      updateChildren(page, next);
      if (focused !== document.activeElement && focused.isConnected) focused.focus({ preventScroll: true });
    } else {
      page.replaceChildren(...next.childNodes);
      document.getElementById("content").focus({ preventScroll: true });
      scrollTo(0, top);
      top = null;
    }
    if (document.hidden) stop(); // a tab that was opened in the background
  };
  stream.onerror = () => {
    clearTimeout(silence);
    say(stream.readyState === EventSource.CLOSED
      ? "This page opens with the address that koncli ui has printed: run koncli ui, or open its address again."
      : NO_ANSWER);
  };
}

function address() {
  return location.pathname + location.search;
}

function stop() {
  clearTimeout(silence);
  stream?.close();
}

// A koncli that is suspended, or behind a broken tunnel, keeps its connection open.
function expectEvent() {
  clearTimeout(silence);
  silence = setTimeout(() => say(NO_ANSWER), SILENCE);
}

function heard() {
  if (notice.textContent === NO_ANSWER) say("");
  expectEvent();
}

function say(text) {
  if (notice.textContent !== text) notice.textContent = text;
}

// A hidden page costs nothing, and browsers allow few streams at a time.
document.addEventListener("visibilitychange", () => document.hidden ? stop() : show());

// ------------------------------------------------------------------ the document

// The name by which an element is found again among its siblings. Those with the same name are matched in their order.
function nameOf(element) {
  const key = element.id || element.dataset.key || element.getAttribute("aria-labelledby");
  if (key) return `${element.nodeName} #${key}`;
  const rowHeader = element.nodeName === "TR" && element.querySelector(":scope > th[scope=row]");
  if (rowHeader) return `TR ${rowHeader.textContent}`;
  // A link that has the focus must not lead somewhere else after an update.
  return `${element.nodeName} ${element.getAttribute("href") ?? element.classList[0] ?? ""}`;
}

// Makes an element like `next`, and keeps what is the same: focus, selection, scrolling and open folds stay.
function update(element, next) {
  for (const { name, value } of [...next.attributes]) {
    if (element.getAttribute(name) !== value) element.setAttribute(name, value);
  }
  for (const { name } of [...element.attributes]) {
    if (!next.hasAttribute(name) && name !== "open") element.removeAttribute(name);
  }
  updateChildren(element, next);
}

function updateChildren(element, next) {
  const namesakes = new Map();
  for (const child of element.children) {
    const name = nameOf(child);
    if (!namesakes.has(name)) namesakes.set(name, []);
    namesakes.get(name).push(child);
  }
  const kept = new Map([...next.children].map((child) => [child, namesakes.get(nameOf(child))?.shift()]));
  // What is gone goes first, so that the rest need not move.
  for (const gone of [...namesakes.values()].flat()) gone.remove();

  let at = element.firstChild;
  const remove = () => {
    const rest = at.nextSibling;
    at.remove();
    at = rest;
  };
  for (const child of [...next.childNodes]) {
    const same = kept.get(child);
    // The blanks between tags come and go with those tags, and must not take the place of a sentence.
    while (child instanceof Text && !isBlank(child) && isBlank(at)) remove();
    if (same) {
      while (at instanceof Text) remove();
      if (same === at) at = at.nextSibling;
      else move(same, at);
      update(same, child);
    } else if (child instanceof Text && at instanceof Text && isBlank(child) === isBlank(at)) {
      setText(at, child.data);
      at = at.nextSibling;
    } else {
      element.insertBefore(child, at);
    }
  }
  while (at) remove();
}

function isBlank(node) {
  return node instanceof Text && !node.data.trim();
}

// Puts an element before a sibling. The browser would drop the ends of a selection that lie inside the element.
function move(element, sibling) {
  const selection = getSelection();
  const { anchorNode, anchorOffset, focusNode, focusOffset } = selection;
  const hasAnchor = element.contains(anchorNode);
  const hasFocus = element.contains(focusNode);
  sibling.before(element);
  if (hasAnchor || hasFocus) {
    const anchor = hasAnchor ? [anchorNode, anchorOffset] : [selection.anchorNode, selection.anchorOffset];
    const focus = hasFocus ? [focusNode, focusOffset] : [selection.focusNode, selection.focusOffset];
    selection.setBaseAndExtent(...anchor, ...focus);
  }
}

// Replaces only the words that differ, because a selection within replaced text is lost.
function setText(node, text) {
  if (node.data === text) return;
  const before = node.data.split(/\b/);
  const after = text.split(/\b/);
  let offset = 0;
  // The common end is left alone, even if the number of words before it has changed.
  while (before.length && before.at(-1) === after.at(-1)) {
    before.pop();
    after.pop();
  }
  for (let index = 0; index < Math.max(before.length, after.length); index++) {
    const [old, word] = [before[index] ?? "", after[index] ?? ""];
    if (old !== word) node.replaceData(offset, old.length, word);
    offset += word.length;
  }
}

// Each page has the server's time of its state.
function setClock(root) {
  const now = Number(root.querySelector("main").dataset.now);
  ahead = now ? now - Date.now() : ahead;
}

// Shows moments as durations, as koncli writes them: 45s, 3m20s, 2h5m, 3d4h.
function tick(root = document) {
  const now = Date.now() + ahead;
  for (const time of root.querySelectorAll("time[data-since], time[data-until]")) {
    const left = time.dataset.until ? time.dataset.until - now : now - time.dataset.since;
    const text = time.dataset.since ? about(Math.max(0, left)) : left > 0 ? `in ${about(left)}` : "due";
    setText(time.firstChild, text);
  }
}
setInterval(() => tick(), 1000);

function about(ms) {
  const seconds = Math.floor(ms / 1000);
  const units = [[86400, "d"], [3600, "h"], [60, "m"], [1, "s"]];
  const first = units.findIndex(([size]) => seconds >= size);
  if (first < 0) return "0s";
  const [[size, unit], [less, smaller] = [0, ""]] = units.slice(first);
  const rest = less ? Math.floor((seconds % size) / less) : 0;
  return `${Math.floor(seconds / size)}${unit}${rest ? rest + smaller : ""}`;
}

// ------------------------------------------------------------------ the user

document.addEventListener("click", (event) => {
  const button = event.target.closest("button[data-copy]");
  const link = event.target.closest("a[href]");
  const target = link && new URL(link.getAttribute("href"), location);
  if (button) {
    copy(button);
  } else if (target?.origin === location.origin && !target.hash && !event.ctrlKey && !event.metaKey && !event.shiftKey) {
    event.preventDefault();
    history.replaceState({ top: scrollY }, "");
    const top = target.pathname === location.pathname ? scrollY : 0;
    history.pushState(null, "", target);
    show(top);
  }
});
history.scrollRestoration = "manual"; // the page is not there yet when browsers restore it
// "Skip to the content" fires popstate too. To open the same page again would take the focus and close the folds.
addEventListener("popstate", (event) => {
  if (address() !== shown) show(event.state?.top ?? 0);
  else if (event.state) scrollTo(0, event.state.top);
});
addEventListener("beforeunload", () => history.replaceState({ top: scrollY }, ""));

function copy(button) {
  const command = button.dataset.copy;
  navigator.clipboard.writeText(command).then(
    () => say("Copied"),
    () => say(`The browser does not let this page copy: ${command}`),
  );
  setTimeout(() => notice.textContent === "Copied" && say(""), 3000);
}

// The filter is part of the address, so that it can be passed on.
document.addEventListener("input", (event) => {
  clearTimeout(typing);
  typing = setTimeout(() => {
    const query = new URLSearchParams([...new FormData(event.target.form)].filter(([, value]) => value));
    history.replaceState(null, "", `${location.pathname}?${query}`);
    show();
  }, 200);
});
document.addEventListener("submit", (event) => event.preventDefault());

shown = address();
setClock(page);
tick();
// A document that has its content is painted first.
if (page.querySelector("main[data-now]")) requestAnimationFrame(() => requestAnimationFrame(() => show()));
else show(history.state?.top);
