/**
 * Provides the files that come with a call to a coding agent, such as a ticket's images and CI
 * logs, for one session of its run. They are written to a temporary directory that names this
 * process, so that the next start or an erasure removes what a crash has left. The run knows only a
 * link to that directory, whose path stays the same for all its sessions.
 */
import { createHash } from 'node:crypto';
import { existsSync } from 'node:fs';
import { mkdir, readdir, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { truncateAfter } from '../../core/kernel/truncate.ts';
import { ForgeError } from '../../features/runs/forges/index.ts';
import {
  ATTACHMENT_LIMITS,
  ATTACHMENT_NOTES,
  safeStem,
} from '../../features/runs/agents/io/attachments.ts';
import { imageFormat, NOT_AN_IMAGE } from '../../features/runs/agents/io/images.ts';
import { type Places, removeAbandonedFiles, temporaryName } from '../../runtime/embedded/index.ts';
import type { Attachment } from './contract.ts';

/**
 * Resolves with the file at `source`, or with null if that is not a source from which it downloads.
 */
export type Download = (source: string, bytesMax: number) => Promise<Uint8Array | null>;

const MIB = 1024 * 1024;
const FILE_BYTES_MAX = 10 * MIB;
/** Bounds the requests and the prompt for a list that has mostly unusable entries. */
const NOTES_MAX = 100;
const QUOTED_CHARS_MAX = 300;

const LINK_PREFIX = 'attachments-';

/**
 * The path that a task's runs get as `RunRequest.attachments`. `conversation` is the task's unique
 * id.
 */
export function attachmentsDirectory(places: Pick<Places, 'home'>, conversation: string): string {
  return join(places.home, 'run', LINK_PREFIX + shortHash(conversation, 32));
}

/**
 * Makes the attachments available at the path `link` until `use` has ended. An attachment that
 * cannot be used is described in a note for the agent. Throws if a download may succeed later.
 */
export async function withAttachments<T>(
  link: string,
  attachments: readonly Attachment[],
  { download, signal }: { readonly download: Download | undefined; readonly signal: AbortSignal },
  use: () => Promise<T>,
): Promise<T> {
  await rm(link, { force: true });
  if (attachments.length === 0) return use();

  const directory = resolve(tmpdir(), temporaryName());
  await mkdir(directory, { mode: 0o700 });
  try {
    await writeAttachments(directory, attachments, download, signal);
    await mkdir(dirname(link), { recursive: true, mode: 0o700 });
    await symlink(directory, link);
    return await use();
  } finally {
    await rm(directory, { recursive: true, force: true });
    await rm(link, { force: true });
  }
}

/** Removes the attachments of processes that have ended, and the links to them. */
export async function removeAbandonedAttachments({ home }: Pick<Places, 'home'>): Promise<void> {
  const directory = join(home, 'run');
  removeAbandonedFiles(tmpdir());
  for (const name of existsSync(directory) ? await readdir(directory) : []) {
    if (name.startsWith(LINK_PREFIX) && !existsSync(join(directory, name))) {
      await rm(join(directory, name), { force: true });
    }
  }
}

async function writeAttachments(
  directory: string,
  attachments: readonly Attachment[],
  download: Download | undefined,
  signal: AbortSignal,
): Promise<void> {
  const store = new Store(directory);
  const texts = attachments.filter((each) => 'text' in each);
  const images = new Map(
    attachments.flatMap((each) => ('source' in each ? [[each.source, each] as const] : [])),
  );
  // Texts go first, so that many images cannot crowd out a log.
  const ordered = [...texts, ...images.values()];

  for (const [i, attachment] of ordered.entries()) {
    signal.throwIfAborted();
    if (store.notes.length >= NOTES_MAX) {
      store.notes.push(
        `${ordered.length - i} more files are not attached, because there are too many.`,
      );
      break;
    }
    if ('text' in attachment) await store.addText(attachment.name, attachment.text);
    else await store.addImage(attachment.name, attachment.source, download);
  }

  await store.finish();
}

class Store {
  readonly notes: string[] = [];
  readonly #directory: string;
  /** All are in lower case, because some file systems ignore case. */
  readonly #files = new Set<string>();
  #bytes = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  async addText(name: string, text: string): Promise<void> {
    const whole = Buffer.from(text);
    const bytes = whole.subarray(-FILE_BYTES_MAX);
    const problem = this.#limitProblem(bytes.length);
    if (problem !== null) {
      return void this.notes.push(`${quote(name)} is not attached: ${problem}.`);
    }
    // No other extension is kept, because agent programs obey files with names such as AGENTS.md.
    const extension = /\.log$/i.test(name) ? 'log' : 'txt';
    const stem = safeStem(name.replace(/\.(?:log|txt)$/i, ''));
    let file = `${stem}.${extension}`;
    for (let n = 2; this.#files.has(file); n++) file = `${stem}-${n}.${extension}`;
    await this.#attach(file, bytes);
    if (bytes.length < whole.length) {
      this.notes.push(`${file} has only the last ${FILE_BYTES_MAX / MIB} MiB of its text.`);
    }
  }

  async addImage(name: string, source: string, download: Download | undefined): Promise<void> {
    const leaveOut = (reason: string): void =>
      void this.notes.push(`The image ${quote(source)} is not attached: ${reason}.`);
    const isFull = this.#limitProblem(1);
    if (isFull !== null) return leaveOut(isFull);

    const bytes = await tryDownload(source, download);
    if (bytes === null) {
      return leaveOut(
        "only files that were uploaded to the task's own tracker or forge are downloaded",
      );
    }
    if (typeof bytes === 'string') return leaveOut(bytes);

    const format = imageFormat(bytes);
    if (format === undefined) return leaveOut(NOT_AN_IMAGE);
    const problem = this.#limitProblem(bytes.length);
    if (problem !== null) return leaveOut(problem);

    const file = `${safeStem(name.replace(/\.\w{1,5}$/, ''))}-${shortHash(source, 16)}.${format}`;
    await this.#attach(file, bytes);
    this.notes.push(`${file} is the image ${quote(source)}.`);
  }

  async finish(): Promise<void> {
    if (this.notes.length > 0) {
      await this.#write(ATTACHMENT_NOTES, Buffer.from(`${this.notes.join('\n')}\n`));
    }
  }

  #limitProblem(bytes: number): string | null {
    if (this.#files.size >= ATTACHMENT_LIMITS.files) {
      return `a task can have at most ${ATTACHMENT_LIMITS.files} files`;
    }
    return this.#bytes + bytes > ATTACHMENT_LIMITS.bytes
      ? `a task's files can have at most ${ATTACHMENT_LIMITS.bytes / MIB} MiB in total`
      : null;
  }

  async #attach(file: string, bytes: Uint8Array): Promise<void> {
    await this.#write(file, bytes);
    this.#files.add(file);
    this.#bytes += bytes.length;
  }

  async #write(file: string, bytes: Uint8Array): Promise<void> {
    await writeFile(join(this.#directory, file), bytes, { mode: 0o600 });
  }
}

/**
 * Returns the bytes, the reason why the download will never succeed, or null if the source is not
 * downloadable.
 */
async function tryDownload(
  source: string,
  download: Download | undefined,
): Promise<Uint8Array | string | null> {
  try {
    const bytes = (await download?.(source, FILE_BYTES_MAX)) ?? null;
    return bytes !== null && bytes.length > FILE_BYTES_MAX
      ? `it is larger than ${FILE_BYTES_MAX / MIB} MiB`
      : bytes;
  } catch (error) {
    if (error instanceof ForgeError && error.code === 'refused') {
      return `the download failed with ${quote(error.message)}`;
    }
    throw error;
  }
}

function quote(text: string): string {
  return JSON.stringify(truncateAfter(text, QUOTED_CHARS_MAX));
}

function shortHash(text: string, digits: number): string {
  return createHash('sha256').update(text).digest('hex').slice(0, digits);
}
