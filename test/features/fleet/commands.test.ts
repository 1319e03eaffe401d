/** What the commands for a running fleet report when things do not go as their caller meant. */
import { expect, test } from 'vitest';
import { agent, defineContract, fleet, NonRetryableError, Type } from '../../../src/entry/index.ts';
import { suspended } from './engine/fixture.ts';
import { runCli } from './places.ts';
import { jsonLines, newHome, opened } from './running-fleets.ts';

const Ask = defineContract('ask', Type.Unknown());
const Answer = defineContract('desk.event.answer.v1', Type.Boolean());
const desk = (handler) =>
  fleet({ name: 'desk', agents: [agent('clerk', { offers: [Ask] }, handler)] });

async function skein({ home }, args: string[], isTTY = false) {
  const { code, ...written } = await runCli([...args, '--home', home], isTTY);
  return { code, ...written, document: isTTY ? null : JSON.parse(written.out) };
}

test('skein signal reports when the message is not waiting for that signal, and what it waits for instead', async () => {
  const app = await opened(desk((_, ctx) => ctx.waitForSignal(Answer)));
  const { id } = await app.send(Ask, {});
  await suspended(app);
  const misspelled = await skein(app, ['signal', id, 'answr', 'true']);
  expect(misspelled).toMatchObject({
    code: 0,
    document: { received: false, awaited: [Answer.type] },
  });
  expect(misspelled.err).toMatch(/no handler waits for "answr".*did you mean answer/);
  expect(await skein(app, ['signal', id, 'answer', 'true'])).toMatchObject({
    code: 0,
    err: '',
    document: { received: true },
  });
});

test.each([
  ['small', ''],
  ['large', 'x'.repeat(100_000)],
])(
  'an idempotency key that is reused with different %s data is reported, also after a restart',
  async (_, text) => {
    const definition = desk(({ n }) => n);
    const first = await opened(definition);
    const { id } = await first.send(Ask, { n: 1, text }, 'key');
    await first.close();
    const app = await opened(definition, { home: first.home });
    expect(await app.send(Ask, { text, n: 1 }, 'key')).toEqual({ id });

    expect(
      await app.send(Ask, { n: 1, text: `${text}y` }, { key: 'key', onConflict: 'first' }),
    ).toEqual({ id, conflict: true });
    await expect(app.call(Ask, { n: 2, text }, 'key')).rejects.toMatchObject({
      code: 'idempotency-conflict',
    });
    const { code, document } = await skein(app, ['send', 'ask', '{"n":3}', '--key', 'key']);
    expect(code).toBe(1);
    expect(document.what).toEqual(expect.stringContaining('different data'));
  },
);

test.each([
  ['agent/desk', 'halted'],
  ['global', 'halted'],
  ['agent/clerk', 'partly halted'],
])('status shows a halt of %s in the row of the fleet', async (scope, state) => {
  const app = await opened(desk(() => {}));
  const row = async () =>
    (await skein(app, ['status'], true)).out.split('\n').find((line) => /^\s*desk\s/.test(line));
  expect(await row()).toMatch(/running\s*$/);
  expect((await skein(app, ['halt', scope])).code).toBe(0);
  expect(await row()).toMatch(new RegExp(`  ${state}\\s*$`));
  expect((await skein(app, ['flow', 'show', 'desk'])).document.halt).toBe(state);
});

test('a message that a halt holds is reported as paused once, however often it is tried', async () => {
  const events = [];
  const app = await opened(
    desk(() => 1),
    { onEvent: ({ kind }) => void events.push(kind) },
  );
  await skein(app, ['halt', 'agent/desk']);
  const { id } = await app.send(Ask, {});
  const runs = async () =>
    (await app.host.read('flow', { table: 'item', prefix: '', limit: 1 }))[0].value.run;
  await expect.poll(runs).toBeGreaterThan(1);
  await skein(app, ['resume', 'halt/1', '--reason', 'checked', '--yes']);
  await app.result(id);
  expect(events.filter((kind) => kind === 'paused')).toHaveLength(1);
});

test('dlq retry --all retries every dead letter, of a running fleet and of a stopped one', async () => {
  let isBroken = true;
  const done = [];
  const definition = desk((n) => {
    if (isBroken) throw new NonRetryableError('broken');
    done.push(n);
  });
  const first = await opened(definition);
  await Promise.all([1, 2, 3].map((n) => first.send(Ask, n)));
  await first.settled();
  expect((await skein(first, ['dlq', 'drop', '--all'])).code).toBe(2);
  const retried = (how) => ({
    code: 0,
    document: { retried: [1, 2, 3].map(() => ({ done: how })), failed: [] },
  });
  expect(await skein(first, ['dlq', 'retry', '--all', '--yes'])).toMatchObject(
    retried('handed-in'),
  );
  await expect.poll(async () => (await first.status()).agents[0].given_up).toBe(6);
  await first.close();

  expect(await skein(first, ['dlq', 'retry', '--all', '--yes', '--run', 'desk'])).toMatchObject(
    retried('noted'),
  );
  isBroken = false;
  const second = await opened(definition, { home: first.home });
  await expect.poll(() => done.toSorted((a, b) => a - b)).toEqual([1, 2, 3]);
  await second.settled();
  expect((await skein(second, ['dlq', 'retry', '--all', '--yes'], true)).out).toContain(
    'there are no dead letters',
  );
});

test('skein explain shows the steps of the fleet that served a call, and not those of other callers', async () => {
  const Quote = defineContract('shop.intent.quote.v1', Type.String());
  const home = newHome();
  const quote = agent('quote', { offers: [Quote] }, (item, ctx) =>
    ctx.step(`price of ${item}`, () => 4),
  );
  await opened(fleet({ name: 'pricing', agents: [quote] }), { home });
  const app = await opened(
    desk((item, ctx) => ctx.call(Quote, item)),
    { home },
  );
  const { id } = await app.send(Ask, 'tea');
  await Promise.all([app.result(id), app.call(Ask, 'coffee')]);
  const { out } = await skein(app, ['explain', id]);
  expect(out).toContain('step price of tea returned 4');
  expect(out).not.toContain('coffee');
});

test("skein send sets a message's options, and skein signal and skein cancel accept its custom id", async () => {
  const app = await opened(
    desk(async (_, ctx) => {
      ctx.setStatus({ stage: 'asking' });
      return [await ctx.waitForSignal('answer'), await ctx.waitForSignal('answer')];
    }),
  );
  const attributes = ['customer=a=b', 'n=17', 'zip=007', 'text="17"', 'paid=true'].flatMap(
    (one) => ['--attribute', one],
  );
  const { document } = await skein(app, [
    'send',
    'ask',
    '--id',
    'order 17',
    '--priority',
    '-3',
    ...attributes,
  ]);
  await suspended(app);
  expect((await skein(app, ['signal', 'order 17', '--status'])).document).toMatchObject({
    id: document.id,
    state: 'waiting',
    status: { stage: 'asking' },
    attributes: { customer: 'a=b', n: 17, zip: '007', text: '17', paid: true },
    waitsFor: [{ kind: 'signal', name: 'answer' }],
  });
  expect((await skein(app, ['signal', 'order 17', '--status'], true)).out).toMatch(
    /state +waiting\n[^]*waits for +signal answer\n/,
  );
  expect((await skein(app, ['send', 'ask', '1', '--id', 'order 17'])).document.next).toContain(
    'another --id',
  );
  for (const key of ['1', '1', '2']) {
    await skein(app, ['signal', 'order 17', 'answer', key, '--key', key]);
  }
  expect(await app.result('order 17')).toEqual([1, 2]);

  await skein(app, ['send', 'ask', '--id', 'at', '--at', '2099-01-31T09:00+01:00']);
  expect((await app.describe('at')).waitsFor).toMatchObject([{ until: Date.UTC(2099, 0, 31, 8) }]);
  await skein(app, ['send', 'ask', '--id', 'delay', '--delay', '2h']);
  expect(((await app.describe('delay')).waitsFor[0].until - Date.now()) / 3_600_000).toBeCloseTo(
    2,
    1,
  );
  expect((await skein(app, ['cancel', 'at'])).code).toBe(0);
  expect((await skein(app, ['cancel', 'at'])).code).toBe(1);
  expect(await skein(app, ['signal', 'nothing', '--status'])).toMatchObject({
    code: 1,
    out: expect.stringContaining('no message'),
  });

  for (const [flags, problem] of [
    ['--delay 5', 'invalid --delay'],
    ['--at 2099-02-30T09:00Z', 'invalid --at'],
    ['--at 2099-01-31T09:00', 'invalid --at'],
    ['--delay 1s --at 2099-01-31T09:00Z', 'either --delay or --at'],
    ['--id a --key b', 'either --id or --key'],
    ['--priority 0x10', 'integer'],
    ['--attribute a', 'NAME=VALUE'],
    ['--attribute a=1 --attribute a=2', 'twice'],
    ['--attribute 1=2', 'the attribute name'],
    ['--queue --wait', 'cannot be combined'],
  ]) {
    expect(await skein(app, ['send', 'ask', ...flags.split(' ')])).toMatchObject({
      code: 2,
      out: expect.stringContaining(problem),
    });
  }
});

test("skein send --stream prints a handler's stream chunks, and exits with 1 if the handler fails", async () => {
  const app = await opened(
    desk(async (data, ctx) => {
      for (const chunk of ['Hel', 'lo\n\u001B[2Jyou', { tool: 'mail' }]) await ctx.write(chunk);
      if (data === 'fail') throw new NonRetryableError('as asked');
      return 7;
    }),
  );
  const send = (args, isTTY) =>
    runCli(['send', 'ask', ...args, '--stream', '--home', app.home], isTTY);
  expect(await send([], true)).toMatchObject({ code: 0, out: 'Hello\nyou\n{"tool":"mail"}\n' });
  expect(await send(['"fail"'], true)).toMatchObject({
    code: 1,
    err: expect.stringContaining('as asked'),
  });
  expect(jsonLines((await send(['--wait'])).out)).toMatchObject([
    { schema: 'skein.sent.v1' },
    { type: 'chunk', data: 'Hel' },
    { type: 'chunk' },
    { type: 'chunk', data: { tool: 'mail' } },
    { type: 'end', state: 'completed' },
    { type: 'result', result: 7 },
  ]);
  const failed = await send(['"fail"']);
  expect(failed.code).toBe(1);
  expect(jsonLines(failed.out).at(-1).state).toBe('failed');
});
