/**
 * Reads and writes the files involved when an agent drafts a task file: the user's specification,
 * the draft in the agent's clone, and the resulting task file.
 */
import { constants, createReadStream } from 'node:fs';
import { access, lstat, open, realpath, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, extname, resolve } from 'node:path';
import type { Readable } from 'node:stream';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../../core/kernel/decode-text.ts';
import { writeAtomic } from '../../../../runtime/embedded/atomic-file.ts';
import { refuse } from '../../../../platform/problem.ts';
import type { Outcome } from '../../../../platform/types.ts';
import type { DraftFormat } from './instructions.ts';

const BYTES_MAX = 4 * 1024 * 1024; // about a million tokens
const FORMATS: ReadonlyMap<string, DraftFormat> = new Map([
  ['.md', 'md'],
  ['.markdown', 'md'],
  ['.yaml', 'yaml'],
  ['.yml', 'yaml'],
  ['.json', 'json'],
]);

/** The task file to write. `force` allows replacing an existing file. */
export interface Output {
  readonly path: string;
  readonly format: DraftFormat;
  readonly force: boolean;
}

/** Reads the specification from the path `from`, or from standard input if `from` is `-`. */
export async function readSpec(cwd: string, from: string): Promise<Outcome<string>> {
  const shown = from === '-' ? 'on standard input' : from;
  const unusable = (why: string, next: string): Outcome<string> =>
    refuse({ kind: 'missing', what: `the specification ${shown} ${why}`, next });
  let text: string;
  try {
    const bytes = await readBounded(
      from === '-' ? process.stdin : createReadStream(resolve(cwd, from)),
    );
    if (bytes === null) {
      return unusable(
        `has more than ${BYTES_MAX} bytes`,
        'split it, and draft each part with its own --out',
      );
    }
    if (bytes.toString('latin1', 0, 5) === '%PDF-') {
      return unusable('is not text', 'export it as Markdown or plain text');
    }
    text = decodeText(bytes, from).replace(/\r{1,2}\n|\r/g, '\n');
  } catch (error) {
    if (error instanceof EncodingError) {
      return unusable(`is not text in UTF-8, at line ${error.line}`, SAVE_AS_UTF8);
    }
    const { code, message } = error as NodeJS.ErrnoException;
    return unusable(
      code === 'ENOENT' ? 'does not exist' : `cannot be read: ${message}`,
      'correct the path after --from',
    );
  }
  if (text.trim() === '') return unusable('is empty', 'describe what should be built');
  return { ok: true, value: `${text.trimEnd()}\n` };
}

/** Checks that the task file can be written, before any money is spent. */
export async function checkOutput(
  cwd: string,
  from: string,
  out: string,
  force: boolean,
): Promise<Outcome<Output>> {
  const path = resolve(cwd, out);
  const format = FORMATS.get(extname(path).toLowerCase());
  if (format === undefined) {
    return refuse({
      kind: 'usage',
      what: `the task file ${out} must end in .md, .yaml or .json`,
      next: 'use --out tasks.md',
    });
  }
  const [existing, spec] = await Promise.all(
    [path, resolve(cwd, from)].map((each) => stat(each).catch(() => null)),
  );
  if (existing != null && existing.ino === spec?.ino && existing.dev === spec.dev) {
    return refuse({
      kind: 'usage',
      what: `the task file ${out} is the specification itself`,
      next: 'choose another file with --out',
    });
  }
  if (existing?.isFile() === false) {
    return refuse({
      kind: 'usage',
      what: `${out} is not a regular file`,
      next: 'choose another file with --out',
    });
  }
  if (!force && (await lstat(path).catch(() => null)) !== null) {
    return refuse({
      kind: 'usage',
      what: `${out} already exists`,
      next: 'choose another file with --out, or replace it with --force',
    });
  }
  try {
    await access(`${dirname(path)}/.`, constants.W_OK);
  } catch (error) {
    return refuse({
      kind: 'missing',
      what: `${out} cannot be written: ${(error as Error).message}`,

      next: 'create its directory, or choose another file with --out',
    });
  }
  return { ok: true, value: { path, format, force } };
}

export async function writeOutput({ path, force }: Output, text: string): Promise<void> {
  await (force
    ? writeAtomic(await realpath(path).catch(() => path), text)
    : writeFile(path, text, { flag: 'wx' }));
}

/**
 * Reads the agent's draft. The agent controls what is at `path`, and this process is not sandboxed.
 * The file is therefore opened without following a symbolic link and without blocking on a named
 * pipe.
 */
export async function readDraft(
  path: string,
): Promise<{ readonly text: string } | { readonly error: string }> {
  const name = basename(path);
  const file = await open(
    path,
    constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
  ).catch(() => null);
  if (file === null) return { error: `the file ${name} was not written` };
  try {
    if (!(await file.stat()).isFile()) return { error: `${name} is not a regular file` };
    const bytes = await readBounded(file.createReadStream({ autoClose: false }));
    if (bytes === null) return { error: `${name} has more than ${BYTES_MAX} bytes` };
    return { text: decodeText(bytes, name) };
  } catch (error) {
    if (!(error instanceof EncodingError)) throw error;
    return { error: error.message };
  } finally {
    await file.close();
  }
}

/** Reads a stream, or returns null if it exceeds `BYTES_MAX`. */
async function readBounded(stream: Readable): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > BYTES_MAX) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
