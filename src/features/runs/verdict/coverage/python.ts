/**
 * Measures Python files with a hook that Python loads from PYTHONPATH at startup. It needs only the
 * standard library.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { preloadInPython, readRegularFile } from '../../checks/io/index.ts';
import { type Collector, type CollectorInput, LOST_REPORT, type Observation } from './collector.ts';
import { TRACER } from './python-hook.ts';
import { pythonStatements } from './python-statements.ts';

const VERSIONED_PROGRAMS = Array.from({ length: 10 }, (_, index) => `python3.${index + 6}`);
const ASSIGNMENT = /(?<=^|[\s;&|(])PYTHONPATH=(?=[^\s;&|])(?!""|'')/g;
const DISPLACED =
  "another tool replaced Python's trace function, and its report leaves the file out";

export async function pythonCollector({
  root,
  directory,
  files,
}: CollectorInput): Promise<Collector> {
  const hook = join(directory, 'hook');
  const log = join(directory, 'log');
  const settings = {
    ROOT: root,
    LOG: log,
    REPORTS: directory,
    FILES: files.map(({ path, text, lines }) => [path, statementLines(text, lines)]),
  };
  const constants = Object.entries(settings).map(
    ([name, value]) => `${name} = ${JSON.stringify(value)}\n`,
  );
  const preload = await preloadInPython(directory, constants.join('') + TRACER, VERSIONED_PROGRAMS);
  await writeFile(log, '');

  // Rewriting the check's own PYTHONPATH keeps the hook for programs that are not on PATH.
  const needsNoQuotes = /^[\w./-]+$/.test(hook);
  return {
    instrument: (command) =>
      Promise.resolve(
        `${preload}${needsNoQuotes ? command.replaceAll(ASSIGNMENT, `$&${hook}:`) : command}`,
      ),
    async collect() {
      const events = (await readRegularFile(log))?.split('\n');
      const fields = [...new Set(events)].map((event) => event.split('\t'));
      return new Map(
        files.map(({ path, text }, index) => [
          path,
          events ? observe(text, String(index), fields) : LOST_REPORT,
        ]),
      );
    },
  };
}

/**
 * Python reports a statement under any of its lines, so all lines of a changed statement count as
 * changed.
 */
function statementLines(text: string, changed: ReadonlySet<number>): number[] {
  return pythonStatements(text).flatMap(({ span }) =>
    span.some((line) => changed.has(line)) ? span : [],
  );
}

function observe(
  text: string,
  index: string,
  events: readonly (readonly string[])[],
): Observation | string {
  const happened = (name: string): boolean => events.some(([kind]) => kind === name);
  const values = (name: string): string[] =>
    events.flatMap(([kind, file, value = '']) => (kind === name && file === index ? value : []));
  if (!happened('project')) {
    return happened('displaced')
      ? DISPLACED
      : 'the tests ran no Python file of the project that could be traced';
  }
  const compiled = values('code').map((lines) => new Set(lines.split(',').map(Number)));
  if (compiled.length === 0) return 'Python could not compile it';

  const traced = new Set(values('ran').map(Number));
  const executable = new Set<number>();
  const ran = new Set<number>();
  for (const { span, lines } of pythonStatements(text)) {
    const hasRun = span.some((line) => traced.has(line));
    if (!hasRun && !compiled.every((code) => span.some((line) => code.has(line)))) continue;
    for (const line of lines) {
      executable.add(line);
      if (hasRun) ran.add(line);
    }
  }

  let doubt: string | null = null;
  if (happened('displaced')) {
    doubt = DISPLACED;
  } else if (happened('isolated')) {
    doubt = 'the tests started a Python that the hook could not reach';
  } else if (traced.size === 0 && values('copy').length > 0) {
    doubt = 'the tests ran another copy of it';
  }
  const tests = values('test');
  return { executable, ran, doubt, ...(tests.includes('') ? {} : { testFiles: new Set(tests) }) };
}
