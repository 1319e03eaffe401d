/**
 * What people who run fleets of agents complain about most, one test for each. Every one runs the
 * product on a real repository with agents that cost nothing. Its name begins with a public report
 * of the pain, on GitHub; none is of a defect here.
 */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import type { RunRequest, RunView } from '../../../../src/entry/index.ts';
import { runGauges } from '../../../../src/features/runs/projection.ts';
import { AlertWatch } from '../../../../src/core/governance/index.ts';
import { inProcessBus, Metrics } from '../../../../src/runtime/embedded/index.ts';
import { exitStatus, summarise } from '../../../../src/surfaces/shared/summary.ts';
import { statusText } from '../../../../src/surfaces/cli/run/status-text.ts';
import { until } from '../../../support/poll.ts';
import { killHard, leftoverProcesses, skein } from '../process.ts';
import { fleetOf, git, repository, request, runToEnd, shell } from '../repositories.ts';
import { testEnvelope } from '../../../runtime/bus/terms.ts';
import { fromLedger } from './from-ledger.ts';

const CHECK = {
  'check.sh': 'test -f check.sh\n',
  'skein.yaml': 'checks: ["sh check.sh"]\n',
  list: 'begin\n',
  'a.txt': 'teh\n',
};
const CHECKS: RunRequest['checks'] = [
  {
    name: null,
    command: 'sh check.sh',
    directory: '',
    kind: null,
    timeoutMs: null,
    source: '--check',
  },
];
const TURN =
  '{"type":"assistant","message":{"id":"m$i","usage":{"input_tokens":9000000,"output_tokens":9},"content":[]}}';

function once<T>(make: () => Promise<T>): () => Promise<T> {
  let made: Promise<T> | null = null;
  return () => (made ??= make());
}

/** A program of the name that a preset starts, which talks as the real one does. */
function standIn(top: string, name: string, script: string): void {
  const bin = join(dirname(top), 'bin');
  mkdirSync(bin, { recursive: true });
  writeFileSync(join(bin, name), `#!/bin/sh\n${script}`);
  chmodSync(join(bin, name), 0o755);
  process.env.PATH = `${bin}${delimiter}${process.env.PATH}`;
}

/** One run in which agents do all that people complain of, three at a time. */
const badDay = once(async () => {
  const top = repository('bad-day', CHECK);
  const [log, tape] = [join(dirname(top), 'log'), join(dirname(top), 'tape')];
  mkdirSync(tape);
  writeFileSync(join(tape, 'correct.patch'), '--- a/a.txt\n+++ b/a.txt\n@@ -1 +1 @@\n-teh\n+the\n');
  standIn(
    top,
    'claude',
    `i=0; while [ $i -lt 99 ]; do i=$((i+1)); echo "${TURN.replaceAll('"', '\\"')}"; sleep 0.02; done; sleep 60\n`,
  );
  const agents = [
    shell(
      'append',
      `echo + >> ${log}; echo "$SKEIN_TASK" | head -1 >> list; sleep 0.3; echo - >> ${log}`,
    ),
    shell('greedy', 'node -e "globalThis.a=Buffer.alloc(4e8,1);setTimeout(()=>{},6e4)"'),
    shell('forking', 'for i in $(seq 60); do sleep 60 & done; wait'),
    shell('opening', `node -e "for(let i=0;i<900;i++)fs.openSync('list');setTimeout(()=>{},6e4)"`),
    shell(
      'circling',
      'while :; do echo read sum.js; echo edit sum.js; echo 1 test failed; sleep 0.005; done',
    ),
    { ...shell('claude', ''), spec: 'claude' },
    { ...shell('recorded', ''), spec: `recorded:${tape}` },
  ];
  const tasks = [
    'one: append',
    'two: append',
    'three: append',
    'four: append',
    'eat: greedy',
    'fork: forking',
    'open: opening',
    'circle: circling',
    'spend: claude',
    'correct: recorded',
  ];
  writeFileSync(
    join(top, 'tasks.md'),
    tasks.map((task) => `- [ ] ${task.replace(': ', ' (agent: ')})\n`).join(''),
  );
  // The tokens of `spend` exceed the default limits of the run, which would stop the other tasks.
  const allowances = {
    all: { cost: 10_000e6, tokens: 1e9 },
    each: { memory: 300e6, processes: 40, files: 800 },
    agents: [],
  };
  const wish = {
    checks: CHECKS,
    sandbox: false,
    attemptsMax: 1,
    agentsMax: 3,
    allowances,
    agents,
    tasksFile: 'tasks.md',
  };
  const { fleet, view } = await runToEnd(top, request(top, wish));
  return {
    top,
    log,
    fleet,
    view,
    of: (id: string) => view.tasks.find((task) => task.spec.id === id)!,
  };
});

/** A run whose host is killed while an agent is at work. */
const killed = once(async () => {
  const top = repository('killed', { ...CHECK, 'tasks.md': '- [ ] one\n- [ ] two\n' });
  const agent = 'sh:touch "$SKEIN_TASK"; sleep $PACE';
  const first = skein(top, ['run', 'tasks.md', '--agent', agent, '--pass-env', 'PACE'], {
    PACE: '97',
  });
  await first.event(({ type, state }) => type === 'task' && state === 'working');
  killHard(first.pid);
  await first.ended;
  return top;
});

/** The same run to its end, with everything written down that it would say to another machine. */
const resumed = once(async () => {
  const top = await killed();
  const [said, spy] = [join(dirname(top), 'said'), join(dirname(top), 'spy.mjs')];
  writeFileSync(
    spy,
    `import net from 'node:net'; import dns from 'node:dns'; import { appendFileSync } from 'node:fs';
const note = (what) => appendFileSync(${JSON.stringify(said)}, what + '\\n');
const { connect } = net.Socket.prototype; const { lookup } = dns;
net.Socket.prototype.connect = function (...all) { const [to] = [all[0]].flat(); if (typeof to !== 'string' && !to?.path) note(JSON.stringify(to)); return connect.apply(this, all); };
dns.lookup = (name, ...all) => { if (name !== '127.0.0.1') note(name); return lookup(name, ...all); };
note('watched');`,
  );
  const ended = await skein(top, ['resume', '1'], { PACE: '0', NODE_OPTIONS: `--import=${spy}` })
    .ended;
  return { top, ended, said: new Set(readFileSync(said, 'utf8').trim().split('\n')) };
});

const WIDE = { width: 1_000, unicode: true, paint: (_: unknown, text: string) => text };

describe('problems reported for other agent frameworks', () => {
  it('agents are queued, and stopped at their memory, process or file limits (anthropics/claude-code#15487)', async ({
    annotate,
  }) => {
    await annotate('one run for five tests');
    const { log, of, view } = await badDay();
    let [now, most] = [0, 0];
    for (const line of readFileSync(log, 'utf8').trim().split('\n')) {
      most = Math.max(most, (now += line === '+' ? 1 : -1));
    }
    expect(now).toBe(0);
    expect(most <= 3).toBe(true);
    expect(of('eat').detail).toMatch(
      /^the agent on task eat used .* MB of memory, and 300 MB .* --limit each\.memory=600M --yes$/,
    );
    expect(of('fork').detail).toMatch(
      / processes, and 40 is the limit for each attempt; continue with .* --limit each\.processes=80 --yes$/,
    );
    expect(of('open').detail).toMatch(
      / open files, and 800 is the limit for each attempt; continue with .* --limit each\.files=1600 --yes$/,
    );
    expect(exitStatus(view, { failOnOpen: false, interrupted: false }).code).not.toBe(0);
    const watch = new AlertWatch();
    const metrics = new Metrics();
    metrics.gauges(() => runGauges(view));
    expect(watch.evaluate(metrics.read())).toMatchObject([
      { rule: 'agents-ended-by-limits', state: 'firing' },
    ]);
  });

  it('looping and overspending agents are stopped by default (crewAIInc/crewAI#6414)', async () => {
    const { of, view } = await badDay();
    expect(of('circle').detail).toBe(
      'the agent was stopped because it kept repeating the same steps',
    );
    expect(of('spend').detail).toMatch(/used 36 M tokens, and 30 M is the limit for each attempt/);
    expect(view.run.used!.claude!.tokens).toBeLessThan(300e6);
  });

  it('one halt stops and lists the agents and their child processes (fullsend-ai/fullsend#420)', async ({
    annotate,
  }) => {
    await annotate('a whole run');
    const top = repository('stop', CHECK);
    const fleet = await fleetOf(top);
    const deaf = shell('deaf', "trap '' TERM INT; setsid sleep 99 & sleep 99");
    const prepared = await fleet.prepare(
      request(top, { checks: CHECKS, messages: ['wait'], agents: [deaf] }),
    );
    const started = prepared.ok ? await fleet.start(prepared.value) : prepared;
    if (!started.ok) throw new Error(started.problem.what);
    const atWork = (): boolean => started.value.view().tasks[0]!.state === 'working';
    await until(() => atWork() && leftoverProcesses(top).length > 2, {
      what: 'its agent works',
      timeout: 20_000,
    });
    const halted = await fleet.halt({
      scope: 'global',
      level: 'HALTED',
      reason: 'a test',
      key: null,
    });
    expect(halted).toMatchObject({
      ok: true,
      value: { answers: [{ acknowledged: true, left: [] }] },
    });
    expect((await started.value.ended).run.phase).toBe('stopped');
    expect(leftoverProcesses(top)).toEqual([]);
  });

  it('a run whose host was killed shows as interrupted, with no active agent (ruvnet/ruflo#1397)', async ({
    annotate,
  }) => {
    await annotate('a sitting of a real process');
    const fleet = await fleetOf(await killed());
    expect((await fleet.list())[0]).toMatchObject({ run: '1', phase: 'interrupted' });
    expect(await fleet.read('1')).toMatchObject({ value: { state: 'stored', processes: [] } });
  });

  it('every number in the status can be derived from the signed ledger', async () => {
    const { fleet, view } = await badDay();
    const { ledger } = await fleet.evidence('1', []);
    const read = await fleet.read('1');
    if (!read.ok) throw new Error(read.problem.what);
    // When it was read, as disk and processes: measured when somebody asks.
    const { asOf } = read.value;
    const shown = (of: RunView): string[] => {
      const versions = { skein: '', node: '', platform: '' };
      const context = {
        versions,
        now: asOf,
        failOnOpen: false,
        agentsFound: [],
        notes: [],
        interrupted: false,
      };
      const reading = { ...read.value, view: of };
      return statusText({ reading, summary: summarise(of, context), halts: [] }, asOf, WIDE);
    };
    const text = shown(view);
    expect(text.join('\n')).toMatch(
      /5\/10 done +5 not done[^]*eat#1 .*[^]*claude +1 attempt .* \d{8,9} tokens/,
    );
    expect(shown(fromLedger(view, ledger!.rows))).toEqual(text);
  });

  it('a run resumes after a crash and lands each task once (mastra-ai/mastra#19056)', async ({
    annotate,
  }) => {
    await annotate('a sitting of a real process');
    const { top, ended } = await resumed();
    expect(ended.code).toBe(0);
    expect(ended.document.landed).toBe(2);
    expect(ended.document.cost.total).toBe('unknown');
    expect(git(top, 'log', '--format=%s', 'skein/1').split('\n').toSorted()).toEqual([
      'first',
      'one',
      'two',
    ]);
  });

  it('the later of two conflicting changes is redone on top of the earlier (anthropics/claude-code#30152)', async () => {
    const { top } = await badDay();
    expect(git(top, 'show', 'skein/1:list').split('\n').toSorted()).toEqual([
      'begin',
      'four',
      'one',
      'three',
      'two',
    ]);
  });

  it('recorded agents replace a paid model in tests (division-sh/swarm#2075)', async () => {
    const { of } = await badDay();
    expect(of('correct')).toMatchObject({ state: 'landed', attempts: [{ cost: 0 }] });
  });

  it('a run replays deterministically and can be forked at any entry (pydantic/pydantic-ai-harness#72)', async () => {
    const { fleet } = await badDay();
    expect(await fleet.replay('1')).toMatchObject({
      ok: true,
      value: { same: true, divergence: null },
    });
    const verified = await fleet.verify('1');
    const entry = verified.ok ? verified.value.entries - 1 : 0;
    const forked = await fleet.fork('1', entry);
    expect(forked, JSON.stringify(forked)).toMatchObject({
      ok: true,
      value: { run: '2', from: '1' },
    });
  });

  it('a run needs no account or remote server (langchain-ai/langgraph#2549)', async () => {
    expect((await resumed()).said).toEqual(new Set(['watched']));
  });

  it('a published message reaches every group and one member of a pool (a2aproject/A2A#1029)', async () => {
    const heard: string[] = [];
    const bus = inProcessBus({
      now: Date.now,
      onUndelivered: ({ audience }) => heard.push(`lost ${audience}`),
    });
    for (const name of ['a', 'b', 'c']) {
      bus.attach(`agent:r/${name}`, () => heard.push(name) > 0);
      bus.join(`agent:r/${name}`, 'sk.r.g.reviewers');
      if (name !== 'a') bus.join(`agent:r/${name}`, 'sk.r.q.builders');
    }
    bus.send(testEnvelope('agent:r/lead', 'sk.r.g.reviewers', 1, 1));
    await until(() => heard.length === 3, { what: 'all reviewers heard it', timeout: 2_000 });
    expect(heard.toSorted()).toEqual(['a', 'b', 'c']);
    bus.send(testEnvelope('agent:r/lead', 'sk.r.q.builders', 2, 1));
    await until(() => heard.length === 4, { what: 'a builder took it', timeout: 2_000 });
    expect(['b', 'c']).toContain(heard[3]);
  });
});
