/**
 * Derives a check's verdict from the SARIF (static analysis) report that it prints or writes. A
 * check that declares a report passes only if this execution produced a complete one.
 */
import { createHash } from 'node:crypto';
import { readFile, realpath, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { parseJson } from '../../../../../core/kernel/parse-json.ts';
import { decodeText, markedEncoding } from '../../../../../core/kernel/decode-text.ts';
import type { work } from '../../../contracts/index.ts';
import type { ExecResult } from '../../../../../runtime/embedded/exec.ts';
import { readSarif, SARIF_LEVELS, type SarifResult } from '../parse/sarif.ts';
import { plain, relative as withoutDirectories } from '../parse/text.ts';
import type { Verdict } from '../verdicts.ts';
import { watchFiles } from './written-files.ts';

/**
 * The results of a check's SARIF reports, divided into `results` and `suppressed`, or the reason
 * why the reports cannot be used.
 */
export type Scan =
  | { readonly problem: string }
  | (NonNullable<work.CheckVerdict['sarif']> & {
      /**
       * Whether there is any unsuppressed result, even below the check's `sarifLevel`. That
       * explains a non-zero exit code, which many scanners use for any result.
       */
      readonly hasResults: boolean;
    });

type CheckoutPaths = { readonly directory: string; readonly temp: string };
type Printed = Pick<ExecResult, 'stdout' | 'truncated'>;

/** A larger report would not fit in memory together with its parsed form. */
const REPORT_BYTES_MAX = 128 * 1024 * 1024;
/**
 * A larger source file is probably generated, and is not read. Its results get no `code` hash, so
 * they are compared with the baseline only by path and message.
 */
const SOURCE_BYTES_MAX = 4 * 1024 * 1024;
const MESSAGE_MAX = 400;
const CAUSE_MAX = 500;
const TAIL_MAX = 4000;
/**
 * A shell's exit codes after SIGABRT, SIGKILL, SIGSEGV and SIGTERM. Other high codes may be a count
 * of findings.
 */
const KILLED: ReadonlySet<number> = new Set([134, 137, 139, 143]);
const LOOKS_LIKE_SARIF = /"\$schema"\s*:\s*"[^"\n]{0,300}sarif|"version"\s*:\s*"2\.1\.0"/i;

/**
 * Call this before the check starts, so that old report files can be ignored. Call the returned
 * function after the check ends. It reads the reports, or returns null if the check neither
 * declares nor prints one.
 */
export async function watchSarif(
  spec: work.CheckSpec,
  paths: CheckoutPaths,
): Promise<(printed: Printed) => Promise<Scan | null>> {
  const cwd = join(paths.directory, spec.directory);
  const { sarif } = spec;
  const isFile = sarif !== undefined && sarif !== 'stdout';
  const writtenFiles = isFile ? await watchFiles([sarif], cwd, paths.directory) : null;

  return async (printed) => {
    const reports: SarifResult[][] = [];
    let name = 'output';
    try {
      if (writtenFiles === null) {
        const text = printedReport(printed.stdout);
        const isSarif = LOOKS_LIKE_SARIF.test(text) && /"runs"\s*:/.test(text);
        if (!isSarif && sarif === undefined && spec.sarifLevel === undefined) return null;
        if (text === '') return { problem: 'it printed no SARIF report' };
        if (printed.truncated) {
          throw new Error('it is too long: write it to a file, and name that with sarif:');
        }
        reports.push(readSarif(text, cwd));
      }
      for (const path of (await writtenFiles?.()) ?? []) {
        name = `report ${relative(paths.directory, path)}`;
        if ((await stat(path)).size > REPORT_BYTES_MAX) {
          throw new Error(`it is larger than ${REPORT_BYTES_MAX / 2 ** 20} MiB`);
        }
        reports.push(readSarif(decodeText(await readFile(path), 'the report'), cwd));
      }
    } catch (error) {
      const cause = normalizeText((error as Error).message, paths);
      return { problem: `its SARIF ${name} cannot be used: ${cause}` };
    }

    if (reports.length === 0) return { problem: `it wrote no SARIF report at ${sarif}` };
    return buildScan(reports.flat(), spec, paths);
  };
}

/**
 * Combines the scan with `verdict`, which was derived from the exit code and output alone. A usable
 * report decides the status: the check passes if there are no results and no failed tests. An
 * unusable report makes the check `unavailable`.
 */
export function withScan(verdict: Verdict, scan: Scan): Verdict {
  if (verdict.exitCode === null || verdict.status === 'timed-out') return verdict;

  const ownCause = verdict.cause === '' ? '' : ` (${verdict.cause})`;
  const unavailable = (cause: string): Verdict => ({
    ...verdict,
    status: 'unavailable',
    obstacle: 'sarif-report',
    findings: [],
    cause: (cause + ownCause).slice(0, CAUSE_MAX),
  });
  if ('problem' in scan) {
    return verdict.status === 'unavailable' ? verdict : unavailable(scan.problem);
  }
  // Exit codes 126 and 127 mean that a program could not be run, whatever the report says.
  if (verdict.exitCode === 126 || verdict.exitCode === 127) return verdict;
  if (KILLED.has(verdict.exitCode)) {
    return {
      ...unavailable('it was killed, so its SARIF reports may be incomplete'),
      wasKilled: true,
    };
  }

  const { results, suppressed, hasResults } = scan;
  const hasFailedTests =
    verdict.status === 'red' && (verdict.tests !== null || verdict.counts !== null);
  if (verdict.exitCode !== 0 && !hasResults && !hasFailedTests) {
    return unavailable('it failed, and its SARIF report has no results');
  }

  const scanned = {
    ...verdict,
    sarif: { results, suppressed },
    findings: results.map((result) => formatResult(result, 0)).toSorted(),
  };
  if (hasFailedTests) return scanned;
  if (results.length === 0) return { ...scanned, status: 'green', cause: '', tail: '' };

  const lines = results.map((result) => formatResult(result, result.line));
  let tail = lines.join('\n');
  if (tail.length > TAIL_MAX) {
    tail = `${tail.slice(0, tail.lastIndexOf('\n', TAIL_MAX))}\n... ${lines.length} findings in all`;
  }
  const more = lines.length > 1 ? `; and ${lines.length - 1} more` : '';
  const cause = `${lines[0]}${more}`.slice(0, CAUSE_MAX);
  return { ...scanned, status: 'red', cause, tail };
}

/** A `line` of 0 is left out. */
function formatResult({ path, text }: work.ScannerResult, line: number): string {
  if (path === '') return text;
  return line > 0 ? `${path}:${line}: ${text}` : `${path}: ${text}`;
}

/**
 * Keeps the results at or above the check's `sarifLevel`. Each gets `code`, a hash of its source
 * line without whitespace, so that it can be matched with the baseline even if the line moves.
 */
async function buildScan(
  found: readonly SarifResult[],
  spec: work.CheckSpec,
  paths: CheckoutPaths,
): Promise<Scan> {
  const lowest = SARIF_LEVELS.indexOf(spec.sarifLevel ?? 'warning');
  const relevantResults = found.filter(({ level }) => SARIF_LEVELS.indexOf(level) >= lowest);
  const results: work.ScannerResult[] = [];
  const suppressed: work.ScannerResult[] = [];

  // Sort the results, because parallel scanners report them in a different order each time.
  const byPath = [...Map.groupBy(relevantResults, ({ path }) => path)];
  for (const [path, inFile] of byPath.toSorted(([a], [b]) => (a < b ? -1 : 1))) {
    const source = await sourceLines(path, paths.directory);
    for (const result of inFile.toSorted(compareInFile)) {
      const code = source[result.line - 1]?.replaceAll(/\s+/g, '') ?? '';
      const rule = result.rule === '' ? '' : ` ${normalizeText(result.rule, paths)}`;
      const message = withoutLineNumbers(normalizeText(result.message, paths));
      const list = result.suppressed ? suppressed : results;
      list.push({
        path: normalizeText(path, paths),
        line: result.line,
        text: `${result.level}${rule}: ${message}`,
        code: code === '' ? '' : createHash('sha256').update(code).digest('hex').slice(0, 16),
      });
    }
  }
  return { results, suppressed, hasResults: found.some((result) => !result.suppressed) };
}

function compareInFile(a: SarifResult, b: SarifResult): number {
  if (a.line !== b.line) return a.line - b.line;
  return a.rule + a.message < b.rule + b.message ? -1 : 1;
}

/** Reads only regular files inside the clone, because this process is not sandboxed. */
async function sourceLines(path: string, clone: string): Promise<string[]> {
  try {
    if (!path.startsWith(`${clone}/`)) return [];
    if (!(await realpath(path)).startsWith(`${await realpath(clone)}/`)) return [];
    const file = await stat(path);
    if (!file.isFile() || file.size > SOURCE_BYTES_MAX) return [];
    return (await readFile(path, 'utf8')).split('\n');
  } catch {
    return [];
  }
}

/**
 * Removes line numbers from messages such as "Redefinition of `x` from line 12", which would change
 * when code moves.
 */
function withoutLineNumbers(message: string): string {
  return message
    .replaceAll(/\b(lines?|col(?:umn)?) \d+(?:-\d+)?/gi, '$1 N')
    .replaceAll(/(\.[a-z]{1,8}):\d+(?::\d+)?/gi, '$1')
    .slice(0, MESSAGE_MAX)
    .replace(/\p{Cs}$/u, '');
}

function normalizeText(text: string, { directory, temp }: CheckoutPaths): string {
  return withoutDirectories(plain(text), [directory, temp])
    .replaceAll(/[\s\p{Cc}\p{Cs}]+/gu, ' ')
    .trim();
}

/**
 * Extracts the report from stdout, without any text that a package manager or the scanner prints
 * around it.
 */
function printedReport(stdout: Uint8Array): string {
  // Any check's output may come here, so invalid bytes are not refused.
  const text = plain(new TextDecoder(markedEncoding(stdout)).decode(stdout));
  const objects = [...text.matchAll(/^\{.*\}(?=[ \t]*$)|^\{[ \t]*$[^]*?(?:^\}|(?![^]))/gm)].map(
    ([object]) => object,
  );
  const [report, ...others] = objects.filter((object) => /"runs"\s*:/.test(object));
  if (report !== undefined && others.length === 0 && parseJson(report) !== undefined) return report;

  // For any other layout, or several reports, pass the text on for the parser to accept or reject.
  const start = text.search(/^[ \t]*\{/m);
  return start < 0 ? '' : text.slice(start);
}
