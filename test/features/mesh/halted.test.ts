/** A halt of a live mesh holds from its acknowledgement on: whoever was parked for T commits nothing, and no program of an agent goes on. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AskOptions, type LiveMesh, openMesh, type Told } from '../../../src/entry/index.ts';
import { type HaltAck, HaltRegister, openOperator, type Operator } from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const POLLING = { interval: 2 };

/** What each agent does: answers at once, or goes on writing whatever it is told. */
const PROGRAM = `import { appendFileSync } from 'node:fs';
import { setTimeout as after } from 'node:timers/promises';
const file = new URL('./written', import.meta.url);
export default async ({ agent, text }) => {
  while (text === 'go on' || text === 'hang') {
    appendFileSync(file, agent + '\\n');
    if (text === 'go on') await after(5);
  }
  return 'done';
};
`;
const CLASS_E: AskOptions = { where: { classes: ['E'] } };
/** What is looked at here is who took part, however busy this machine is. */
const BUSY = { windowMs: 2_000 };
const directory = temporaryDirectory('halted');
const home = join(directory, '.skein');
let mesh: LiveMesh;
let operator: Operator;
let register: HaltRegister;

beforeAll(async () => {
  writeFileSync(join(directory, 'agent.mjs'), PROGRAM);
  mesh = await openMesh({ agents: 600, home, work: join(directory, 'agent.mjs'), measured: false });
  operator = openOperator(join(home, 'operator.seed'));
  register = new HaltRegister({ path: join(home, 'halt.db'), authority: operator.alone });
}, 60_000);
afterAll(async () => {
  register.close();
  await mesh.close();
});

function issueOrder(scope: string, names: number | null): number {
  const terms =
    names === null
      ? ({ kind: 'halt', level: 'HALTED', share: 0 } as const)
      : ({ kind: 'resume', level: null, share: 10 } as const);
  const said = register.append({ ...terms, scope, names, by: operator.name, reason: 'test', at: Date.now() }, operator.sign);
  if (!said.ok) throw new Error(said.refusal.detail);
  return said.order.epoch;
}
/** What the mesh acknowledged. */
async function halt(scope: string): Promise<HaltAck> {
  const epoch = issueOrder(scope, null);
  const ackOf = (): HaltAck | undefined => register.acknowledged(epoch).find(({ who }) => who === 'mesh');
  await until(() => ackOf() !== undefined, POLLING);
  return ackOf()!;
}
async function resume(scope: string, epoch: number): Promise<void> {
  issueOrder(scope, epoch);
  await until(async () => (await mesh.status()).frozen.length === 0, POLLING);
}
function doneBy(): Uint32Array {
  const bytes = Buffer.from(mesh.snapshot().done, 'base64');
  return Uint32Array.from({ length: bytes.length / 4 }, (_, agent) => bytes.readUInt32LE(4 * agent));
}

/** All of them are ready for a T to come. Nobody has measured them yet, so they are told early; on a busy machine T has to be later. */
async function prepareOperation(agents: number): Promise<{ readonly operation: () => Promise<Told>; readonly at: number }> {
  for (let waitMs = 4_000; ; waitMs *= 2) {
    const at = Date.now() + waitMs;
    const operation = mesh.everybody('count the stock', { ...CLASS_E, at });
    const isReady = (): boolean => mesh.picture.operations.some(({ target, prepared }) => target === at && prepared === agents);
    await until(() => isReady() || Date.now() > at, POLLING);
    if (Date.now() < at) return { operation: () => operation, at };
    await operation;
  }
}

test.for(['global', 'sector/1'])(
  'agents that wait for the target time do not commit after a halt of %s',
  async (scope, { annotate }) => {
    await annotate('halts a real mesh by its record, and waits for T');
    const target = scope === 'global' ? 'mesh' : scope;
    const halted = new Set(mesh.agentsOf(target));
    const asked = mesh.agentsOf('class/E');
    const { operation, at } = await prepareOperation(asked.length);
    const ack = await halt(scope);
    const before = doneBy();
    expect(ack).toMatchObject({ left: [], stopped: [`${halted.size} agents of ${target}`] });
    expect(Date.now()).toBeLessThan(at);
    const { result, picture } = await operation();
    const after = doneBy();
    const committed = asked.filter((agent) => after[agent] !== before[agent]);
    expect(committed.filter((agent) => halted.has(agent))).toHaveLength(0);
    expect(picture!.committed).toBe(committed.length);
    expect(result).toMatchObject({ status: 'PARTIAL', recommendation: expect.stringMatching(/^\d+ frozen or halted/) });
    expect(result.phases[0]).toMatchObject({ abstained: asked.filter((agent) => halted.has(agent)).length });
    await resume(scope, ack.epoch);
  },
);

test.for(['go on', 'hang'])(
  'programs that %s are killed before a halt is acknowledged, and regain their context on resume',
  async (text, { annotate }) => {
    await annotate('ends a real thread');
    const written = (): string[] => readFileSync(join(directory, 'written'), 'utf8').trimEnd().split('\n');
    await mesh.broadcast(`before they ${text}`, BUSY);
    const known = mesh.snapshot().contexts;
    const [agent] = mesh.agentsOf('sector/1');
    writeFileSync(join(directory, 'written'), '');
    const asked = mesh.ask(text, { where: { agents: [agent!] } });
    await until(() => written().length > 5, POLLING);
    const ack = await halt('sector/1');
    const lines = written().length;
    expect(ack).toMatchObject({ left: [], stopped: expect.arrayContaining([`agent/${agent}`]) });
    await asked;
    expect(written()).toHaveLength(lines);
    await resume('sector/1', ack.epoch);
    await until(() => mesh.behind + mesh.picture.lost === 0, POLLING);
    expect(mesh.snapshot().contexts).toBe(known);
  },
);
