/**
 * Records the values that a package's functions receive during its tests. It copies the checkout to
 * a private directory, instruments the sources there and runs the tests, so the checkout itself is
 * never modified. If the deadline is reached, it returns what was recorded so far, with a note.
 */
import { spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, delimiter, dirname, join } from 'node:path';
import { afterAwake, awakeNow } from '../../../../runtime/embedded/awake-clock.ts';
import { compilerFor } from './compiler.ts';
import { listClasses, codeHash, listFunctions } from './functions.ts';
import { instrument } from './instrument.ts';
import { recorderRuntime } from './recorder-runtime.ts';
import { mergeShapes, type Shape, type Slot } from './shapes.ts';

export interface Recording {
  readonly commands: readonly string[];
  /**
   * The exit code of each command in the instrumented copy, or null if it was stopped at the
   * deadline.
   */
  readonly exits: readonly (number | null)[];
  readonly durationMs: number;
  readonly notes: readonly string[];
  readonly files: Readonly<Record<string, FileRecording>>;
}

export interface FileRecording {
  /**
   * A hash of the code without comments and types. The recording is valid only for code with the
   * same hash.
   */
  readonly code: string;
  /**
   * One `Slot` per function, in source order. A slot counts the function's calls and summarises its
   * arguments (`given`), `this` (`self`) and results. It is null if no call of the function
   * completed without throwing.
   */
  readonly functions: readonly (Slot | null)[];
}

export interface RecordRequest {
  readonly workspace: string;
  readonly package: string;
  readonly files: readonly string[];
  readonly commands: readonly string[];
  readonly deadlineMs: number;
}

/**
 * Each test process writes its part of the recording to one file. Files beyond this limit are
 * ignored.
 */
const PARTS_MAX = 4096;
const KILL_GRACE_MS = 2_000; // between SIGTERM and SIGKILL

export async function recordTestValues(request: RecordRequest): Promise<Recording> {
  const started = awakeNow();
  const directory = realpathSync(mkdtempSync(join(tmpdir(), 'skein-record-')));
  try {
    return await recordIn(directory, request, started);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/**
 * Instruments a copy of the checkout in `directory`, runs the test commands there, and merges what
 * each test process recorded.
 */
async function recordIn(
  directory: string,
  request: RecordRequest,
  started: number,
): Promise<Recording> {
  const { workspace, files } = request;
  const { ts } = compilerFor(join(workspace, request.package));
  const copy = join(directory, 'checkout');
  const parts = join(directory, 'parts');
  mkdirSync(parts);
  copyCheckout(realpathSync(workspace), copy);
  const runtime = join(directory, 'recorder.cjs');
  writeFileSync(
    runtime,
    `'use strict';(${recorderRuntime.toString()})(require, ${JSON.stringify(parts)});\n`,
  );

  const notes: string[] = [];
  const stableLabels = new Map<string, string>();
  const instrumentedFiles: { path: string; first: number; count: number; code: string }[] = [];
  let firstFunction = 0;
  let firstClass = 0;
  for (const path of files) {
    const text = readFileSync(join(copy, path), 'utf8');
    const source = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true);
    const done = instrument(ts, path, text, {
      firstFunction,
      firstClass,
      runtime,
      module: isModule(copy, path, source),
    });
    if (done === null) {
      notes.push(`${path} could not be parsed, so no values were recorded for it`);
      continue;
    }
    writeFileSync(join(copy, path), done.text);
    const count = listFunctions(ts, source).length;
    for (let i = 0; i < count; i++) {
      stableLabels.set(`own#f${firstFunction + i}`, `own:${path}#f${i}`);
    }
    const classes = listClasses(ts, source).length;
    for (let i = 0; i < classes; i++) {
      stableLabels.set(`own#c${firstClass + i}`, `own:${path}#c${i}`);
    }
    instrumentedFiles.push({ path, first: firstFunction, count, code: codeHash(ts, path, text) });
    firstFunction += count;
    firstClass += classes;
  }

  const exits: (number | null)[] = [];
  for (const line of request.commands) {
    const left = request.deadlineMs - (awakeNow() - started);
    if (left <= 0) {
      exits.push(null);
      continue;
    }
    exits.push(await runCommand(line, join(copy, request.package), left));
  }
  request.commands.forEach((line, i) => {
    if (exits[i] === null) {
      notes.push(`${line}: stopped at the time limit; using the values recorded so far`);
    } else if (exits[i] !== 0) {
      notes.push(
        `${line}: exit ${exits[i]} in the instrumented copy; calls that threw are ignored`,
      );
    }
  });

  const slotsById = new Map<number, Slot[]>();
  for (const name of readdirSync(parts)
    .filter((file) => file.endsWith('.json'))
    .slice(0, PARTS_MAX)) {
    const slots = JSON.parse(
      stabilizeLabels(readFileSync(join(parts, name), 'utf8'), stableLabels),
    ) as Record<string, Slot>;
    for (const [id, slot] of Object.entries(slots)) {
      const list = slotsById.get(Number(id));
      if (list === undefined) slotsById.set(Number(id), [slot]);
      else list.push(slot);
    }
  }
  const out: Record<string, FileRecording> = {};
  for (const { path, first, count, code } of instrumentedFiles) {
    out[path] = {
      code,
      functions: Array.from({ length: count }, (_, i) =>
        mergeSlots(slotsById.get(first + i) ?? []),
      ),
    };
  }
  return {
    commands: request.commands,
    exits,
    durationMs: Math.round(awakeNow() - started),
    notes,
    files: out,
  };
}

/**
 * Rewrites the class labels in a recorded part. The recorder numbers the package's classes
 * (`own#c7`) and constructor functions (`own#f7`) across all files. The stable labels name the file
 * and the index within it, as in `own:lib/a.js#c0`.
 */
function stabilizeLabels(text: string, stableLabels: ReadonlyMap<string, string>): string {
  return text.replace(/own#[fc]\d+/g, (label) => stableLabels.get(label) ?? label);
}

function mergeSlots(slots: readonly Slot[]): Slot | null {
  const completed = slots.filter(({ calls }) => calls > 0);
  if (completed.length === 0) return null;
  const maxArguments = Math.max(...completed.map(({ given }) => given.length));
  const none: Shape = { n: 0 };
  return {
    calls: completed.reduce((sum, { calls }) => sum + calls, 0),
    threw: slots.reduce((sum, { threw }) => sum + threw, 0),
    given: Array.from({ length: maxArguments }, (_, i) =>
      mergeShapes(completed.map(({ given }) => given[i] ?? none)),
    ),
    self: mergeShapes(completed.map(({ self }) => self)),
    result: mergeShapes(completed.map(({ result }) => result)),
  };
}

/** Copies everything except `.git`. Each `node_modules` becomes a link to its real location. */
function copyCheckout(from: string, to: string): void {
  cpSync(from, to, {
    recursive: true,
    verbatimSymlinks: true,
    filter: (source, target) => {
      const name = basename(source);
      if (name === '.git') return false;
      if (name !== 'node_modules') return true;
      mkdirSync(dirname(target), { recursive: true });
      if (existsSync(source)) symlinkSync(realpathSync(source), target);
      return false;
    },
  });
}

function isModule(
  root: string,
  path: string,
  source: { readonly statements: readonly unknown[] },
): boolean {
  if (/\.m[jt]s$/.test(path)) return true;
  if (/\.c[jt]s$/.test(path)) return false;
  if ('externalModuleIndicator' in source && source.externalModuleIndicator !== undefined) {
    return true;
  }
  for (
    let directory = dirname(join(root, path));
    directory.length >= root.length;
    directory = dirname(directory)
  ) {
    const manifest = join(directory, 'package.json');
    if (existsSync(manifest)) {
      return (JSON.parse(readFileSync(manifest, 'utf8')) as { type?: string }).type === 'module';
    }
  }
  return false;
}

/**
 * Runs a shell command and discards its output. Returns the exit code, or null if the deadline
 * stopped it.
 */
function runCommand(line: string, cwd: string, deadlineMs: number): Promise<number | null> {
  return new Promise((resolve) => {
    const bins: string[] = [];
    for (let at = cwd; at !== dirname(at); at = dirname(at)) {
      bins.push(join(at, 'node_modules', '.bin'));
    }
    const child = spawn('sh', ['-c', line], {
      cwd,
      // A separate process group, so that leftover test processes can be killed with it.
      detached: true,
      stdio: 'ignore',
      env: { ...process.env, PATH: [...bins, process.env['PATH'] ?? ''].join(delimiter) },
    });
    const end = (signal: NodeJS.Signals): void => {
      try {
        process.kill(-child.pid!, signal);
      } catch {
        // The group has already exited.
      }
    };
    let timedOut = false;
    const cancelTimers = [
      afterAwake(deadlineMs, () => {
        timedOut = true;
        end('SIGTERM');
      }),
      afterAwake(deadlineMs + KILL_GRACE_MS, () => end('SIGKILL')),
    ];
    const done = (code: number | null): void => {
      for (const cancel of cancelTimers) cancel();
      end('SIGKILL');
      resolve(timedOut ? null : (code ?? 1));
    };
    child.on('error', () => done(127));
    child.on('exit', done);
  });
}
