// Uploads one file. The ID of a multipart upload stays in local storage until it ends, so that it can be resumed.

import { headers, sleep } from "./console.js";

const PART_SIZE_MIN = 16 << 20;
const PARTS_MAX = 10000;
const ATTEMPTS_MAX = 4;

const bucket = new URLSearchParams(location.search).get("bucket");
const STORED = `upload:${bucket}/`;
const form = (fields) => new URLSearchParams(fields);

/** Runs `use` on local storage, which may be disabled or full. */
function storage(use) {
  try {
    return use(localStorage);
  } catch {
    return null;
  }
}

async function checksum(blob) {
  const digest = crypto.subtle
    ? await crypto.subtle.digest("SHA-256", await blob.arrayBuffer())
    : await (await import("./sha256.js")).sha256(blob);
  return btoa(String.fromCharCode(...new Uint8Array(digest)));
}

export class Transfer {
  /** The bytes that were sent, and those that an earlier attempt had stored. */
  sent = 0;
  reused = 0;

  constructor(key, file) {
    Object.assign(this, { key, file, record: storage((all) => JSON.parse(all.getItem(STORED + key))) });
  }

  static interrupted() {
    const names = (storage(Object.keys) ?? []).filter((name) => name.startsWith(STORED));
    return names.map((name) => new Transfer(name.slice(STORED.length)));
  }

  #remember(record) {
    this.record = record;
    storage((all) => (record ? all.setItem(STORED + this.key, JSON.stringify(record)) : all.removeItem(STORED + this.key)));
  }

  /** Sends one request. Uses XMLHttpRequest, because `fetch` reports no upload progress. */
  #attempt(body, more, part = "") {
    const [request, isContent, before] = [new XMLHttpRequest(), body instanceof Blob, this.sent];
    request.open(isContent ? "PUT" : "POST", `upload?${form({ bucket, key: this.key, upload: this.record?.id ?? "", part })}`);
    for (const header of Object.entries({ ...headers, ...more })) request.setRequestHeader(...header);
    if (isContent) {
      request.upload.onprogress = (event) => (this.sent = before + event.loaded);
      this.request = request;
      // Once the whole file is sent, an abort would only hide that the object was stored.
      if (!part) request.upload.onload = () => (this.request = null);
    }
    request.send(body);
    return new Promise((resolve) => {
      request.onloadend = () => {
        this.sent = before + (isContent && request.status === 200 ? body.size : 0);
        resolve(request);
      };
    });
  }

  /** Returns the response text. Retries network errors and 5xx responses with exponential backoff. */
  async #send(...request) {
    for (let attempts = 1; !this.isCancelled; attempts++) {
      const { status, responseText } = await this.#attempt(...request);
      if (200 <= status && status < 300) return responseText;
      if (this.isCancelled) break;
      if ((0 < status && status < 500) || attempts === ATTEMPTS_MAX) {
        throw new Error(responseText || "The server is not responding.", { cause: status });
      }
      await sleep(500 * 2 ** attempts);
    }
    throw new Error("Cancelled.");
  }

  /** Sends the request that creates the object. Overwrites an existing object only with `consent`. */
  async #commit(consent, body, more) {
    try {
      if (!(await consent.given)) return await this.#send(body, { ...more, "if-none-match": "*" });
    } catch (error) {
      if (error.cause !== 412) throw error;
      if (!(await consent.ask(this.key))) throw new Error("The object already exists and was not overwritten.", error);
    }
    return this.#send(body, more);
  }

  /** Returns the stored parts by number, or `null` if the upload has ended or the user may not list them. */
  async parts() {
    try {
      return this.record && JSON.parse(await this.#send(form({ do: "parts" })));
    } catch (error) {
      if (error.cause === 404) this.#remember(null);
      if (error.cause === 404 || error.cause === 403) return null;
      throw error;
    }
  }

  /** Aborts the multipart upload, if there is one. Returns whether none remains. */
  async discard() {
    if (this.record && [204, 404].includes((await this.#attempt(form({ do: "abort" }))).status)) this.#remember(null);
    return !this.record;
  }

  cancel() {
    this.isCancelled = true;
    this.request?.abort();
  }

  async run(consent) {
    const { file } = this;
    const type = file.type || "application/octet-stream";
    const partSize = Math.max(PART_SIZE_MIN, Math.ceil(file.size / PARTS_MAX));
    if (file.size <= partSize) {
      this.record = null;
      return this.#commit(consent, file, { "content-type": type, "x-amz-checksum-sha256": await checksum(file) });
    }
    try {
      const [stored, parts] = [await this.parts(), form({ do: "complete" })];
      this.#remember({ id: stored ? this.record.id : await this.#send(form({ do: "begin", type })), size: file.size });
      for (let part = 1; (part - 1) * partSize < file.size && !this.isCancelled; part++) {
        const blob = file.slice((part - 1) * partSize, part * partSize);
        const [sum, old] = [await checksum(blob), stored?.[part]];
        if (old?.checksum === sum) this.reused += blob.size;
        parts.append("etag", old?.checksum === sum ? old.etag : await this.#send(blob, { "x-amz-checksum-sha256": sum }, part));
        parts.append("checksum", sum);
      }
      await this.#commit(consent, parts);
      this.#remember(null);
    } catch (error) {
      // After any other failure, the parts stay for another attempt.
      if (this.isCancelled || [400, 404, 412].includes(error.cause)) await this.discard();
      throw error;
    }
  }
}
