import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from './fake.ts';

const plain = { env: { NO_COLOR: '1' } };
const directory = temporaryDirectory('contracts');

const file = (name: string, content: unknown): string => {
  const path = join(directory, name);
  writeFileSync(path, typeof content === 'string' ? content : JSON.stringify(content));
  return path;
};
const closed = (properties: object): object => ({
  type: 'object',
  properties,
  required: ['a'],
  additionalProperties: false,
});
const before = file('before.json', closed({ a: { type: 'integer' } }));
const json = async (
  args: string[],
): Promise<{ code: number; document: Record<string, unknown> }> => {
  const { code, out } = await skein(['contracts', ...args], { tty: 'none' }).done;
  return { code, document: JSON.parse(out) as Record<string, unknown> };
};

describe('skein contracts', () => {
  test('lists every contract with its number, and with all its settings in JSON', async () => {
    const { code, out } = await skein(['contracts'], plain).done;
    expect(code).toBe(0);
    expect(out).toMatch(/^ +413 {2}order\.intent\.route\.v2 .* gated +[0-9a-f]{12}$/m);
    const { document } = await json(['list']);
    expect(document).toMatchObject({ schema: 'skein.contracts.v1' });
    expect(
      (document.contracts as object[]).find((each) => (each as { number: number }).number === 1),
    ).toMatchObject({
      type: 'system.intent.halt.v1',
      aliases: ['system.halt.intent'],
      signing: 'each',
    });
  });

  test('shows a contract by type or former name, and the newest version by default', async () => {
    for (const [word, type] of [
      ['flow.intent.take.v1', 'flow.intent.take.v1'],
      ['order.intent.route', 'order.intent.route.v2'],
      ['system.halt.intent', 'system.intent.halt.v1'],
      ['dlq.order', 'system.dlq.letter.v1'],
    ] as const) {
      expect((await json(['show', word])).document).toMatchObject({
        schema: 'skein.contract.v1',
        type,
        jsonSchema: { type: 'object' },
      });
    }
    const { out } = await skein(['contracts', 'show', 'system.intent.halt'], plain).done;
    expect(out).toContain('system.intent.halt.v1\n');
    expect(out).toContain('"reason"');
  });

  test('exits with 0 for a compatible change and names the version bump', async () => {
    const after = file('grown.json', closed({ a: { type: 'integer' }, b: { type: 'string' } }));
    const { code, out } = await skein(['contracts', 'check', before, after], plain).done;
    expect(code).toBe(0);
    expect(out).toEqual(expect.stringContaining('minor: old and new are compatible; raise minor'));
    expect((await json(['check', before, before])).document).toMatchObject({ bump: 'none' });
  });

  test('exits with 1 for a breaking change, with its path, rule and a counterexample', async () => {
    const after = file('narrower.json', closed({ a: { type: 'integer', maximum: 10 } }));
    const { code, document } = await json(['check', before, after]);
    expect(code).toBe(1);
    expect(document).toMatchObject({
      bump: 'major',
      live: {
        full: false,
        forward: { answer: 'yes' },
        backward: { answer: 'no', path: '/a', counterExample: { a: 11 } },
      },
    });
    const { out } = await skein(['contracts', 'check', before, after], plain).done;
    expect(out).toContain('      /a must be <= 10\n      {"a":11}\n');
  });

  test('refuses a change whose compatibility cannot be decided', async () => {
    const remote = file('remote.json', { $ref: 'https://example.com/other.json' });
    const { code, out } = await skein(['contracts', 'check', before, remote], plain).done;
    expect(code).toBe(1);
    expect(out).toEqual(expect.stringContaining('undecided, so treated as breaking'));
  });

  test('checks an exported contract against the built-in one', async () => {
    const { document } = await json(['show', 'system.intent.halt.v1']);
    const kept = file('offer.json', document);
    expect(await json(['check', kept, 'system.intent.halt.v1'])).toMatchObject({
      code: 0,
      document: { bump: 'none' },
    });
    const later = file('later.json', { ...document, ttlMax: 1 });
    expect(await json(['check', kept, later])).toMatchObject({
      code: 1,
      document: { terms: [{ term: 'ttlMax', bump: 'major' }] },
    });
  });

  test('refuses to compare JSON output that is neither a contract nor a schema', async () => {
    for (const args of [['asyncapi'], ['list'], ['show', 'no.such.thing']]) {
      const kept = file('kept.json', (await json(args)).document);
      const { code, err } = await skein(['contracts', 'check', kept, kept], plain).done;
      expect(code).toBe(4);
      expect(err).toEqual(expect.stringContaining('is neither a contract nor a JSON Schema'));
    }
  });

  test('prints one AsyncAPI document, also on a terminal', async () => {
    const { code, out } = await skein(['contracts', 'asyncapi'], plain).done;
    expect(code).toBe(0);
    expect(JSON.parse(out)).toMatchObject({
      asyncapi: '3.1.0',
      channels: { 'system.intent.halt.v1': {} },
    });
  });

  test.each([
    [['lst'], 2, 'unknown action "lst" for skein contracts; did you mean list?'],
    [['show'], 2, 'skein contracts show takes 1 argument, got 0'],
    [
      ['show', 'order.intent.rout.v2'],
      2,
      'unknown contract "order.intent.rout.v2"; did you mean order.intent.route.v2?',
    ],
    [['check', 'order.intent.route.v2'], 2, 'skein contracts check takes 2 arguments, got 1'],
    [
      ['check', join(directory, 'none.json'), before],
      4,
      `cannot read ${join(directory, 'none.json')}`,
    ],
    [
      ['check', file('broken.json', '{'), before],
      4,
      `cannot read ${join(directory, 'broken.json')}`,
    ],
    [['check', file('large.json', ' '.repeat(1_048_577)), before], 4, 'is larger than 1 MiB'],
  ])('the invalid arguments %j exit with %i and advice', async (args, exit, what) => {
    const { code, out, err } = await skein(['contracts', ...args], plain).done;
    expect(code).toEqual(exit);
    expect(out).toBe('');
    expect(err).toEqual(expect.stringContaining(what));
    expect(err).toContain('next:  ');
  });
});
