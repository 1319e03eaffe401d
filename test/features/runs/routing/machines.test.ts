/** Work stealing between machines, each a clone with a real `skein worker` process. */
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { LiveRun, RunRequest } from '../../../../src/entry/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { clone } from '../elsewhere.ts';
import { fleetOf, git, repository, request, shell } from '../repositories.ts';

const REAL_GIT = execFileSync('sh', ['-c', 'command -v git'], { encoding: 'utf8' }).trim();
/** The wait also ends when the test removes the folder, so that no process outlives it. */
const until = (file: string): string =>
  `while [ ! -e '${file}' ] && [ -d '${dirname(file)}' ]; do sleep 0.1; done`;

/**
 * A worker that runs `script` when it receives the base commit, which only the run's machine has.
 */
function workerThat(top: string, script: string): string {
  const tools = temporaryDirectory('tools');
  writeFileSync(
    join(tools, 'git'),
    `#!/bin/sh\ncase "$*" in *index-pack*) ${script}; esac\nexec '${REAL_GIT}' "$@"\n`,
    {
      mode: 0o755,
    },
  );
  return clone(top, `PATH='${tools}':"$PATH"`).machine;
}

async function start(top: string, wish: Partial<RunRequest>): Promise<LiveRun> {
  git(top, 'commit', '-q', '--allow-empty', '-m', 'unknown to the workers');
  const fleet = await fleetOf(top);
  const prepared = await fleet.prepare(
    request(top, { agentsMax: 1, checks: [], sandbox: false, wallTimeMs: 110_000, ...wish }),
  );
  if (!prepared.ok) throw new Error(prepared.problem.what);
  const live = await fleet.start(prepared.value);
  if (!live.ok) throw new Error(live.problem.what);
  return live.value;
}

describe('an idle machine', () => {
  it('steals an attempt from a worker that hangs before its agent starts, and the agent runs once', async () => {
    const top = repository('near', { 'a.txt': '\n' });
    const [gate, log] = [
      join(temporaryDirectory('gate'), 'open'),
      join(temporaryDirectory('log'), 'starts'),
    ];
    // The worker continues once the local agent has started, and must not start its own.
    const agent = shell(
      'sh',
      `echo "\${WHERE:-near}" >> '${log}'; cp '${log}' a.txt; touch '${gate}'`,
    );
    const live = await start(top, {
      messages: ['a'],
      agents: [agent],
      machines: [workerThat(top, until(gate))],
    });
    const { tasks } = await live.ended;
    expect(tasks[0]!.attempts.map(({ outcome, machine }) => [outcome, machine])).toEqual([
      ['landed', undefined],
    ]);
    expect(execFileSync('cat', [log], { encoding: 'utf8' })).toBe('near\n');
  });

  it('takes the attempts of a lost worker that would wait for the busy local slot', async () => {
    const top = repository('near', { 'a.txt': '\n' });
    const [gate, localBegan] = [
      join(temporaryDirectory('gate'), 'open'),
      join(temporaryDirectory('gate'), 'began'),
    ];
    const script = `if [ -z "$WHERE" ]; then touch '${localBegan}'; ${until(gate)}; else ${until(localBegan)}; fi; echo done > "$(echo {task} | cksum | tr -d " ").txt"`;
    const failing = `${workerThat(top, 'exit 1')} # failing`;
    const messages = Array.from(
      { length: 2 * Math.min(8, navigator.hardwareConcurrency) + 2 },
      (_, n) => `task ${n}`,
    );
    const agents = [{ ...shell('sh', script), timeoutMs: 110_000 }];
    const live = await start(top, { messages, agents, machines: [failing, clone(top).machine] });
    // The local agent holds its slot until everything else has landed.
    live.onChange(({ run }) => run.landed === messages.length - 1 && writeFileSync(gate, ''));
    const { tasks } = await live.ended;
    const places = tasks.map(
      ({ state, attempts }) =>
        `${state} ${attempts.at(-1)!.machine === undefined ? 'near' : 'far'}`,
    );
    expect(places.toSorted()).toEqual([
      ...Array<string>(messages.length - 1).fill('landed far'),
      'landed near',
    ]);
  });
});
