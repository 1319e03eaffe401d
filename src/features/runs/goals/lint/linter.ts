/**
 * A common interface to the supported linters, for listing findings per file and applying automatic
 * fixes. It uses the repository's own installation and settings. It only runs the tool and parses
 * its reports; the caller decides what to fix.
 */
import { access, constants } from 'node:fs/promises';
import { dirname, isAbsolute, join, relative } from 'node:path';
import { parseJson } from '../../../../core/kernel/parse-json.ts';
import { type ChildResult, runChild } from '../programs/child.ts';
import type { LintCommand, ToolName } from './command.ts';

/** The number of findings by file and rule. Paths are relative to the root of the checkout. */
export type Counts = ReadonlyMap<string, ReadonlyMap<string, number>>;

export interface Report {
  readonly ok: true;
  readonly counts: Counts;
  /** The line of the first finding of each rule in each file, keyed by `path rule`. */
  readonly lines: ReadonlyMap<string, number>;
  /** The rules that have an automatic fix, or null if the tool's report does not say. */
  readonly fixable: ReadonlySet<string> | null;
  readonly ms: number;
}
export type LintResult = Report | { readonly ok: false; readonly why: string };

interface LintFinding {
  readonly path: string;
  readonly rule: string;
  readonly line: number;
  readonly fixable?: boolean;
}

/**
 * How to call one linter. `report` and `fix` are the options that make it list findings and apply
 * fixes.
 */
interface Tool {
  readonly report: readonly string[];
  readonly fix: readonly string[];
  /** Parses the tool's output. Returns null if it is not a valid report. */
  read(result: ChildResult): readonly LintFinding[] | null;
  /** True if the report does not say which findings are fixable. */
  readonly silentAboutFixes: boolean;
  /** True for an npm package, and false for a Python tool. */
  readonly npm: boolean;
}

const ESLINT: Tool = {
  report: ['--format', 'json'],
  fix: ['--fix'],
  silentAboutFixes: false,
  npm: true,
  read: ({ stdout }) =>
    (
      parseJson(stdout, null) as
        | {
            filePath: string;
            messages: {
              ruleId: string | null;
              line?: number;
              fix?: unknown;
              fatal?: boolean;
              message: string;
            }[];
          }[]
        | null
    )?.flatMap((file) =>
      file.messages
        .filter((one) => !one.message.startsWith('File ignored '))
        .map((one) => ({
          path: file.filePath,
          rule: one.ruleId ?? (one.fatal === true ? 'parse error' : 'unused directive'),
          line: one.line ?? 1,
          fixable: one.fix !== undefined,
        })),
    ) ?? null,
};

const STANDARD: Tool = {
  report: ['--verbose'],
  fix: ['--fix'],
  silentAboutFixes: true,
  npm: true,
  read: ({ stdout, code }) => {
    const findings = stdout.split('\n').flatMap((line) => {
      const match = /^\s*(\S.*?):(\d+):\d+: .*?\(([^\s()]+)\)(?: \(warning\))?\s*$/.exec(line);
      return match === null ? [] : [{ path: match[1]!, rule: match[3]!, line: Number(match[2]) }];
    });
    return code === 0 || findings.length > 0 ? findings : null;
  },
};

/**
 * Returns the output parser for a formatter that only lists file names, which `pattern` captures.
 */
const unformatted =
  (rule: string, pattern: RegExp): Tool['read'] =>
  ({ stdout, stderr, code }) => {
    const findings = `${stdout}\n${stderr}`.split('\n').flatMap((line) => {
      const match = pattern.exec(line);
      return match === null ? [] : [{ path: match[1]!.trim(), rule, line: 1 }];
    });
    return code === 0 || (code === 1 && findings.length > 0) ? findings : null;
  };

const TOOLS: Readonly<Record<ToolName, Tool>> = {
  eslint: ESLINT,
  oxlint: {
    report: ['--format=json'],
    fix: ['--fix'],
    silentAboutFixes: true,
    npm: true,
    read: ({ stdout }) =>
      (
        parseJson(stdout, null) as {
          diagnostics: {
            code?: string;
            message: string;
            filename: string;
            labels?: { span?: { line?: number } }[];
          }[];
        } | null
      )?.diagnostics.map((one) => ({
        path: one.filename,
        rule: one.code ?? 'parse error',
        line: one.labels?.[0]?.span?.line ?? 1,
      })) ?? null,
  },
  biome: {
    report: ['--reporter=json', '--max-diagnostics=none'],
    fix: ['--write', '--max-diagnostics=none'],
    silentAboutFixes: true,
    npm: true,
    read: ({ stdout }) =>
      (
        parseJson(stdout.slice(Math.max(0, stdout.indexOf('{'))), null) as {
          diagnostics: {
            category: string;
            location: { path?: string | { file?: string }; start?: { line?: number } };
          }[];
        } | null
      )?.diagnostics.flatMap((one) => {
        const path =
          typeof one.location.path === 'string' ? one.location.path : one.location.path?.file;
        return path === undefined
          ? []
          : [{ path, rule: one.category, line: one.location.start?.line || 1 }];
      }) ?? null,
  },
  prettier: {
    report: ['--list-different'],
    fix: ['--write', '--log-level', 'warn'],
    silentAboutFixes: true,
    npm: true,
    read: unformatted('format', /^(\S.*\.\w+)$/),
  },
  standard: STANDARD,
  semistandard: STANDARD,
  'ts-standard': STANDARD,
  ruff: {
    report: ['--output-format', 'json', '--no-cache'],
    fix: ['--fix', '--no-cache'],
    silentAboutFixes: false,
    npm: false,
    read: ({ stdout }) =>
      (
        parseJson(stdout, null) as
          | {
              code: string | null;
              filename: string;
              location: { row: number };
              fix: { applicability?: string } | null;
            }[]
          | null
      )?.map((one) => ({
        path: one.filename,
        rule: one.code ?? 'parse error',
        line: one.location.row,
        fixable: one.fix?.applicability === 'safe',
      })) ?? null,
  },
  'ruff format': {
    report: ['--check', '--no-cache'],
    fix: ['--no-cache'],
    silentAboutFixes: true,
    npm: false,
    read: unformatted('format', /^Would reformat: (.+)$/),
  },
  black: {
    report: ['--check'],
    fix: ['--quiet'],
    silentAboutFixes: true,
    npm: false,
    read: unformatted('format', /^would reformat (.+)$/),
  },
};

/**
 * Paths per invocation, to stay well within the system's limit on command line length (about 2,000
 * paths).
 */
const PATHS_MAX = 500;

export class Linter {
  readonly command: LintCommand;
  /** Relative to the repository root, which is ''. */
  readonly directory: string;
  readonly #checkoutRoot: string;
  readonly #tool: Tool;

  constructor(checkoutRoot: string, directory: string, command: LintCommand) {
    this.#checkoutRoot = checkoutRoot;
    this.directory = directory;
    this.command = command;
    this.#tool = TOOLS[command.tool];
  }

  /** The program as a user would type it in the linter's directory. */
  get displayCommand(): string {
    return `${this.#tool.npm ? 'npx ' : ''}${this.command.tool}`;
  }

  async installed(): Promise<boolean> {
    return (await this.#findExecutable()) !== null;
  }

  /** Lints `files`, or the paths in the repository's own command if `files` is null. */
  async lint(files: readonly string[] | null, timeoutMs: number): Promise<LintResult> {
    const counts = new Map<string, Map<string, number>>();
    const lines = new Map<string, number>();
    const fixable = new Set<string>();
    let ms = 0;
    for (const part of chunks(files)) {
      const result = await this.#run(this.#tool.report, part, timeoutMs);
      if (typeof result === 'string') return { ok: false, why: result };
      ms += result.ms;
      if (result.ended !== 'exit') {
        return {
          ok: false,
          why: result.ended === 'timed-out' ? 'it timed out' : `it was stopped (${result.ended})`,
        };
      }
      const findings = this.#tool.read(result);
      if (findings === null) return { ok: false, why: firstLine(result) };
      for (const { path, rule, line, fixable: isFixable } of findings) {
        const relativePath = this.#relativePath(path);
        if (relativePath === null) continue;
        const rules = counts.get(relativePath) ?? new Map<string, number>();
        counts.set(relativePath, rules.set(rule, (rules.get(rule) ?? 0) + 1));
        const key = `${relativePath} ${rule}`;
        if (!lines.has(key)) lines.set(key, line);
        if (isFixable === true) fixable.add(rule);
      }
    }
    return { ok: true, counts, lines, fixable: this.#tool.silentAboutFixes ? null : fixable, ms };
  }

  /**
   * Applies the tool's safe fixes to `files`, except for the rules in `without`. Returns null on
   * success, or an error message.
   */
  async fix(
    files: readonly string[],
    without: readonly string[],
    timeoutMs: number,
  ): Promise<string | null> {
    // Turn off the rules in `without`. Their `eslint-disable` comments then look unused, so
    // `--fix-type` stops ESLint from removing them.
    const off =
      without.length === 0
        ? []
        : [
            ...without.flatMap((rule) => ['--rule', JSON.stringify({ [rule]: 'off' })]),
            '--fix-type',
            'problem,suggestion,layout',
          ];
    for (const part of chunks(files)) {
      const result = await this.#run([...this.#tool.fix, ...off], part, timeoutMs);
      if (typeof result === 'string') return result;
      if (result.ended !== 'exit') return `it was stopped (${result.ended})`;
      // Exit code 1 only means that findings remain.
      if ((result.code ?? 0) > 1) return firstLine(result);
    }
    return null;
  }

  /** Runs the linter with `extra` options. Returns an error message if it is not installed. */
  async #run(
    extra: readonly string[],
    files: readonly string[] | null,
    timeoutMs: number,
  ): Promise<ChildResult | string> {
    const bin = await this.#findExecutable();
    if (bin === null) return `${this.command.tool} is not installed`;
    const prefixLength = this.directory === '' ? 0 : this.directory.length + 1;
    const paths =
      files === null ? this.command.paths : files.map((file) => `./${file.slice(prefixLength)}`);
    return runChild({
      command: [bin, ...this.command.options, ...extra, ...paths],
      cwd: join(this.#checkoutRoot, this.directory),
      top: this.#checkoutRoot,
      timeoutMs,
      env: this.command.env,
    });
  }

  async #findExecutable(): Promise<string | null> {
    const name = this.command.tool.split(' ')[0]!;
    const candidates: string[] = [];
    for (let at = join(this.#checkoutRoot, this.directory); ; at = dirname(at)) {
      candidates.push(
        join(at, 'node_modules', '.bin', name),
        join(at, '.venv', 'bin', name),
        join(at, 'venv', 'bin', name),
      );
      if (at === this.#checkoutRoot || at === dirname(at)) break;
    }
    // Python tools are often installed globally, so search PATH for them. npm tools must come from
    // the repository.
    if (!this.#tool.npm) {
      candidates.push(
        ...(process.env.PATH ?? '').split(':').map((directory) => join(directory, name)),
      );
    }
    for (const candidate of candidates) {
      if (
        await access(candidate, constants.X_OK).then(
          () => true,
          () => false,
        )
      ) {
        return candidate;
      }
    }
    return null;
  }

  #relativePath(path: string): string | null {
    const from = isAbsolute(path) ? path : join(this.#checkoutRoot, this.directory, path);
    const relativePath = relative(this.#checkoutRoot, from);
    return relativePath.startsWith('..') ? null : relativePath;
  }
}

function chunks(files: readonly string[] | null): (readonly string[] | null)[] {
  if (files === null) return [null];
  return Array.from({ length: Math.ceil(files.length / PATHS_MAX) }, (_, n) =>
    files.slice(n * PATHS_MAX, (n + 1) * PATHS_MAX),
  );
}

function firstLine({ stderr, stdout, code }: ChildResult): string {
  const lines = `${stderr}\n${stdout}`.split('\n').map((one) => one.trim());
  return (
    lines.find((one) => /error|cannot|could not|failed/i.test(one)) ??
    lines.find((one) => one !== '') ??
    `exit code ${code}`
  ).slice(0, 300);
}
