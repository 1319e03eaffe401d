/**
 * Finds the coverage reports that one run of a check writes, and reads the changed files' lines
 * from them.
 */
import { existsSync, lstatSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { dirname, join, relative, resolve } from 'node:path';
import { readRegularFile } from '../../checks/io/index.ts';
import { sourceViews, syntaxForPath } from '../core/screening/source-views.ts';
import { LOST_REPORT, type Observation, type SourceFile } from './collector.ts';
import { parseReport, type ReportedFile } from './report-formats.ts';

const MAY_BE_REPORT =
  /\.(?:info|lcov|out|coverprofile)$|(?:cov|jacoco|clover|cobertura|report).*\.(?:xml|json|txt|dat)$|\.cov$/i;
/** Dependencies, and the raw data of c8. */
const SKIPPED_DIRECTORY = /(?:^|\/)(?:node_modules|\.git|\.?venv|\.tox|coverage\/tmp)$/;

/**
 * Call this before the check starts. The returned function lists the possible reports that it has
 * written below `root`.
 */
export async function watchReportFiles(root: string): Promise<() => Promise<string[]>> {
  const before = await readStamps(root);
  return async () =>
    [...(await readStamps(root))].flatMap(([path, stamp]) =>
      before.get(path) === stamp ? [] : path,
    );
}

/** Does not follow links, because this process is not sandboxed. */
async function readStamps(root: string): Promise<Map<string, string>> {
  const stamps = new Map<string, string>();
  const directories = [''];
  for (const directory of directories) {
    for (const entry of await readdir(join(root, directory), { withFileTypes: true }).catch(
      () => [],
    )) {
      const path = join(directory, entry.name);
      if (entry.isDirectory() && !SKIPPED_DIRECTORY.test(path)) directories.push(path);
      if (!entry.isFile() || !MAY_BE_REPORT.test(path)) continue;
      const file = lstatSync(join(root, path), { bigint: true, throwIfNoEntry: false });
      if (file !== undefined) {
        stamps.set(join(root, path), `${file.ino} ${file.size} ${file.ctimeNs}`);
      }
    }
  }
  return stamps;
}

/**
 * `directory` is that of the check, relative to the checkout `root`. Files that no report has are
 * left out.
 */
export async function readReports(
  reports: readonly string[],
  root: string,
  directory: string,
  files: readonly SourceFile[],
): Promise<Map<string, Observation>> {
  const found = new Map(
    files.map(({ path }) => [
      join(root, path),
      { executable: new Set<number>(), ran: new Set<number>() },
    ]),
  );
  const wanted = new Set(found.keys());
  const listed = new Set<string>();
  let doubt: string | null = null;

  for (const report of reports) {
    const text = await readRegularFile(report);
    const reported = text === null ? null : parseReport(text);
    if (reported === null) doubt = LOST_REPORT;
    const inside = report.startsWith(`${root}/`) ? ancestors(relative(root, report)) : [];
    const around = [...inside, directory, '.'].map((each) => join(root, each));
    for (const file of reported ?? []) {
      const path = locate(file, around, wanted) ?? '';
      const lines = found.get(path);
      listed.add(path);
      for (const [line, count] of lines === undefined ? [] : file.counts) {
        lines!.executable.add(line);
        if (count > 0) lines!.ran.add(line);
      }
    }
  }

  return new Map(
    files.flatMap(({ path, text }) => {
      const { executable, ran } = found.get(join(root, path))!;
      // A file that is listed without lines has only declarations.
      if (!listed.has(join(root, path))) return [];
      const hasCode = codeTest(path, text);
      return [
        [
          path,
          {
            executable: new Set([...executable].filter(hasCode)),
            ran: new Set([...ran].filter(hasCode)),
            doubt,
          },
        ],
      ];
    }),
  );
}

/**
 * Returns the path that a report means, if it may be a wanted one. `around` has the directories
 * around the report, nearest first.
 */
function locate(
  { name, bases }: ReportedFile,
  around: readonly string[],
  wanted: ReadonlySet<string>,
): string | undefined {
  if (bases === null) {
    const matches = [...wanted].filter((path) => path.endsWith(`/${name}`));
    return around.flatMap((directory) =>
      matches.filter((path) => path.startsWith(join(directory, '/'))),
    )[0];
  }
  const candidates = around.flatMap((directory) =>
    [...bases, ''].map((base) => resolve(directory, base, name)),
  );
  // The nearest file of that name is meant, even if a wanted file further up has the same relative
  // path.
  return candidates.some((path) => wanted.has(path)) ? candidates.find(existsSync) : undefined;
}

/** Some tools, such as c8, count every line of a file. */
function codeTest(path: string, text: string): (line: number) => boolean {
  const syntax = syntaxForPath(path);
  const lines = (syntax === null ? text : sourceViews(text, syntax).text).split('\n');
  return (line) => /[^\s{}()[\];,]/.test(lines[line - 1] ?? '');
}

/** Lists the directories around a relative path, nearest first, ending with `.`. */
function ancestors(path: string): string[] {
  const parent = dirname(path);
  return parent === dirname(parent) ? [parent] : [parent, ...ancestors(parent)];
}
