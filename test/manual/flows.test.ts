/** The examples of the manual that open a fleet in a program, as a reader runs them. */
import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = [
  'reference/fleets.md#pipelines-and-state',
  'reference/fleets.md#inspect-queues-and-latency',
  'reference/durable-execution.md#handle-failures',
  'reference/testing.md#release-a-new-version-as-a-canary',
  'reference/testing.md#replay-and-fuzz',
].flatMap((section) => blocksOf(`docs/${section}`));
const shop = blockOf(page, { file: 'shop.ts' });
const shell = (containing) => blockOf(page, { language: 'sh', containing });

/** The agent of `shop.ts` and a new version of it, which the example of a canary imports. */
const BILL = `import { defineContract, Type } from 'skein/fleet';

const schema = Type.Object({ customer: Type.String(), cents: Type.Integer() }, { additionalProperties: false });
const Order = defineContract('shop.event.order.v1', schema, { orderingKey: 'customer' });
const Balance = defineContract('shop.event.balance.v1', schema);

const billing = (floor) => ({ customer, cents }, { emit, state, setState }) => {
  const balance = Math.max(floor, state + cents);
  setState(balance);
  emit(Balance, { customer, cents: balance });
};

export const options = { inputs: [Order], outputs: [Balance], state: 0 };
export const handler = billing(-Infinity);
export const newHandler = billing(0);
`;

async function succeeds(project, example, options) {
  const { code, stdout, stderr } = await project.run(example, options);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

it('runs the quick start once, then inspects, replays and fuzzes it outside a repository', async () => {
  const project = scratchProject({ files: page });
  expect(await succeeds(project, shop)).toBe(
    blockOf(page, { heading: 'Pipelines and state', language: 'text' }).text,
  );
  expect(await succeeds(project, shop)).toBe('');
  expect(await succeeds(project, shell('skein flow show shop'))).toMatch(
    /"skein\.flows\.v1"[^]*"skein\.flow\.v1"[^]*"done": 2/,
  );
  project.write({ 'bill.ts': BILL });
  const replayed = await succeeds(project, shell('skein flow replay'));
  expect(replayed.match(/"messages": 2,[^]*?"differing": 0/g)).toHaveLength(2);
  expect(replayed).toContain('"findings": []');
});

it('lists, retries and explains a dead letter', async () => {
  const broken = shop.text.replace(
    '  setState(',
    "  if (order.cents === 300) throw new Error('no ink');\n  setState(",
  );
  const project = scratchProject({ git: true, files: { 'broken.ts': broken } });
  expect(await succeeds(project, 'node broken.ts')).toBe('acme owes 1200 cents\n');
  const { letters } = JSON.parse(await succeeds(project, 'skein dlq --run host/flow/shop'));
  expect(letters).toMatchObject([{ detail: 'no ink', triesTotal: 5 }]);

  const env = { KEY: letters[0].key.slice(-6), ID: JSON.parse(letters[0].bytes).correlation };
  expect(await succeeds(project, shell('skein dlq retry'), { env })).toMatch(
    /"done": "noted"[^]*"findings": \[\]/,
  );
  expect(await succeeds(project, shop)).toBe('acme owes 1500 cents\n');
  const { steps } = JSON.parse(await succeeds(project, 'skein explain "$ID"', { env }));
  const decisions = steps.flatMap(
    ({ what }) => /agent (\w+) (gave up|completed)/.exec(what)?.slice(1).join(' ') ?? [],
  );
  expect(decisions).toEqual(['bill gave up', 'bill completed']);
});
