/**
 * Records each call of the model under a key for what it saw, and replays it when the same call
 * comes again. A recording is `KEY.patch`, from the list's base to the files that the model left,
 * and `KEY.json`.
 */
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { git } from '../../tools/bench/repositories.ts';
import type { FeatureList, Task } from './feature-lists.ts';
import { readFolders, stored } from './results.ts';
import type { AgentCall } from './session.ts';

/** An attempt, as patches for the list's base. */
export interface Attempt {
  readonly patches: readonly string[];
  readonly message: string;
}

/**
 * What differs between two runs of the same call: temporary paths, object ids, addresses and
 * durations.
 */
const INCIDENTAL =
  /\S*\/(?:tmp\/(?:pytest|go-build|skein)|skein-bench-)\S*|\b(?:0x)?[\da-f]{7,}\b|\b\d+(?:\.\d+)? ?m?s\b/g;

/** The key leaves out the prompt, so that a first attempt outlasts changes to Skein's wording. */
export function firstAttemptKey(list: FeatureList, task: Task): string {
  return hashedKey(list, task.id, JSON.stringify([baseTree(list), task]));
}

export function laterCallKey(list: FeatureList, { task, checkout, prompt }: AgentCall): string {
  const diff = gitWithFilesStaged(checkout)('diff', '--cached', '--full-index', baseTree(list));
  return hashedKey(list, task, baseTree(list) + `${prompt}\n${diff}`.replaceAll(INCIDENTAL, ''));
}

export function isRecorded(key: string): boolean {
  return existsSync(`${key}.json`);
}

/** Returns the recording. If there is none, the model first answers `call`. */
export async function recorded(
  list: FeatureList,
  key: string,
  call?: AgentCall,
  signal?: AbortSignal,
): Promise<Attempt> {
  const { message } = await stored(`${key}.json`, async () => {
    const model = process.env.SKEIN_PARALLEL_RESOLVER;
    if (model === undefined || call === undefined) {
      throw new Error(`${key} is not recorded: set SKEIN_PARALLEL_RESOLVER`);
    }

    const startMs = Date.now();
    const { PATH, HOME } = process.env;
    const env = {
      PATH,
      HOME,
      REPOSITORY: list.repository,
      LIST: list.name,
      TASK: call.task,
      CHECK: list.check,
    };
    const child = spawn('sh', ['-c', model], {
      cwd: call.checkout,
      env,
      signal,
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    // The exit code tells whether the model failed.
    child.stdin.on('error', () => {}).end(call.prompt);
    const [output] = await Promise.all([text(child.stdout), once(child, 'exit')]);
    if (child.exitCode !== 0) {
      throw new Error(`SKEIN_PARALLEL_RESOLVER failed on ${call.task}: ${output}`);
    }

    gitWithFilesStaged(call.checkout)(
      'diff',
      '--cached',
      '--binary',
      `--output=${key}.patch`,
      baseTree(list),
    );
    return { prompt: call.prompt, message: output, durationMs: Date.now() - startMs };
  });
  return { patches: [`${key}.patch`], message };
}

/** Gives the checkout the attempt's files, and returns its last message. */
export function replay(list: FeatureList, checkout: string, { patches, message }: Attempt): string {
  const stagedGit = gitWithFilesStaged(checkout);
  stagedGit('read-tree', '--reset', '-u', baseTree(list));
  stagedGit('apply', '--allow-empty', '--whitespace=nowarn', ...patches);
  return message;
}

export function baseTree(list: FeatureList): string {
  return git(join(list.folder, 'tree'), 'rev-parse', 'main^{tree}');
}

function hashedKey(list: FeatureList, task: string, seen: string): string {
  return join(
    readFolders().recordings,
    list.name,
    `${task}-${createHash('sha256').update(seen).digest('hex').slice(0, 16)}`,
  );
}

/** Stages all files in a copy of the index, so that the model and Skein find theirs unchanged. */
function gitWithFilesStaged(cwd: string): (...args: string[]) => string {
  const index = git(cwd, 'rev-parse', '--path-format=absolute', '--git-path', 'index');
  const env = { PATH: process.env.PATH, GIT_INDEX_FILE: `${index}.bench` };
  copyFileSync(index, env.GIT_INDEX_FILE);
  const run = (...args: string[]): string =>
    execFileSync('git', args, { cwd, env, encoding: 'utf8', maxBuffer: 2 ** 28 });
  run('add', '--all');
  return run;
}
