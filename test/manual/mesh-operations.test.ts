/** The commands that operate a mesh, and the exit codes that the reference promises. */
import { expect, onTestFinished, test } from 'vitest';
import { calls, endpoint } from '../features/runs/model-agent/endpoint.ts';
import { scratchProject } from './examples.ts';

const MEMBERS = `
import { agent, defineContract, fleet, Type } from 'skein/fleet';

const Switch = defineContract('switch', Type.Object({ version: Type.Integer() }));
const Vote = defineContract('vote', Type.Object({ amount: Type.Number() }), { result: Type.Boolean() });

const gateway = agent('gateway', { actions: [Switch], instances: 3 }, {
  prepare({ version }) {
    if (version < 1) throw new Error(\`version \${version} does not exist\`);
  },
  commit: ({ version }, _prepared, { member }) => console.error(\`\${member} serves version \${version}\`),
});
const reviewer = (name: string, limit: number) => agent(name, { offers: [Vote] }, ({ amount }) => amount <= limit);

export default fleet({ name: 'shop', agents: [gateway, reviewer('sales', 500), reviewer('finance', 100)] });
`;

const DESK = `
import { agent, Ask, Broadcast, Delegate, fleet } from 'skein/fleet';

const listener = agent('listener', { offers: [Broadcast] }, ({ text, from }) => {
  console.error(\`\${from} says: \${text}\`);
  return true; // acknowledges it
});
const analyst = (name: string) => agent(name, { offers: [Ask, Delegate] }, ({ text }) => \`\${text.split(' ').length} words\`);

export default fleet({ name: 'desk', agents: [listener, analyst('east'), analyst('west')] });
`;

const REFUNDS = `
import { agent, defineContract, fleet, person, Type } from 'skein/fleet';

const Refund = Type.Object({ order: Type.String(), amount: Type.Number() }, { title: 'Refund this order?' });
const Vote = defineContract('vote', Refund, { result: Type.Boolean() });

const rules = agent('rules', { offers: [Vote] }, ({ amount }) => amount <= 500);

export default fleet({ name: 'refunds', agents: [rules, person('reviewer', { offers: [Vote] })] });
`;

function documentsOf(stdout) {
  return stdout.match(/^\{$[^]*?^\}$/gm).map((text) => JSON.parse(text));
}

/** Runs a command, and returns its exit code with its document. */
const commandIn = (project) => async (line, options) => {
  const { code, stdout } = await project.run(line, options);
  return { code, ...JSON.parse(stdout) };
};

test("a fleet's members are listed, act, answer and are healed", async () => {
  const project = scratchProject({ files: { 'members.ts': MEMBERS } });
  const run = commandIn(project);
  const fleet = project.start('skein up members.ts');
  await fleet.waitFor(/"started"/);
  const example = await project.run(`
    skein mesh act switch '{"version":2}' --margin 3s
    skein mesh gather vote '{"amount":80}' --quorum 2 --agree-on .
    skein mesh members
  `);
  expect(example.code, example.stdout + example.stderr).toBe(0);
  const [acted, gathered, { members }] = documentsOf(example.stdout);
  expect(acted).toMatchObject({
    ok: true,
    decision: 'commit',
    counts: { invited: 3, committed: 3 },
  });
  await fleet.waitFor(/gateway\.3 serves version 2/);
  expect(gathered).toMatchObject({ reached: true, agreed: [{ value: true }, { value: true }] });
  expect(example.stderr.match(/"skein\.mesh-reply\.v1"/g)).toHaveLength(2);
  expect(members.map(({ name }) => name)).toEqual([
    'finance',
    'gateway.1',
    'gateway.2',
    'gateway.3',
    'sales',
  ]);

  const failing = `skein mesh act switch '{"version":0}' --member gateway.2`;
  expect(await run(`set +e; ${failing} >&2; ${failing} >&2; ${failing}`)).toMatchObject({
    code: 1,
    counts: { failed: 1 },
  });
  expect((await run('skein status mesh')).members[2]).toMatchObject({
    name: 'gateway.2',
    state: 'quarantined',
  });
  expect(await run('skein heal gateway --dry-run')).toMatchObject({
    code: 0,
    healed: ['gateway.2'],
  });
  expect(await run('skein heal gateway.2')).toMatchObject({ code: 0, healed: ['gateway.2'] });

  const refusals = await Promise.all([
    run(`skein mesh gather vote '{"amount":200}' --quorum 2 --agree-on .`),
    run('skein mesh act swich'),
    run(`skein mesh act switch '{"version":3}' --dry-run`),
    run('skein heal nobody'),
    run(`skein mesh act switch '{"version":3}' --label region=mars`),
  ]);
  expect(refusals.map(({ code }) => code)).toEqual([1, 2, 2, 2, 4]);
  await project.run('skein halt agent/gateway');
  expect(await run(`skein mesh act switch '{"version":3}'`)).toMatchObject({
    code: 3,
    counts: { committed: 0 },
  });
  await fleet.stop();
}, 300_000);

test("a fleet's members take a broadcast, a question and a task", async () => {
  const project = scratchProject({ files: { 'desk.ts': DESK } });
  const fleet = project.start('skein up desk.ts');
  await fleet.waitFor(/"started"/);
  const example = await project.run(`
    skein broadcast 'The market closed early'
    skein ask 'How long is this?' --sample 10
    skein delegate 'Analyze the third quarter' --to east --key q3
    skein top --once
  `);
  expect(example.code, example.stdout + example.stderr).toBe(0);
  expect(documentsOf(example.stdout)).toMatchObject([
    { received: 1, acknowledged: 1, unsupported: ['east', 'west'] },
    { groups: [{ value: '4 words', members: ['east', 'west'] }] },
    { outcome: 'done', member: 'east', value: '4 words' },
    { fleet: 'desk', agents: { length: 3 } },
  ]);

  expect(await commandIn(project)('skein ask hello --to west')).toMatchObject({
    fleet: 'desk',
    answered: 1,
  });
  await fleet.stop();
}, 300_000);

test('a human member answers a vote over the HTTP API', async () => {
  const project = scratchProject({
    files: { 'refunds.ts': REFUNDS },
    env: { SKEIN_API_TOKEN: 'p'.repeat(40) },
  });
  const fleet = project.start('skein up refunds.ts --listen 127.0.0.1:0');
  const [origin] = await fleet.waitFor(/http:\/\/127\.0\.0\.1:\d+/);
  await fleet.waitFor(/"started"/);
  const voting = project.run(
    `skein mesh gather vote '{"order":"A7","amount":80}' --quorum 2 --agree-on .`,
  );
  const headers = { authorization: `Bearer ${'p'.repeat(40)}`, 'content-type': 'application/json' };
  const questions = async () =>
    (await (await fetch(`${origin}/api/v1/questions`, { headers })).json()).items;
  await expect
    .poll(questions, { timeout: 120_000, interval: 500 })
    .toMatchObject([{ title: 'Refund this order?' }]);
  const [{ id }] = await questions();
  await fetch(`${origin}/api/v1/fleets/refunds/questions/reviewer/${id}/answer`, {
    method: 'POST',
    headers,
    body: '{"value":true}',
  });
  const { code, stdout } = await voting;
  expect(code).toBe(0);
  expect(
    JSON.parse(stdout)
      .agreed.map(({ member }) => member)
      .toSorted(),
  ).toEqual(['reviewer', 'rules']);
  await fleet.stop();
}, 300_000);

test('a sentence asks a member, through the grammar and through a model', async () => {
  const model = await endpoint(calls(['ask', { target: 'west', text: 'How long is this?' }]));
  onTestFinished(() => model.close());
  const project = scratchProject({
    files: { 'desk.ts': DESK },
    env: { SKEIN_MODEL_BASE_URL: model.url },
  });
  const fleet = project.start('skein up desk.ts');
  await fleet.waitFor(/"started"/);
  const lastAnswer = async (sentence, env) => {
    const script = `skein mesh '${sentence}'; skein mesh 'do it'`;
    const { stdout } = await project.run(script, { env });
    return documentsOf(stdout).at(-1).says;
  };

  expect(await lastAnswer('ask east "How long is this?"')).toContain('  east: 4 words');
  expect(model.sent).toEqual([]);
  const translated = await lastAnswer('could you find out from west: How long is this?', {
    SKEIN_MESH_MODEL: 'openai-compatible/qwen3',
  });
  expect(translated).toContain('  west: 4 words');
  expect(model.sent).toHaveLength(1);
  await fleet.stop();
}, 300_000);
