/**
 * Takes one published patch, or upstream's own fix, through `skein run` with a recorded
 * reproduction, review and repair.
 */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { singleQuoted } from '../../src/core/kernel/shell-quote.ts';
import { holdsTestCases } from '../../src/features/runs/verdict/core/rename-test-file.ts';
import { REPRODUCTION_MANIFEST } from '../../src/features/runs/agents/io/reproduction-prompt.ts';
import type { RunSummary } from '../../src/surfaces/shared/schema.ts';
import { run } from '../../tools/bench/command.ts';
import { replay } from './recording.ts';

type Role = 'reproduction' | 'review' | 'repair';
export type ReviewedTask = RunSummary['tasks'][number];

const SAMPLE_MS = 60_000;

export class ReviewCase {
  /** Reveals nothing about the patch's source to a model. */
  readonly id: string;
  readonly isUpstream: boolean;
  readonly #issue: string;
  readonly #patch: string;
  readonly #results: string;

  /**
   * `issue` is the issue's folder. Results are kept in `results`, so that an interrupted benchmark
   * continues.
   */
  constructor(issue: string, patch: string, results: string) {
    this.#issue = issue;
    this.#patch = join(issue, patch);
    this.#results = results;
    this.isUpstream = patch === 'upstream.diff';
    this.id = `${basename(issue)}-${createHash('sha256').update(readFileSync(this.#patch)).digest('hex').slice(0, 6)}`;
  }

  get waitsForModel(): boolean {
    const isOpen = (role: Role): boolean =>
      existsSync(join(this.#folder(role), 'prompt.txt')) && !existsSync(this.#recording(role));
    return isOpen('review') || isOpen('repair');
  }

  passesReproduction(): Promise<boolean> {
    return this.#inCopy('reproduction', this.#patch, async (tree) => {
      const { files } = replay(this.#recording('reproduction'), tree);
      return Object.keys(files).length > 1 && this.#passes(tree, '');
    });
  }

  /** Whether each of the reviewer's test files passes, by its exit code outside Skein. */
  testResults(side: 'own' | 'upstream'): Promise<boolean[]> {
    return this.#inCopy(
      side,
      side === 'own' ? this.#patch : join(this.#issue, 'upstream.diff'),
      async (tree) => {
        const results: boolean[] = [];
        for (const path of Object.keys(replay(this.#recording('review'), tree).files)) {
          if (holdsTestCases(path, readFileSync(join(tree, path), 'utf8'))) {
            results.push(await this.#passes(tree, path));
          }
        }
        return results;
      },
    );
  }

  /** Upstream's fix is reviewed even if it fails the reproduction, and is not repaired. */
  review(): Promise<ReviewedTask> {
    const agent = (role: Role): string =>
      [
        process.execPath,
        join(import.meta.dirname, 'recording.ts'),
        this.#recording(role),
        this.#folder(role),
      ]
        .map(singleQuoted)
        .join(' ');
    const agents = {
      author: { command: `test -n "$SKEIN_FAILURE" || ${agent('reproduction')}` },
      patch: {
        command: `case "$SKEIN_FAILURE" in '') git apply --whitespace=nowarn ${singleQuoted(this.#patch)};; *"a reviewer's tests"*) ${agent('repair')};; esac`,
        minutes: 120,
      },
      reviewer: { command: agent('review'), minutes: 120 },
    };
    const text = this.#read('task.txt');
    const flags = [
      ...'--agent=patch --reproduce=author --reviewer=reviewer --evidence=off --no-sandbox'.split(
        ' ',
      ),
      ...(this.isUpstream ? ['--max-attempts=1', '--allow=reproduction'] : ['--max-attempts=2']),
      `--check=${this.#read('check')}`,
    ];

    return this.#inCopy('run', null, async (tree) => {
      writeFileSync(join(tree, 'skein.yaml'), JSON.stringify({ agents, setup: this.#setup }));
      writeFileSync(
        join(tree, '../tasks.json'),
        JSON.stringify([{ id: 'issue', title: text.split('\n')[0]!.trim(), text }]),
      );
      const env = { ...process.env, SKEIN_CACHE: join(tree, '../cache') };
      const { stdout, stderr } = await run(
        ['skein', 'run', '../tasks.json', ...flags],
        tree,
        env,
        SAMPLE_MS,
      );
      const task = stdout.startsWith('{')
        ? (JSON.parse(stdout) as Partial<RunSummary>).tasks?.[0]
        : undefined;
      if (task === undefined || task.attempts.length === 0) {
        throw new Error(`${this.id}: no attempt started: ${stdout}${stderr}`);
      }
      return task;
    });
  }

  async #passes(tree: string, file: string): Promise<boolean> {
    const { command } = JSON.parse(readFileSync(join(tree, REPRODUCTION_MANIFEST), 'utf8')) as {
      command: string;
    };
    return (
      (await run(['sh', '-c', command.replaceAll('{files}', file)], tree, process.env, SAMPLE_MS))
        .exitCode === 0
    );
  }

  /** Copying the dependencies would take longer than the tests. */
  get #setup(): string {
    return `ln -sfn ${singleQuoted(join(this.#issue, 'tree/node_modules'))} node_modules`;
  }

  #read(name: string): string {
    return readFileSync(join(this.#issue, name), 'utf8').trim();
  }

  #recording(role: Role): string {
    const name =
      role === 'reproduction'
        ? role
        : `${basename(this.#patch, '.diff').replaceAll('_', '-')}.${role}`;
    return join(import.meta.dirname, 'recordings', basename(this.#issue), `${name}.json`);
  }

  #folder(role: Role): string {
    return join(this.#results, 'unanswered', `${role}-${this.id}`);
  }

  async #inCopy<T>(
    name: string,
    patch: string | null,
    job: (tree: string) => Promise<T>,
  ): Promise<T> {
    const file = join(this.#results, `${this.id}.${name}.json`);
    if (existsSync(file)) return JSON.parse(readFileSync(file, 'utf8')) as T;

    const scratch = join(this.#results, `${this.id}.scratch`);
    const tree = join(scratch, 'tree');
    rmSync(scratch, { recursive: true, force: true });
    mkdirSync(scratch, { recursive: true });
    execFileSync('git', ['clone', '--quiet', join(this.#issue, 'tree'), tree]);
    if (patch !== null) {
      execFileSync(
        'sh',
        ['-c', `${this.#setup} && git apply --whitespace=nowarn ${singleQuoted(patch)}`],
        { cwd: tree },
      );
    }
    const result = await job(tree);
    writeFileSync(file, JSON.stringify(result));
    await run(['rm', '-rf', scratch], this.#results, process.env, SAMPLE_MS);
    return result;
  }
}
