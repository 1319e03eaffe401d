/** Finds the files of a check's failing tests, so that they can be run again without the others. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { work } from '../../../../../core/contracts/index.ts';
import { testsInState } from '../verdicts.ts';

const FILES_MAX = 200;
const LOCATION = /(?<=^|[\s('"])(?:file:\/*)?([^\s:('"]{1,300}\.[cm]?[jt]sx?):\d+/gm;

/** Returns the file that a name such as `a.test.js > adds` or `test_a.py::test_adds` starts with, or null. */
export function fileInTestName(name: string): string | null {
  return /^(\S+?\.\w+)(?: > |::)/.exec(name)?.[1] ?? null;
}

/**
 * Returns the files to which the `output` of failing tests points, relative to the checkout. They may include other code. Returns
 * none if the names of those tests have their files.
 */
export function findFailingFiles(verdict: work.CheckVerdict, output: string, checkout: string, directory: string): string[] {
  if (testsInState(verdict, 'fail').every((name) => fileInTestName(name) !== null)) return [];
  const paths = [...new Set([...output.matchAll(LOCATION)].map(([, path]) => path!))].filter(
    (path) => !path.includes('node_modules/'),
  );
  if (paths.length > FILES_MAX) return [];
  const locate = (path: string): string | undefined =>
    [posix.join(directory, path), posix.normalize(path)].find(
      (each) => !each.startsWith('..') && existsSync(join(checkout, each)),
    );
  return [...new Set(paths.flatMap((path) => locate(path) ?? []))];
}
