// Progressive enhancement: shows errors next to their forms and refreshes live figures. Pages work without it.

const REFRESH_MILLISECONDS = 5000;
const TRACE_ROWS_MAX = 200;

export const headers = { "x-console-token": document.body.dataset.token };
export const sleep = (milliseconds) => new Promise((resolve) => setTimeout(resolve, milliseconds));

const times = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "short" });

/** Formats the page's timestamps in the browser's time zone. */
function localize(page) {
  for (const time of page.querySelectorAll("time")) {
    time.title = time.dateTime;
    time.textContent = times.format(new Date(time.dateTime));
  }
  return page;
}

async function send(address, body) {
  try {
    return await fetch(address, { method: body ? "POST" : "GET", headers, body });
  } catch {
    throw new Error("The server is not responding.");
  }
}

/** Parses a response as a page. Throws the message of an error response. */
async function read(answer) {
  const text = await answer.text();
  if (!answer.ok) throw new Error(text);
  return localize(new DOMParser().parseFromString(text, "text/html"));
}

function complaint(id, text) {
  return Object.assign(document.createElement("p"), { id, className: "notice bad", role: "alert", textContent: text });
}

let lastAnswer = Promise.resolve();

/** Shows `question` in a dialog, after all earlier questions are answered. Resolves to true if the user confirms. */
export const confirm = (question) => (lastAnswer = lastAnswer.then(() => ask(question)));

function ask(question) {
  const dialog = document.getElementById("confirm");
  dialog.querySelector("p").textContent = question;
  dialog.returnValue = "";
  dialog.showModal();
  return new Promise((resolve) => (dialog.onclose = () => resolve(dialog.returnValue === "yes")));
}

async function submit(body) {
  const answer = await send(location.href, body);
  if (answer.status === 428) {
    body.set("confirmed", "yes");
    if (await confirm(await answer.text())) await submit(body);
  } else if (answer.status === 204) {
    location.assign(answer.headers.get("location"));
  } else {
    const page = await read(answer);
    document.title = page.title;
    page.querySelector("main").append(...document.querySelectorAll("#uploads:not([hidden])"));
    document.querySelector("main").replaceWith(page.querySelector("main"));
    document.querySelector("main").focus();
    document.querySelector("[data-continue]")?.requestSubmit();
  }
}

addEventListener("submit", async (event) => {
  const form = event.target;
  if (form.method !== "post") return;
  // The browser saves a download itself. An empty selection only yields an error.
  if (event.submitter?.matches("[data-download]") && form.querySelector("td :checked")) return;
  event.preventDefault();
  if (form.ariaBusy) return;
  form.ariaBusy = "true";
  document.getElementById("refusal")?.remove();
  try {
    await submit(new URLSearchParams(new FormData(form, event.submitter)));
  } catch (error) {
    const [refusal, dialog] = [complaint("refusal", error.message), form.closest("dialog")];
    dialog?.showPopover();
    const around = form.closest("[data-live]") ?? form.closest("table, .split, .heading");
    (dialog || !around ? form : around).after(refusal);
    refusal.scrollIntoView({ block: "nearest" });
  }
  form.ariaBusy = null;
});

/** Copies the text of `element`, and returns whether that worked. Pages on plain HTTP have no clipboard API. */
async function copy(element) {
  if (navigator.clipboard) return navigator.clipboard.writeText(element.textContent).then(() => true, () => false);
  getSelection().selectAllChildren(element);
  return document.execCommand("copy");
}

addEventListener("click", async ({ target }) => {
  if (target.matches("[data-all]")) {
    for (const box of target.form.querySelectorAll("td [type=checkbox]")) box.checked = target.checked;
  } else if (target.matches("[data-copy]")) {
    target.textContent = (await copy(target.closest("figure").querySelector("pre"))) ? "Copied" : "Not copied";
    await sleep(2000);
    target.textContent = "Copy";
  }
});

/** Reloads the content of the elements that match `selector` from the server. */
export async function refresh(selector, body) {
  const page = await read(await send(location.href, body));
  for (const old of document.querySelectorAll(selector)) {
    const fresh = page.getElementById(old.id);
    if (fresh && !fresh.isEqualNode(old)) old.replaceChildren(...fresh.childNodes);
  }
}

/** Repeats `step` while the page is visible and contains `selector`. Shows a stale-data warning while it fails. */
async function repeat(selector, pause, step) {
  while (document.querySelector(selector)) {
    await sleep(pause);
    if (document.hidden) continue;
    try {
      await step();
      document.getElementById("stale")?.remove();
    } catch (error) {
      const warning = complaint("stale", `This page is out of date. ${error.message}`);
      if (!document.getElementById("stale")) document.querySelector(".heading").after(warning);
      await sleep(REFRESH_MILLISECONDS);
    }
  }
}

// Elements that the user is interacting with are not refreshed. The health status is always refreshed.
const IDLE = "#verdict, [data-live]:not(:has(:focus-visible, :popover-open, [aria-busy]))";
repeat("[data-live]", REFRESH_MILLISECONDS, () => refresh(IDLE));

repeat("#trace", 500, async () => {
  const [rows, pause] = [document.getElementById("trace"), document.querySelector("[name=pause]")];
  if (pause.checked) return;
  const fresh = (await read(await send(rows.dataset.next))).getElementById("trace");
  if (pause.checked) return;
  rows.dataset.next = fresh.dataset.next;
  rows.prepend(...fresh.children);
  while (TRACE_ROWS_MAX < rows.children.length) rows.lastChild.remove();
});

let explained = document.getElementById("document")?.defaultValue;
repeat("#meaning", 500, async () => {
  const draft = document.getElementById("document").value;
  if (draft !== explained) await refresh("#meaning", new URLSearchParams({ do: "explain", document: draft }));
  explained = draft;
});

for (const player of document.querySelectorAll("video, audio")) {
  player.onerror = () => player.replaceWith(complaint("unplayable", "This browser cannot play the object, or cannot reach it."));
  if (player.error) player.onerror();
}

localize(document);
