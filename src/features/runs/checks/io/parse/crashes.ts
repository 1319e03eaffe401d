/**
 * Finds, in a test runner's output, the files and packages whose tests never ran because they
 * failed to compile or load.
 */
import { lines } from './text.ts';

const UNLOADABLE = ': its tests did not compile or load';
/**
 * A name with spaces must look like a test file, because a test's title may end with the name of
 * any script.
 */
const SCRIPT =
  /^(?:[^\s>]+|(?:[^>]{0,1000}\/)?test(?:(?:s?\/|-)[^>]{1,1000})?|[^>]+[._-](?:test|spec))\.[cm]?[jt]sx?$/;

/** Returns one finding per such file or package, sorted. */
export function readLoadFailures(text: string): string[] {
  const found = new Set<string>();
  let jestFile = '';
  // node:test reports a file that throws as a failing test. A file of top-level assertions fails in
  // the same way, although it did run.
  const isAssertion = /\bERR_ASSERTION\b/.test(text);
  const collectionErrors = Number(
    /^!+ Interrupted: (\d{1,5}) errors? during collection/m.exec(text)?.[1] ?? 0,
  );
  // pytest with `--tb=no` names the files only in its summary.
  const hasOnlySummary = collectionErrors > 0 && !text.includes('_ ERROR collecting ');
  for (const line of lines(text)) {
    jestFile = /^FAIL\s+(\S+)/.exec(line)?.[1] ?? jestFile;
    const file = /^(?:✖ (.+) \([\d.]+m?s\)|not ok \d+ - (.+))$/.exec(line)?.slice(1).join('') ?? '';
    const where =
      readBuildFailure(line) ??
      /^_+ ERROR collecting (.+) _+$/.exec(line)?.[1] ?? // pytest
      (hasOnlySummary ? readPytestError(line) : undefined) ??
      /^\s*FAIL\s+(?:\S+\s+)?(\S.{0,1000}) \[ \1 \]$/.exec(line)?.[1] ?? // vitest
      (/^\s+● Test suite failed to run$/.test(line)
        ? jestFile
        : SCRIPT.test(file) && !isAssertion
          ? file
          : '');
    if (where !== '') found.add(loadFailure(where));
  }
  // With `-rN` as well, pytest only counts them.
  if (hasOnlySummary && found.size === 0) {
    for (let n = 1; n <= collectionErrors; n++) found.add(`unnamed file ${n}${UNLOADABLE}`);
  }
  return [...found].toSorted();
}

/** Like `readLoadFailures`, but only for compilers, which fail before any runner starts. */
export function readBuildFailures(text: string): string[] {
  return [...new Set(lines(text).flatMap((line) => readBuildFailure(line) ?? []))].map(loadFailure);
}

function readBuildFailure(line: string): string | undefined {
  return (
    /^FAIL\s+(\S+) \[(?:build|setup) failed\]$/.exec(line)?.[1] ?? // go
    /^error: could not compile `([^`]+)`/.exec(line)?.[1] ?? // cargo
    /^\[ERROR\] Failed to execute goal \S+:(?:testC|c)ompile .* on project (\S+): Compilation failure/.exec(
      line,
    )?.[1] ?? // Maven
    /^(?:> )?Task (:\S*compile\w*) FAILED$/.exec(line)?.[1] ?? // Gradle
    /^(?:g?make\[\d+\]: \*\*\* \[|FAILED: (?:\[code=\d+\] )?)\S*CMakeFiles\/([^\s/]+)\.dir\//.exec(
      line,
    )?.[1] // CMake
  );
}

/** pytest 7 gives no name for a `conftest.py` that fails. */
function readPytestError(line: string): string | undefined {
  return line.startsWith('ERROR ')
    ? line.slice('ERROR '.length).split(' - ')[0] || 'test session'
    : undefined;
}

export const loadFailure = (where: string): string => `${where}${UNLOADABLE}`;

export function isLoadFailure(finding: string): boolean {
  return finding.endsWith(UNLOADABLE);
}

/** Returns the first compiler or interpreter error with its location, or '' if there is none. */
export function compileError(text: string): string {
  const rust = /^(error(?:\[E\d+\])?: .{1,300})\n\s*--> (\S+)/m.exec(text);
  if (rust !== null) return `${rust[2]}: ${rust[1]}`;
  const line =
    /^(?:vet: )?(\S+\.go:\d+:\d+: .{1,300})/m.exec(text) ??
    /^\[ERROR\] (\S+\.java:\[\d+,\d+\] .{1,300})/m.exec(text) ??
    /^(\S+\.(?:java|c|cc|cpp|cxx|h|hpp):\d+(?::\d+)?: (?:fatal )?error: .{1,300})/m.exec(text) ??
    /^e: (\S+\.kts?:.{1,300})/m.exec(text) ??
    /(undefined reference to .{1,300})/.exec(text) ??
    /^(?:E|#)?[ \t]{0,40}((?:Syntax|Indentation|Import|ModuleNotFound|Name|Reference)Error\b.{0,300})/m.exec(
      text,
    );
  return line?.[1]?.trim() ?? '';
}
