/**
 * `skein shards spawn`: runs the shards that the user's file defines. Each gets a background process, or with `--foreground` they
 * all run in this one.
 */
import { spawn } from 'node:child_process';
import { closeSync, existsSync, mkdirSync, openSync } from 'node:fs';
import { extname, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { checkShardOptions, openShard, type Shard, type ShardOptions } from '../../../features/shards/index.ts';
import { isPlainObject, errorMessage } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import { emit, type ExitCode, fail, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';

const BIN = fileURLToPath(new URL(`../bin${extname(import.meta.url)}`, import.meta.url));
const START_MS_MAX = 120_000;
const LOG_NAME_CHARS_MAX = 200;

interface Spawned {
  readonly name: string;
  readonly pid: number;
  /** The path of the shard's log file, or null if it runs in the foreground. */
  readonly log: string | null;
}

/** The message with which a background process reports its start to the parent. */
interface StartReport {
  readonly error: string | null;
}

export async function spawnShards(home: string, flags: Parsed, surface: Surface, json: boolean): Promise<ExitCode> {
  const [, file = '', ...names] = flags.words;
  const path = resolve(surface.cwd, file);
  const loaded = await loadShardDefinitions(path, names, home, flags);
  if (!loaded.ok) {
    await reportStart(loaded.problem.what);
    throw new ProblemError(loaded.problem);
  }
  const announce = (shards: readonly Spawned[]): void =>
    emit(surface, json, { schema: 'skein.shards-spawned.v1', home, shards }, () => shards.map(startedLine));
  const refuse = (details: readonly string[]): ExitCode =>
    fail(surface, json, { kind: 'refused', what: `not every shard of ${file} started`, details, next: 'skein shards status' });
  if (flags.on('foreground')) {
    const error = await runInForeground([...loaded.value.values()], surface, announce);
    return error === null ? 0 : refuse([error]);
  }
  // Each background process runs this same command with `--foreground`, for one shard.
  const forwardedFlags = ['fleet', 'name'].flatMap((flag) =>
    flags.text(flag) === null ? [] : [`--${flag}=${flags.text(flag)}`],
  );
  const command = ['shards', 'spawn', '--foreground', `--home=${home}`, ...forwardedFlags, '--', path];
  const results: (Spawned | string)[] = [];
  // Start them one at a time, in the order of the file. Of the shards that share a role, the first becomes active and the others
  // are standbys.
  for (const [definedName, options] of loaded.value) {
    results.push(await startInBackground([...command, definedName], options, surface));
  }
  if (results.some((result) => typeof result === 'string')) {
    return refuse(results.map((result) => (typeof result === 'string' ? result : startedLine(result))));
  }
  announce(results as Spawned[]);
  return 0;
}

function startedLine({ name, pid, log }: Spawned): string {
  return clean(`${name} is running as process ${pid}${log === null ? '' : `; output goes to ${log}`}`);
}

/** The validated options of the chosen shards, by their names in the file. */
async function loadShardDefinitions(
  path: string,
  names: readonly string[],
  home: string,
  flags: Parsed,
): Promise<Outcome<ReadonlyMap<string, ShardOptions>>> {
  // A word without an extension was probably meant as a shard of a fleet.
  const next = extname(path) === '' ? 'skein shards status' : 'skein shards init';
  if (!existsSync(path)) return { ok: false, problem: { kind: 'missing', what: `${path} does not exist`, details: [], next } };
  const fleet = flags.text('fleet');
  const alias = flags.text('name');
  const all = new Map<string, ShardOptions>();
  try {
    const module = (await import(pathToFileURL(path).href)) as { readonly default?: unknown };
    const definitions = [module.default].flat();
    if (definitions.length === 0 || !definitions.every(isPlainObject)) {
      return usage(`the default export of ${path} must be the options of a shard, or an array of them`, 'skein shards init');
    }
    for (const definition of definitions) {
      if (definition['home'] !== undefined) return usage(`a shard in ${path} sets "home"`, 'remove it, and use --home');
      const options = { ...definition, home, ...(fleet === null ? {} : { fleet }) } as ShardOptions;
      checkShardOptions(options);
      if (all.has(options.name)) return usage(`${path} defines two shards named "${options.name}"`, 'rename one of them');
      all.set(options.name, options);
    }
  } catch (error) {
    return usage(`cannot load ${path}: ${errorMessage(error)}`, 'correct the file');
  }
  const known = [...all.keys()];
  const unknown = names.find((name) => !all.has(name));
  if (unknown !== undefined) {
    return usage(`${path} defines no shard "${unknown}"${hint(unknown, known)}`, `name one of ${known.join(', ')}`);
  }
  const chosen = [...all].filter(([name]) => names.length === 0 || names.includes(name));
  if (alias !== null && chosen.length > 1) return usage('--name applies to one shard', `name one of ${known.join(', ')}`);
  return { ok: true, value: new Map(chosen.map(([name, options]) => [name, { ...options, name: alias ?? name }])) };
}

/**
 * Runs the shards in this process until all have stopped. The first signal retires them, which lets them hand over their work. A
 * second signal closes them at once. Resolves with an error message, or null.
 */
async function runInForeground(
  definitions: readonly ShardOptions[],
  surface: Surface,
  announce: (shards: readonly Spawned[]) => void,
): Promise<string | null> {
  const shards: Shard[] = [];
  for (const options of definitions) {
    try {
      shards.push(await openShard(options));
    } catch (error) {
      await Promise.all(shards.map((shard) => shard.close()));
      await reportStart(errorMessage(error));
      return `${options.name}: ${errorMessage(error)}`;
    }
  }
  let signals = 0;
  const stopListening = surface.onSignal((signal) => {
    signals += 1;
    for (const shard of shards) void (signals === 1 ? shard.retire(signal).catch(() => shard.close()) : shard.close());
  });
  await reportStart(null);
  announce(shards.map(({ name }) => ({ name, pid: process.pid, log: null })));
  await Promise.all(shards.map(({ closed }) => closed));
  stopListening();
  return null;
}

/** Tells the parent whether the shard started. Does nothing unless this is a background process with an IPC channel. */
async function reportStart(error: string | null): Promise<void> {
  if (process.send === undefined || !process.connected) return;
  await new Promise((done) => process.send!({ error } satisfies StartReport, done));
}

/** Starts a detached process. Resolves once its shard is open, or with an error message. */
function startInBackground(args: readonly string[], options: ShardOptions, surface: Surface): Promise<Spawned | string> {
  const { home, name, fleet = 'fleet' } = options;
  const log = join(home, 'logs', `${encodeURIComponent(`${fleet}-${name}`).slice(0, LOG_NAME_CHARS_MAX)}.log`);
  mkdirSync(join(home, 'logs'), { recursive: true, mode: 0o700 });
  const output = openSync(log, 'a', 0o600);
  const child = spawn(process.execPath, [...process.execArgv, BIN, ...args], {
    cwd: surface.cwd,
    env: surface.env,
    detached: true,
    stdio: ['ignore', output, output, 'ipc'],
  });
  closeSync(output);
  return new Promise((done) => {
    const end = (error: string | null): void => {
      clearTimeout(timeout);
      if (child.connected) child.disconnect();
      child.unref();
      done(error === null ? { name, pid: child.pid!, log } : `${name}: ${error}`);
    };
    const timeout = setTimeout(() => {
      child.kill('SIGKILL');
      end(`it did not open within ${START_MS_MAX / 1000} s; see ${log}`);
    }, START_MS_MAX);
    child.once('message', ({ error }: StartReport) => end(error));
    child.once('error', (error) => end(error.message));
    child.once('exit', (code, signal) => end(`its process ended with ${signal ?? `code ${code}`}; see ${log}`));
  });
}
