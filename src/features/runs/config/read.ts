/** Reads `skein.yaml`. The YAML parser is loaded only if the file exists. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../core/kernel/decode-text.ts';
import type { Outcome } from '../../../platform/types.ts';
import type { SkeinFile } from './skein-file.ts';

/** Returns the parsed file, or an empty configuration if the repository has none. */
export async function skeinFile(repository: string): Promise<Outcome<SkeinFile>> {
  let text: string;
  try {
    text = decodeText(await readFile(join(repository, 'skein.yaml')), 'skein.yaml');
  } catch (error) {
    if (error instanceof EncodingError) {
      return {
        ok: false,
        problem: { kind: 'usage', what: error.what, details: [], next: SAVE_AS_UTF8 },
      };
    }
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { ok: true, value: {} };
    const what = `cannot read skein.yaml: ${(error as Error).message}`;
    return {
      ok: false,
      problem: { kind: 'missing', what, details: [], next: 'make the file readable, or remove it' },
    };
  }
  return parseSkeinText(text);
}

export async function parseSkeinText(text: string): Promise<Outcome<SkeinFile>> {
  // YAML allows a lone carriage return as a line break, and the parser does not.
  return (await import('./skein-file.ts')).parseSkeinFile(text.replaceAll(/\r(?!\n)/g, '\n'));
}
