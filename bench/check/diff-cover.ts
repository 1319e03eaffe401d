/**
 * Compares the lines that `skein check` reports as not run with what `diff-cover` finds in the
 * runner's own report.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../src/features/runs/contracts/index.ts';
import { isTestFile } from '../../src/features/runs/verdict/core/screening/file-roles.ts';

/** Some reports count comments, brackets and imports, which Skein leaves out of a change. */
const WITHOUT_CODE = /^\s*(?:[{}()[\];,\s]*$|\/\/|\/?\*|#|import\b|from \S+ import\b)/;

export interface Comparison {
  readonly lines: number;
  /** As `path:line`. */
  readonly disagreements: readonly string[];
}

/**
 * The working tree must have the change, uncommitted. `output` is a path for diff-cover's result.
 */
export function compareWithDiffCover(
  directory: string,
  report: string,
  { total, ran, notRun }: work.LineCoverage,
  output: string,
  env: NodeJS.ProcessEnv,
): Comparison {
  execFileSync('diff-cover', [report, '--compare-branch=HEAD', `--format=json:${output}`], {
    cwd: directory,
    env,
    stdio: 'ignore',
  });
  const files = (
    JSON.parse(readFileSync(output, 'utf8')) as { src_stats: Record<string, FileResult> }
  ).src_stats;
  // Skein's list is bounded, so a long one says nothing about the lines after its end.
  const last =
    notRun.reduce((sum, { from, to }) => sum + to - from + 1, 0) < total - ran
      ? notRun.at(-1)
      : undefined;
  const isInReach = (path: string, line: number): boolean =>
    last === undefined || path < last.path || (path === last.path && line <= last.to);
  const judged = Object.entries(files).flatMap(
    ([path, { covered_lines: covered, violation_lines: missed }]) => {
      const text = readFileSync(join(directory, path), 'utf8').split('\n');
      const isListed = (line: number): boolean =>
        notRun.some((range) => range.path === path && range.from <= line && line <= range.to);
      const lines = isTestFile(path)
        ? []
        : [...covered, ...missed].filter(
            (line) => isInReach(path, line) && !WITHOUT_CODE.test(text[line - 1] ?? ''),
          );
      return [...new Set(lines)].map((line) => ({
        place: `${path}:${line}`,
        agrees: isListed(line) !== covered.includes(line),
      }));
    },
  );
  return {
    lines: judged.length,
    disagreements: judged.flatMap(({ place, agrees }) => (agrees ? [] : place)),
  };
}

interface FileResult {
  readonly covered_lines: readonly number[];
  readonly violation_lines: readonly number[];
}
