import { beforeEach, describe, expect, test } from 'vitest';
import { mesh } from '../../../core/contracts/index.ts';
import type { Json } from '../../../core/kernel/index.ts';
import type { Activity, Context, Effects, ActivityOutcome } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import { type Job, JobActor } from './job-actor.ts';

const HOUR = 3_600_000;
const NOON = Date.parse('2026-12-18T12:00:00Z'); // a Friday
let actor: JobActor;
let records: Map<string, Json>;
let timers: Map<string, number>;
let started: Activity[];
let answered: Json;

beforeEach(() => {
  [actor, records, timers, started, answered] = [new JobActor(), new Map(), new Map(), [], null];
});

const out = {
  put: (table: string, key: string, value: Json) => void records.set(`${table}/${key}`, value),
  timer: (key: string, at: number | null) => void (at === null ? timers.delete(key) : timers.set(key, at)),
  perform: (_: string, activity: Activity) => void started.push(activity),
  answer: (value: Json) => void (answered = value),
  audit: () => {},
  cancel: () => {},
} as unknown as Effects;
const at = (now: number): Context => ({ now }) as Context;

function deliver<T>(contract: Contract<T>, data: T, now = NOON): Json {
  expect(contract.explain(data)).toEqual([]);
  actor.handle({ kind: 'message', envelope: { type: contract.type, data } as Envelope }, at(now), out);
  return answered;
}
const job = (number: number): Job => actor.query({ ask: 'job', job: number }) as Job;
const onCall = (name: string, from: number, to: number, consents: string[] = []): Json =>
  deliver(mesh.OnCallIntent, {
    name,
    agent: 1,
    capabilities: ['judgment', ...consents],
    consents,
    windows: [{ days: [5], from: from * 60, to: to * 60 }],
    offset_min: 0,
  });
const ask = (capability: string, until: number, agent?: number, everybody = false): Json =>
  deliver(mesh.AssignIntent, {
    text: 'may we?',
    everybody,
    capability,
    scopes: [],
    answer_by: until,
    offset_min: 0,
    by: 'operator',
    ...(agent === undefined ? {} : { agent }),
  });

describe('the actor for jobs delegated to mesh agents or on-call users', () => {
  test('reports how much of an oversized answer was dropped', () => {
    onCall('ann', 9, 17);
    ask('judgment', NOON + 4 * HOUR);
    deliver(mesh.AnswerIntent, { job: 1, answer: 'a'.repeat(4050), by: 'ann' });
    expect(job(1).answer).toBe(`${'a'.repeat(4000)}\n[50 more characters were not kept]`);
  });

  test('escalates a question to the next on-call user, and takes the first answer', () => {
    onCall('ann', 9, 17);
    onCall('bob', 13, 20);
    ask('judgment', NOON + 4 * HOUR);
    expect(job(1)).toMatchObject({ state: 'asked', asked: ['ann'] });
    expect(timers.get('job/1')).toBe(NOON + 2 * HOUR);
    actor.handle({ kind: 'timer', key: 'job/1' }, at(NOON + 2 * HOUR), out);
    expect(job(1).asked).toEqual(['ann', 'bob']);
    deliver(mesh.AnswerIntent, { job: 1, answer: 'yes', by: 'bob' }, NOON + 3 * HOUR);
    expect(job(1)).toMatchObject({ state: 'done', answer: 'yes', by: 'bob' });
    expect(deliver(mesh.AnswerIntent, { job: 1, answer: 'no', by: 'ann' })).toMatchObject({ refused: expect.any(String) });
  });

  test('an alarm goes to everybody who is on call, at once', () => {
    onCall('ann', 9, 17);
    onCall('bob', 10, 20);
    onCall('eve', 18, 20);
    ask('judgment', NOON + 4 * HOUR, undefined, true);
    while (timers.get('job/1') === NOON) actor.handle({ kind: 'timer', key: 'job/1' }, at(NOON), out);
    expect(job(1).asked).toEqual(['ann', 'bob']);
  });

  test('holds a job until a user is on call, refuses it if nobody will be in time, and expires it if unanswered', () => {
    expect(ask('judgment', NOON + HOUR)).toMatchObject({ refused: expect.stringContaining('no one is on call') });
    onCall('eve', 18, 20);
    expect(ask('judgment', NOON + HOUR)).toMatchObject({ refused: expect.any(String) });
    ask('judgment', NOON + 7 * HOUR);
    expect(job(1).state).toBe('waiting');
    expect(timers.get('job/1')).toEqual(NOON + 6 * HOUR);
    actor.handle({ kind: 'timer', key: 'job/1' }, at(NOON + 6 * HOUR), out);
    expect(job(1).state).toBe('asked');
    actor.handle({ kind: 'timer', key: 'job/1' }, at(NOON + 7 * HOUR), out);
    expect(job(1)).toMatchObject({ state: 'expired', answer: 'eve did not answer in time' });
  });

  test('answers yes without asking if the on-call user has approved the action in advance', () => {
    onCall('ann', 9, 17, ['deploy']);
    ask('deploy', NOON + HOUR);
    expect(job(1)).toMatchObject({ state: 'done', answer: 'yes', by: 'ann (approved in advance)' });
  });

  test("fails an agent's job that a crash interrupted, and expires one whose outcome never arrives", () => {
    ask('reasoning', NOON + HOUR, 812);
    expect(started).toMatchObject([{ name: 'mesh-jobs.run', kind: 'once', payload: { job: 1, agent: 812 } }]);
    const again = new JobActor();
    const kept = [...records].map(([key, value]) => ({ table: key.split('/')[0]!, key, version: 1, value }));
    again.load(kept, NOON, out);
    actor = again;
    const outcome: ActivityOutcome = { status: 'unknown', detail: '' };
    actor.handle({ kind: 'activity', key: 'job/1', fence: 1, attempt: 1, outcome }, at(NOON + 1), out);
    expect(job(1)).toMatchObject({ state: 'failed', answer: expect.stringContaining('stopped while the job was running') });
    // From a backup nobody brings an outcome.
    const restored = new JobActor();
    restored.load(kept, NOON, out);
    actor = restored;
    actor.handle({ kind: 'timer', key: 'job/1' }, at(timers.get('job/1')!), out);
    expect(job(1)).toMatchObject({ state: 'expired' });
  });
});
