import { expect, it } from 'vitest';
import { blockOf, blocksOf, scratchProject } from './examples.ts';

const page = blocksOf('docs/reference/fleets.md#hosts-and-actors');

const RECEIPTS = `import { writeFile } from 'node:fs/promises';
import { defineContract, openHost, type Actor, Type } from 'skein';

const Print = defineContract('shop.intent.print.v1', Type.Object({ order: Type.Integer() }, { additionalProperties: false }));

const printer = (): Actor => ({
  name: 'printer',
  recordVersion: 1,
  contracts: [Print],
  load() {},
  handle(input, _context, out) {
    if (input.kind === 'activity') out.put('receipt', input.key, input.outcome.status);
    if (input.kind !== 'message' || !Print.check(input.envelope.data)) return;
    const { order } = input.envelope.data;
    out.perform(\`order-\${order}\`, { name: 'write-receipt', kind: 'idempotent', payload: order, fence: 1, attempt: 1, deadline: null });
  },
  query: () => null,
});

async function writeReceipt(order: number): Promise<null> {
  await writeFile(\`receipt-\${order}.txt\`, \`Order \${order}\n\`);
  return null;
}

const host = await openHost({
  realm: 'shop',
  name: 'printer',
  rooms: [printer],
  activities: { table: { 'write-receipt': writeReceipt } },
  rules: [{ kind: 'effect', name: 'write-receipt' }],
  onCommitted(writes) {
    const receipt = writes.find(({ table }) => table === 'receipt');
    if (receipt === undefined) return;
    console.log(receipt.key, receipt.value); // order-7 "done"
    setImmediate(() => host.close());
  },
});
await host.say(Print, { order: 7 });
`;

const VISITS = `import { setTimeout as sleep } from 'node:timers/promises';
import { type ColdActor, defineContract, openHost, Type } from 'skein';

const Visit = defineContract('site.event.visit.v1', Type.Object({ user: Type.String() }, { additionalProperties: false }));

const counter = (): ColdActor => ({
  name: 'counter',
  recordVersion: 1,
  contracts: [Visit],
  coldTables: ['total'],
  load(records, _now, out) {
    for (const { key, value } of records) out.read(key, { table: 'total', keys: [String(value)] });
  },
  handle(input, _context, out) {
    if (input.kind === 'message' && Visit.check(input.envelope.data)) {
      const { user } = input.envelope.data;
      const visit = \`\${input.envelope.id}/\${user}\`;
      out.put('uncounted', visit, user); // so that \`load\` asks again after a crash
      out.read(visit, { table: 'total', keys: [user] });
    } else if (input.kind === 'records') {
      const user = input.key.slice(input.key.indexOf('/') + 1);
      out.put('total', user, Number(input.records[0]?.value ?? 0) + 1);
      out.put('uncounted', input.key, null);
    }
  },
  query: () => null,
});

const host = await openHost({ realm: 'site', name: 'visits', rooms: [counter] });
await Promise.all(['ann', 'bo', 'ann'].map((user) => host.say(Visit, { user })));
// \`say\` can resolve before the actor has read the total, so wait until every visit is counted.
while ((await host.read('counter', { table: 'uncounted', prefix: '', limit: 1 })).length > 0) {
  await sleep(10);
}
const totals = await host.read('counter', { table: 'total', prefix: '', limit: 100 });
console.log(totals.map(({ key, value }) => \`\${key} \${value}\`).join(', ')); // ann 2, bo 1
await host.close();
`;

it('the documented custom host handles a message once, also after a restart, and leaves a ledger that verifies', async () => {
  const project = scratchProject({ git: true });
  const tally = blockOf(page, { file: 'tally.ts' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  expect(await project.run(tally)).toMatchObject({ code: 0, stdout: '2\n' });
  const inspected = await project.run(
    'skein verify host/shop/till; skein dlq --run host/shop/till',
  );
  expect(inspected.code, inspected.stdout + inspected.stderr).toBe(0);
});

it('a custom host runs an activity that a policy rule allows, and denies it without the rule', async () => {
  const files = { 'allowed.ts': RECEIPTS, 'denied.ts': RECEIPTS.replace(/^ *rules: .*\n/m, '') };
  const project = scratchProject({ files });
  const denied = await project.run('node denied.ts');
  expect(denied).toMatchObject({ code: 0, stdout: 'order-7 "refused"\n' });
  expect(() => project.read('receipt-7.txt')).toThrow('ENOENT');
  expect(await project.run('node allowed.ts')).toMatchObject({
    code: 0,
    stdout: 'order-7 "done"\n',
  });
  expect(project.read('receipt-7.txt')).toBe('Order 7\n');
});

it('an actor that keeps its records on disk prints the correct visit count for each user', async () => {
  const counted = await scratchProject({ files: { 'visits.ts': VISITS } }).run('node visits.ts');
  expect(counted).toMatchObject({ code: 0, stdout: 'ann 2, bo 1\n' });
});
