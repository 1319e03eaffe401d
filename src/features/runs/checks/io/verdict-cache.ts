/**
 * An on-disk cache of check verdicts, keyed by what they depend on: the tree, the command and the
 * installed dependencies. Each entry is one atomically written file with a checksum, so a corrupt
 * or edited file is a miss. Only complete verdicts are stored, because a timeout or a missing tool
 * may be temporary.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync } from 'node:fs';
import { readdir, readFile, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { writeAtomicSync } from '../../../../runtime/embedded/atomic-file.ts';

export interface VerdictCache {
  get(key: string): Promise<work.CheckVerdict | null>;
  /** Resolves to false if the verdict was not stored. A failed write is not an error. */
  put(key: string, verdict: work.CheckVerdict): Promise<boolean>;
  prune(): Promise<void>;
}

/** About 40 MB, or hundreds of runs of a repository with ten checks. */
const VERDICTS_MAX = 20_000;
/** Increment this when the file format or the output parsers change. It invalidates all entries. */
const VERSION = 6;
/** A larger verdict costs more to store than to recompute. */
const VERDICT_BYTES_MAX = 16 * 1024 * 1024;

export function verdictKey(parts: readonly (string | null)[]): string {
  const hash = createHash('sha256').update(`skein verdict ${VERSION}\0`);
  for (const part of parts) hash.update(part === null ? '\0-' : `\0+${part.length}:${part}`);
  return hash.digest('hex');
}

function checksum(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** A cache of texts by key. Each entry has a checksum, so a corrupt or edited one is a miss. */
export interface TextCache {
  get(key: string): Promise<string | null>;
  /** Resolves to false if the text was not stored. A failed write is not an error. */
  put(key: string, text: string): Promise<boolean>;
  delete(key: string): Promise<void>;
  prune(): Promise<void>;
}

export function textCache(directory: string, max: number = VERDICTS_MAX): TextCache {
  return {
    async get(key) {
      // Misses are common, and this is much cheaper than a failed read.
      if (!existsSync(join(directory, key))) return null;
      try {
        const text = await readFile(join(directory, key), 'utf8');
        const headerEnd = text.indexOf('\n');
        const body = text.slice(headerEnd + 1);
        return text.slice(0, headerEnd) === `${key} ${checksum(body)}` ? body : null;
      } catch {
        return null;
      }
    },
    async put(key, body) {
      if (body.length > VERDICT_BYTES_MAX) return false;
      try {
        mkdirSync(directory, { recursive: true });
        writeAtomicSync(join(directory, key), `${key} ${checksum(body)}\n${body}`);
        return true;
      } catch {
        return false;
      }
    },
    delete: (key) => unlink(join(directory, key)).catch(() => undefined),
    async prune() {
      const names = await readdir(directory).catch(() => []);
      if (names.length <= max) return;
      const aged = await Promise.all(
        names.map(async (name) => ({
          name,
          at: (await stat(join(directory, name)).catch(() => null))?.mtimeMs ?? 0,
        })),
      );
      for (const { name } of aged.toSorted((a, b) => b.at - a.at).slice(max)) {
        await unlink(join(directory, name)).catch(() => undefined);
      }
    },
  };
}

export function verdictCache(directory: string, max: number = VERDICTS_MAX): VerdictCache {
  const texts = textCache(directory, max);
  return {
    async get(key) {
      const body = await texts.get(key);
      return body === null ? null : { ...(JSON.parse(body) as work.CheckVerdict), cached: true };
    },
    async put(key, verdict) {
      if ((verdict.status !== 'green' && verdict.status !== 'red') || verdict.exitCode === null) {
        return false;
      }
      // Drop the output blob, which belongs to its run and may be pruned with it. The tail of the
      // output is kept.
      return texts.put(key, JSON.stringify({ ...verdict, output: null }));
    },
    prune: () => texts.prune(),
  };
}
