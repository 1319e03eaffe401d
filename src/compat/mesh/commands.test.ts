import { beforeEach, expect, test } from 'vitest';
import { Desk } from './commands.ts';
import type { LiveMesh } from './live-mesh.ts';

/** What the mesh was told. */
let told: unknown[] = [];
beforeEach(() => void (told = []));

/** A mesh that knows only what these answers need. */
function createDesk(knows: Partial<Record<keyof LiveMesh, unknown>>): Desk {
  const mesh = {
    programs: [],
    agentsOf: () => new Uint32Array(30),
    operate: (said: unknown) => Promise.resolve(told.push(said)),
    ...knows,
  };
  return new Desk(mesh as unknown as LiveMesh);
}

test('`mesh exclude` accepts only a capability that the agent type has, and `mesh include` reverses it', async () => {
  const desk = createDesk({ programs: ['reports', 'database'] });
  const refused = await desk.answer({ verb: 'exclude', target: 'B', capability: 'databse', plan: true });
  expect(refused).toMatchObject({ ok: false, next: 'skein mesh exclude B api' });
  expect(refused.says[0]!.text).toBe('class B does not have the capability databse; it has api, database, integration');
  expect(await desk.answer({ verb: 'exclude', target: 'C', capability: 'reports', plan: true })).toMatchObject({ ok: true });
  expect(told).toEqual([]);
  const done = await desk.answer({ verb: 'exclude', target: 'b', capability: 'database' });
  expect(done).toMatchObject({ ok: true, next: 'skein mesh include B database' });
  expect(await desk.answer({ verb: 'include', target: 'B', capability: 'database' })).toMatchObject({ ok: true });
  expect(told).toMatchObject([
    { action: 'exclude', target: 'class/B' },
    { action: 'include', target: 'class/B' },
  ]);
});

test.each([
  ['none', 'no work was done: this mesh was started without --work'],
  ['pace', 'no work was done: agents only simulate a delay (--work pace)'],
])('explains why agents did no work with --work %s', async (work, why) => {
  const phase = { name: 'all', committed: 30, invited: 30, took_ms: 20, status: 'SUCCESS' };
  const result = { status: 'SUCCESS', recommendation: '', took_ms: 20, phases: [phase], answers: [] };
  const desk = createDesk({ work, everybody: () => Promise.resolve({ result, picture: null }) });
  const { says } = await desk.answer({ verb: 'delegate', text: 'reload', strategy: 'pipelined' });
  expect(says.at(-1)!.text).toBe(why);
});

test('warns that a targeted broadcast is not redelivered to agents that missed it', async () => {
  const result = { status: 'PARTIAL', recommendation: '270 frozen or halted: thaw or resume them', phases: [], answers: [] };
  const status = (): Promise<unknown> => Promise.resolve({ underWay: [] });
  const desk = createDesk({ status, behind: 0, broadcast: () => Promise.resolve({ result, picture: null }) });
  const last = async (target: string): Promise<string> =>
    (await desk.answer({ verb: 'broadcast', text: 'closed', target })).says.at(-1)!.text;
  expect(await last('sector/1')).toContain('targeted broadcasts are not redelivered');
  expect(await last('mesh')).toContain('thaw or resume them');
});
