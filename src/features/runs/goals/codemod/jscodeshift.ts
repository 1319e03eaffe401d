/**
 * Runs jscodeshift transforms with the repository's own jscodeshift installation, which has the
 * parsers that its code needs.
 */
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { runChild } from '../programs/child.ts';

/** Files per invocation, to stay within the system's limit on command line length. */
const FILES_MAX = 500;

export const JSCODESHIFT_MISSING =
  'jscodeshift is not installed: npm install --save-dev jscodeshift';

/** Transforms the files in place. Returns null on success, or an error message. */
export async function runJscodeshift(
  top: string,
  file: string,
  files: readonly string[],
  timeoutMs: number,
): Promise<string | null> {
  const bin = join(top, 'node_modules', '.bin', 'jscodeshift');
  if (
    !(await access(bin).then(
      () => true,
      () => false,
    ))
  ) {
    return JSCODESHIFT_MISSING;
  }
  for (let n = 0; n < files.length; n += FILES_MAX) {
    const part = files.slice(n, n + FILES_MAX).map((path) => `./${path}`);
    const parser = part.some((path) => /\.[cm]?tsx?$/.test(path)) ? ['--parser=tsx'] : [];
    const ended = await runChild({
      command: [
        bin,
        '--transform',
        file,
        '--run-in-band',
        '--extensions=js,jsx,ts,tsx,cjs,mjs,cts,mts',
        ...parser,
        ...part,
      ],
      cwd: top,
      top,
      timeoutMs,
    });
    const errors = /(\d+) errors/.exec(ended.stdout)?.[1] ?? '0';
    if (ended.ended !== 'exit') return `jscodeshift was stopped (${ended.ended})`;
    if (ended.code !== 0 || errors !== '0') {
      return `jscodeshift: ${
        `${ended.stderr}\n${ended.stdout}`
          .split('\n')
          .find((line) => /ERR|Error/.test(line))
          ?.trim() ?? `exit code ${ended.code}`
      }`.slice(0, 300);
    }
  }
  return null;
}
