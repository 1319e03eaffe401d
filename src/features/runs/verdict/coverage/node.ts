/**
 * Measures JavaScript and TypeScript files with V8's coverage, directly or through the source maps
 * that Node records. Jest and Vitest write a report instead.
 */
import { writeFile } from 'node:fs/promises';
import { join, parse } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';
import { isTestFile } from '../core/screening/file-roles.ts';
import {
  type CheckOutput,
  type Collector,
  type CollectorInput,
  LOST_REPORT,
  type Observation,
  type SourceFile,
} from './collector.ts';
import { javascriptLines } from './javascript-lines.ts';
import { NodeProcesses } from './node-processes.ts';
import { NodeRunners } from './node-runners.ts';
import { generatedOffsets } from './source-maps.ts';
import {
  type RecordedSourceMap,
  runnerOf,
  type V8Report,
  V8Reports,
  type V8Script,
  wasExecuted,
} from '../../checks/io/index.ts';

/** Tools that run sources in a form or a place that V8's reports do not show. */
const INDIRECT_RUNNER =
  /\/node_modules\/(?:jest-runtime|vitest|vite|webpack|rollup|karma|playwright(?:-core)?|puppeteer(?:-core)?|cypress|@web\/test-runner)\//;
const BUILD_OUTPUT =
  /(?:^|\/)(?:dist|build|out|cjs|esm|umd|\.[^/]+)\/|[.-](?:bundle|min)\.[cm]?js$|(?:^|\/)bundle\.[cm]?js$/;
const TRANSFORMED = 'the tests ran a transformed version of it, and wrote no coverage report';

interface Target extends SourceFile {
  /** The offsets of the code on each executable line. */
  readonly offsets: ReadonlyMap<number, readonly number[]>;
  /** The lines that some loaded script has code for, or null if none was loaded. */
  present: Set<number> | null;
  readonly ran: Set<number>;
  /** Functions that each return the test file of a process that ran a changed line. */
  readonly ranIn: (() => string | null)[];
  isTransformed: boolean;
}

export async function nodeCollector(input: CollectorInput): Promise<Collector> {
  const targets = new Map<string, Target>();
  const usesV8 = !/^(?:jest|vitest)$/.test(runnerOf(input.check) ?? '');
  for (const file of input.files) {
    const offsets = usesV8 ? javascriptLines(file.path, file.text) : new Map<number, number[]>();
    targets.set(join(input.root, file.path), {
      ...file,
      offsets,
      present: null,
      ran: new Set(),
      ranIn: [],
      isTransformed: false,
    });
  }
  return new NodeCollector(input, targets, usesV8);
}

class NodeCollector implements Collector {
  readonly #input: CollectorInput;
  /** By absolute path. */
  readonly #targets: ReadonlyMap<string, Target>;
  readonly #usesV8: boolean;
  readonly #reports: V8Reports;
  readonly #processes: NodeProcesses;
  readonly #runners: NodeRunners;
  /** The loaded scripts of the checkout that have no source map. */
  readonly #unmapped = new Set<string>();
  #hasLoadedProject = false;
  #hasLoadedUserTree = false;
  #hasIndirectRunner = false;

  constructor(input: CollectorInput, targets: ReadonlyMap<string, Target>, usesV8: boolean) {
    this.#input = input;
    this.#targets = targets;
    this.#usesV8 = usesV8;
    this.#runners = new NodeRunners(input);
    this.#processes = new NodeProcesses(join(input.directory, 'processes.log'));
    this.#reports = new V8Reports(join(input.directory, 'v8'), (report, pid) => {
      this.#addReport(report, () => this.#processes.testFile(pid));
      this.#processes.markReported(pid);
    });
  }

  async instrument(command: string): Promise<string> {
    const preload = join(this.#input.directory, 'preload.cjs');
    await writeFile(preload, `{${this.#processes.preload}}\n{${this.#runners.preload}}\n`);
    const options = `export NODE_OPTIONS=${singleQuoted(`--require ${JSON.stringify(preload)}`)}" $NODE_OPTIONS"`;
    // A command such as `NODE_OPTIONS=--experimental-vm-modules jest` would replace the variable.
    const withOwnOptions = command.replaceAll(
      /(?<=^|[\s;&|(])NODE_OPTIONS=/g,
      () => 'NODE_OPTIONS="$NODE_OPTIONS "',
    );
    if (!this.#usesV8) return `${options}; ${withOwnOptions}`;
    await this.#reports.begin();
    return `${options} NODE_V8_COVERAGE=${singleQuoted(this.#reports.directory)}; ${withOwnOptions}`;
  }

  close(): Promise<void> {
    return this.#reports.end().catch(() => undefined);
  }

  async collect({ written, reported }: CheckOutput): Promise<Map<string, Observation | string>> {
    await this.#processes.read();
    await this.#runners.read();
    for (const pid of this.#runners.pids) this.#processes.markReported(pid);

    const hasReport = written.some((path) => path.startsWith(`${this.#input.directory}/report-`));
    const observed = new Map<string, Observation | string>();
    for (const target of this.#targets.values()) {
      const { path, text, present } = target;
      const isUnloaded =
        present === null &&
        this.#runners.reportsOnlyIfLoaded(path) &&
        hasReport &&
        !reported.has(path);
      const lines =
        isUnloaded && /[jt]sx?$/.test(path) && !text.includes('ignore file')
          ? javascriptLines(path, text)
          : null;
      observed.set(
        path,
        lines === null
          ? this.#observe(target)
          : { executable: new Set(lines.keys()), ran: new Set(), doubt: null },
      );
    }
    return observed;
  }

  #observe(target: Target): Observation | string {
    const { obstacle, omission } = this.#runners;
    if (target.present === null && obstacle === null) {
      if (omission !== null) return omission;
      if (!this.#hasLoadedProject && !this.#hasIndirectRunner && this.#processes.haveAllReported) {
        return 'the tests ran no file of the project in Node';
      }
    }
    if (target.present === null && obstacle !== null) {
      return { executable: new Set(), ran: new Set(), doubt: obstacle };
    }

    const executable = target.present ?? new Set(target.offsets.keys());
    const tests = target.ranIn.map((testFile) => this.#inCheckout(testFile() ?? ''));
    const isAttributed = tests.every((path): path is string => path !== null && isTestFile(path));
    return {
      executable,
      ran: target.ran,
      doubt: obstacle ?? this.#doubt(target),
      ...(isAttributed ? { testFiles: new Set(tests) } : {}),
    };
  }

  #doubt({ path, present, isTransformed }: Target): string | null {
    const isUnseen =
      present === null && (this.#hasIndirectRunner || /\.(?:vue|svelte)$/.test(path));
    if (isTransformed || isUnseen) return TRANSFORMED;
    if (this.#reports.hasLostReports) return LOST_REPORT;
    if (!this.#processes.haveAllReported) {
      return 'a Node process was killed or wrote its coverage elsewhere';
    }
    if (this.#hasLoadedUserTree) return 'the tests ran code from outside the checkout';
    return [...this.#unmapped].some((script) => mayBeBuiltFrom(script, path))
      ? 'the tests ran compiled output without a source map'
      : null;
  }

  #inCheckout(absolute: string): string | null {
    const { root } = this.#input;
    return absolute.startsWith(`${root}/`) ? absolute.slice(root.length + 1) : null;
  }

  #addReport(report: V8Report, testFile: () => string | null): void {
    for (const script of report.result) {
      const absolute = toPath(script.url);
      this.#hasIndirectRunner ||= INDIRECT_RUNNER.test(absolute);
      const path = this.#inCheckout(absolute);

      const map = report['source-map-cache']?.[script.url];
      const mapped = map === undefined ? [] : this.#addMapped(script, map, testFile);
      const target = this.#targets.get(absolute);
      if (target !== undefined && !mapped.includes(target)) {
        const shift = offsetShift(script, target.text, absolute);
        if (shift === null) {
          target.isTransformed = true;
        } else {
          record(target, target.offsets, (offset) => wasExecuted(script, offset + shift), testFile);
        }
      }

      if (absolute.includes('/node_modules/')) continue;
      if (path === null) this.#hasLoadedUserTree ||= this.#isInUserTree(absolute);
      else if (!map?.data) this.#unmapped.add(path);
      this.#hasLoadedProject ||= path !== null;
    }
  }

  #isInUserTree(absolute: string): boolean {
    return [...this.#targets.values()].some(
      ({ path }) => absolute === join(this.#input.source, path),
    );
  }

  /** Returns the targets that the script was generated from. */
  #addMapped(
    script: V8Script,
    { data, lineLengths = [] }: RecordedSourceMap,
    testFile: () => string | null,
  ): Target[] {
    return (data?.sources ?? []).flatMap((source, index) => {
      const target = this.#targets.get(toPath(source));
      if (target === undefined) return [];
      const length = lineLengths.reduce((sum, each) => sum + each + 1, -1);
      const isStale = (data!.sourcesContent?.[index] ?? target.text) !== target.text;
      if (isStale || length !== scriptLength(script)) {
        target.isTransformed = true;
      } else {
        record(
          target,
          generatedOffsets(data!.mappings, lineLengths, index),
          (offset) => wasExecuted(script, offset),
          testFile,
        );
      }
      return [target];
    });
  }
}

function record(
  target: Target,
  offsets: ReadonlyMap<number, readonly number[]>,
  isExecuted: (offset: number) => boolean,
  testFile: () => string | null,
): void {
  target.present ??= new Set();
  let hasRunChange = false;
  for (const [line, positions] of offsets) {
    if (!target.offsets.has(line)) continue;
    target.present.add(line);
    const isNeeded = !target.ran.has(line) || (!hasRunChange && target.lines.has(line));
    if (!isNeeded || !positions.some(isExecuted)) continue;
    target.ran.add(line);
    hasRunChange ||= target.lines.has(line);
  }
  if (hasRunChange) target.ranIn.push(testFile);
}

function scriptLength(script: V8Script): number {
  return script.functions[0]?.ranges[0]?.endOffset ?? 0;
}

/**
 * Returns what to add to an offset in the file to get the offset in the script, or null if V8 ran a
 * different text. Node may drop a byte order mark. It replaces types with spaces, and then appends
 * the file's URL, twice if CommonJS is imported.
 */
function offsetShift(script: V8Script, text: string, path: string): number | null {
  const comments = [
    '',
    ...[script.url, path, pathToFileURL(path).href].map((url) => `\n\n//# sourceURL=${url}`),
  ];
  const suffixes = comments.flatMap((first) => comments.map((second) => first + second));
  const shifts = text.startsWith('\uFEFF') ? [0, -1] : [0];
  return (
    shifts.find((shift) =>
      suffixes.some((suffix) => text.length + shift + suffix.length === scriptLength(script)),
    ) ?? null
  );
}

function toPath(url: string): string {
  try {
    return url.startsWith('file:') ? fileURLToPath(url) : url;
  } catch {
    return url;
  }
}

function mayBeBuiltFrom(script: string, source: string): boolean {
  if (script === source || BUILD_OUTPUT.test(source)) return false;
  if (BUILD_OUTPUT.test(script)) return true;
  const built = parse(script);
  const original = parse(source);
  if (isTestFile(script)) return false;
  if (
    built.name === original.name &&
    /^\.[cm]?js$/.test(built.ext) &&
    /tsx?$|jsx$/.test(original.ext)
  ) {
    return true;
  }
  return (
    /(?:^|\/)src\//.test(source) && /(?:^|\/)lib\//.test(script) && !/(?:^|\/)src\//.test(script)
  );
}
