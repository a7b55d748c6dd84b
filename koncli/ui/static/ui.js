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
      update(page, next, true);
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

// The name by which an element is found again. Others are told by their place.
function nameOf(node) {
  return node.id || node.getAttribute?.("aria-labelledby") || "";
}

// Makes an element like `next`, and keeps what is the same: focus, selection, scrolling and open folds stay.
function update(element, next, isRoot = false) {
  for (const { name, value } of isRoot ? [] : [...next.attributes]) {
    if (element.getAttribute(name) !== value) element.setAttribute(name, value);
  }
  for (const { name } of isRoot ? [] : [...element.attributes]) {
    if (!next.hasAttribute(name) && name !== "open") element.removeAttribute(name);
  }
  const known = new Map([...element.children].filter(nameOf).map((child) => [nameOf(child), child]));
  const wanted = new Set([...next.children].map(nameOf).filter(Boolean));
  let at = element.firstChild;
  const remove = () => {
    const rest = at.nextSibling;
    at.remove();
    at = rest;
  };
  for (const child of [...next.childNodes]) {
    const name = nameOf(child);
    const same = name ? known.get(name) : at && !nameOf(at) && at.nodeName === child.nodeName && at;
    known.delete(name);
    // What is gone goes first, so that the rest need not move: that would take focus and selection away.
    while (name && same && at && at !== same && !wanted.has(nameOf(at))) remove();
    if (!same) {
      element.insertBefore(child, at);
    } else {
      if (same === at) at = at.nextSibling;
      else element.insertBefore(same, at);
      if (child.nodeType === Node.ELEMENT_NODE) update(same, child);
      else if (same.data !== child.data) same.data = child.data;
    }
  }
  while (at) remove();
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
    if (time.textContent !== text) time.textContent = text;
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
