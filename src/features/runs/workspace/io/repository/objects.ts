/**
 * Reads many git objects with one process. Every task reads the same few files, so their texts are
 * cached by blob id.
 */
import { git, type GitIo, type GitOptions } from './git.ts';

export interface GitObject {
  readonly id: string;
  readonly content: Buffer;
}

export const FULL_ID: RegExp = /^[0-9a-f]{40}([0-9a-f]{24})?$/;

/**
 * Returns the objects by name. One that git cannot read, or that lies beyond the output limit, is
 * left out.
 */
export async function readObjects(
  io: GitIo,
  options: GitOptions,
  names: readonly string[],
): Promise<Map<string, GitObject>> {
  const objects = new Map<string, GitObject>();
  const wanted = [...new Set(names)].filter((name) => !/[\0\n]/.test(name));
  if (wanted.length === 0) return objects;

  const { bytes } = await git(io, ['cat-file', '--batch'], {
    ...options,
    stdin: `${wanted.join('\n')}\n`,
  });
  let at = 0;
  // For each name, git prints either the line `<id> <type> <size>`, the content and a newline, or
  // only `<name> missing`.
  for (const name of wanted) {
    const start = bytes.indexOf('\n', at) + 1;
    if (start === 0) break;
    const [, id, size] = /^(\w+) \w+ (\d+)\n/.exec(bytes.toString('latin1', at, start)) ?? [];
    at = id === undefined ? start : start + Number(size) + 1;
    if (id !== undefined && at <= bytes.length) {
      objects.set(name, { id, content: bytes.subarray(start, at - 1) });
    }
  }
  return objects;
}

// Enough for the ignore rules and scripts of a large monorepo.
const CACHED_CHARS_MAX = 4 * 1024 * 1024;

/** Keeps texts that never change. It is emptied when it is full. */
export class TextCache {
  readonly #texts = new Map<string, string>();
  #chars = 0;

  get(key: string): string | undefined {
    return this.#texts.get(key);
  }

  set(key: string, text: string): void {
    this.#texts.set(key, text);
    this.#chars += key.length + text.length;
    if (this.#chars <= CACHED_CHARS_MAX) return;
    this.#texts.clear();
    this.#chars = 0;
  }
}

const blobTexts = new TextCache();

/**
 * Returns the texts of blobs by id. One that git cannot read, or that is larger than `bytesMax`, is
 * left out.
 */
export async function readBlobTexts(
  io: GitIo,
  options: GitOptions,
  ids: readonly string[],
  bytesMax: number = Infinity,
): Promise<Map<string, string>> {
  const texts = new Map<string, string>();
  const missing: string[] = [];
  for (const id of ids) {
    const text = blobTexts.get(id);
    if (text === undefined || Buffer.byteLength(text) > bytesMax) missing.push(id);
    else texts.set(id, text);
  }
  for (const { id, content } of (await readObjects(io, options, missing)).values()) {
    if (content.length > bytesMax) continue;
    const text = content.toString('utf8');
    texts.set(id, text);
    blobTexts.set(id, text);
  }
  return texts;
}
