import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { z } from 'zod';
import { backUp } from '../../../../src/operations/backup/backup.ts';
import { restore } from '../../../../src/operations/backup/restore.ts';
import { agent, defineContract, type Flow, fleet, Type } from '../../../../src/entry/index.ts';
import {
  canonicalJson,
  InvalidDataError,
  PayloadTooLargeError,
} from '../../../../src/core/kernel/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const In = defineContract('in', Type.Unknown());
const Out = defineContract('out', Type.Unknown());
const Keyed = defineContract('keyed', Type.Object({ key: Type.Unknown(), body: Type.Unknown() }), {
  orderingKey: 'key',
});
const LARGE = 'x'.repeat(300_000);

const UNUSUAL = [
  ...(JSON.parse(
    '[19.99,1e21,-0,5e-324,null,false,"",[],{"":{}},"\\ud800\\u0000",{"__proto__":{"a":1},"constructor":1}]',
  ) as unknown[]),
  JSON.parse('['.repeat(256) + ']'.repeat(256)) as unknown,
  Object.fromEntries(Array.from({ length: 2000 }, (_, n) => [n, n])),
  { '$skein.blob.v1': { sha256: '0'.repeat(64), bytes: 1 } },
  LARGE,
];

let home: string;
let flow: Flow;
beforeEach(() => void (home = temporaryDirectory('data')));
afterEach(async () => {
  await flow.close();
});

const open = async ({ home: directory = home, ...options }) =>
  (flow = await fleet({ name: 'data', ...options }).open({ home: directory }));
const blobFiles = () =>
  readdirSync(home, { recursive: true, encoding: 'utf8' })
    .filter((path) => /blobs\/..\/[0-9a-f]{62}$/.test(path))
    .map((path) => join(home, path));

describe('a flow', () => {
  it.each(['durable', 'ephemeral'] as const)(
    'carries any JSON value of a %s contract to its outputs',
    async (durability) => {
      const Any = defineContract('any', Type.Unknown(), { durability });
      const values = [
        ...UNUSUAL,
        ...fc.sample(fc.jsonValue({ stringUnit: 'binary' }), { seed: 1, numRuns: 60 }),
      ];
      const heard: string[] = [];
      const echo = agent(
        'echo',
        { inputs: [Any], outputs: [Out], order: 'all' },
        (data, { emit }) => emit(Out, data),
      );
      const options = { inputs: [Any], outputs: [Out], agents: [echo] };
      await open({
        ...options,
        onOutput: ({ message }) => void heard.push(canonicalJson(message.data)),
      });
      await Promise.all(values.map((value) => flow.send(Any, value)));
      await flow.settled();
      const expected = values.map((value) => canonicalJson(value));
      await expect.poll(() => heard.length).toBe(values.length);
      expect(heard).toEqual(expected);
      await flow.close();
      await open(options);
      expect((await flow.outputs()).map(({ message }) => canonicalJson(message.data))).toEqual(
        expected,
      );
    },
  );

  it('keeps any JSON value as state, under any ordering key and idempotency key', async () => {
    const keys = [
      19.99,
      null,
      '',
      '\0',
      '\ud800',
      '\ud801',
      '__proto__',
      { a: [1] },
      'k'.repeat(5000),
    ];
    const seen: string[] = [];
    const keeper = agent('keeper', { inputs: [Keyed], state: {} }, ({ body }, ctx) => {
      if (body === 'read') seen.push(canonicalJson(ctx.state));
      else ctx.setState(body);
    });
    const states = keys.map((_, n) => ({ n, value: [0.5, LARGE, UNUSUAL[10]][n % 3] }));
    const keyOf = (key: unknown) => (typeof key === 'string' ? key : JSON.stringify(key));
    await open({ inputs: [Keyed], agents: [keeper] });
    await Promise.all(keys.map((key, n) => flow.send(Keyed, { key, body: states[n] }, keyOf(key))));
    await flow.settled();
    await flow.close();
    await open({ inputs: [Keyed], agents: [keeper] });
    await Promise.all(
      keys.map((key) =>
        flow.send(Keyed, { key, body: 'a duplicate' }, { key: keyOf(key), onConflict: 'first' }),
      ),
    );
    await Promise.all(keys.map((key) => flow.send(Keyed, { key, body: 'read' })));
    await flow.settled();
    expect(seen.toSorted()).toEqual(states.map((state) => canonicalJson(state)));
  });

  it('gives the handler the output of a Zod schema', async () => {
    const Order = defineContract(
      'order',
      z.object({ price: z.number().positive(), quantity: z.number().default(1) }),
    );
    const orders: unknown[] = [];
    await open({
      inputs: [Order],
      agents: [agent('take', { inputs: [Order] }, (order) => void orders.push(order))],
    });
    await flow.send(Order, { price: 19.99 });
    await expect(flow.send(Order, { price: -1 })).rejects.toMatchObject({
      code: 'invalid-data',
      path: '/price',
    });
    await flow.settled();
    expect(orders).toEqual([{ price: 19.99, quantity: 1 }]);
  });

  it('takes 16 MB and stores it once, and rejects what is larger or not JSON', async () => {
    const text = 'x'.repeat(16_000_000);
    const lengths: number[] = [];
    const measure = agent(
      'measure',
      { inputs: [Keyed] },
      ({ body }) => void lengths.push((body as string).length),
    );
    await open({ inputs: [Keyed], agents: [measure] });
    await Promise.all([
      flow.send(Keyed, { key: 1, body: text }),
      flow.send(Keyed, { key: 1, body: 'small' }),
    ]);
    await flow.send(Keyed, { key: 1, body: text });
    await expect(flow.send(Keyed, { key: 1, body: [text, text] })).rejects.toThrow(
      PayloadTooLargeError,
    );
    await expect(flow.send(Keyed, { key: 1, body: new Date() })).rejects.toThrow(InvalidDataError);
    await flow.settled();
    expect(lengths).toEqual([16_000_000, 5, 16_000_000]);
    expect(blobFiles()).toHaveLength(1);
  });

  it('has its large outputs after a backup is restored', async () => {
    const options = {
      inputs: [In],
      outputs: [Out],
      agents: [
        agent('echo', { inputs: [In], outputs: [Out] }, (data, { emit }) => emit(Out, data)),
      ],
    };
    const [original, restored, file] = ['original', 'restored', 'backup'].map((name) =>
      join(home, name),
    ) as [string, string, string];
    await open({ ...options, home: original });
    await flow.send(In, LARGE);
    await flow.settled();
    await flow.close();
    expect(
      await backUp(home, { home: original, file, passphrase: null, version: '0', onStep() {} }),
    ).toMatchObject({ ok: true });
    expect(
      await restore(home, { home: restored, file, passphrase: null, replace: false, onStep() {} }),
    ).toMatchObject({
      ok: true,
    });
    await open({ ...options, home: restored });
    expect((await flow.outputs()).map(({ message }) => message.data === LARGE)).toEqual([true]);
  });

  it.each([
    ['missing', (path: string) => rmSync(path)],
    ['corrupt', (path: string) => writeFileSync(path, '""')],
  ])(
    'makes a dead letter of a message whose blob is %s, and retries it once that is restored',
    async (problem, harm) => {
      const gate = Promise.withResolvers<void>();
      const taken: unknown[] = [];
      const take = agent('take', { inputs: [In], order: 'all' }, async (data) => {
        await gate.promise;
        taken.push(data);
      });
      await open({ inputs: [In], agents: [take] });
      await flow.send(In, 'first');
      await flow.send(In, LARGE);
      const [path] = blobFiles() as [string];
      const intact = readFileSync(path);
      harm(path);
      gate.resolve();
      await flow.settled();
      const letters = await flow.deadLetters();
      expect(JSON.stringify(letters)).toContain(`${path} is ${problem}`);
      writeFileSync(path, intact);
      await flow.retry(letters[0]!.key);
      await expect.poll(() => taken).toEqual(['first', LARGE]);
    },
  );
});
