// Uploads the files and folders that are dropped on a listing or selected in it. Large files use multipart uploads.

import { confirm, headers, refresh, sleep } from "./console.js";

const PART_SIZE_MIN = 16 << 20;
const PARTS_MAX = 10000;
const FILES_AT_ONCE = 4;
const ATTEMPTS_MAX = 4;

const here = new URLSearchParams(location.search);
const panel = document.getElementById("uploads");
const [status, cancel, bar, failures] = panel.querySelectorAll("p, button, progress, ul");

/** The files and progress counters of the current batch, or `null` if no upload is in progress. */
let batch = null;

/** Escapes invisible characters, as the server does. */
const printable = (name) => name.replace(/[\p{Cc}\p{Cf}]/gu, (one) => `\\u{${one.codePointAt(0).toString(16)}}`);

/** Sends one request and updates the progress bar. Uses XMLHttpRequest, because `fetch` reports no upload progress. */
function attempt(query, body, more) {
  const [request, isContent] = [new XMLHttpRequest(), body instanceof Blob];
  let counted = 0;
  const count = (sent) => {
    batch.sent += sent - counted;
    counted = sent;
    bar.value = batch.sent / (batch.size || 1);
  };
  request.open(isContent ? "PUT" : "POST", `upload?${new URLSearchParams(query)}`);
  for (const header of Object.entries({ ...headers, ...more })) request.setRequestHeader(...header);
  if (isContent) {
    request.upload.onprogress = (event) => count(event.loaded);
    batch.requests.add(request);
  }
  request.send(body);
  return new Promise((resolve) => {
    request.onloadend = () => {
      batch.requests.delete(request);
      if (request.status !== 200) count(0);
      resolve(request);
    };
  });
}

/** Sends a request and returns the response text. Retries network errors and 5xx responses with exponential backoff. */
async function send(query, body, more) {
  for (let attempts = 1; !batch.isCancelled; attempts++) {
    const { status, responseText } = await attempt(query, body, more);
    if (200 <= status && status < 300) return responseText;
    if ((0 < status && status < 500) || attempts === ATTEMPTS_MAX) {
      throw new Error(responseText || "The server is not responding.", { cause: status });
    }
    await sleep(500 * 2 ** attempts);
  }
  throw new Error("Cancelled.");
}

/** Sends the request that creates the object. Overwrites an existing object only if the user confirms. */
async function commit(query, body, more) {
  try {
    if (!(await batch.mayReplace)) return await send(query, body, { ...more, "if-none-match": "*" });
  } catch (error) {
    if (error.cause !== 412) throw error;
    batch.mayReplace ??= confirm(`“${printable(query.key)}” exists. Overwrite it and any others that exist?`);
    if (!(await batch.mayReplace)) throw new Error("The object already exists and was not overwritten.");
  }
  return send(query, body, more);
}

async function checksum(blob) {
  const digest = await crypto.subtle.digest("SHA-256", await blob.arrayBuffer());
  return btoa(String.fromCharCode(...new Uint8Array(digest)));
}

async function upload(path, file) {
  const query = { bucket: here.get("bucket"), key: (here.get("prefix") ?? "") + path };
  const type = file.type || "application/octet-stream";
  const partSize = Math.max(PART_SIZE_MIN, Math.ceil(file.size / PARTS_MAX));
  if (file.size <= partSize) {
    return commit(query, file, { "content-type": type, "x-amz-checksum-sha256": await checksum(file) });
  }
  query.upload = await send(query, new URLSearchParams({ do: "begin", type }));
  try {
    const parts = new URLSearchParams({ do: "complete" });
    for (let part = 1; (part - 1) * partSize < file.size; part++) {
      const blob = file.slice((part - 1) * partSize, part * partSize);
      const sum = await checksum(blob);
      parts.append("etag", await send({ ...query, part }, blob, { "x-amz-checksum-sha256": sum }));
      parts.append("checksum", sum);
    }
    await commit(query, parts);
  } catch (error) {
    await attempt(query, new URLSearchParams({ do: "abort" }));
    throw error;
  }
}

function fail(path, error) {
  panel.hidden = false;
  const textContent = printable(`${path}: ${error.message}`);
  failures.append(Object.assign(document.createElement("li"), { className: "notice bad", textContent }));
}

/** Uploads queued files until the queue is empty. The last worker finishes the batch. */
async function work() {
  const tally = () => `${batch.done} of ${batch.files.length} ${batch.files.length === 1 ? "file" : "files"}`;
  batch.workers++;
  while (batch.taken < batch.files.length && !batch.isCancelled) {
    const [path, file] = batch.files[batch.taken++];
    status.textContent = `Uploading: ${tally()} done`;
    await upload(path, file).then(() => batch.done++, (error) => fail(path, error));
  }
  if (--batch.workers) return;
  status.textContent = `Uploaded ${tally()}.`;
  cancel.hidden = bar.hidden = true;
  batch = null;
  await refresh("#listing");
}

function enqueue(files) {
  if (!files.length) return;
  batch ??= { files: [], requests: new Set(), taken: 0, done: 0, size: 0, sent: 0, workers: 0 };
  batch.files = batch.files.concat(files);
  for (const [, file] of files) batch.size += file.size;
  panel.hidden = cancel.hidden = bar.hidden = false;
  for (let free = FILES_AT_ONCE - batch.workers; 0 < free; free--) work();
}

/** Adds the files at and below `entry` to `files`, each with its path. */
async function walk(entry, files) {
  const path = entry.fullPath.slice(1);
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
  // The items become invalid after the first `await`.
  const items = [...dataTransfer.items].map((item) => item.webkitGetAsEntry() ?? item.getAsFile());
  const files = [];
  if (!batch) failures.replaceChildren();
  for (const item of items.filter(Boolean)) {
    if (item instanceof File) files.push([item.name, item]);
    else await walk(item, files);
  }
  enqueue(files);
});

addEventListener("change", ({ target }) => {
  if (target.type !== "file") return;
  if (!batch) failures.replaceChildren();
  enqueue([...target.files].map((file) => [file.webkitRelativePath || file.name, file]));
  target.value = "";
});

addEventListener("beforeunload", (event) => batch && event.preventDefault());

cancel.onclick = () => {
  batch.isCancelled = true;
  for (const request of batch.requests) request.abort();
};
