/**
 * Stores the files that come with a coding task, such as a ticket's images and CI logs, in the directory that the task's runs get
 * as `RunRequest.attachments`. The directory is the only state: an image's file name has a hash of its source.
 */
import { createHash } from 'node:crypto';
import { mkdir, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { ForgeError } from '../../features/forges/index.ts';
import { ATTACHMENT_LIMITS, ATTACHMENT_NOTES } from '../../features/run/agents/io/attachments.ts';
import { type Places, syncPath, writeAtomic } from '../../runtime/embedded/index.ts';
import type { Attachment } from './contract.ts';

/** Resolves with the file at `source`, or with null if that is not a source from which it downloads. */
export type Download = (source: string, bytesMax: number) => Promise<Uint8Array | null>;

const MIB = 1024 * 1024;
const FILE_BYTES_MAX = 10 * MIB;
/** Bounds the requests and the prompt for a list that has mostly unusable entries. */
const NOTES_MAX = 100;
const QUOTED_CHARS_MAX = 300;

/** The formats that models accept, each with the pattern of its first bytes in hexadecimal. */
const IMAGE_FORMATS: readonly (readonly [string, RegExp])[] = [
  ['png', /^89504e470d0a1a0a/],
  ['jpg', /^ffd8ff/],
  ['gif', /^474946383[79]61/],
  ['webp', /^52494646.{8}57454250/],
];

/** The directory of one task's attachments. `conversation` is the task's unique id. */
export function attachmentsDirectory(places: Pick<Places, 'home'>, conversation: string): string {
  return join(places.home, 'attachments', shortHash(conversation, 32));
}

/**
 * Makes `directory` hold exactly these attachments. It can be repeated after a failure at any point, and downloads each source
 * once. An attachment that cannot be used is described in a note for the agent. Throws if a download may succeed later.
 */
export async function storeAttachments(
  directory: string,
  attachments: readonly Attachment[],
  download: Download | undefined,
  signal: AbortSignal,
): Promise<void> {
  if (attachments.length === 0) return removeAttachments(directory);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const store = new Store(directory, await readdir(directory));
  const texts = attachments.filter((each) => 'text' in each);
  const images = new Map(attachments.flatMap((each) => ('source' in each ? [[each.source, each] as const] : [])));
  // Texts go first, so that many images cannot crowd out a log.
  const ordered = [...texts, ...images.values()];
  for (const [i, attachment] of ordered.entries()) {
    signal.throwIfAborted();
    if (store.notes.length >= NOTES_MAX) {
      store.notes.push(`${ordered.length - i} more files are not attached, because there are too many.`);
      break;
    }
    if ('text' in attachment) await store.addText(attachment.name, attachment.text);
    else await store.addImage(attachment.name, attachment.source, download);
  }
  await store.finish();
}

export async function removeAttachments(directory: string): Promise<void> {
  await rm(directory, { recursive: true, force: true });
}

class Store {
  readonly notes: string[] = [];
  readonly #directory: string;
  /** The directory's entries before this call. */
  readonly #existing: readonly string[];
  /** The entries to keep. All are in lower case, because some file systems ignore case. */
  readonly #kept = new Set<string>();
  #files = 0;
  #bytes = 0;

  constructor(directory: string, existing: readonly string[]) {
    [this.#directory, this.#existing] = [directory, existing];
  }

  async addText(name: string, text: string): Promise<void> {
    const whole = Buffer.from(text);
    const bytes = whole.subarray(-FILE_BYTES_MAX);
    const problem = this.#limitProblem(bytes.length);
    if (problem !== null) return void this.notes.push(`${quote(name)} is not attached: ${problem}.`);
    // No other extension is kept, because agent programs obey files with names such as AGENTS.md.
    const extension = /\.log$/i.test(name) ? 'log' : 'txt';
    const stem = safeStem(name.replace(/\.(?:log|txt)$/i, ''));
    let file = `${stem}.${extension}`;
    for (let n = 2; this.#kept.has(file); n++) file = `${stem}-${n}.${extension}`;
    await this.#attach(file, bytes);
    if (bytes.length < whole.length) this.notes.push(`${file} has only the last ${FILE_BYTES_MAX / MIB} MiB of its text.`);
  }

  async addImage(name: string, source: string, download: Download | undefined): Promise<void> {
    const leaveOut = (reason: string): void => void this.notes.push(`The image ${quote(source)} is not attached: ${reason}.`);
    const hash = shortHash(source, 16);
    const refusalFile = `.${hash}.refused`;
    if (this.#existing.includes(refusalFile)) {
      this.#kept.add(refusalFile);
      return leaveOut(await readFile(join(this.#directory, refusalFile), 'utf8'));
    }
    const stored = this.#existing.find((file) => IMAGE_FORMATS.some(([format]) => file.endsWith(`-${hash}.${format}`)));
    const isFull = this.#limitProblem(1);
    if (isFull !== null) return leaveOut(isFull);
    const bytes = stored === undefined ? await tryDownload(source, download) : await readFile(join(this.#directory, stored));
    // This costs no request and depends on the caller's settings, so it is not remembered.
    if (bytes === null) return leaveOut("only files that were uploaded to the task's own tracker or forge are downloaded");
    const format = typeof bytes === 'string' ? undefined : imageFormat(bytes);
    if (typeof bytes === 'string' || format === undefined) {
      const reason = typeof bytes === 'string' ? bytes : 'it is not a PNG, JPEG, GIF or WebP image';
      await this.#write(refusalFile, Buffer.from(reason));
      return leaveOut(reason);
    }
    const problem = this.#limitProblem(bytes.length);
    if (problem !== null) {
      await this.#write(refusalFile, Buffer.from(problem));
      return leaveOut(problem);
    }
    const file = stored ?? `${safeStem(name.replace(/\.\w{1,5}$/, ''))}-${hash}.${format}`;
    await this.#attach(file, bytes);
    this.notes.push(`${file} is the image ${quote(source)}.`);
  }

  async finish(): Promise<void> {
    if (this.notes.length > 0) await this.#write(ATTACHMENT_NOTES, Buffer.from(`${this.notes.join('\n')}\n`));
    for (const file of this.#existing)
      if (!this.#kept.has(file)) await rm(join(this.#directory, file), { recursive: true, force: true });
    await syncPath(this.#directory);
  }

  #limitProblem(bytes: number): string | null {
    if (this.#files >= ATTACHMENT_LIMITS.files) return `a task can have at most ${ATTACHMENT_LIMITS.files} files`;
    return this.#bytes + bytes > ATTACHMENT_LIMITS.bytes
      ? `a task's files can have at most ${ATTACHMENT_LIMITS.bytes / MIB} MiB in total`
      : null;
  }

  async #attach(file: string, bytes: Uint8Array): Promise<void> {
    await this.#write(file, bytes);
    this.#files += 1;
    this.#bytes += bytes.length;
  }

  async #write(file: string, bytes: Uint8Array): Promise<void> {
    const path = join(this.#directory, file);
    this.#kept.add(file);
    if (this.#existing.includes(file) && (await readFile(path)).equals(bytes)) return;
    await writeAtomic(path, bytes, { mode: 0o600, flush: true, temporary: join(this.#directory, '.draft') });
  }
}

/** Returns the bytes, the reason why the download will never succeed, or null if the source is not downloadable. */
async function tryDownload(source: string, download: Download | undefined): Promise<Uint8Array | string | null> {
  try {
    const bytes = (await download?.(source, FILE_BYTES_MAX)) ?? null;
    return bytes !== null && bytes.length > FILE_BYTES_MAX ? `it is larger than ${FILE_BYTES_MAX / MIB} MiB` : bytes;
  } catch (error) {
    if (error instanceof ForgeError && error.code === 'refused') return `the download failed with ${quote(error.message)}`;
    throw error;
  }
}

function imageFormat(bytes: Uint8Array): string | undefined {
  const start = Buffer.from(bytes.subarray(0, 12)).toString('hex');
  return IMAGE_FORMATS.find(([, pattern]) => pattern.test(start))?.[0];
}

/** A part of a file name that is safe in any file system, shell and prompt. */
function safeStem(name: string): string {
  const words = name
    .slice(0, 1000)
    .normalize('NFKD')
    .replaceAll(/\p{M}/gu, '')
    .toLowerCase()
    .match(/[a-z0-9_]+/g);
  return words?.join('-').slice(0, 80) ?? 'file';
}

function quote(text: string): string {
  return JSON.stringify(text.length > QUOTED_CHARS_MAX ? `${text.slice(0, QUOTED_CHARS_MAX)}…` : text);
}

function shortHash(text: string, digits: number): string {
  return createHash('sha256').update(text).digest('hex').slice(0, digits);
}
