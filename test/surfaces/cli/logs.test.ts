import { describe, expect, it } from 'vitest';
import type { RunView } from '../../../src/entry/index.ts';
import {
  keepTranscript,
  RunTranscripts,
  takeTranscript,
} from '../../../src/features/runs/history/transcripts.ts';
import type { work } from '../../../src/features/runs/contracts/index.ts';
import {
  type TranscriptEntry,
  transcriptPath,
} from '../../../src/features/runs/agents/io/transcript/events.ts';
import { TranscriptWriter } from '../../../src/features/runs/agents/io/transcript/writer.ts';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { ActivityWatch } from '../../../src/surfaces/shared/agent-activity.ts';
import { eventsBetween, withSteps } from '../../../src/surfaces/cli/run/events.ts';
import { frame, newsBetween } from '../../../src/surfaces/cli/run/progress.ts';
import { styleFor } from '../../../src/surfaces/shared/terminal.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { attempt, fleetOf, skein, spec, T0, task, view } from './fake.ts';

const RUN = spec().run;
const STYLE = styleFor({ isTTY: false, columns: 100, colors: 1 }, {}, 'linux');
const working = (id: string) => ({
  ...task(id, 'Title', { state: 'working' }),
  attempts: [attempt({ fence: 1, outcome: 'running' })],
});

function repositoryWith(of: RunView) {
  const repository = temporaryDirectory('logs');
  const write = (id: string, entries: TranscriptEntry[], role?: 'reviewer') => {
    const writer = new TranscriptWriter(
      transcriptPath(repositoryPlaces(repository), RUN, { task: id, attemptNumber: 1, role }),
    );
    writer.write(entries);
    writer.close();
  };
  const reading = {
    view: of,
    state: 'live' as const,
    asOf: T0,
    processes: [],
    disk: { usedBytes: 0, freeBytes: 0 },
  };
  const world = fleetOf({
    repository,
    rows: [
      { run: RUN, phase: 'working', reason: '', startedAt: T0, tasks: 2, landed: 0, branch: '' },
    ],
    read: async (run) =>
      run === RUN
        ? { ok: true, value: reading }
        : {
            ok: false,
            problem: { kind: 'usage', what: `there is no run ${run} here`, details: [], next: '' },
          },
  });
  const call = (args: string[], tty: 'both' | 'none' = 'none') =>
    skein(args, { world, tty, env: { NO_COLOR: '1' } }).done;
  return { repository, write, call };
}

function twoAgents() {
  const made = repositoryWith(view([working('Parser'), working('987')]));
  made.write('Parser', [
    { type: 'start', text: 'claude', task: 'Parser' },
    { type: 'message', text: 'Looking\u001b[2J \u0007now' },
    { type: 'tool-call', tool: 'Bash', text: 'npm test' },
    { type: 'tool-result', tool: 'Bash', ok: false, text: '1\n2\n3\n4\n5\n6' },
    { type: 'denial', tool: 'Fetch', text: 'not allowed' },
  ]);
  made.write('987', [{ type: 'stdout', text: 'one\ntwo' }]);
  return made;
}

describe('skein logs', () => {
  it('prints a task for a terminal, without control characters', async () => {
    const { call, write } = twoAgents();
    write(
      'Parser',
      [
        { type: 'start', text: 'critic' },
        { type: 'message', text: 'Fine' },
      ],
      'reviewer',
    );
    expect((await call(['logs', 'Parser'], 'both')).out.split('\n')).toEqual([
      'Parser#1  claude  running',
      '   0:00  message    Looking  now',
      '   0:00  call       Bash  npm test',
      '   0:00  failed     Bash  1',
      '                    2',
      '                    3',
      '                    4',
      '                    [2 more lines: --full]',
      '   0:00  denied     Fetch  not allowed',
      '',
      'Parser#1  reviewer critic',
      '   0:00  message    Fine',
      '',
    ]);
    expect((await call(['logs', 'Parser', '--full'], 'both')).out).toMatch(/^ +6$/m);
  });

  it('prints one document when piped, and one line for each event with --follow', async () => {
    const { call } = twoAgents();
    const document = JSON.parse((await call(['logs'])).out);
    expect(document).toMatchObject({
      schema: 'skein.logs.v1',
      run: RUN,
      attempts: [{ task: 'Parser' }, { task: '987' }],
    });
    expect(document.attempts[0].events[1]).toEqual({
      at: expect.stringMatching(/Z$/),
      type: 'message',
      text: 'Looking\u001b[2J \u0007now',
    });
    const lines = (await call(['logs', '987', '--follow'])).out.trim().split('\n');
    expect(lines.map((line) => JSON.parse(line))).toMatchObject([
      { task: '987', fence: 1, type: 'stdout', text: 'one\ntwo' },
    ]);
    expect(JSON.parse((await repositoryWith(view([])).call(['logs'])).out).attempts).toEqual([]);
  });

  it('names an unknown run or task', async () => {
    const { call } = twoAgents();
    expect(JSON.parse((await call(['logs', '404'])).out)).toMatchObject({
      exit: 2,
      what: 'there is no run 404 here',
    });
    const { code, out } = await call(['logs', RUN, 'Parsre']);
    expect(code).toBe(2);
    expect(JSON.parse(out).details).toEqual(['its tasks: Parser, 987']);
  });

  it('reads a transcript that came from another machine', () => {
    const [worker, home] = [twoAgents(), repositoryWith(view([]))];
    const payload = { run: RUN, task: { id: 'Parser' }, fence: 1 } as work.AgentPayload;
    keepTranscript(
      { ...payload, repository: home.repository },
      takeTranscript({ ...payload, repository: worker.repository }),
    );
    const events = new RunTranscripts(home.repository, RUN).watch({
      task: 'Parser',
      attemptNumber: 1,
    })();
    expect(events.slice(-2).map(({ type }) => type)).toEqual(['tool-result', 'denial']);
  });
});

describe('progress and status', () => {
  it('show what each agent is doing and its last message', async () => {
    const { call, repository } = twoAgents();
    expect(JSON.parse((await call(['status'])).out).agents).toMatchObject([
      { task: 'Parser', doing: 'denied: Fetch not allowed', said: 'Looking\u001b[2J \u0007now' },
      { task: '987', doing: null, said: 'two' },
    ]);
    expect((await call(['status'], 'both')).out).toContain(
      'Parser#1  denied: Fetch not allowed · "Looking  now"',
    );
    const watch = new ActivityWatch(repository, RUN);
    const now = view([working('Parser'), working('987')]);
    watch.poll(now);
    const lines = (linesMax: number) =>
      frame(now, T0, STYLE, 12, new Map(), { of: (each) => watch.forTask(each), linesMax });
    expect(lines(9)[2]).toBe('     denied: Fetch not allowed - "Looking  now"');
    expect(lines(9)[4]).toBe('     "two"');
    expect(lines(3)).toHaveLength(4);
  });

  it('put the steps of an attempt between its start and its end, once', () => {
    const { repository } = twoAgents();
    const watch = new ActivityWatch(repository, RUN);
    const before = view([task('Parser', 'Title', { state: 'ready' })]);
    const after = view([
      {
        ...task('Parser', 'Title', { state: 'ready' }),
        attempts: [attempt({ fence: 1, outcome: 'refused' })],
      },
    ]);
    watch.poll(before);
    const events = withSteps(eventsBetween(before, after), watch.poll(after));
    expect(events.map((event) => (event.type === 'agent' ? event.kind : event.type))).toEqual([
      'attempt-started',
      'message',
      'tool-call',
      'denial',
      'attempt-ended',
    ]);
    expect(watch.poll(structuredClone(after))).toEqual([]);
  });

  it('include the alert about commit latency, which the terminal leaves out', () => {
    const before = view([]);
    const alert = {
      rule: 'message-slo-missed',
      labels: '',
      severity: 'ticket',
      state: 'firing',
      detail: '',
      runbook: '',
      at: 1,
    };
    expect(
      eventsBetween(before, { ...before, run: { ...before.run, alerts: [alert] } }),
    ).toMatchObject([{ type: 'alert', rule: 'message-slo-missed' }]);
  });

  it('show a held task as needing review', async () => {
    const held = view([
      { ...task('deps', 'Title', { state: 'held' }), detail: 'package-lock.json changed' },
    ]);
    expect(newsBetween(view([]), held, STYLE)).toEqual([
      '% deps needs review: package-lock.json changed',
    ]);
    const { out } = await repositoryWith(held).call(['status'], 'both');
    expect(out).toMatch(/1 to review[^]*deps .*needs review[^]*package-lock\.json changed/);
  });
});
