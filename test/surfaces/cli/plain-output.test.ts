/**
 * What people read in a terminal uses their own words, and the usual mistakes name the command that
 * works.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { generateText } from 'ai';
import { expect, test } from 'vitest';
import { durable } from '../../../src/entry/ai-sdk.ts';
import { agent, defineContract, fleet, openMemory, Type } from '../../../src/entry/index.ts';
import { shard } from '../../../src/entry/shards.ts';
import { newsBetween } from '../../../src/surfaces/cli/run/progress.ts';
import { runCli } from '../../features/fleet/places.ts';
import { documentOf, newHome, opened } from '../../features/fleet/running-fleets.ts';
import { modelServer } from '../../features/fleet/llm/model-server.ts';
import { aiModel } from '../../features/fleet/llm/sdks.ts';
import { scratchProject } from '../../manual/examples.ts';
import { projectWithAgent } from '../../manual/run-project.ts';

const INTERNAL =
  /activity\.|work\.[a-z]|host[/:]|app\.event|skein-[a-z]|green-turned-red|unavailable|authorize /;
const LONG_ERROR = `the provider answered 502 ${'after a long wait '.repeat(12)}for order A-17`;
const Ask = defineContract('ask', Type.String(), { result: Type.String() });
const Price = defineContract('price', Type.Null(), { result: Type.Number() });
const pricer = agent('pricer', { offers: [Price] }, async () => 3);
const desk = agent(
  'desk',
  { offers: [Ask], maxAttempts: 2, backoff: { initialMs: 1 } },
  async (kind, ctx) => {
    await ctx.step('look-up', () => 7);
    if (kind === 'throw') throw new RangeError(LONG_ERROR);
    if (kind === 'wrong') return 5;
    ctx.learn('a fact');
    return `it costs ${await ctx.call(Price, null)}`;
  },
);

async function terminal(home, ...args) {
  const { code, out, err } = await runCli([...args, '--home', home], true);
  expect(code, err).toBe(0);
  return out.replaceAll(/\s+/g, ' ');
}

test('explain and dlq distinguish a result, a thrown error and an invalid result', async () => {
  const app = await opened(fleet({ name: 'shop', agents: [desk, pricer] }));
  const sent = await Promise.all(
    ['fine', 'throw', 'wrong'].map((kind) => app.send(Ask, kind, kind)),
  );
  await Promise.allSettled(sent.map(({ id }) => app.result(id)));
  await app.settled();
  const fine = await terminal(app.home, 'explain', 'fine');
  expect(fine).toMatch(
    /ask arrived at fleet\/shop.*look-up returned 7.*desk called price.*pricer returned 3.*desk returned "it costs 3"/,
  );
  const thrown = await terminal(app.home, 'explain', 'throw');
  expect(thrown).toMatch(
    /desk failed attempt 1, threw RangeError: .*A-17 \(plain-output.test.ts:\d+\).*desk gave up on ask/,
  );
  expect(`${fine} ${thrown}`.replaceAll(app.home, '')).not.toMatch(INTERNAL);
  expect(await terminal(app.home, 'explain', 'fine', '--trace')).toContain('activity.intent');

  const list = await terminal(app.home, 'dlq');
  for (const text of [
    'ask for desk',
    `threw RangeError: ${LONG_ERROR}`,
    'invalid result: the result of',
  ]) {
    expect(list).toContain(text);
  }
  const { letters } = JSON.parse((await runCli(['dlq', '--home', app.home])).out);
  expect(letters.map(({ reason, failure }) => `${reason} ${failure}`).toSorted()).toEqual([
    'unavailable invalid-result',
    'unavailable thrown',
  ]);
  const { steps } = JSON.parse((await runCli(['explain', 'fine', '--home', app.home])).out);
  expect(Object.keys(steps[0]).toSorted()).toEqual([
    'at',
    'commit',
    'entry',
    'incarnation',
    'kind',
    'what',
    'who',
  ]);
});

test("status lists a fleet's memory beside the other memories", async () => {
  const app = await opened(fleet({ name: 'shop', agents: [desk, pricer] }));
  await app.call(Ask, 'fine');
  await app.settled();
  await (await openMemory({ home: app.home, host: 'notes' })).close();
  expect(await terminal(app.home, 'status')).toMatch(
    /memories (?=.*shop running)(?=.*notes stopped)/,
  );
});

test("a policy that uses a contract's short name gets a hint with the full name", async () => {
  const policy = 'forbid (principal, action == Action::"price", resource);';
  const opening = async () =>
    fleet({ name: 'shop', agents: [desk, pricer], policy }).open({ home: newHome() });
  await expect(opening()).rejects.toThrow('instead of "price", write Action::"app.event.price.v1"');
});

test('explain shows each attempt of a task, and usage errors for runs name the remedy', async ({
  annotate,
}) => {
  await annotate('starts a run and several commands');
  const script =
    '#!/bin/sh\nif grep -q bad a; then echo ok >a; echo hi >NOTES.md; echo Added it.; else echo bad >a; fi\n';
  const project = scratchProject({
    git: true,
    files: { a: 'ok\n', 'agent.sh': script, 'plain.sh': 'true\n' },
  });
  await documentOf(
    project,
    "skein run -m 'Add a note (id: note)' --agent ./agent.sh --check 'grep -q ok a'",
  );
  const story = await terminal(join(project.directory, '.skein'), 'explain', 'note');
  expect(story).toMatch(
    /attempt 1 by agent.sh.*changed a \(\+1 -1\) rejected, check failed: grep -q ok a/,
  );
  expect(story).toMatch(
    /attempt 2 by agent.sh.*changed NOTES.md \(\+1 -0\) said: Added it\..*committed to skein\/1 as/,
  );
  expect(story.replaceAll(project.directory, '')).not.toMatch(INTERNAL);
  expect(story).not.toContain('warning');

  for (const [args, exit, next] of [
    [
      'cancel 1',
      4,
      'skein halt run/1 stops the run; skein cancel TASK --run 1 cancels one of its tasks',
    ],
    ["reply note 'use tabs'", 2, "skein reply note -m 'use tabs'"],
    ['plan -m x --agent cluade', 2, 'did you mean --agent claude?'],
  ]) {
    expect((await documentOf(project, `skein ${args}`, exit)).next).toBe(next);
  }
  const { notes } = await documentOf(project, 'skein plan -m x --agent ./plain.sh');
  expect(notes).toContainEqual(expect.stringContaining('./plain.sh is not executable'));
});

test('status loads no schema library, PostgreSQL code or flow engine for a stopped fleet', async ({
  annotate,
}) => {
  await annotate('imports the source in a new process');
  const app = await opened(fleet({ name: 'shop', agents: [desk, pricer] }));
  await app.close();
  const program = `import { registerHooks } from 'node:module';
    registerHooks({ load: (url, context, next) => (process.stderr.write(url + '\\n'), next(url, context)) });`;
  const bin = join(import.meta.dirname, '../../../src/surfaces/cli/bin.ts');
  const argv = [
    process.execPath,
    '--conditions=skein-source',
    '--import',
    `data:text/javascript,${encodeURIComponent(program)}`,
    bin,
  ];
  const output = execFileSync(
    'sh',
    ['-c', '"$@" 2>&1 >/dev/null', 'sh', ...argv, 'status', '--home', app.home],
    {
      encoding: 'utf8',
    },
  );
  const files = output.split('\n').filter((url) => url.startsWith('file:'));
  expect(files).toContainEqual(expect.stringContaining('/directory/hosts.ts'));
  expect(
    files.filter((url) => /\/typebox\/|\/runtime\/postgres\/|flow-actor|\/yaml\/|cedar/.test(url)),
  ).toEqual([]);
  expect(files.length).toBeLessThanOrEqual(300);
});

test("explain shows a model's answer with its cost and without stored type annotations", async () => {
  const model = aiModel((await modelServer()).url);
  const price = { inputPerMillion: 3, outputPerMillion: 15 };
  const helper = agent('helper', { offers: [Ask] }, async (prompt, ctx) => {
    await ctx.step('today', () => new Date(0));
    await ctx.step('model', () => 'my own');
    return (await generateText({ ...durable(ctx, { model }, { price }), prompt })).text;
  });
  const app = await opened(fleet({ name: 'shop', agents: [helper] }));
  await app.result((await app.send(Ask, 'hi', 'hi')).id);
  await app.settled();
  const story = await terminal(app.home, 'explain', 'hi');
  expect(story).toContain('step today returned "1970-01-01T00:00:00.000Z"');
  expect(story).toMatch(
    /step model returned "my own" \S+ helper: the model answered "You said: hi", used 120 tokens and \$0.0006 /,
  );
  expect(await terminal(app.home, 'explain', 'hi', '--trace')).not.toContain('superjson');
});

test('explain shows who bid what, who declined and who won', async () => {
  const bidder = (name, usd) => shard(name, { offers: [Ask], bid: () => usd }, () => name);
  const app = await opened(
    fleet({
      name: 'shop',
      agents: [bidder('expert', 2), bidder('junior', 0.1), bidder('idle', null)],
    }),
  );
  await app.result((await app.send(Ask, 'hi', 'hi')).id);
  await app.settled();
  const story = await terminal(app.home, 'explain', 'hi');
  expect(story).toMatch(
    /junior bid \$0.1, expert bid \$2; idle declined: .* junior won .*junior returned "junior"/,
  );
  expect(story.replaceAll(app.home, '')).not.toMatch(INTERNAL);
});

test(
  'verify --checkpoint waits for the first signature of a running fleet',
  { timeout: 90_000 },
  async () => {
    const app = await opened(fleet({ name: 'shop', agents: [desk, pricer] }));
    await app.call(Ask, 'fine');
    const printed = await Promise.all(
      ['--all', 'shop'].map((what) => terminal(app.home, 'verify', what, '--checkpoint')),
    );
    for (const checkpoint of printed) expect(checkpoint).toContain('skein/flow/');
  },
);

test(
  "skein flow replay gives the replayed handlers the fleet's feature flags and memory",
  { timeout: 120_000 },
  async () => {
    const project = scratchProject({
      files: {
        'agents.ts': `import { agent, defineContract, defineFlag, Type } from 'skein/fleet';
        export const Quote = defineContract('quote', Type.Null(), { result: Type.Number() });
        export const Hint = defineContract('hint', Type.Null(), { result: Type.Number() });
        export const Discount = defineFlag('discount', { default: 0 });
        export const seller = agent('seller', { offers: [Quote] }, async (_, ctx) => {
          ctx.learn('tea sells');
          return 100 - (await ctx.flag(Discount));
        });
        export const adviser = agent('adviser', { offers: [Hint] }, async (_, ctx) => (await ctx.recall({ text: 'tea' })).length);`,
        'fleet.ts': `import { fleet } from 'skein/fleet';
        import { adviser, Discount, seller } from './agents.ts';
        export default fleet({ name: 'shop', agents: [seller, adviser], flags: [Discount] });`,
        'main.ts': `import { Discount, Hint, Quote } from './agents.ts';
        import shop from './fleet.ts';
        const app = await shop.open();
        await app.setFlag(Discount, 15);
        const price = await app.call(Quote, null);
        await app.settled();
        console.log('got', price, await app.call(Hint, null));
        setInterval(() => {}, 1000);`,
      },
    });
    const running = project.start('exec node main.ts');
    await running.waitFor(/got 85 1/);
    const replay = (args, exit) => documentOf(project, `skein flow replay shop ${args}`, exit);
    expect(await replay('fleet.ts --agent seller')).toMatchObject({
      agents: ['seller'],
      messages: 1,
      differing: 0,
    });
    expect((await replay('fleet.ts', 1)).what).toContain('stop the fleet shop to replay');
    await running.stop('SIGKILL');
    for (const file of ['fleet.ts', 'agents.ts']) {
      expect(await replay(file)).toMatchObject({ messages: 2, differing: 0 });
    }
  },
);

const PLAIN = { width: 60, unicode: false, paint: (_, text) => text };
const liveRun = (fields, tasks = []) => ({
  run: { spec: { run: '3', agents: [] }, baseline: null, ...fields },
  tasks,
});

test('a live run shows a question whole, with the command that answers it', () => {
  const question = `${'Which database should the migration use? '.repeat(8)}\nStaging or production?`;
  const task = {
    spec: { id: 'move', title: 'Move' },
    state: 'needs-input',
    detail: 'Which',
    attempts: [],
  };
  const lines = newsBetween(
    null,
    liveRun({}, [{ ...task, messages: [{ from: 'agent', text: question }] }]),
    PLAIN,
  );
  expect(lines.slice(1, -1).join(' ').trim().split(/\s+/)).toEqual(question.split(/\s+/));
  expect(lines.at(-1)).toContain('skein reply 3 move -m TEXT');
});

test("a live run shows its alerts, except the one about the latency of Skein's own messages", () => {
  const alerts = ['message-slo-missed', 'disk-low'].map((rule) => ({
    rule,
    state: 'firing',
    detail: rule,
    runbook: 'runbook',
  }));
  expect(newsBetween(null, liveRun({ alerts }), PLAIN)).toEqual([
    expect.stringContaining('disk-low'),
  ]);
});

test(
  'skein plan suggests installing the missing MCP package only once the repository has memories',
  { timeout: 120_000 },
  async () => {
    const project = projectWithAgent('', '');
    project.write({
      'hide.mjs': `import { registerHooks } from 'node:module';
      registerHooks({ resolve: (name, context, next) => next(name.replace('@modelcontextprotocol/', '@absent/'), context) });`,
    });
    const plan = `NODE_OPTIONS="$NODE_OPTIONS --import $PWD/hide.mjs" skein plan -m x --agent claude`;
    const notes = async () => (await documentOf(project, plan)).notes.join('\n');
    expect(await notes()).not.toContain('@modelcontextprotocol/server');
    await documentOf(project, "skein memory learn 'Use tabs' --scope universal");
    expect(await notes()).toContain('install @modelcontextprotocol/server');
  },
);

test.each([
  ['ls', 'runs'],
  ['diff', 'review'],
  ['cost', 'status'],
])('skein %s suggests skein %s', async (typed, meant) => {
  const { code, out } = await runCli([typed]);
  expect(code).toBe(2);
  expect(JSON.parse(out).what).toBe(`unknown command "${typed}"; did you mean ${meant}?`);
});
