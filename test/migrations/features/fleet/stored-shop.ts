/**
 * Reads the fixtures that `tools/record-fixtures.ts` wrote, and checks that today's code finishes
 * their work.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { expect, onTestFinished } from 'vitest';
import * as skein from '../../../../src/entry/index.ts';
import { until } from '../../../support/poll.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { defineShop, LONG_ACCOUNT } from './shop.ts';

export const hasSteps = (version) => version !== '0.1.0';
export const hasUsers = (version) => hasSteps(version) && version !== '0.2.0';

/**
 * `keys` has the idempotency key of each effect that the release began, and `ids` the ids of its
 * messages.
 */
export function readFixture(version, kind) {
  const compressed = readFileSync(
    join(import.meta.dirname, 'fixtures', `${version}-${kind}.json.br`),
  );
  return { version, ...JSON.parse(brotliDecompressSync(compressed).toString()) };
}

/** Writes the fixture's files to a new directory. */
export function unpack({ files }) {
  const directory = temporaryDirectory('fixture');
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(directory, path), content, { encoding: 'latin1', mode: 0o600 });
  }
  return directory;
}

/** `effects` lists the calls that its handlers make outside. */
export async function openShop(options) {
  const effects = [];
  const shop = defineShop(skein, { onEffect: (what, key) => void effects.push({ what, key }) });
  const app = await shop.definition.open(options);
  onTestFinished(() => app.close());
  const outputs = async ({ type }) =>
    (await app.outputs()).flatMap(({ message }) => (message.type === type ? message.data : []));
  const shipped = async () => (await outputs(shop.Shipped)).map(({ name }) => name);
  return { ...shop, app, effects, outputs, shipped };
}

/** The running, the queued and the waiting order are each shipped once. */
export async function expectWorkFinishes({ version, keys, ids }, { app, effects, shipped }) {
  const open = hasSteps(version) ? ['running', 'queued', 'waiting'] : ['running', 'queued'];
  if (hasSteps(version)) expect(await app.signal(ids.waiting, 'go')).toBe(true);
  await until(async () => (await shipped()).length > open.length, {
    what: 'the open orders are shipped',
  });

  expect((await shipped()).toSorted()).toEqual(['done', ...open].toSorted());
  expect((await shipped()).filter((name) => name === 'running' || name === 'queued')).toEqual([
    'running',
    'queued',
  ]);
  const unfinished = [
    'reserve queued',
    ...open.map((name) => `pay ${name}`),
    ...(hasSteps(version) ? [] : ['reserve running']),
  ];
  expect(effects.map(({ what }) => what).toSorted()).toEqual(unfinished.toSorted());

  // Without steps, the effect had the key of the message, which the key of each step extends.
  const { key } = effects.find(({ what }) => what === 'pay running');
  expect(hasSteps(version) ? key : key.slice(0, key.lastIndexOf('/'))).toBe(keys['pay running']);
}

export async function expectLetterRetries({ version, keys }, { app, effects, shipped }) {
  const letters = await app.deadLetters();
  expect(letters).toMatchObject([{ detail: expect.stringContaining('out of stock') }]);

  await app.retry(letters[0].key);
  await until(async () => (await shipped()).includes('failed'), {
    what: 'the failed order is shipped',
  });
  expect(await app.deadLetters()).toEqual([]);

  // A dead letter keeps its steps since 0.3.0.
  const repeated = effects.filter(({ what }) => what.endsWith(' failed'));
  if (hasUsers(version)) {
    expect(repeated).toEqual([{ what: 'pay failed', key: keys['pay failed'] }]);
  } else {
    expect(repeated.map(({ what }) => what)).toEqual(['reserve failed', 'pay failed']);
  }
}

/** The second deposit to each account reads what the first has stored. */
export async function expectStatesContinue({ app, Deposit, Statement, outputs }) {
  for (const number of [2, 3]) {
    await app.send(Deposit, { account: 'short', note: `short ${number}` });
    await app.send(Deposit, { account: LONG_ACCOUNT, note: `long ${number}` });
  }
  await until(async () => (await outputs(Statement)).length === 6, {
    what: 'the deposits are handled',
  });

  const statements = (await outputs(Statement)).map(({ notes }) => notes.join(', '));
  expect(statements).toContain('short 1, short 2, short 3');
  expect(statements).toContain('long 1, long 2, long 3');
}

/** Ann's message has the chosen id `ticket`. */
export async function expectUsersStayApart({ ids }, { app, Ask }) {
  expect(await app.forUser('ann').result('ticket')).toBe('answer to quince');
  await expect(app.forUser('bob').result('ticket')).rejects.toMatchObject({ code: 'not-found' });
  await expect(app.forUser('bob').result(ids.ticket)).rejects.toMatchObject({ code: 'not-found' });

  expect(await app.send(Ask, { user: 'ann', text: 'quince' }, { id: 'ticket' })).toEqual({
    id: ids.ticket,
  });
  expect(await app.call(Ask, { user: 'bob', text: 'pear' }, { id: 'ticket' })).toBe(
    'answer to pear',
  );
  expect(await app.forUser('ann').result('ticket')).toBe('answer to quince');
}

export async function expectErasure({ app }) {
  expect(JSON.stringify(await app.exportUser('ann'))).toContain('answer to quince');
  expect(await app.forgetUser('ann')).toMatchObject({ messages: 1, unreached: [] });
  expect(JSON.stringify(await app.exportUser('ann'))).not.toContain('quince');
  await expect(app.forUser('ann').result('ticket')).rejects.toMatchObject({ code: 'not-found' });
}
