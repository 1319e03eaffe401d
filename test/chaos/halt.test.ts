/**
 * Halts of real runs: from another terminal, with a host that hangs, with everything killed, with
 * nobody there, in stages back.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { Halts } from '../../src/platform/halt/halts.ts';
import { HaltRegister, openOperator, repositoryPlaces } from '../../src/runtime/embedded/index.ts';
import {
  type Ended,
  killHard,
  leftoverProcesses,
  skein,
  type Skein,
  runInProcess,
  supervisorPid,
} from '../features/runs/process.ts';
import { repository } from '../features/runs/repositories.ts';
import { scaled } from '../seeds.ts';
import { until } from '../support/poll.ts';

const FILES = {
  'check.sh': 'test -f check.sh\n',
  'skein.yaml': 'checks: ["sh check.sh"]\nagents:\n  slow: { command: "sh slow.sh", price: 0 }\n',
  'slow.sh': 'sleep $PACE; touch $PACE-$SKEIN_TASK; exit $END\n',
  'tasks.md': ['one', 'two', 'three', 'four']
    .map((id) => `- [ ] ${id} (id: ${id}, agent: slow)\n`)
    .join(''),
};
const RUN = [
  'run',
  'tasks.md',
  '-a',
  'slow',
  '--max-agents',
  '2',
  '--pass-env',
  'PACE',
  '--pass-env',
  'END',
];
const LONG = '97';
const STARTS = Number(process.env['SKEIN_STARTS'] ?? scaled(4, 12));
const START_MS = 4000; // from the first line of a command to its first agents, on a busy machine

const startRun = (top: string, args: readonly string[], pace: string, end = '0'): Skein =>
  skein(top, args, { PACE: pace, END: end });
/** In this process, for commands that only read or write the record of halts. */
async function command(
  top: string,
  args: readonly string[],
): Promise<{ code: number; document: unknown }> {
  const { code, stdout } = await runInProcess(top, args);
  return { code, document: JSON.parse(stdout) };
}
const waitForTwoAgents = async (running: Skein): Promise<void> => {
  const working = new Set<string>();
  await running.event(
    ({ type, task, state }) =>
      type === 'task' && state === 'working' && working.add(task!).size === 2,
  );
};
interface Halted {
  readonly id: string;
  readonly acknowledgedMs: number | null;
  readonly fenced: number;
  readonly answers: readonly {
    who: string;
    acknowledged: boolean;
    stopped: readonly string[];
    left: readonly string[];
  }[];
}
const haltReport = ({ document }: Ended): Halted => document as unknown as Halted;
/** The agents themselves: what sleeps. */
const agents = (top: string): number[] =>
  leftoverProcesses(top).filter((pid) => commandOf(pid).includes(`sleep\0${LONG}`));

/** Writes orders as `skein halt` does, without the time that a process takes to start. */
function recordOf(top: string): {
  halt(scope: string): number;
  resume(epoch: number, scope?: string): void;
  inForce(): { epoch: number; scope: string; reason: string }[];
  close(): void;
} {
  const operator = openOperator(join(top, '.skein', 'operator.seed'));
  const register = new HaltRegister({
    path: join(top, '.skein', 'halt.db'),
    authority: operator.alone,
  });
  const write = (kind: 'halt' | 'resume', scope: string, names: number | null): number => {
    const [level, share] = kind === 'halt' ? (['HALTED', 0] as const) : ([null, 10] as const);
    const draft = {
      scope,
      kind,
      level,
      names,
      share,
      by: operator.name,
      reason: 'meets a start',
      at: Date.now(),
    };
    const appended = register.append(draft, operator.sign);
    if (!appended.ok) throw new Error(appended.refusal.detail);
    return appended.order.epoch;
  };
  return {
    halt: (scope) => write('halt', scope, null),
    resume: (epoch, scope = 'global') => void write('resume', scope, epoch),
    inForce: () =>
      register
        .read()
        .inForce(null)
        .map(({ order }) => order),
    close: () => register.close(),
  };
}

function commandOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return '';
  }
}

describe.skipIf(!readdirSync('/').includes('proc'))('a halt of a real run (Linux)', () => {
  it(
    'stops the run from another terminal and blocks restarts until a staged resume',
    { timeout: 300_000 },
    async () => {
      const top = repository('halt', FILES);
      const first = startRun(top, RUN, LONG);
      await waitForTwoAgents(first);
      await until(() => agents(top).length >= 2, { what: 'agents sleep', timeout: 60_000 });
      const halt = await skein(top, ['halt', 'run/1', '--reason', 'drill']).ended;
      const halted = haltReport(halt);
      expect(halt.code).toBe(0);
      expect(halted.id).toBe('halt/1');
      expect(halted.answers.map(({ acknowledged, left }) => [acknowledged, left])).toEqual([
        [true, []],
      ]);
      expect(halted.answers[0]!.stopped).toHaveLength(2);
      expect(agents(top)).toEqual([]);
      const ended = await first.ended;
      expect(ended.code).toBe(3);
      expect(ended.document.phase).toBe('stopped');

      expect(
        (await skein(top, ['resume', 'halt/1', '--yes', '--reason', 'looked']).ended).code,
      ).toBe(0);

      // An agent that fails at the first stage halts the run again by itself.
      const failing = await startRun(top, ['resume', '1'], '0', '1').ended;
      expect(failing.code).toBe(3);
      expect(failing.document.phase).toBe('stopped');
      const register = recordOf(top);
      const [again, ...others] = register.inForce();
      expect(again!.reason).toBe('an agent failed at 10 % of the resume of halt/1');
      expect(others).toEqual([]);
      register.resume(again!.epoch, again!.scope);
      register.close();
      const last = await startRun(top, ['resume', '1'], '0').ended;
      expect(last.code).toBe(0);
      expect(last.document.landed).toBe(4);
      const told = (await command(top, ['explain', 'halt/1'])).document as {
        steps: { kind: string }[];
      };
      expect(told.steps.map(({ kind }) => kind).join()).toMatch(/^halt,(acknowledged,)+resume/);
      expect(leftoverProcesses(top)).toEqual([]);
    },
  );

  it(
    'kills the agents of a hung host, even if its supervisor hangs too',
    { timeout: 300_000 },
    async () => {
      const top = repository('halt-hangs', FILES);
      const hung = startRun(top, RUN, LONG);
      await waitForTwoAgents(hung);
      await until(() => agents(top).length >= 2, { what: 'agents sleep', timeout: 60_000 });
      hung.kill('SIGSTOP');
      const halting = skein(top, ['halt']);
      const acknowledged = haltReport(await halting.ended);
      expect(acknowledged).toMatchObject({
        fenced: 0,
        answers: [{ acknowledged: true, left: [] }],
      });
      expect(agents(top)).toEqual([]);
      hung.kill('SIGCONT');
      expect((await hung.ended).document.phase).toBe('stopped');
      expect((await command(top, ['resume', 'halt/1', '--yes'])).code).toBe(0);

      const deaf = startRun(top, ['resume', '1'], LONG);
      await deaf.event(({ type, state }) => type === 'task' && state === 'working');
      await until(() => agents(top).length >= 1, { what: 'an agent sleeps', timeout: 60_000 });
      const warden = supervisorPid(deaf.pid)!;
      deaf.kill('SIGSTOP');
      process.kill(warden, 'SIGSTOP');
      const silent = await skein(top, ['halt', 'run/1']).ended;
      const report = haltReport(silent);
      expect(silent.code).toBe(1);
      expect(report.acknowledgedMs).toBeNull();
      expect(report.answers[0]!.left).toEqual(['warden run/1']);
      expect(report.fenced).toBeGreaterThanOrEqual(1);
      expect(agents(top)).toEqual([]);
      process.kill(warden, 'SIGCONT');
      deaf.kill('SIGCONT');
      expect((await deaf.ended).document.phase).toBe('stopped');
      expect(leftoverProcesses(top)).toEqual([]);
    },
  );

  it(
    'raises an alert while a live supervisor does not acknowledge it',
    { timeout: 300_000 },
    async ({ annotate }) => {
      await annotate('an acknowledgement is overdue after 5 s');
      const top = repository('halt-silent', FILES);
      const running = startRun(top, RUN, LONG);
      await waitForTwoAgents(running);
      await until(() => agents(top).length >= 2, { what: 'agents sleep', timeout: 60_000 });
      const warden = supervisorPid(running.pid)!;
      process.kill(warden, 'SIGSTOP');
      try {
        expect((await skein(top, ['halt', 'run/1']).ended).code).toBe(1);
        // A slow machine may raise latency alerts too.
        const alert = await running.event(({ rule }) => rule === 'halt-not-acknowledged');
        expect(alert).toMatchObject({
          type: 'alert',
          rule: 'halt-not-acknowledged',
          severity: 'page',
          state: 'firing',
        });
      } finally {
        process.kill(warden, 'SIGCONT');
      }
      expect((await running.ended).document.phase).toBe('stopped');
    },
  );

  it(
    'stays in force after kill -9 of the host and the supervisor',
    { timeout: 300_000 },
    async () => {
      const top = repository('halt-killed', FILES);
      const first = startRun(top, RUN, LONG);
      await waitForTwoAgents(first);
      const warden = supervisorPid(first.pid)!;
      const halting = skein(top, ['halt', 'all']);
      killHard(warden);
      killHard(first.pid);
      await Promise.all([first.ended, halting.ended]);
      const refused = await startRun(top, ['resume', '1'], LONG).ended;
      expect(refused.code).toBe(3);
      expect(refused.document.next).toBe('skein resume halt/1');
      await until(() => leftoverProcesses(top).length === 0, {
        what: 'nothing is left',
        timeout: 60_000,
      });
      expect((await startRun(top, RUN, LONG).ended).code).toBe(3);
      expect((await command(top, ['resume', 'halt/1', '--yes'])).code).toBe(0);

      expect(leftoverProcesses(top)).toEqual([]);
    },
  );

  it(
    'stops a run at any point of its startup without failing or landing a task',
    { timeout: 600_000 },
    async () => {
      const top = repository('halt-starts', FILES);
      const first = startRun(top, RUN, LONG);
      await waitForTwoAgents(first);
      const register = recordOf(top);
      const begun = register.halt('global');
      expect((await first.ended).code).toBe(3);
      register.resume(begun);
      for (let n = 0; n < STARTS; n++) {
        const starting = startRun(top, n % 3 === 0 ? RUN : ['resume', '1'], LONG);
        // At another moment of the start each time: from its first second to its first agents.
        await pause((n * START_MS) / STARTS);
        const halt = register.halt('global');
        const met = await starting.ended;
        const { phase, what } = met.document;
        expect(met.code, `n ${n}`).toBe(3);
        expect(phase ?? what, `n ${n}`).toEqual(
          phase === undefined ? 'everything is HALTED: nothing can start' : 'stopped',
        );
        if (phase !== undefined) expect(met.document.landed).toBe(0);
        expect(leftoverProcesses(top)).toEqual([]);
        register.resume(halt);
      }
      register.close();
    },
  );

  it(
    'kills only the processes of the targeted agent, while other agents continue',
    { timeout: 300_000 },
    async () => {
      const files = {
        ...FILES,
        'quick.sh': 'sleep 2; touch quick-$SKEIN_TASK\n',
        'skein.yaml':
          'checks: ["sh check.sh"]\nagents:\n  slow: { command: "sh slow.sh", price: 0, scopes: [venue/x] }\n  quick: { command: "sh quick.sh", price: 0 }\n',
        'tasks.md':
          '- [ ] one (id: one, agent: slow)\n- [ ] two (id: two)\n- [ ] three (id: three)\n- [ ] four (id: four)\n',
      };
      const top = repository('halt-part', files);
      const running = startRun(top, [...RUN, '-a', 'quick'], LONG);
      await until(() => agents(top).length >= 1, { what: 'an agent sleeps', timeout: 30_000 });
      const slip = await skein(top, ['halt', 'agent/slwo']).ended;
      expect(slip.code).toBe(1);
      expect(slip.document).toMatchObject({ unknown: ['agent/slow', 'venue/x', 'agent/quick'] });
      expect(agents(top)).not.toEqual([]);
      const halted = await skein(top, ['halt', 'venue/x', '--reason', 'odd prices']).ended;
      expect(halted.code).toBe(0);
      expect(haltReport(halted).answers.map(({ left }) => left)).toEqual([[]]);
      expect(agents(top)).toEqual([]);
      const ended = await running.ended;
      expect(ended.code).toBe(3);
      expect(ended.document.phase).toBe('stopped');
      expect(ended.document.landed).toBe(3);
      expect((await command(top, ['resume', 'halt/2', '--yes'])).code).toBe(0);
      expect((await startRun(top, ['resume', '1'], '0').ended).document.landed).toBe(4);
    },
  );

  it(
    "is triggered for an agent's trading venue if the host crashes while the agent works, until an operator lifts it",
    { timeout: 300_000 },
    async () => {
      const yaml = FILES['skein.yaml'].replace('price: 0', 'price: 0, scopes: [venue/x]');
      const top = repository('halt-position', { ...FILES, 'skein.yaml': yaml });
      const first = startRun(top, RUN, LONG);
      await waitForTwoAgents(first);
      const warden = supervisorPid(first.pid)!;
      killHard(warden);
      killHard(first.pid);
      await first.ended;
      await until(() => leftoverProcesses(top).length === 0, {
        what: 'nothing is left',
        timeout: 60_000,
      });
      const again = await startRun(top, ['resume', '1'], '0').ended;
      expect(again.code).toBe(3);
      expect(again.document.phase).toBe('stopped');
      const [halt] = (
        again.document as unknown as {
          halts: { id: string; scope: string; by: string; ends: string }[];
        }
      ).halts;
      expect(halt).toMatchObject({ scope: 'venue/x', by: 'rule unknown-position on run/1' });
      expect((await command(top, [...halt!.ends.split(' ').slice(1), '--yes'])).code).toBe(0);
      expect((await startRun(top, ['resume', '1'], '0').ended).document.landed).toBe(4);
    },
  );

  it(
    'is lifted by two operators with different roles and their own keys',
    { timeout: 300_000 },
    async () => {
      const top = repository('halt-two', FILES);
      const runCommand = (...args: string[]) => command(top, args);
      const [risk, law] = ['risk', 'law'].map((name) => join(dirname(top), `${name}.key`)) as [
        string,
        string,
      ];
      const keyOf = async (path: string): Promise<string> =>
        ((await runCommand('operators', 'key', path)).document as { publicKey: string }).publicKey;
      const set = [`risk=${await keyOf(risk)}`, `law=${await keyOf(law)}`, '--needs', '2'];
      expect((await runCommand('operators', 'set', ...set)).code).toBe(0);
      // What `skein resume 1 --limit ...` asks first.
      const halts = new Halts(repositoryPlaces(top));
      expect(await halts.refusalToRaise('1', null)).toMatchObject({
        next: expect.stringContaining('--key FILE'),
      });
      expect(await halts.refusalToRaise('1', law)).toBeNull();
      expect((await runCommand('halt')).code).toBe(0); // the machine's own key still halts
      expect((await runCommand('resume', 'halt/2', '--yes')).code).toBe(1);
      const first = (await runCommand('resume', 'halt/2', '--key', risk)).document as {
        over: boolean;
        confirmed: string[];
      };
      expect(first).toMatchObject({ over: false, confirmed: ['risk'] });
      expect((await runCommand('resume', 'halt/2', '--key', risk)).document).toMatchObject({
        over: false,
      });
      expect((await runCommand('resume', 'halt/2', '--key', law)).document).toMatchObject({
        over: true,
      });
      expect((await runCommand('halt', '--list')).document).toMatchObject({ halts: [] });
    },
  );

  it(
    'drains a frozen run and starts nothing until it is thawed',
    { timeout: 300_000 },
    async () => {
      const top = repository('freeze', {
        ...FILES,
        'slow.sh': 'until test -s "$PACE"; do sleep 0.1; done; touch $SKEIN_TASK\n',
      });
      const gate = join(dirname(top), 'gate');
      writeFileSync(gate, ''); // an agent's HOME layer does not show files that are created later
      const first = startRun(top, RUN, gate);
      await waitForTwoAgents(first);
      const frozen = haltReport(await skein(top, ['freeze', 'run/1']).ended);
      // If the disk takes over a second to store the freeze, the acknowledgement lists it as left.
      const answers = frozen.answers.map(({ acknowledged, stopped, left }) => [
        acknowledged,
        ...stopped,
        ...left,
      ]);
      expect(answers).toEqual([[true, 'new work (halt/1)']]);
      await first.event(({ type, phase }) => type === 'phase' && phase === 'draining');
      writeFileSync(gate, 'open');
      const ended = await first.ended;
      expect(ended.document.phase).toBe('stopped');
      expect(ended.document.landed).toBe(2);
      expect((await startRun(top, ['resume', '1'], gate).ended).code).toBe(3);
      expect((await command(top, ['thaw', 'run/1', '--yes'])).code).toBe(0);
      expect((await startRun(top, ['resume', '1'], gate).ended).document.landed).toBe(4);
    },
  );
});
