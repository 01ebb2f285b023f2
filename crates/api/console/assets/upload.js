// Queues the files and folders that are dropped on a listing or selected in it, and shows their progress.

import { confirm, refresh } from "./console.js";
import { Transfer } from "./transfer.js";

const FILES_AT_ONCE = 4;
const TICK_MILLISECONDS = 500;
/** A rate is the mean of this many ticks. */
const RATE_TICKS = 20;

const prefix = new URLSearchParams(location.search).get("prefix") ?? "";
const panel = document.getElementById("uploads");
const [status, cancel, bar, total, list, template] = panel.querySelectorAll("p, button, progress, small, ul, template");

/** The files and progress counters of the current batch, or `null` if no upload is in progress. */
let batch = null;

/** Escapes invisible characters, as the server does. */
const printable = (name) => name.replace(/[\p{Cc}\p{Cf}]/gu, (one) => `\\u{${one.codePointAt(0).toString(16)}}`);

function size(bytes) {
  const power = Math.min(4, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  return `${(bytes / 1024 ** power).toFixed(power && 1)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

/** Adds a sample to `samples`, and returns the bytes, the rate and the time left as text. */
function figures(samples, { sent, reused }, whole) {
  if (RATE_TICKS < samples.push([performance.now(), sent])) samples.shift();
  const rate = (1000 * (sent - samples[0][1])) / (performance.now() - samples[0][0]);
  const seconds = (whole - sent - reused) / rate;
  const [length, unit] = 7200 < seconds ? [3600, "h"] : 120 < seconds ? [60, "min"] : [1, "s"];
  const pace = 0 < rate ? ` · ${size(rate)}/s · ${Math.ceil(seconds / length)} ${unit} left` : "";
  return `${size(sent + reused)} of ${size(whole)}${pace}`;
}

function tick() {
  const all = { ...batch.ended };
  for (const [transfer, { detail, samples }] of batch.running) {
    detail.textContent = figures(samples, transfer, transfer.file.size);
    all.sent += transfer.sent;
    all.reused += transfer.reused;
  }
  bar.value = (all.sent + all.reused) / (batch.size || 1);
  total.textContent = 1 < batch.files.length ? figures(batch.samples, all, batch.size) : "";
}

function addRow(key) {
  const row = template.content.firstChild.cloneNode(true);
  const [name, detail, resume, button] = row.querySelectorAll("bdi, small, label, button");
  name.textContent = printable(key);
  list.prepend(row);
  panel.hidden = false;
  return { row, detail, resume, button };
}

function fail(key, error) {
  panel.hidden = false;
  const textContent = printable(`${key}: ${error.message}`);
  list.append(Object.assign(document.createElement("li"), { className: "notice bad", textContent }));
}

const clear = (selector) => list.querySelectorAll(selector).forEach((row) => row.remove());

/** Lists the interrupted uploads. A page cannot reopen a file by itself, so the user selects it again. */
async function offerResumption() {
  for (const transfer of Transfer.interrupted()) {
    const parts = await transfer.parts().catch(() => null);
    if (batch || !parts) continue;
    const [{ key, record }, { row, detail, resume, button }] = [transfer, addRow(transfer.key)];
    const stored = Object.values(parts).reduce((sum, part) => sum + part.size, 0);
    row.classList.add("interrupted");
    status.textContent ||= "Interrupted uploads";
    detail.textContent = `${size(stored)} of ${size(record.size)} are stored. To resume, select the file again.`;
    resume.onchange = ({ target }) => {
      if (target.files[0]?.size === record.size) return enqueue([[key, target.files[0]]]);
      fail(key, new Error("The selected file has a different size."));
    };
    button.onclick = async () => {
      if (!(await transfer.discard())) return fail(key, new Error("The upload could not be cancelled."));
      row.remove();
      panel.hidden = !list.children.length;
    };
  }
}

async function upload(key, file, consent) {
  if ([...batch.running.keys()].some((other) => other.key === key)) {
    batch.size -= file.size;
    return fail(key, new Error("Another upload of this name is running."));
  }
  const [transfer, { row, detail, resume, button }] = [new Transfer(key, file), addRow(key)];
  resume.remove();
  button.onclick = () => transfer.cancel();
  batch.running.set(transfer, { detail, samples: [[performance.now(), 0]] });
  detail.textContent = `0 B of ${size(file.size)}`;
  await transfer.run(consent).then(() => batch.done++, (error) => fail(key, error));
  batch.running.delete(transfer);
  batch.ended.sent += transfer.sent;
  batch.ended.reused += transfer.reused;
  batch.size -= file.size - transfer.sent - transfer.reused;
  row.remove();
}

/** Uploads queued files until the queue is empty. The last worker finishes the batch. */
async function work() {
  const tally = () => `${batch.done} of ${batch.files.length} ${batch.files.length === 1 ? "file" : "files"}`;
  batch.workers++;
  while (batch.taken < batch.files.length) {
    status.textContent = `Uploading: ${tally()} done`;
    await upload(...batch.files[batch.taken++]);
  }
  status.textContent = `Uploading: ${tally()} done`;
  if (--batch.workers) return;
  clearInterval(batch.timer);
  status.textContent = `Uploaded ${tally()}.`;
  cancel.hidden = bar.hidden = total.hidden = true;
  batch = null;
  await Promise.all([offerResumption(), refresh("#listing")]);
}

function enqueue(files) {
  if (!files.length) return;
  const consent = {
    ask: (key) => (consent.given ??= confirm(`“${printable(key)}” exists. Overwrite it and any others that exist?`)),
  };
  batch ??= {
    files: [], running: new Map(), taken: 0, done: 0, workers: 0,
    size: 0, ended: { sent: 0, reused: 0 }, samples: [], timer: setInterval(tick, TICK_MILLISECONDS),
  };
  batch.files = batch.files.concat(files.map((entry) => [...entry, consent]));
  for (const [, file] of files) batch.size += file.size;
  cancel.hidden = bar.hidden = total.hidden = false;
  clear(".interrupted");
  tick();
  for (let free = FILES_AT_ONCE - batch.workers; 0 < free; free--) work();
}

/** Adds the files at and below `entry` to `files`, each with its key. */
async function walk(entry, files) {
  const path = prefix + entry.fullPath.slice(1);
  try {
    if (entry.isFile) return files.push([path, await new Promise(entry.file.bind(entry))]);
    const reader = entry.createReader();
    // `readEntries` returns at most 100 entries per call.
    for (let some; (some = await new Promise(reader.readEntries.bind(reader))).length; ) {
      for (const child of some) await walk(child, files);
    }
  } catch (error) {
    fail(path, error);
  }
}

for (const kind of ["dragover", "dragleave", "drop"]) {
  addEventListener(kind, (event) => {
    if (!event.dataTransfer.types.includes("Files")) return;
    event.preventDefault();
    document.body.classList.toggle("dropping", kind === "dragover");
  });
}

addEventListener("drop", async ({ dataTransfer }) => {
  if (!panel.isConnected) return;
  // The items become invalid after the first `await`.
  const items = [...dataTransfer.items].map((item) => item.webkitGetAsEntry() ?? item.getAsFile());
  const files = [];
  if (!batch) clear(".notice");
  for (const item of items.filter(Boolean)) {
    if (item instanceof File) files.push([prefix + item.name, item]);
    else await walk(item, files);
  }
  enqueue(files);
});

addEventListener("change", ({ target }) => {
  if (!target.matches(".heading [type=file]")) return;
  if (!batch) clear(".notice");
  enqueue([...target.files].map((file) => [prefix + (file.webkitRelativePath || file.name), file]));
  target.value = "";
});

addEventListener("beforeunload", (event) => batch && event.preventDefault());

cancel.onclick = () => {
  batch.taken = batch.files.length;
  for (const transfer of batch.running.keys()) transfer.cancel();
};

cancel.hidden = bar.hidden = total.hidden = true;
offerResumption();
