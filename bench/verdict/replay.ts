/**
 * Replays the patches of one issue through the installed `skein`, each time in a fresh copy of the
 * issue's tree.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { singleQuoted } from '../../src/core/kernel/shell-quote.ts';
import type { RunSummary } from '../../src/surfaces/shared/schema.ts';
import { type Ran, run } from '../../tools/bench/command.ts';
import type { Issue, Patch } from './patch-set.ts';

export type ReplayedTask = RunSummary['tasks'][number];

/**
 * Only the total CPU time is needed, and frequent samples of the processes would slow the replay.
 */
const SAMPLE_MS = 60_000;

export class Replay {
  readonly #issue: Issue;
  readonly #results: string;

  /**
   * Each result is kept in the folder `results` and not computed again, so that an interrupted
   * benchmark continues.
   */
  constructor(issue: Issue, results: string) {
    this.#issue = issue;
    this.#results = results;
    mkdirSync(results, { recursive: true });
  }

  /**
   * Gives the task to all patches as candidates, after the reproduction. The patch at index `i` is
   * the agent `patch-i`.
   */
  withEvidence(): Promise<ReplayedTask> {
    return this.#withReproduction('evidence', this.#issue.patches);
  }

  /**
   * Gives the task to the complete upstream change alone, or to the one that lacks a requirement.
   */
  upstream(name: 'complete' | 'incomplete'): Promise<ReplayedTask> {
    const path = join(this.#issue.folder, 'requirements', `${name}.diff`);
    return this.#withReproduction(name, [{ name, path, isRight: name === 'complete' }]);
  }

  /** A recording cannot answer a request for a correction, so the author then changes nothing. */
  async #withReproduction(name: string, patches: readonly Patch[]): Promise<ReplayedTask> {
    const diff = this.#issue.reproduction;
    const prompt = join(this.#issue.folder, 'reproduction.prompt');
    const samePrompt = existsSync(prompt)
      ? `printf %s "$SKEIN_PROMPT" | cmp - ${singleQuoted(prompt)} && `
      : '';
    const reproduce =
      diff === null
        ? []
        : ['--reproduce', `sh:test -n "$SKEIN_FAILURE" || { ${samePrompt}${apply(diff)}; }`];
    const { task } = await this.#skein(name, patches, [
      '--evidence=off',
      `--candidates=${patches.length}`,
      ...reproduce,
    ]);
    const failed = task.attempts.find(({ outcome }) => outcome === 'agent-failed');
    if (failed !== undefined) {
      throw new Error(
        `${this.#issue.id}: a patch does not apply, or the prompt differs: ${failed.failure}`,
      );
    }
    return task;
  }

  /** Runs one patch with the default settings, or with those and `--evidence off`. */
  alone(
    patch: Patch,
    isMeasuring = true,
  ): Promise<{ readonly task: ReplayedTask; readonly cpuSeconds: number }> {
    return this.#skein(
      `${patch.name}.${isMeasuring ? 'default' : 'off'}`,
      [patch],
      isMeasuring ? [] : ['--evidence=off'],
    );
  }

  /** Runs the issue's check without Skein, on the base commit or with a patch. */
  testsAlone(patch: Patch | null): Promise<Pick<Ran, 'exitCode' | 'cpuSeconds'>> {
    return this.#inCopy(`${patch?.name ?? 'base'}.tests`, async (tree) => {
      if (patch !== null) execFileSync('sh', ['-c', apply(patch.path)], { cwd: tree });
      const path = [
        join(tree, '.venv/bin'),
        join(tree, 'node_modules/.bin'),
        process.env.PATH,
      ].join(delimiter);
      const { exitCode, cpuSeconds } = await run(
        ['sh', '-c', this.#issue.check ?? 'exit 1'],
        tree,
        {
          ...process.env,
          PATH: path,
        },
      );
      return { exitCode, cpuSeconds };
    });
  }

  #skein(
    name: string,
    patches: readonly Patch[],
    flags: readonly string[],
  ): Promise<{ task: ReplayedTask; cpuSeconds: number }> {
    const { id, text, check } = this.#issue;
    return this.#inCopy(name, async (tree) => {
      const tasks = join(tree, '../tasks.json');
      writeFileSync(
        tasks,
        JSON.stringify([{ id: 'issue', title: text.split('\n')[0]!.trim(), text }]),
      );
      const agents = Object.fromEntries(
        patches.map(({ path }, at) => [`patch-${at}`, { command: apply(path) }]),
      );
      writeFileSync(join(tree, 'skein.yaml'), JSON.stringify({ agents }));
      const selected = Object.keys(agents).map((agent) => `--agent=${agent}`);
      const argv = [
        'skein',
        'run',
        tasks,
        '--max-attempts=1',
        ...selected,
        ...(check === null ? [] : ['--check', check]),
        ...flags,
      ];
      const { stdout, stderr, cpuSeconds } = await run(
        argv,
        tree,
        { ...process.env, SKEIN_CACHE: join(tree, '../cache') },
        SAMPLE_MS,
      );
      const task = stdout.startsWith('{')
        ? (JSON.parse(stdout) as Partial<RunSummary>).tasks?.[0]
        : undefined;
      if (task === undefined || task.attempts.length === 0) {
        throw new Error(`${id}: no attempt started: ${stdout}${stderr}`);
      }
      return { task, cpuSeconds };
    });
  }

  async #inCopy<T>(name: string, job: (tree: string) => Promise<T>): Promise<T> {
    const file = join(this.#results, `${this.#issue.id}.${name}.json`);
    if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as T;
    const scratch = join(this.#results, `${this.#issue.id}.scratch`);
    rmSync(scratch, { recursive: true, force: true });
    mkdirSync(scratch);
    try {
      // Git and the checks replace files instead of writing into them, so the copy can consist of
      // hard links.
      await run(['cp', '-al', join(this.#issue.folder, 'tree'), scratch], scratch, process.env);
      const result = await job(join(scratch, 'tree'));
      writeFileSync(file, JSON.stringify(result));
      return result;
    } finally {
      await run(['rm', '-rf', scratch], this.#results, process.env);
    }
  }
}

function apply(patch: string): string {
  return `git apply --whitespace=nowarn ${singleQuoted(patch)}`;
}
