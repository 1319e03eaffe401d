/**
 * Encodes the inputs and results of shard requests as text for messages. A value is sent as its JSON or, if it is large, as the
 * name of a file in the state directory. That name contains the file's SHA-256 and the time after which any shard may delete it.
 */
import { hash, randomBytes } from 'node:crypto';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fleet } from '../../core/contracts/index.ts';
import {
  copyJson,
  InvalidDataError,
  errorMessage,
  PAYLOAD_BYTES_MAX,
  PayloadTooLargeError,
  StorageError,
} from '../../core/kernel/index.ts';
import { syncPath } from '../../runtime/embedded/atomic-file.ts';

const FILE = /^file:(\d+-[0-9a-f]{8}-([0-9a-f]{64})\.json)$/; // no JSON text starts like this
const KEPT_MS = 25 * 60 * 60_000; // how long a file outlives the request's deadline; longer than an idempotency key is remembered
const SWEEP_MS = 60_000;

/**
 * Returns the JSON of a value. `toJSON` methods apply, but a value that `JSON.stringify` would silently lose is rejected.
 *
 * @throws InvalidDataError
 */
export function toStrictJson(value: unknown, what: string): string {
  try {
    const text = JSON.stringify(value, (_key, part: unknown) => {
      const isLost = typeof part === 'number' ? !Number.isFinite(part) : [Map, Set, Promise].some((kind) => part instanceof kind);
      if (isLost) throw new TypeError('it has a part that JSON cannot hold');
      return part;
    }) as string | undefined;
    if (text === undefined) throw new TypeError('JSON cannot hold it');
    return text;
  } catch (cause) {
    copyJson(value, what); // throws a more precise error, with the path of the bad value
    throw new InvalidDataError(`${what} is not JSON: ${errorMessage(cause)}`, { cause });
  }
}

export class Values {
  readonly #directory: string;
  readonly #isShared: boolean;
  #sweptAt = 0;

  /** `isShared` is true if every peer reads the same state directory. Otherwise no value can be passed as a file. */
  constructor(home: string, isShared: boolean) {
    this.#directory = join(home, 'shard-payloads');
    this.#isShared = isShared;
  }

  /**
   * Returns the text to send for `json`, after making its file durable if it needs one. `what` names the value in errors, and
   * `withinMs` is the time until the request's deadline. Rejects with `PayloadTooLargeError` or `StorageError`.
   */
  async store(json: string, what: string, withinMs: number): Promise<string> {
    if (json.length <= fleet.VALUE_CHARS_MAX) return json;
    if (!this.#isShared) throw new PayloadTooLargeError(`${what}, which may travel over NATS,`, fleet.VALUE_CHARS_MAX);
    if (Buffer.byteLength(json) > PAYLOAD_BYTES_MAX) throw new PayloadTooLargeError(what, PAYLOAD_BYTES_MAX);
    const name = `${Date.now() + withinMs + KEPT_MS}-${randomBytes(4).toString('hex')}-${hash('sha256', json)}.json`;
    const path = join(this.#directory, name);
    try {
      await mkdir(this.#directory, { recursive: true, mode: 0o700 });
      await this.#sweep();
      await writeFile(path, json, { flag: 'wx', mode: 0o600, flush: true });
      await syncPath(this.#directory);
    } catch (cause) {
      await rm(path, { force: true }).catch(() => {});
      throw new StorageError(`${what} could not be written to ${this.#directory}: ${errorMessage(cause)}`, { cause });
    }
    return `file:${name}`;
  }

  /** Decodes text from `store`. Rejects with `StorageError`. */
  async load(text: string): Promise<unknown> {
    const [, name, digest] = FILE.exec(text) ?? [];
    if (name === undefined) return JSON.parse(text);
    const path = join(this.#directory, name);
    const json = await readFile(path, 'utf8').catch((cause: unknown) => {
      throw new StorageError(`a large value cannot be read: ${errorMessage(cause)}`, { cause, code: 'blob-missing' });
    });
    if (hash('sha256', json) !== digest) throw new StorageError(`${path} does not match its hash`, { code: 'blob-damaged' });
    return JSON.parse(json);
  }

  async #sweep(): Promise<void> {
    const now = Date.now();
    if (now - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = now;
    const expired = (await readdir(this.#directory)).filter(
      (name) => FILE.test(`file:${name}`) && Number.parseInt(name, 10) < now,
    );
    await Promise.all(expired.map((name) => rm(join(this.#directory, name), { force: true })));
  }
}
