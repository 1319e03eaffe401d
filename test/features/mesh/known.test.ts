/** An agent knows a broadcast when its program was given the text: seen from the program, which writes down whatever it is given. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Desk, type LiveMesh, openMesh } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Some are slow with one of the texts, for as long as it takes. */
const PROGRAM = `import { appendFileSync, existsSync } from 'node:fs';
import { setTimeout as after } from 'node:timers/promises';
import { threadId } from 'node:worker_threads';
const file = new URL('./given', import.meta.url);
export default async ({ agent, verb, text }) => {
  if (verb === 'sync') appendFileSync(file, threadId + ' ' + agent + ' ' + text + '\\n');
  if (agent % 50 < Number(/^only-(\\d+)/.exec(text)?.[1] ?? 0)) throw new Error('not for me');
  while (text === 'slow' && agent % 50 === 1 && !existsSync(new URL('./go-on', import.meta.url))) await after(5);
  return 'heard';
};
`;
const AGENTS = 600;
/** What is looked at here is who was told what, however busy this machine is. */
// A wide window does not move T: after a stall the automatic T may pass before anything is sent.
const generousTiming = () => ({ windowMs: 2_000, at: Date.now() + 3_000 });
const directory = temporaryDirectory('known');
const given = join(directory, 'given');
const options = { agents: AGENTS, home: join(directory, '.skein'), work: join(directory, 'agent.mjs'), measured: false };
let mesh: LiveMesh;
let desk: Desk;

beforeAll(async () => {
  writeFileSync(options.work, PROGRAM);
  appendFileSync(given, '');
  mesh = await openMesh(options);
  desk = new Desk(mesh);
}, 60_000);
afterAll(async () => {
  await mesh.close();
});

interface Line {
  readonly thread: string;
  readonly agent: number;
  readonly text: string;
}
/** Everything that the programs were given so far. */
function lines(): readonly Line[] {
  const words = readFileSync(given, 'utf8')
    .trimEnd()
    .split('\n')
    .map((line) => line.split(' '));
  return words.map(([thread, agent, text]) => ({ thread: thread!, agent: Number(agent), text: text! }));
}
/** What each of these agents was given, in order; once where it was the same. */
function textsOf(agents: Uint32Array, among: readonly Line[]): readonly string[] {
  const texts = new Map([...agents].map((agent) => [agent, [] as string[]]));
  for (const { agent, text } of among) texts.get(agent)?.push(text);
  return [...new Set([...texts.values()].map((each) => each.join(', ')))];
}
/** Everybody but people. */
const listeners = (target: string): Uint32Array => mesh.agentsOf(target).filter((agent) => mesh.classOf(agent) !== 'F');
/** Nobody is behind any more. */
async function caughtUp(): Promise<void> {
  while (mesh.behind + mesh.picture.lost > 0) await new Promise((turn) => void setTimeout(turn, 5));
}

test('each program receives each broadcast once and in order, and again after a restart', async ({ annotate }) => {
  await annotate('ends agents, a sector and a real thread, and starts the mesh twice');
  await mesh.broadcast('one', generousTiming());
  const [gone, rest] = [listeners('cluster/3'), listeners('mesh').filter((agent) => !listeners('cluster/3').includes(agent))];
  expect(textsOf(listeners('mesh'), lines())).toEqual(['one']);

  // A few are gone: nobody hears for them what is said meanwhile.
  let since = lines().length;
  await desk.answer({ verb: 'kill', target: 'cluster/3' });
  const { picture, result } = await mesh.broadcast('two', generousTiming());
  expect(picture?.committed, result.recommendation).toBe(rest.length);
  expect(await desk.answer({ verb: 'heal', target: 'cluster/3' })).toMatchObject({ ok: true, data: { left: 0 } });
  await caughtUp();
  expect(textsOf(gone, lines().slice(since))).toEqual(['one, two']);
  expect(textsOf(rest, lines().slice(since))).toEqual(['two']);

  // What the programs of a thread remembered ends with it, also in the middle of a broadcast.
  const threads = new Set(lines().map(({ thread }) => thread));
  since = lines().length;
  const underWay = mesh.broadcast('three', generousTiming());
  expect(await desk.answer({ verb: 'kill', target: 'host/1' })).toMatchObject({ ok: true });
  await underWay;
  await caughtUp();
  const later = lines().filter(({ thread }) => !threads.has(thread));
  expect(textsOf(listeners('host/1'), later)).toEqual(['one, two, three']);
  expect(textsOf(listeners('host/0'), lines().slice(since))).toEqual(['three']);

  since = lines().length;
  await desk.answer({ verb: 'kill', target: 'sector/0' });
  expect(await desk.answer({ verb: 'heal', target: 'sector/0' })).toMatchObject({ ok: true, data: { left: 0 } });
  await caughtUp();
  expect(textsOf(listeners('sector/0'), lines().slice(since))).toEqual(['one, two, three']);
  expect(textsOf(listeners('sector/1'), lines().slice(since))).toEqual(['']);

  // Also all of the mesh.
  await mesh.close();
  since = lines().length;
  mesh = await openMesh(options);
  await caughtUp();
  expect(textsOf(listeners('mesh'), lines().slice(since))).toEqual(['one, two, three']);
});

test('a slow agent receives a broadcast once, without a hedged copy to another agent', async ({ annotate }) => {
  await annotate('waits for what slow programs miss');
  const since = lines().length;
  const slow = listeners('mesh').filter((agent) => agent % 50 === 1);
  const { picture, result } = await mesh.broadcast('slow', generousTiming());
  expect(result.phases[0]!.extra).toBe(0);
  expect(picture!.committed).toBe(listeners('mesh').length - slow.length);
  expect(mesh.behind).toBe(slow.length);
  await mesh.broadcast('next', generousTiming());
  writeFileSync(join(directory, 'go-on'), '');
  await caughtUp();
  expect(textsOf(listeners('mesh'), lines().slice(since))).toEqual(['slow, next']);
});

test('a broadcast that makes programs throw does not block later broadcasts', async ({ annotate }) => {
  await annotate('three broadcasts to a real mesh');
  const everybody = listeners('mesh').length;
  const since = lines().length;
  // More than a mesh takes: nobody knows it. A few: they go on without it.
  const many = await mesh.broadcast('only-5', generousTiming());
  expect(many.result.phases[0]!.status).toBe('ABORTED');
  expect(many.picture!.committed).toBe(0);
  const few = await mesh.broadcast('only-1', generousTiming());
  expect(few.picture!.committed).toBe(everybody - few.picture!.conflicts);
  expect((await mesh.broadcast('last', generousTiming())).picture!.committed).toBe(everybody);
  const stubborn = listeners('mesh').filter((agent) => agent % 50 === 0);
  expect(textsOf(stubborn, lines().slice(since))).toEqual(['only-5, only-1, only-1, last']);
  const { conflicts } = await mesh.conflicts({ agent: stubborn[0]! });
  expect(conflicts.map(({ expected, received }) => `${expected}: ${received}`)).toEqual([
    'only-1: not for me',
    'only-1: not for me',
    'only-5: not for me',
  ]);
});
